//! Maintains a group that is not being recreated: its Service, PodGroups and worker StatefulSet,
//! its readiness gates, and the annotations that failure detection relies on.

use jiff::Timestamp;
use lws_api::names::annotation;
use lws_model::state::{self, IgnoredRestarts, UnreadyRecord, WorkerRecord};
use lws_model::{Kind, Phase, Pod, Restart};
use lws_plan::events::{Action, Event};
use lws_plan::metadata_patch::MetadataPatch;
use lws_plan::{Plan, Reason, Step};

use super::children::{GroupChildren, Workers};
use super::context::GroupContext;
use super::readiness_gate::{self, GateUpdate};
use super::{detect, rules, steps};

/// The changes to a group that is not being recreated, in the order of the writes.
pub(super) struct GroupSync<'a> {
    pub children: GroupChildren<'a>,
    gates: Option<GateUpdate<'a>>,
    record: Option<MissingAnnotation<'a>>,
    /// Whether all pods are ready for the first time, which ends the startup deadline.
    completes_startup: bool,
    /// The [`UnreadyRecord`] annotation that the leader should have. It stores the start time of
    /// the current startup or unready deadline.
    unready: Option<UnreadyRecord>,
    /// The event that says why the group is kept although a pod has failed.
    event: Option<Event>,
}

/// An annotation that later failure detection relies on, and that is not stored yet.
enum MissingAnnotation<'a> {
    /// The digest of the workers' UIDs ([`WorkerRecord`]) on the leader. It reveals a worker that
    /// is replaced while no manager is running.
    // Test: `missing_or_replaced_worker_is_a_counted_failure`.
    Workers { pods: Vec<&'a Pod>, started: bool },
    /// The [`IgnoredRestarts`] annotation of these pods. A container's restart count never resets,
    /// so lws must remember which restarts it ignored. Otherwise they would recreate the group
    /// later, for example when the user removes the `Ignore` rule.
    // Test: `removed_ignore_rule_affects_only_later_restarts`.
    IgnoredRestarts(Vec<(&'a Pod, &'a Restart)>),
}

/// Decides which changes to make to the group in this reconcile. Every write triggers another
/// reconcile, which makes the remaining changes.
pub(super) fn assess<'a>(
    group: &GroupContext<'a>,
    children: GroupChildren<'a>,
    unready: Option<UnreadyRecord>,
    event: Option<Event>,
) -> GroupSync<'a> {
    let gates = match children.workers {
        // If this reconcile writes the Service or a PodGroup, leave the readiness gates to the next
        // reconcile. Otherwise update them now, even if the workers cannot be created, because that
        // can last a long time.
        // Test: `service_conflict_does_not_block_readiness`.
        Workers::Unprepared(_) if children.has_changes() => None,
        _ => readiness_gate::assess(group, children.creates_workers()),
    };
    // Write these annotations only in a reconcile with no other changes, which could break their
    // resourceVersion precondition. Store the ignored restarts first. Storing the worker UIDs marks
    // the group as started, and an unrecorded retry of an init container would then count as a
    // failure.
    // Test: `ignored_restart_is_recorded_before_the_worker_uids`.
    let record = if children.has_changes() || gates.is_some() {
        None
    } else {
        unrecorded_restarts(group).or_else(|| unrecorded_workers(group))
    };
    GroupSync {
        children,
        gates,
        record,
        completes_startup: completes_startup(group),
        unready,
        event,
    }
}

/// Returns the workers whose UIDs must be stored on the leader, once all of them exist. Returns
/// `None` if the UIDs are already stored.
fn unrecorded_workers<'a>(group: &GroupContext<'a>) -> Option<MissingAnnotation<'a>> {
    if !group.recreates_on_failure() || WorkerRecord::read(&group.leader.meta).is_some() {
        return None;
    }
    let size = group.annotated_size(group.leader);
    let count = usize::try_from(size).ok()?.saturating_sub(1);
    let pods = group.first_workers(count);
    let is_live = |pod: &&Pod| group.has_worker(pod) && !pod.meta.is_terminating();
    if count == 0 || pods.len() != count || !pods.iter().all(is_live) {
        return None;
    }
    // Under `RecreateGroupAfterStart`, store the UIDs only once all pods have started, because a
    // worker may be replaced until then.
    let started = group.members().all(|pod| pod.phase != Phase::Pending);
    if !started && group.waits_for_start() {
        return None;
    }
    Some(MissingAnnotation::Workers { pods, started })
}

