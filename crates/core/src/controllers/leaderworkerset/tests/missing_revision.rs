//! Reconciles in which the leader StatefulSet's revision is deleted or not cached yet.

use std::sync::Arc;

use lws_api::names::label;
use serde_json::{Value, json};

use super::fixture::{as_stored, demo_with, key_of, reconcile, running, stateful_set};
use crate::controllers::leaderworkerset::Snapshot;
use crate::model::Lws;
use crate::resources::leader_sts::{LeaderSts, leader_sts};
use crate::resources::leader_template::LeaderTemplate;

/// Returns a snapshot whose leader StatefulSet is `stored`, labeled with an unknown revision.
fn with_unseen_revision(stored: Value) -> Snapshot {
    let mut snapshot = running(demo_with(json!({})), (2, 0), "NN");
    snapshot.revisions.clear();
    snapshot.applied = None;
    let mut object = as_stored(stored);
    object["metadata"]["labels"][label::REVISION] = json!("unseen");
    object["spec"]["template"]["metadata"]["labels"][label::REVISION] = json!("unseen");
    snapshot.leader_sts = Some(Arc::new(stateful_set(object)));
    snapshot
}

fn stored_leader_sts(lws: &Lws) -> Value {
    leader_sts(&LeaderSts::new(LeaderTemplate::new(lws, "unseen"), 2))
}

#[test]
fn server_defaults_do_not_start_a_rollout() {
    let mut object = stored_leader_sts(&demo_with(json!({})));
    let template = &mut object["spec"]["template"];
    template["metadata"]["creationTimestamp"] = Value::Null;
    template["spec"]["dnsPolicy"] = json!("ClusterFirst");
    template["spec"]["containers"][0]["terminationMessagePath"] = json!("/dev/termination-log");
    let result = reconcile(&with_unseen_revision(object));
    assert_eq!(result.partition_and_replicas(), (0, 2));
    assert_eq!(
        result.body("ControllerRevision")["metadata"]["labels"][label::REVISION],
        "unseen"
    );
}

#[test]
fn template_change_starts_a_rollout() {
    let edits = [
        json!({"spec": {"leaderWorkerTemplate": {"size": 4}}}),
        json!({"spec": {"leaderWorkerTemplate": {"leaderTemplate": {"spec": {"containers": [{"name": "c", "image": "before"}]}}}}}),
    ];
    for before in edits {
        let snapshot = with_unseen_revision(stored_leader_sts(&demo_with(before.clone())));
        let result = reconcile(&snapshot);
        assert_eq!(result.partition_and_replicas(), (2, 2), "{before}");
        assert_eq!(
            result.body("StatefulSet")["metadata"]["labels"][label::REVISION],
            key_of(&snapshot.lws)
        );
    }
}
