//! Plan checks for Hash identity.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupReplacementPolicy;
use lws_api::names::{annotation, label};
use lws_group::GroupSnapshot;
use lws_leaderworkerset::LwsSnapshot;
use lws_leaderworkerset::limits::RolloutLimits;
use lws_model::{Kind, Pod, Timers};
use lws_plan::{Intent, Reason, Step};

use super::{Invariant, Violation, allowed_eviction_surge, eviction_surge, leader_workload};
use crate::actors::number;

/// Checks a LeaderWorkerSet plan.
pub(super) fn check_lws_plan(
    snapshot: &LwsSnapshot,
    steps: &[Step],
    now: Timestamp,
) -> Result<(), Violation> {
    let desired = i64::from(snapshot.lws.spec.replicas());
    for body in steps.iter().filter_map(leader_workload) {
        let replicas = number(body, "/spec/replicas");
        let is_paused = body["spec"]["paused"] == true;
        // A stopped rollout shrinks the ReplicaSets that do not serve before the Deployment.
        let stored = snapshot
            .deployment
            .as_ref()
            .map(|it| i64::from(it.replicas));
        let delays_scale_down = is_paused && replicas > desired && Some(replicas) == stored;
        if replicas != desired + eviction_surge(body) && !delays_scale_down {
            return Invariant::MaxSurge.fail(format!("{replicas} groups, {desired} desired"));
        }
        let revision = crate::actors::label(body, label::REVISION);
        let has_old_groups = snapshot
            .replica_sets
            .values()
            .any(|rs| rs.replicas > 0 && rs.meta.label(label::REVISION) != revision);
        if super::is_paused_for(snapshot, revision) && has_old_groups && !is_paused {
            return Invariant::MaxUnavailable.fail("the Deployment of a paused set keeps rolling");
        }
    }
    let deletes_pod = |step: &&Step| {
        let is_pod = step.intent.target().kind == Kind::Pod;
        // `invariants::commits` verifies that a pod that is deleted as an obsolete orphan is a
        // worker without an owner, and that a pod that is deleted to free quota is gated.
        is_pod
            && !matches!(
                step.reason,
                Reason::OrphanObsolete | Reason::Removal("quota_needed")
            )
            && matches!(step.intent, Intent::Delete { .. })
    };
    if let Some(step) = steps.iter().find(deletes_pod) {
        let message = format!("the plan deletes pod {}", step.intent.target().key.name);
        return Invariant::JustifiedPodDeletion.fail(message);
    }
    let ungated: Vec<&Arc<Pod>> = steps
        .iter()
        .filter(|step| step.reason == Reason::GateRemoved)
        .filter_map(|step| {
            let name = &step.intent.target().key;
            snapshot.pods.iter().find(|pod| pod.key() == name)
        })
        .collect();
    if ungated.is_empty() {
        return Ok(());
    }
    check_ungating(snapshot, &ungated, now)?;
    check_count_inherited(snapshot, steps, &ungated)
}

fn is_live(pod: &Pod) -> bool {
    pod.is_leader() && !pod.meta.is_terminating() && !pod.is_exhausted()
}

/// Identifies a leader's ReplicaSet by revision and template hash.
fn replica_set_id(pod: &Pod) -> (&str, &str) {
    let get = |name| pod.meta.label(name);
    (get(label::REVISION), get(label::POD_TEMPLATE_HASH))
}

