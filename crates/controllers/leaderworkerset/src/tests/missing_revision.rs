//! Reconciles in which the leader StatefulSet's revision is deleted or not cached yet.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default.

use std::sync::Arc;

use lws_api::names::label;
use lws_fixtures::{decode, default_lws, demo_with};
use lws_model::Lws;
use lws_resources::leader_sts::{LeaderSts, leader_sts};
use lws_resources::leader_template::LeaderTemplate;
use serde_json::{Value, json};

use super::fixture::{Replicas, as_stored, key_of, reconcile, two_ready_groups};
use crate::LwsSnapshot;

/// Returns a snapshot whose leader StatefulSet is `stored`, labeled with an unknown revision.
fn with_unknown_revision(stored: Value) -> LwsSnapshot {
    let mut snapshot = two_ready_groups(default_lws());
    snapshot.revisions.clear();
    snapshot.applied = None;
    let mut object = as_stored(stored);
    object["metadata"]["labels"][label::REVISION] = json!("unknown");
    object["spec"]["template"]["metadata"]["labels"][label::REVISION] = json!("unknown");
    snapshot.leader_sts = Some(Arc::new(decode(object)));
    snapshot
}

fn stored_leader_sts(lws: &Lws) -> Value {
    leader_sts(&LeaderSts::new(LeaderTemplate::new(lws, "unknown"), 2))
}

#[test]
fn server_defaults_do_not_start_a_rollout() {
    let mut object = stored_leader_sts(&default_lws());
    let template = &mut object["spec"]["template"];
    template["metadata"]["creationTimestamp"] = Value::Null;
    template["spec"]["dnsPolicy"] = json!("ClusterFirst");
    template["spec"]["containers"][0]["terminationMessagePath"] = json!("/dev/termination-log");
    let result = reconcile(&with_unknown_revision(object));
    assert_eq!(result.written_sts(), Replicas(2).partition(0));
    assert_eq!(
        result.body("ControllerRevision")["metadata"]["labels"][label::REVISION],
        "unknown"
    );
}

#[test]
fn template_change_starts_a_rollout() {
    let edits = [
        json!({"spec": {"leaderWorkerTemplate": {"size": 4}}}),
        json!({"spec": {"leaderWorkerTemplate": {"leaderTemplate": {"spec": {"containers": [{"name": "c", "image": "before"}]}}}}}),
    ];
    for before in edits {
        let snapshot = with_unknown_revision(stored_leader_sts(&demo_with(before.clone())));
        let result = reconcile(&snapshot);
        assert_eq!(result.written_sts(), Replicas(2).partition(2), "{before}");
        assert_eq!(
            result.body("StatefulSet")["metadata"]["labels"][label::REVISION],
            key_of(&snapshot.lws)
        );
    }
}
