//! LeaderWorkerSet invariants that are checked for every plan, against its snapshot.

mod hash;

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{annotation, label};
use lws_group::GroupSnapshot;
use lws_leaderworkerset::LwsSnapshot;
use lws_leaderworkerset::limits::RolloutLimits;
use lws_model::{Phase, Pod, state};
use lws_plan::{Intent, Reason, Step};
use serde_json::Value;

use super::objects::{controller_uid, eviction_surge};
use super::{Invariant, Violation, ds};
use crate::actors::kubelet::is_condition_true;
use crate::actors::number;
use crate::replica::Decision;

/// Checks a plan. For a DisaggregatedSet, also records its replica counts in `ds_history`.
pub fn check_decision(
    ds_history: &mut ds::History,
    decision: &Decision<'_>,
) -> Result<(), Violation> {
    match decision {
        Decision::Ds(snapshot, steps, events, now) => {
            ds_history.record_snapshot(snapshot);
            ds::check_decision(snapshot, steps, events, *now)
        }
        Decision::Lws(snapshot, steps, now) => {
            let is_terminating = snapshot.lws.meta.is_terminating();
            check_creates(steps, snapshot.lws.meta.uid.as_str(), is_terminating)?;
            for body in steps.iter().filter_map(leader_workload) {
                check_eviction_surge(snapshot, body)?;
            }
            if snapshot.lws.spec.group_identity() == GroupIdentity::Hash {
                return hash::check_lws_plan(snapshot, steps, *now);
            }
            let bodies = steps.iter().filter_map(leader_workload);
            for body in bodies {
                check_surge(snapshot, body)?;
                check_max_unavailable(snapshot, body)?;
                check_paused(snapshot, body)?;
            }
            Ok(())
        }
        Decision::LwsStatus(snapshot, steps) => steps
            .iter()
            .filter(|step| step.reason == Reason::StatusDiffers && sets_true(step, "Available"))
            .try_for_each(|step| match snapshot.lws.spec.group_identity() {
                GroupIdentity::Ordinal => check_available(snapshot, step),
                GroupIdentity::Hash => hash::check_available(snapshot),
            }),
        Decision::Group(snapshot, steps) => {
            let Some(leader) = &snapshot.leader else {
                return Ok(());
            };
            check_pending_group_kept(snapshot, leader, steps)?;
            hash::check_group_plan(snapshot, leader, steps)?;
            check_creates(
                steps,
                leader.meta.uid.as_str(),
                leader.meta.is_terminating(),
            )
        }
    }
}

/// Checks that `RecreateGroupAfterStart` does not recreate a group with a pending pod, unless the
/// group had already started or was marked for recreation, its leader has exited, or a worker keeps
/// being rejected.
fn check_pending_group_kept(
    snapshot: &GroupSnapshot,
    leader: &Pod,
    steps: &[Step],
) -> Result<(), Violation> {
    // A leader takes over the failure of its predecessor, unless its revision is a new one.
    let inherits_failure = snapshot.failed_leader.as_ref().is_some_and(|failed| {
        failed.meta.controller_ref == leader.meta.controller_ref
            && failed.meta.label(label::REVISION) == leader.meta.label(label::REVISION)
    });
    // With `failurePolicy`, the manager annotates the leader before it deletes it. The startup and
    // unready deadlines apply to pending groups too.
    let recreates = |step: &Step| match (step.reason, &step.intent) {
        (Reason::GroupFailed, Intent::Delete { .. }) => true,
        (Reason::FailureRecorded, Intent::Patch { body, .. }) => {
            !inherits_failure && !body.to_string().contains("Deadline")
        }
        _ => false,
    };
    let policy = snapshot.revision.as_ref().and_then(|r| {
        r.data
            .get::<&str>("/spec/leaderWorkerTemplate/restartPolicy")
    });
    let is_decided = leader.is_recreate_pending()
        || leader.is_terminal()
        || snapshot.tombstones.iter().any(|it| it.rejections >= 3)
        || !leader.meta.annotation(annotation::GROUP_FAILURE).is_empty()
        || leader
            .meta
            .annotation(annotation::WORKER_UIDS)
            .ends_with(":started");
    let workers = snapshot
        .worker_sts
        .as_ref()
        .filter(|sts| sts.meta.is_controlled_by(&leader.meta.uid));
    let is_member = |pod: &Pod| {
        pod.meta.uid == leader.meta.uid
            || (workers.is_some_and(|sts| pod.meta.is_controlled_by(&sts.meta.uid))
                && pod.meta.label(label::REVISION) == leader.meta.label(label::REVISION))
    };
    let is_pending = snapshot
        .pods_with_index
        .iter()
        .any(|pod| is_member(pod) && pod.phase == Phase::Pending);
    if policy == Some("RecreateGroupAfterStart")
        && !is_decided
        && is_pending
        && steps
            .iter()
            .any(|step| recreates(step) || step.reason == Reason::WorkersRecorded)
    {
        return Invariant::PendingGroupKept.fail(format!(
            "{} is recreated or marked as started while a pod is pending",
            leader.key()
        ));
    }
    Ok(())
}

