//! LeaderWorkerSet invariants that are checked for every plan, against its snapshot.

mod hash;

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{annotation, label};
use lws_core::controllers::group::GroupSnapshot;
use lws_core::controllers::leaderworkerset::Snapshot;
use lws_core::controllers::leaderworkerset::rollout::RolloutLimits;
use lws_core::model::{Phase, Pod, StatefulSet};
use lws_core::plan::{Intent, Reason, Step};
use serde_json::Value;

use super::{Invariant, Violation, violated};
use crate::actors::{controller, number};
use crate::apiserver::str_at;
use crate::replica::Decision;

/// Checks a plan.
pub fn check_decision(decision: &Decision<'_>) -> Result<(), Violation> {
    match decision {
        // The `ds` module checks these.
        Decision::Ds(..) => Ok(()),
        Decision::Lws(snapshot, steps) => {
            let is_terminating = snapshot.lws.meta.is_terminating();
            no_create_while_terminating(steps, snapshot.lws.meta.uid.as_str(), is_terminating)?;
            if snapshot.lws.spec.group_identity() == GroupIdentity::Hash {
                return hash::set(snapshot, steps);
            }
            let bodies = steps.iter().filter_map(leader_sts);
            for body in bodies {
                surge(snapshot, body)?;
                availability(snapshot, body)?;
            }
            Ok(())
        }
        Decision::LwsStatus(snapshot, steps) => steps
            .iter()
            .filter(|step| step.reason == Reason::StatusDiffers && is_available(step))
            .try_for_each(|_| match snapshot.lws.spec.group_identity() {
                GroupIdentity::Ordinal => available(snapshot),
                GroupIdentity::Hash => hash::available(snapshot),
            }),
        Decision::Group(snapshot, steps) => {
            let Some(leader) = &snapshot.leader else {
                return Ok(());
            };
            not_while_pending(snapshot, leader, steps)?;
            hash::group(snapshot, leader, steps)?;
            no_create_while_terminating(
                steps,
                leader.meta.uid.as_str(),
                leader.meta.is_terminating(),
            )
        }
    }
}

/// Checks that `RecreateGroupAfterStart` spares a group with a pending pod, unless the group had
/// already started or was marked for recreation.
fn not_while_pending(
    snapshot: &GroupSnapshot,
    leader: &Pod,
    steps: &[Step],
) -> Result<(), Violation> {
    // With a failure policy, the decision is recorded first. Deadlines apply to pending groups too.
    let terminates = |step: &Step| match (step.reason, &step.intent) {
        (Reason::GroupFailed, Intent::Delete { .. }) => true,
        (Reason::FailureRecorded, Intent::Patch { body, .. }) => {
            !body.to_string().contains("Deadline")
        }
        _ => false,
    };
    let policy = snapshot
        .revision
        .as_ref()
        .and_then(|r| str_at(&r.data, "/spec/leaderWorkerTemplate/restartPolicy"));
    let is_decided = leader.is_recreate_pending()
        || !leader.meta.annotation(annotation::GROUP_FAILURE).is_empty()
        || leader
            .meta
            .annotation(annotation::WORKER_UIDS)
            .ends_with(":started");
    let workers = snapshot
        .worker_sts
        .as_ref()
        .filter(|set| set.meta.is_controlled_by(&leader.meta.uid));
    let is_member = |pod: &Pod| {
        pod.meta.uid == leader.meta.uid
            || (workers.is_some_and(|set| pod.meta.is_controlled_by(&set.meta.uid))
                && pod.meta.label(label::REVISION) == leader.meta.label(label::REVISION))
    };
    let is_pending = snapshot
        .peers
        .iter()
        .any(|pod| is_member(pod) && pod.phase == Phase::Pending);
    if policy == Some("RecreateGroupAfterStart")
        && !is_decided
        && is_pending
        && steps
            .iter()
            .any(|step| terminates(step) || step.reason == Reason::WorkersRecorded)
    {
        return Err(violated(
            Invariant::PendingGroupKept,
            format!(
                "{} is recreated or marked as started while a pod is pending",
                leader.key()
            ),
        ));
    }
    Ok(())
}

fn no_create_while_terminating(
    steps: &[Step],
    owner: &str,
    is_terminating: bool,
) -> Result<(), Violation> {
    let creates = steps.iter().filter_map(|step| match &step.intent {
        Intent::Create { body, .. } => Some(body),
        Intent::Apply { .. }
        | Intent::Patch { .. }
        | Intent::DryRun { .. }
        | Intent::Verify { .. }
        | Intent::SetCondition { .. }
        | Intent::Delete { .. } => None,
    });
    for body in creates {
        if is_terminating && controller(body).is_some_and(|c| c["uid"] == owner) {
            return Err(violated(
                Invariant::NoCreateWhileTerminating,
                format!("a child for {owner}, which is terminating"),
            ));
        }
    }
    Ok(())
}

fn leader_sts(step: &Step) -> Option<&Value> {
    match (&step.intent, step.reason) {
        (Intent::Apply { body, .. }, Reason::LeaderWorkloadDiffers) => Some(body),
        (Intent::Create { body, .. }, Reason::LeaderWorkloadMissing) => Some(body),
        _ => None,
    }
}

struct GroupState {
    ready: bool,
    /// The group is terminating, although it may still be ready.
    terminates: bool,
    updated: bool,
}

