//! Four groups whose policies set nothing but the startup deadline.
//!
//! See the [notation](super#notation) for the script actions.

use super::ds::{apply_spec, with_first_role};
use super::failure_policy::grace_periods;
use super::prelude::*;
use super::reclaims::serving;

pub fn scenarios() -> Vec<Scenario> {
    let policies = json!({
        "failurePolicy": {"startupDeadlineSeconds": 3600},
        "disruptionPolicy": {},
        "capacityPolicy": {},
    });
    let disabled =
        json!({"failurePolicy": {"crashGracePeriodSeconds": 0, "unreadyDeadlineSeconds": 0}});
    let crash = || [Settle, DisruptPod(0, 1, PodFault::Event(Event::Restart))];
    let hang = || [Settle, DisruptPod(0, 1, PodFault::StayUnready), Wait(200)];
    let one_recreation = |world: &World| equal("deleted leaders", world.deleted_leaders().len(), 1);
    let mut all = Vec::new();
    for (shape, identity) in [("ordinal", "Ordinal"), ("hash", "Hash"), ("ds", "Hash")] {
        let name = |name: &str| format!("{shape}_{name}");
        let ds = |spec: LwsSpec| with_first_role(&DsSpec::uniform(&[4], (1, 0)), spec.0);
        let created = |policies: &Value| {
            let spec = groups(identity, policies);
            let case = if shape == "ds" {
                Case::ds_with_real_children(ds(spec))
            } else {
                Case::lws(spec)
            };
            case.with(|setup| (setup.pdbs, setup.node_capacity) = (true, Some([20; 3])))
                .termination_seconds(2)
        };
        let add_policies = if shape == "ds" {
            apply_spec(ds(groups(identity, &policies)))
        } else {
            Edit(policies.clone())
        };
        all.extend([
            created(&policies)
                .then(crash())
                .check(grace_periods(2))
                .check(one_recreation)
                .check(serving(4))
                .named(&name("crash")),
            created(&policies)
                .then(hang())
                .check(one_recreation)
                .check(serving(4))
                .named(&name("hang")),
            // The invariant `DisruptionBudget` checks that one group goes at a time.
            created(&policies)
                .then([Settle, Drain("node-a"), Drain("node-b")])
                .check(serving(4))
                .named(&name("drains")),
            created(&policies)
                .with(|setup| setup.node_capacity = Some([2; 3]))
                .then([Wait(1800)])
                .check(serving(2))
                .named(&name("groups_that_fit_serve")),
            created(&json!({}))
                .then([Settle, add_policies])
                .check(no_pod_deleted)
                .named(&name("adding_the_policies_restarts_nothing")),
            // Only the crash ends the hang, and it keeps the full grace period.
            created(&disabled)
                .then(hang())
                .then([DisruptPod(0, 2, PodFault::Event(Event::Restart))])
                .check(grace_periods(30))
                .check(one_recreation)
                .named(&name("zero_disables_a_default")),
        ]);
    }
    all
}

fn groups(identity: &str, policies: &Value) -> LwsSpec {
    let containers =
        json!([{"name": "main", "image": "v1", "resources": {"limits": {"example.com/gpu": "1"}}}]);
    LwsSpec::new(4, 3)
        .template(json!({"workerTemplate": {"spec": {"containers": containers}}}))
        .with(json!({"groupIdentity": identity}))
        .with(policies.clone())
}
