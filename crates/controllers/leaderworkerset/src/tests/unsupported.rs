//! How the controller handles unsupported fields in a stored spec. `future` and `Future` stand for
//! a field and an enum value that a later version of the API adds.

use jiff::Timestamp;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_fixtures::{default_lws, demo_with};
use lws_model::unsupported::Unsupported;
use lws_status::unsupported;
use serde_json::{Value, json};

use super::fixture::{converged, reconcile, two_ready_groups, without_children};

fn find(spec: &Value) -> Unsupported {
    let decoded: LeaderWorkerSetSpec = serde_json::from_value(spec.clone()).unwrap();
    Unsupported::find(spec, &decoded)
}

#[test]
fn lws_scales_but_rolls_out_only_if_its_template_is_supported() {
    for (spec, rolls_out) in [
        (json!({"future": 1}), true),
        (json!({"podTerminationPolicy": "Future"}), true),
        (json!({"groupIdentity": "Future"}), false),
        (json!({"rolloutStrategy": {"type": "Future"}}), false),
        (json!({"placementPolicy": {"type": "Future"}}), false),
        (
            json!({"leaderWorkerTemplate": {"restartPolicy": "Future"}}),
            false,
        ),
    ] {
        let mut object =
            demo_with(json!({"spec": {"replicas": 3, "leaderWorkerTemplate": {"size": 9}}}));
        object.unsupported = find(&spec);
        let writes = reconcile(&without_children(object.clone()))
            .writes()
            .join(",");
        assert_eq!(writes.contains("StatefulSet"), rolls_out, "{spec}");
        let mut snapshot = converged(two_ready_groups(default_lws()));
        snapshot.lws = object.into();
        let written = reconcile(&snapshot).body("StatefulSet")["spec"].take();
        let size =
            &written["template"]["metadata"]["annotations"][lws_api::names::annotation::SIZE];
        assert_eq!(size == "9", rolls_out, "{spec}");
        assert!(rolls_out || written["replicas"] == 3, "{spec}");
    }
}

#[test]
fn undecodable_spec_changes_only_the_status() {
    let undecodable = Unsupported::undecodable("spec.replicas: too large");
    let mut lws = default_lws();
    lws.unsupported = undecodable.clone();
    let steps = reconcile(&without_children(lws.clone())).plan.plan.steps;
    assert_eq!(steps.len(), 1);
    assert!(steps[0].on_success[0].note.ends_with("too large"));
    let mut conditions = Vec::new();
    unsupported::report(
        &undecodable,
        &lws,
        lws.meta.generation,
        &mut conditions,
        Timestamp::UNIX_EPOCH,
    );
    lws.status.conditions = conditions;
    assert!(reconcile(&without_children(lws)).writes().is_empty());
}
