//! The LeaderWorkerSets and DisaggregatedSets of the soak test.

use lws_e2e::{DsBuilder, LwsBuilder};
use serde_json::{Value, json};

pub const NAMESPACE: &str = "soak";
/// The initial replicas of a LeaderWorkerSet.
pub const GROUPS: i64 = 5;
/// The pods per group of a LeaderWorkerSet.
const SIZE: i64 = 4;
/// The grace period with which the manager deletes a group after a container restart.
pub const CRASH_GRACE_SECONDS: i64 = 2;
/// The time for which an eviction waits for a surge group.
pub const REPLACEMENT_WAIT_SECONDS: u64 = 20;
pub const ROLES: [&str; 2] = ["prefill", "decode"];

/// The numbers of LeaderWorkerSets and DisaggregatedSets. Both are at least 2.
#[derive(Clone, Copy)]
pub struct Counts {
    pub lws: i64,
    pub ds: i64,
}

impl Counts {
    pub fn objects(self) -> Vec<Value> {
        (0..self.lws).map(lws).chain((0..self.ds).map(ds)).collect()
    }
}

/// Returns whether objects with this index are exempt from user operations. Their pods must never
/// be replaced, which shows that faults alone disrupt no healthy group.
pub fn is_untouched(index: i64) -> bool {
    index % 5 == 0
}

/// Returns whether a pod, such as `lws-5-0-1`, belongs to an object that [`is_untouched`].
pub fn is_untouched_pod(name: &str) -> bool {
    let index = name.split('-').nth(1).and_then(|index| index.parse().ok());
    index.is_some_and(is_untouched)
}

pub fn lws_name(index: i64) -> String {
    format!("lws-{index}")
}

pub fn ds_name(index: i64) -> String {
    format!("ds-{index}")
}

/// Returns a LeaderWorkerSet whose identity, rollout limits and policies vary with the index.
pub fn lws(index: i64) -> Value {
    let startup = match index % 3 {
        0 => "LeaderReady",
        _ => "LeaderCreated",
    };
    let (max_surge, max_unavailable) = (index / 2 % 2, 1 + index % 2);
    LwsBuilder::new(&lws_name(index), GROUPS, SIZE)
        .metadata(json!({"namespace": NAMESPACE}))
        .identity(identity(index))
        .spec(json!({"startupPolicy": startup}))
        .spec(group_policies(index))
        .spec(rollout_policies(index))
        .max_surge(max_surge)
        .max_unavailable(max_unavailable)
        .json()
}

fn ds(index: i64) -> Value {
    DsBuilder::new(&ds_name(index), &ROLES.map(|role| (role, 2)))
        .metadata(json!({"namespace": NAMESPACE}))
        .each_role(json!({"spec": {"leaderWorkerTemplate": {"size": 2}}}))
        .each_role(json!({"spec": {"groupIdentity": identity(index)}}))
        .each_role(json!({"spec": group_policies(index)}))
        .spec(rollout_policies(index))
        .into()
}

/// Returns the `groupIdentity`: Hash for three of every seven objects. No other setting repeats
/// with a period of seven, so both identities are combined with all of them.
fn identity(index: i64) -> &'static str {
    match index % 7 {
        1 | 3 | 5 => "Hash",
        _ => "Ordinal",
    }
}

/// Returns the policies for failures, disruptions and capacity. The deadlines are longer than any
/// injected fault, so a group that is recreated because of a deadline is a violation.
fn group_policies(index: i64) -> Value {
    let disruption = match index % 8 {
        0..4 => json!({"waitForReplacementSeconds": REPLACEMENT_WAIT_SECONDS}),
        _ => json!({"maxUnavailable": 1}),
    };
    let policies = json!({
        "disruptionPolicy": disruption,
        // Expiring failures change the status, so they must be over before convergence times out.
        "capacityPolicy": {"schedulingDeadlineSeconds": 600, "avoidNodes": {"forSeconds": 120}},
        "leaderWorkerTemplate": {"restartBackoff": {"baseSeconds": 1, "capSeconds": 8}},
        "failurePolicy": {
            "crashGracePeriodSeconds": CRASH_GRACE_SECONDS,
            "startupDeadlineSeconds": 600,
            "unreadyDeadlineSeconds": 300,
            "nodeLost": {"afterSeconds": 300, "forceDeleteAfterSeconds": 30},
            "rules": [{"action": "FailGroup", "onExitCodes": {"operator": "In", "values": [42]}}],
        },
    });
    policies_or_defaults(index, policies)
}

fn rollout_policies(index: i64) -> Value {
    let policies =
        json!({"minReadySeconds": 1, "progressDeadlineSeconds": 600, "revisionHistoryLimit": 2});
    policies_or_defaults(index, policies)
}

/// Leaves every fourth object without policies, so that the defaults are covered too.
fn policies_or_defaults(index: i64, policies: Value) -> Value {
    if index % 4 == 3 { json!({}) } else { policies }
}