/// Returns the ignored restarts that are not yet recorded on their pods.
fn unrecorded_restarts<'a>(group: &GroupContext<'a>) -> Option<MissingAnnotation<'a>> {
    let restarts: Vec<_> = group
        .members()
        .filter_map(|pod| Some((pod, rules::newly_ignored(group, pod)?)))
        .collect();
    if restarts.is_empty() {
        return None;
    }
    Some(MissingAnnotation::IgnoredRestarts(restarts))
}

/// Returns whether the group is ready for the first time, so that its leader must be annotated as
/// having been ready.
fn completes_startup(group: &GroupContext<'_>) -> bool {
    group.lws.records_readiness(&group.leader.meta)
        && !state::was_ready(&group.leader.meta)
        && group.are_containers_ready()
}

/// Returns the annotation that records since when the group has been unready, or `None` if the pod
/// statuses already show that time. `delayed_since` has a value if the group has missed its startup
/// or unready deadline and waits for other groups to be recreated first.
pub(super) fn unready_record(
    group: &GroupContext<'_>,
    delayed_since: Option<Timestamp>,
    now: Timestamp,
) -> Option<UnreadyRecord> {
    let is_delayed = delayed_since.is_some();
    let since = delayed_since.or_else(|| detect::unready_since(group, now))?;
    if !is_delayed && group.snapshot.ignored_containers().is_empty() {
        return None;
    }
    Some(UnreadyRecord { since, is_delayed })
}

impl GroupSync<'_> {
    /// Adds the writes, events and errors for these changes to `plan`.
    pub(super) fn emit(self, group: &GroupContext<'_>, now: Timestamp, plan: &mut Plan) {
        let leader = group.leader;
        plan.events.extend(self.event);
        self.children.emit(group, plan);
        if let Some(gates) = self.gates {
            plan.steps.extend(gates.steps(now));
        }
        match self.record {
            Some(MissingAnnotation::Workers { pods, started }) => {
                plan.steps.push(record_workers(leader, &pods, started));
            }
            Some(MissingAnnotation::IgnoredRestarts(restarts)) => {
                for (pod, restart) in restarts {
                    plan.steps.push(record_ignored(group, pod, restart));
                }
            }
            None => {}
        }
        let annotate = |body, reason| steps::patch(Kind::Pod, &leader.meta, body, reason);
        if self.completes_startup {
            let body = MetadataPatch::annotations([state::encode_was_ready(&leader.meta)]).body();
            plan.steps.push(annotate(body, Reason::StartupCompleted));
        }
        if self.unready != UnreadyRecord::read(&leader.meta) {
            let value = self.unready.map(|record| record.encode(&leader.meta).1);
            let body = MetadataPatch::annotation(annotation::GROUP_UNREADY, value).body();
            plan.steps
                .push(annotate(body, Reason::UnreadyRecordDiffers));
        }
    }
}

/// Stores the digest of the workers' UIDs ([`WorkerRecord`]) on the leader.
///
/// The patch has no resourceVersion precondition, which would often fail because the scheduler and
/// the kubelet update the leader at this time. A stale cache is harmless: if one of `workers` is
/// already gone, the group really has lost a worker.
// Test: `recording_the_worker_uids_does_not_conflict_with_updates_of_the_leader`.
fn record_workers(leader: &Pod, workers: &[&Pod], started: bool) -> Step {
    let record = WorkerRecord::encode(&leader.meta, workers, started);
    let body = MetadataPatch::annotations(record).body();
    steps::patch(Kind::Pod, &leader.meta, body, Reason::WorkersRecorded)
}

/// Annotates `pod` to mark all its restarts so far as ignored, and reports `restart` in an event.
fn record_ignored(group: &GroupContext<'_>, pod: &Pod, restart: &Restart) -> Step {
    let body = MetadataPatch::annotations([IgnoredRestarts::encode(pod)]).body();
    let note = format!(
        "Ignored a restart of container {} in pod {}",
        restart.container,
        pod.key().name
    );
    let event = Event::normal(group.lws.as_ref(), "RestartIgnored", Action::Update, note);
    steps::patch_pod(pod, body, Reason::RestartIgnored).event_on_success(event.related(pod))
}

/// Returns a warning if an unschedulable pod keeps a failed group from being recreated under
/// `RecreateGroupAfterStart`.
pub(super) fn unschedulable_member(group: &GroupContext<'_>) -> Option<Event> {
    let pod = group.members().find(|pod| pod.is_unschedulable())?;
    let note = format!(
        "Group {} is not recreated until all its pods have started, and pod {} is unschedulable",
        group.index(),
        pod.key().name
    );
    let event = Event::warning(
        group.lws.as_ref(),
        "GroupUnschedulable",
        Action::Update,
        note,
    );
    Some(event.related(pod))
}