/// Checks that no child is created for a terminating owner.
fn check_creates(steps: &[Step], owner: &str, is_terminating: bool) -> Result<(), Violation> {
    for step in steps {
        if let Intent::Create { body, .. } = &step.intent
            && is_terminating
            && controller_uid(body) == Some(owner)
        {
            return Invariant::NoCreateWhileTerminating.fail(format!(
                "a dependent is created for {owner}, which is terminating"
            ));
        }
    }
    Ok(())
}

/// Returns the leader StatefulSet or Deployment that a step writes.
fn leader_workload(step: &Step) -> Option<&Value> {
    match (&step.intent, step.reason) {
        (Intent::Apply { body, .. }, Reason::LeaderWorkloadDiffers) => Some(body),
        (Intent::Create { body, .. }, Reason::LeaderWorkloadMissing) => Some(body),
        _ => None,
    }
}

struct GroupState {
    ready: bool,
    /// The group is terminating, although it may still be ready.
    terminating: bool,
    updated: bool,
}

impl GroupState {
    fn is_serving(&self) -> bool {
        self.ready && !self.terminating
    }
}

fn group_state(snapshot: &LwsSnapshot, index: i64, revision: &str) -> Option<GroupState> {
    let has_index =
        |pod: &&std::sync::Arc<Pod>| pod.meta.label(label::GROUP_INDEX) == index.to_string();
    let leader = snapshot.leaders.iter().find(has_index)?;
    let has_no_workers = leader.meta.annotation(annotation::SIZE) == "1";
    let sts = snapshot.stateful_sets.get(&leader.key().name);
    let sts = sts.filter(|sts| sts.meta.is_controlled_by(&leader.meta.uid));
    let workers_ready = sts.is_some_and(|s| s.replicas == s.status.available);
    Some(GroupState {
        ready: leader.is_running_and_ready() && (has_no_workers || workers_ready),
        terminating: leader.meta.is_terminating()
            || sts.is_some_and(|sts| sts.meta.is_terminating()),
        updated: leader.meta.label(label::REVISION) == revision
            && (has_no_workers || sts.is_some_and(|s| s.meta.label(label::REVISION) == revision)),
    })
}

/// Returns how many surge groups a set may start for evictions: one per leader with the
/// eviction-request annotation, up to `maxSurge` (at least 1).
fn allowed_eviction_surge(snapshot: &LwsSnapshot) -> i32 {
    if !uses_surge_evictions(snapshot) {
        return 0;
    }
    let max_surge = RolloutLimits::from_spec(&snapshot.lws.spec).map_or(0, |it| it.max_surge);
    let marked = snapshot.leaders.iter().filter(|leader| {
        let mark = leader.meta.annotation(annotation::EVICTION_REQUESTED);
        !mark.is_empty() && !leader.meta.is_terminating()
    });
    (marked.count() as i32).min(max_surge.max(1) as i32)
}

fn uses_surge_evictions(snapshot: &LwsSnapshot) -> bool {
    let policy = snapshot.lws.spec.disruption_policy.as_ref();
    policy.is_some_and(|policy| policy.wait_for_replacement_seconds.is_some())
}

fn stored_eviction_surge(snapshot: &LwsSnapshot) -> i64 {
    let sts = snapshot.leader_sts.as_ref().map(|it| &it.meta);
    let workload = sts.or(snapshot.deployment.as_ref().map(|it| &it.meta));
    workload.map_or(0, state::surge_eviction_replicas).into()
}

