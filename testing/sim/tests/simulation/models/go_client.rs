//! The encoding of Go clients.

use lws_sim::go_client::encode;
use serde_json::json;

#[test]
fn encodes_a_container_as_go_does() {
    let sent = json!({
        "name": "c", "tty": false, "unknown": 1, "args": [],
        "env": [{"name": "E", "value": ""}],
        "resources": {"limits": {"cpu": "1000m", "memory": "1.5Gi"}, "requests": {"cpu": 0.5}},
        "securityContext": {"privileged": false},
    });
    let expected = json!({
        "name": "c",
        "env": [{"name": "E"}],
        "resources": {"limits": {"cpu": "1", "memory": "1536Mi"}, "requests": {"cpu": "500m"}},
        "securityContext": {"privileged": false},
    });
    assert_eq!(encode("Container", &sent), expected);
}
