//! Prints the steps of the rollouts that `cargo xtask docs` draws, as JSON.

use lws_disaggregatedset::planner::{ReplicaCounts, RoleState, SliceRollout};
use lws_sim::stepping::ordinal::{self, InitialState};
use lws_sim::stepping::slice;
use serde_json::{Value, json};

const GROUPS: u32 = 4;
const ROLES: [&str; 2] = ["prefill", "decode"];
const ROLE_SIZES: [u64; 2] = [3, 7];

fn main() {
    let limits = [(1, 0), (0, 1), (1, 1)];
    let lws = limits.map(|(surge, unavailable)| lws_rollout(surge, unavailable));
    println!("{}", json!({"lws": lws, "ds": ds_rollout()}));
}

fn lws_rollout(max_surge: u32, max_unavailable: u32) -> Value {
    let limits = ordinal::limits(GROUPS, max_surge, max_unavailable);
    let steps = ordinal::simulate(limits, InitialState::outdated(GROUPS));
    let steps = steps.iter().map(|step| {
        json!({
            "replicas": step.parameters.replicas,
            "partition": step.parameters.partition,
            "replaced": step.replaced,
            "created": step.created,
            "notReady": step.waiting,
            "lowestReady": step.ready,
        })
    });
    json!({
        "replicas": GROUPS,
        "maxSurge": max_surge,
        "maxUnavailable": max_unavailable,
        "steps": Vec::from_iter(steps),
    })
}

fn ds_rollout() -> Value {
    let roles = ROLE_SIZES.map(|desired| RoleState {
        desired,
        max_unavailable: 1,
        ..RoleState::default()
    });
    let steps = slice::simulate(SliceRollout {
        roles: roles.into(),
        old: vec![ROLE_SIZES.map(ReplicaCounts::all_ready).into()],
        ..SliceRollout::default()
    });
    let steps = steps
        .iter()
        .map(|step| json!({"old": step.old[0], "new": step.target}));
    json!({"roles": ROLES, "from": ROLE_SIZES, "steps": Vec::from_iter(steps)})
}
