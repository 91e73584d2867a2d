//! How the controller handles unsupported fields in a stored spec. `future` and `Future` stand for
//! a field and an enum value that a later version of the API adds.

use jiff::Timestamp;
use lws_api::disaggregatedset::DisaggregatedSetSpec;
use lws_model::unsupported::Unsupported;
use serde_json::{Value, json};

use super::fixture::{built_child, nginx, snapshot};

/// The revision hash of the DisaggregatedSet that [`nginx`] builds.
const REVISION: &str = "907fa611";

fn find(spec: &Value) -> Unsupported {
    let decoded: DisaggregatedSetSpec = serde_json::from_value(spec.clone()).unwrap();
    Unsupported::find(spec, &decoded)
}

#[test]
fn reports_only_the_fields_and_values_that_decoding_drops() {
    let template = json!({"workerTemplate": {"spec": {"future": 1}}});
    let spec = json!({
        "future": {}, "groupIdentity": "", "leaderWorkerTemplate": template,
        "podTerminationPolicy": "Sequential", "startupPolicy": "Future",
    });
    let found = find(&json!({"roles": [{"name": "a", "spec": spec}]}));
    let list = r#": spec.roles[0].spec.future, spec.roles[0].spec.startupPolicy="Future""#;
    assert!(found.message().ends_with(list), "{found:?}");
    assert!(!found.blocks_rollout());
}

#[test]
fn undecodable_spec_of_the_set_or_a_child_changes_only_the_status() {
    let undecodable = Unsupported::undecodable("spec.replicas: too large");
    let mut object = nginx(json!({}), json!({}));
    let mut child = built_child(&object, 0, REVISION, "prefill");
    std::sync::Arc::make_mut(&mut child.lws).unsupported = undecodable.clone();
    let with_bad_child = snapshot(object.clone(), vec![child]);
    object.unsupported = undecodable;
    for snapshot in [with_bad_child, snapshot(object, Vec::new())] {
        let planned = crate::plan(&snapshot, Timestamp::UNIX_EPOCH);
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
        let mut object = nginx(json!({}), json!({}));
        let children = ["prefill", "decode"].map(|role| built_child(&object, 0, REVISION, role));
        object.spec.roles[0].spec.as_mut().unwrap().replicas = Some(7);
        object.unsupported = find(&json!({"roles": [role]}));
        let writes = [Vec::new(), children.to_vec()].map(|children| {
            let snapshot = snapshot(object.clone(), children);
            !crate::plan(&snapshot, Timestamp::UNIX_EPOCH)
                .plan
                .steps
                .is_empty()
        });
        assert_eq!(writes, [creates, scales], "{role}");
    }
}