impl GroupState {
    fn keeps_serving(&self) -> bool {
        self.ready && !self.terminates
    }
}

fn workers<'a>(snapshot: &'a Snapshot, leader: &Pod) -> Option<&'a StatefulSet> {
    let set = snapshot.stateful_sets.get(&leader.key().name)?;
    set.meta.is_controlled_by(&leader.meta.uid).then_some(set)
}

fn group_state(snapshot: &Snapshot, index: i64, key: &str) -> Option<GroupState> {
    let of_index =
        |pod: &&std::sync::Arc<Pod>| pod.meta.label(label::GROUP_INDEX) == index.to_string();
    let leader = snapshot.leaders.iter().find(of_index)?;
    let alone = leader.meta.annotation(annotation::SIZE) == "1";
    let set = workers(snapshot, leader);
    let serves = set.is_some_and(|s| s.replicas == s.status.available);
    Some(GroupState {
        ready: leader.is_running_and_ready() && (alone || serves),
        terminates: leader.meta.is_terminating()
            || set.is_some_and(|set| set.meta.is_terminating()),
        updated: leader.meta.label(label::REVISION) == key
            && (alone || set.is_some_and(|s| s.meta.label(label::REVISION) == key)),
    })
}

/// Checks that replicas stay within `maxSurge` and that surge groups are not removed early.
fn surge(snapshot: &Snapshot, body: &Value) -> Result<(), Violation> {
    let Ok(budget) = RolloutLimits::from_spec(&snapshot.lws.spec) else {
        return Ok(());
    };
    let desired = i64::from(budget.desired_replicas);
    let replicas = number(body, "/spec/replicas");
    if replicas > desired + i64::from(budget.max_surge) {
        return Err(violated(
            Invariant::MaxSurge,
            format!("{replicas} groups of {desired}"),
        ));
    }
    if replicas < desired {
        return Err(violated(
            Invariant::MaxSurge,
            format!("only {replicas} groups of {desired}"),
        ));
    }
    let Some(current) = &snapshot.leader_sts else {
        return Ok(());
    };
    let key = body["metadata"]["labels"][label::REVISION]
        .as_str()
        .unwrap_or_default();
    let is_new = current.meta.label(label::REVISION) != key;
    let scales = current.meta.annotation(annotation::REPLICAS) != desired.to_string();
    if is_new || scales || i64::from(current.replicas) <= replicas {
        return Ok(());
    }
    let undone = (0..desired)
        .filter(|i| !group_state(snapshot, *i, key).is_some_and(|s| s.keeps_serving() && s.updated))
        .count();
    let missing = i64::try_from(undone).unwrap_or(i64::MAX) - i64::from(budget.max_unavailable);
    if replicas - desired < missing.min(i64::from(budget.max_surge)) {
        return Err(violated(
            Invariant::MaxSurge,
            format!("surge is removed with {undone} groups pending"),
        ));
    }
    Ok(())
}

/// Checks that a write releases no serving group that the budget needs.
fn availability(snapshot: &Snapshot, body: &Value) -> Result<(), Violation> {
    let (Ok(budget), Some(current)) = (
        RolloutLimits::from_spec(&snapshot.lws.spec),
        &snapshot.leader_sts,
    ) else {
        return Ok(());
    };
    let key = crate::actors::label(body, label::REVISION);
    let serving = |replicas: i64, partition: i64| {
        let stays = |index: &i64| {
            group_state(snapshot, *index, key)
                .is_some_and(|group| group.keeps_serving() && (group.updated || *index < partition))
        };
        let groups = 0..replicas.min(current.replicas.into());
        u32::try_from(groups.filter(stays).count()).unwrap_or(u32::MAX)
    };
    let releases_none = current.on_delete || current.meta.label(label::REVISION) != key;
    let old = if releases_none {
        current.replicas
    } else {
        current.partition
    };
    let new = body["spec"]["updateStrategy"]["rollingUpdate"]["partition"].as_i64();
    let before = serving(budget.max_replicas().into(), old.into());
    let after = serving(number(body, "/spec/replicas"), new.unwrap_or(i64::MAX));
    let recorded = |name| current.meta.annotation(name).parse().ok();
    let floor =
        budget.floor(recorded(annotation::ROLLOUT_BASELINE).or(recorded(annotation::REPLICAS)));
    if after < before.min(floor) {
        let message = format!("partition {old} → {new:?} leaves {after} of {floor} needed groups");
        return Err(violated(Invariant::MaxUnavailable, message));
    }
    Ok(())
}

/// Returns whether a step sets Available to True.
fn is_available(step: &Step) -> bool {
    let Intent::Patch { body, .. } = &step.intent else {
        return false;
    };
    body.pointer("/status/conditions")
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .any(|c| c["type"] == "Available" && c["status"] == "True")
}

/// Checks that all groups are ready in the snapshot.
fn available(snapshot: &Snapshot) -> Result<(), Violation> {
    let desired = i64::from(snapshot.lws.spec.replicas());
    let ready = (0..desired)
        .filter(|i| group_state(snapshot, *i, "").is_some_and(|s| s.ready))
        .count();
    if i64::try_from(ready) != Ok(desired) {
        return Err(violated(
            Invariant::AccurateStatus,
            format!("Available with {ready} ready groups of {desired}"),
        ));
    }
    Ok(())
}