/// Counts the entries of the annotation `replacements` whose group has already left.
fn absent_indexes(snapshot: &LwsSnapshot) -> i64 {
    let sts = snapshot.leader_sts.iter();
    let entries = sts.flat_map(|it| state::replacements::read(&it.meta));
    let has_left = |entry: &state::replacements::Replacement| {
        let mut leaders = snapshot.leaders.iter();
        entry.cause != state::replacements::Cause::Eviction
            || !leaders
                .any(|it| *it.key().name == *entry.group && it.ready && !it.meta.is_terminating())
    };
    entries.filter(has_left).count() as i64
}

/// Checks that the plan adds surge groups for evictions only as [allowed](allowed_eviction_surge).
/// An existing surge group may stay after its eviction request has ended.
fn check_eviction_surge(snapshot: &LwsSnapshot, body: &Value) -> Result<(), Violation> {
    let (planned, allowed) = (
        eviction_surge(body),
        i64::from(allowed_eviction_surge(snapshot)),
    );
    let stored = stored_eviction_surge(snapshot);
    // The surge group of an Ordinal set stays after the eviction, until the index has returned. The
    // next eviction does not wait for that.
    let limit = match snapshot.lws.spec.group_identity() {
        GroupIdentity::Ordinal => {
            // After a scale-down, an eviction can take over a group that is already running.
            let running = snapshot.leader_sts.as_ref().map_or(0, |it| it.replicas);
            let surplus = i64::from(running - snapshot.lws.spec.replicas());
            let added = allowed + stored.min(absent_indexes(snapshot));
            added.max(stored).max(surplus.min(allowed + stored))
        }
        GroupIdentity::Hash => allowed.max(stored),
    };
    if planned > limit {
        return Invariant::MaxSurge.fail(format!("{planned} surge groups, {allowed} allowed"));
    }
    Ok(())
}

/// Checks that replicas stay within `maxSurge` and that surge groups are not removed early.
fn check_surge(snapshot: &LwsSnapshot, body: &Value) -> Result<(), Violation> {
    let Ok(limits) = RolloutLimits::from_spec(&snapshot.lws.spec) else {
        return Ok(());
    };
    let desired = i64::from(limits.desired_replicas);
    let replicas = number(body, "/spec/replicas");
    // A scale-down keeps its highest index while no desired group is ready, if that index is.
    let is_ready = |index| group_state(snapshot, index, "").is_some_and(|it| it.is_serving());
    let keeps_last_group =
        desired > 0 && !(0..desired).any(is_ready) && (desired..replicas).any(is_ready);
    if replicas > desired + i64::from(limits.max_surge).max(eviction_surge(body))
        && !keeps_last_group
    {
        return Invariant::MaxSurge.fail(format!("{replicas} groups, {desired} desired"));
    }
    if replicas < desired {
        return Invariant::MaxSurge.fail(format!("only {replicas} groups, {desired} desired"));
    }
    let Some(current) = &snapshot.leader_sts else {
        return Ok(());
    };
    let revision = crate::actors::label(body, label::REVISION);
    let is_new = current.meta.label(label::REVISION) != revision;
    let scales = current.meta.annotation(annotation::REPLICAS) != desired.to_string();
    let has_eviction_surge = stored_eviction_surge(snapshot) > 0;
    if is_new || scales || has_eviction_surge || i64::from(current.replicas) <= replicas {
        return Ok(());
    }
    // If the surge groups lack capacity, lws may remove them and replace the groups that do not
    // serve in place.
    let serves = |i| group_state(snapshot, i, revision).is_some_and(|s| s.is_serving());
    if limits.max_unavailable == 0
        && (snapshot.lws.exceeds_quota() || !snapshot.pending.is_empty())
        && !(0..desired).all(serves)
        && !(desired..i64::from(current.replicas)).any(serves)
    {
        return Ok(());
    }
    let pending = (0..desired)
        .filter(|i| {
            !group_state(snapshot, *i, revision).is_some_and(|s| s.is_serving() && s.updated)
        })
        .count();
    let missing = i64::try_from(pending).unwrap_or(i64::MAX) - i64::from(limits.max_unavailable);
    if replicas - desired < missing.min(i64::from(limits.max_surge)) {
        return Invariant::MaxSurge.fail(format!("surge is removed with {pending} groups pending"));
    }
    Ok(())
}

