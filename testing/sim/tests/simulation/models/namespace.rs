//! The namespace controller.

use jiff::Timestamp;
use lws_plan::outcome::ErrorKind;
use lws_sim::actors::Write;
use lws_sim::actors::namespace::{FINALIZER, next};
use lws_sim::apiserver::{Deletion, Key, Kind, Store};
use serde_json::json;

#[test]
fn terminating_namespace_rejects_creates_and_is_removed_when_empty() {
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    let namespace = Key::new(Kind::Namespace, "", "default");
    let service = |name| Key::new(Kind::Service, "default", name);
    let held_by_finalizer = json!({"metadata": {"finalizers": [FINALIZER]}});
    store
        .create("user", namespace.clone(), held_by_finalizer)
        .unwrap();
    store.create("user", service("a"), json!({})).unwrap();
    assert!(next(&store).is_empty(), "the namespace is active");
    let deletion = Deletion::default();
    store.delete("user", &namespace, &deletion).unwrap();
    let rejected = store.create("user", service("b"), json!({}));
    assert_eq!(rejected.unwrap_err().kind, ErrorKind::NamespaceTerminating);
    assert!(matches!(&next(&store)[..], [Write::Delete(key, _)] if *key == service("a")));
    store.delete("user", &service("a"), &deletion).unwrap();
    let [Write::Patch(key, patch)] = &next(&store)[..] else {
        panic!("{:?}", next(&store));
    };
    store.patch("namespace-controller", key, patch).unwrap();
    assert!(store.get(&namespace).is_none());
}