/// Checks that ungated leaders fit within `replicas` plus the surge groups of evictions, and that
/// one leader stays gated per terminating group that gets a replacement.
///
/// `ungated` are the leaders whose scheduling gate the plan removes.
fn check_ungating(
    snapshot: &LwsSnapshot,
    ungated: &[&Arc<Pod>],
    now: Timestamp,
) -> Result<(), Violation> {
    let desired_replicas = snapshot.lws.spec.replicas() + allowed_eviction_surge(snapshot);
    let reject = |message: String| Invariant::ReplacementGate.fail(message);
    let desired = snapshot.deployment.as_ref();
    let desired = desired.map_or("", |deployment| deployment.meta.label(label::REVISION));
    let mut groups: BTreeMap<(&str, &str), i32> = BTreeMap::new();
    for pod in snapshot.pods.iter().filter(|pod| pod.is_leader()) {
        let was_ungated = is_live(pod) && !pod.is_gated();
        let gets_ungated = ungated.iter().any(|other| other.key() == pod.key());
        *groups.entry(replica_set_id(pod)).or_default() +=
            i32::from(was_ungated || pod.is_exhausted() || gets_ungated);
    }
    for pod in ungated {
        let name = &pod.key().name;
        let is_desired = pod.meta.label(label::REVISION) == desired;
        if desired.is_empty() || !is_desired && is_old_revision_shrinking(snapshot, desired, now) {
            return reject(format!(
                "{name} is ungated but does not have revision {desired:?}"
            ));
        }
        let count = groups.get(&replica_set_id(pod)).copied().unwrap_or(0);
        if count > desired_replicas {
            return reject(format!(
                "{name} is ungated as one of {count} groups, {desired_replicas} desired"
            ));
        }
    }
    let gated = snapshot.pods.iter();
    let gated = gated.filter(|pod| is_live(pod) && pod.is_gated()).count();
    let terminating = match snapshot.lws.spec.group_replacement_policy() {
        GroupReplacementPolicy::PostTermination => terminating_groups(snapshot, now),
        GroupReplacementPolicy::Immediate => snapshot
            .pods
            .iter()
            .filter(|pod| pod.is_leader() && pod.is_exhausted())
            .count(),
    };
    if terminating > 0 && ungated.len() + terminating > gated {
        return reject(format!(
            "{} of {gated} gated groups are ungated while {terminating} terminate",
            ungated.len()
        ));
    }
    Ok(())
}

/// Returns whether the Deployment is about to scale old groups down. It removes unready ones first,
/// so starting an old replacement would be wasted.
fn is_old_revision_shrinking(snapshot: &LwsSnapshot, desired: &str, now: Timestamp) -> bool {
    if snapshot.deployment.as_ref().is_some_and(|it| it.is_paused) {
        return false;
    }
    let spec = &snapshot.lws.spec;
    let limits = RolloutLimits::from_spec(spec).ok();
    let max_unavailable = limits.map_or(0, |limits| i64::from(limits.max_unavailable));
    let live = || snapshot.pods.iter().filter(|pod| is_live(pod));
    // The Deployment counts a new group only once it has been ready for `minReadySeconds`.
    let min_ready = i64::from(spec.min_ready_seconds());
    let is_recent = |since| min_ready > 0 && now.duration_since(since).as_secs() <= min_ready;
    let starts = |pod: &&Arc<Pod>| {
        pod.meta.label(label::REVISION) == desired
            && (!pod.ready || pod.ready_transition.is_some_and(is_recent))
    };
    let (all, starting) = (live().count(), live().filter(starts).count());
    (all - starting) as i64 > (i64::from(spec.replicas()) - max_unavailable).max(0)
}

/// Counts the groups that have pods but no live leader, unless they are `unreplaced` or their pods
/// are stuck.
fn terminating_groups(snapshot: &LwsSnapshot, now: Timestamp) -> usize {
    let (pods, unreplaced) = (&snapshot.pods, &snapshot.lws.status.unreplaced_groups);
    let stuck = snapshot.stuck_pods.at(&Timers::new(now));
    let index = |pod: &Arc<Pod>| pod.meta.label(label::GROUP_INDEX).to_owned();
    let all: BTreeSet<String> = pods
        .iter()
        .filter(|pod| !stuck.contains(pod.key()))
        .map(index)
        .collect();
    let live: BTreeSet<String> = pods.iter().filter(|pod| is_live(pod)).map(index).collect();
    all.difference(&live)
        .filter(|group| !unreplaced.contains(group))
        .count()
}