/// Checks that the new partition and replicas leave the ready groups that `maxUnavailable`
/// requires, or at least as many as before.
fn check_max_unavailable(snapshot: &LwsSnapshot, body: &Value) -> Result<(), Violation> {
    let (Ok(limits), Some(current)) = (
        RolloutLimits::from_spec(&snapshot.lws.spec),
        &snapshot.leader_sts,
    ) else {
        return Ok(());
    };
    let revision = crate::actors::label(body, label::REVISION);
    // The surge group of an eviction is removed once the pods of the evicted index are ready, which
    // the status of their StatefulSet may not show yet. The suite `surge_evictions` checks that
    // against the stored pods.
    if stored_eviction_surge(snapshot) > 0 && current.meta.label(label::REVISION) == revision {
        return Ok(());
    }
    let serving = |replicas: i64, partition: i64| {
        let stays = |index: &i64| {
            group_state(snapshot, *index, revision)
                .is_some_and(|group| group.is_serving() && (group.updated || *index < partition))
        };
        let groups = 0..replicas.min(current.replicas.into());
        u32::try_from(groups.filter(stays).count()).unwrap_or(u32::MAX)
    };
    let replaces_none = current.on_delete || current.meta.label(label::REVISION) != revision;
    let old = if replaces_none {
        current.replicas
    } else {
        current.partition
    };
    let new = body["spec"]["updateStrategy"]["rollingUpdate"]["partition"].as_i64();
    let before = serving(limits.max_replicas().into(), old.into());
    let after = serving(number(body, "/spec/replicas"), new.unwrap_or(i64::MAX));
    let recorded = |name| current.meta.annotation(name).parse().ok();
    let min_ready =
        limits.floor(recorded(annotation::ROLLOUT_BASELINE).or(recorded(annotation::REPLICAS)));
    if after < before.min(min_ready) {
        let message =
            format!("partition {old} → {new:?} leaves {after} of {min_ready} needed groups");
        return Invariant::MaxUnavailable.fail(message);
    }
    Ok(())
}

/// Returns whether a pause forbids replacing groups with those of `revision`. It does not forbid a
/// return to a revision that has been available, if no other running revision has ever been.
fn is_paused_for(snapshot: &LwsSnapshot, revision: &str) -> bool {
    let lws = &snapshot.lws;
    let mut keys = snapshot
        .leaders
        .iter()
        .map(|it| it.meta.label(label::REVISION));
    let removes_only_failed_groups = snapshot.stable.is_some()
        && keys.all(|key| lws.was_ever_available(key) == (key == revision));
    lws.meta.annotation(annotation::PAUSED) == "true" && !removes_only_failed_groups
}

/// Checks that the partition of a paused set is above every old group that its replicas keep.
fn check_paused(snapshot: &LwsSnapshot, body: &Value) -> Result<(), Violation> {
    let Some(current) = &snapshot.leader_sts else {
        return Ok(());
    };
    let revision = crate::actors::label(body, label::REVISION);
    if !is_paused_for(snapshot, revision) {
        return Ok(());
    }
    let partition = number(body, "/spec/updateStrategy/rollingUpdate/partition");
    let end = number(body, "/spec/replicas").min(current.replicas.into());
    let exposed = snapshot.leaders.iter().find(|leader| {
        let index = leader.meta.group_index().map(i64::from);
        !leader.meta.is_terminating()
            && leader.meta.label(label::REVISION) != revision
            && index.is_some_and(|index| (partition..end).contains(&index))
    });
    match exposed {
        Some(leader) => {
            Invariant::MaxUnavailable.fail(format!("{} is exposed while paused", leader.key()))
        }
        None => Ok(()),
    }
}

/// Returns whether a step sets a condition to True.
fn sets_true(step: &Step, condition: &str) -> bool {
    matches!(&step.intent, Intent::Patch { body, .. } if is_condition_true(body, condition))
}

/// Checks that all groups are ready in the snapshot.
fn check_available(snapshot: &LwsSnapshot, step: &Step) -> Result<(), Violation> {
    let desired = i64::from(snapshot.lws.spec.replicas());
    let ready = if uses_surge_evictions(snapshot) && sets_true(step, "SurgeEviction") {
        // The surge group of an eviction counts too. Counting leaders is enough, because the
        // readiness gate keeps a leader unready until its group is ready.
        let leaders = snapshot.leaders.iter();
        leaders.filter(|pod| pod.is_running_and_ready()).count()
    } else {
        (0..desired)
            .filter(|i| group_state(snapshot, *i, "").is_some_and(|s| s.ready))
            .count()
    };
    if (ready as i64) < desired {
        return Invariant::AccurateStatus
            .fail(format!("Available with {ready} ready groups of {desired}"));
    }
    Ok(())
}
