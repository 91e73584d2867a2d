//! Tests of how the controllers handle unsupported fields in a stored spec. `future` and `Future`
//! stand for a field and an enum value that a later version of the API adds.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default.

mod automatic_actions;
mod vocabulary;

use jiff::Timestamp;
use lws_api::disaggregatedset::DisaggregatedSetSpec;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::controllers::disaggregatedset;
use crate::controllers::disaggregatedset::tests::fixture as ds;
use crate::controllers::leaderworkerset::tests::fixture::{
    converged, reconcile, two_ready_groups, without_children,
};
use crate::model::unsupported::Unsupported;
use crate::testing::{default_lws, demo_with};

/// The revision hash of the DisaggregatedSet that [`ds::nginx`] builds.
const DS_REVISION: &str = "907fa611";

fn find<S: DeserializeOwned + Serialize>(spec: &Value) -> Unsupported {
    Unsupported::find(spec, &S::deserialize(spec).unwrap())
}

#[test]
fn reports_only_the_fields_and_values_that_decoding_drops() {
    let template = json!({"workerTemplate": {"spec": {"future": 1}}});
    let spec = json!({
        "future": {}, "groupIdentity": "", "leaderWorkerTemplate": template,
        "podTerminationPolicy": "Sequential", "startupPolicy": "Future",
    });
    let found = find::<DisaggregatedSetSpec>(&json!({"roles": [{"name": "a", "spec": spec}]}));
    let list = r#": spec.roles[0].spec.future, spec.roles[0].spec.startupPolicy="Future""#;
    assert!(found.message().ends_with(list), "{found:?}");
    assert!(!found.blocks_rollout());
}

#[test]
fn unsupported_field_is_reported_once_and_its_condition_is_cleared() {
    let (object, mut conditions) = (default_lws(), Vec::new());
    let found = find::<LeaderWorkerSetSpec>(&json!({"future": 1}));
    for (found, expected) in [
        (&found, (true, 1)),
        (&found, (false, 1)),
        (&object.unsupported, (false, 0)),
    ] {
        let event = found.report(&object, 1, &mut conditions, Timestamp::UNIX_EPOCH);
        assert_eq!((event.is_some(), conditions.len()), expected);
    }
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
        object.unsupported = find::<LeaderWorkerSetSpec>(&spec);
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
    undecodable.report(
        &lws,
        lws.meta.generation,
        &mut conditions,
        Timestamp::UNIX_EPOCH,
    );
    lws.status.conditions = conditions;
    assert!(reconcile(&without_children(lws)).writes().is_empty());

    let mut object = ds::nginx(json!({}), json!({}));
    let mut child = ds::built_child(&object, 0, DS_REVISION, "prefill");
    std::sync::Arc::make_mut(&mut child.lws).unsupported = undecodable.clone();
    let with_bad_child = ds::snapshot(object.clone(), vec![child]);
    object.unsupported = undecodable;
    for snapshot in [with_bad_child, ds::snapshot(object, Vec::new())] {
        let planned = disaggregatedset::plan(&snapshot, Timestamp::UNIX_EPOCH);
        assert_eq!(planned.plan.steps, []);
    }
}

#[test]
fn unsupported_values_block_creation_or_scaling_of_disaggregated_set_children() {
    for (role, creates, scales) in [
        (json!({"future": 1}), true, true),
        (json!({"spec": {"groupIdentity": "Future"}}), false, true),
        (json!({"scaling": {"mode": "Future"}}), false, false),
    ] {
        let mut object = ds::nginx(json!({}), json!({}));
        let children =
            ["prefill", "decode"].map(|role| ds::built_child(&object, 0, DS_REVISION, role));
        object.spec.roles[0].spec.as_mut().unwrap().replicas = Some(7);
        object.unsupported = find::<DisaggregatedSetSpec>(&json!({"roles": [role]}));
        let writes = [Vec::new(), children.to_vec()].map(|children| {
            let snapshot = ds::snapshot(object.clone(), children);
            !disaggregatedset::plan(&snapshot, Timestamp::UNIX_EPOCH)
                .plan
                .steps
                .is_empty()
        });
        assert_eq!(writes, [creates, scales], "{role}");
    }
}