/// Checks that an ungated group inherits a restart count of its revision whose group no longer
/// exists.
fn check_count_inherited(
    snapshot: &LwsSnapshot,
    steps: &[Step],
    ungated: &[&Arc<Pod>],
) -> Result<(), Violation> {
    let template = &snapshot.lws.spec.leader_worker_template;
    let counts = snapshot
        .lws
        .meta
        .annotation(annotation::GROUP_RESTART_COUNTS);
    let Ok(counts) = serde_json::from_str::<BTreeMap<String, i32>>(counts) else {
        return Ok(());
    };
    if template.max_group_restarts.is_none() && template.restart_backoff.is_none() {
        return Ok(());
    }
    let key = |pod: &Pod| {
        let get = |name| pod.meta.label(name);
        format!("{}/{}", get(label::REVISION), get(label::GROUP_INDEX))
    };
    let leaders = snapshot.leaders.iter();
    let owned: BTreeSet<String> = leaders
        .filter(|pod| !pod.meta.is_terminating() || pod.is_exhausted())
        .map(|pod| key(pod))
        .collect();
    // The same plan may have pruned the count instead.
    let is_handled = steps
        .iter()
        .any(|step| matches!(step.reason, Reason::CountInherited | Reason::CountsObsolete));
    let waiting = ungated.iter().find(|pod| {
        let prefix = format!("{}/", pod.meta.label(label::REVISION));
        let is_unowned = |key: &String| key.starts_with(&prefix) && !owned.contains(key);
        !counts.contains_key(&key(pod)) && counts.keys().any(is_unowned)
    });
    match waiting {
        Some(pod) if !is_handled => {
            Invariant::RestartLimit.fail(format!("{} inherits none of {counts:?}", pod.key().name))
        }
        Some(_) | None => Ok(()),
    }
}

/// Checks that a gated leader gets no workers and that group readiness requires available workers.
pub(super) fn check_group_plan(
    snapshot: &GroupSnapshot,
    leader: &Pod,
    steps: &[Step],
) -> Result<(), Violation> {
    for step in steps {
        if step.reason == Reason::WorkerStsMissing && leader.is_hash() && leader.is_gated() {
            let message = format!("workers are created for the gated leader {}", leader.key());
            return Invariant::ReplacementGate.fail(message);
        }
        let Intent::SetCondition { condition, .. } = &step.intent else {
            continue;
        };
        let workers = snapshot.worker_sts.as_ref();
        let workers = workers.filter(|sts| sts.meta.is_controlled_by(&leader.meta.uid));
        let workers_ready = leader.group_size() == Some(1)
            || workers.is_some_and(|sts| {
                // A worker with the `group-ready` readiness gate becomes Ready only after this
                // write.
                let gated = snapshot.workers.iter().filter(|pod| {
                    pod.has_group_gate
                        && pod.containers_ready
                        && pod.meta.is_controlled_by(&sts.meta.uid)
                });
                sts.replicas == sts.status.available
                    || i32::try_from(gated.count()).is_ok_and(|count| count >= sts.replicas)
            });
        if condition["status"] == "True" && !workers_ready {
            let message = format!("{} is marked ready without its workers", leader.key());
            return Invariant::GroupReadiness.fail(message);
        }
    }
    Ok(())
}

/// Checks that no group is exhausted and that all share one revision. Counts are not checked,
/// because they come from the Deployment's status, which may be ahead of the pod cache.
pub(super) fn check_available(snapshot: &LwsSnapshot) -> Result<(), Violation> {
    let revisions: BTreeSet<&str> = snapshot
        .leaders
        .iter()
        .filter(|pod| !pod.meta.is_terminating())
        .map(|pod| pod.meta.label(label::REVISION))
        .collect();
    let is_exhausted = snapshot.leaders.iter().any(|pod| pod.is_exhausted());
    if is_exhausted || revisions.len() > 1 {
        return Invariant::AccurateStatus.fail(format!(
            "Available with groups of {revisions:?}, exhausted: {is_exhausted}"
        ));
    }
    Ok(())
}
