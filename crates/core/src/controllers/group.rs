//! The group controller, which reconciles one leader pod and its workers.
//!
//! [`observe`] takes a snapshot from the cache and [`plan()`] turns it into writes. The controller
//! creates the group's Service, PodGroups and worker StatefulSet. It recreates a failed group by
//! deleting the leader, which the leader StatefulSet or ReplicaSet then replaces. See
//! `docs/design/failure-handling.md`.

mod backoff;
mod deadlines;
mod decision;
mod failure;
mod grace_period;
mod name_conflicts;
mod node_loss;
mod placement;
mod plan;
mod restart;
mod restart_budget;
mod rules;
mod scheduling;
mod scheduling_gate;
mod service;
mod snapshot;
mod status;
mod steps;
mod worker_uids;
mod workers;

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::failure::FailurePolicy;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::label;

pub use self::backoff::remaining_backoff;
pub use self::plan::{GroupPlan, plan};
pub use self::snapshot::{GroupSnapshot, observe};
use crate::model::membership::is_group_name;
use crate::model::{Lws, Pod};
use crate::plan::events::{Action, Event};
use crate::plan::ownership::ExpectedController;
use crate::plan::{Plan, PlanError};
use crate::resources::group_size;

/// The maximum requeue delay. Deadlines derive from stored timestamps, which can be arbitrary.
const MAX_REQUEUE_DELAY: Duration = Duration::from_secs(24 * 3600);

/// A group whose leader belongs to an existing LeaderWorkerSet.
struct Group<'a> {
    snapshot: &'a GroupSnapshot,
    leader: &'a Arc<Pod>,
    lws: &'a Arc<Lws>,
    /// The spec at the leader's revision, or the LeaderWorkerSet's current (*live*) spec if that
    /// revision is not cached.
    spec: Cow<'a, LeaderWorkerSetSpec>,
}

impl<'a> Group<'a> {
    /// Creates a group with the live spec.
    fn new(snapshot: &'a GroupSnapshot, lws: &'a Arc<Lws>, leader: &'a Arc<Pod>) -> Self {
        Self {
            snapshot,
            leader,
            lws,
            spec: Cow::Borrowed(&lws.spec),
        }
    }

    /// Returns the live failure policy, or `None` if the restart policy of the group's revision
    /// never recreates groups.
    fn policy(&self) -> Option<&FailurePolicy> {
        let policy = self.lws.spec.failure_policy.as_ref();
        policy.filter(|_| self.spec.leader_worker_template.recreates_groups())
    }

    /// Returns the number of pods, including the leader, at the group's revision.
    fn size(&self) -> u32 {
        group_size(&self.spec)
    }

    /// Returns the group size that `pod` was created with, or else that of the group's revision.
    fn annotated_size(&self, pod: &Pod) -> u32 {
        pod.group_size().unwrap_or_else(|| self.size())
    }

    /// Returns whether `pod` is a worker of this leader, by owner UID and revision.
    fn has_worker(&self, pod: &Pod) -> bool {
        pod.meta.label(label::REVISION) == self.leader.meta.label(label::REVISION)
            && self.snapshot.is_worker_of(&self.leader.meta, pod)
    }

    /// Returns the leader and its workers.
    fn members(&self) -> impl Iterator<Item = &'a Pod> {
        let pods = self.snapshot.pods_with_index.iter().map(|pod| &**pod);
        pods.filter(|pod| pod.meta.uid == self.leader.meta.uid || self.has_worker(pod))
    }

    /// Returns the group index label: an ordinal, or a generated key with `groupIdentity: Hash`.
    fn index(&self) -> &str {
        self.leader.meta.label(label::GROUP_INDEX)
    }

    /// Returns the controller that the group's Service and worker StatefulSet must have.
    fn controller(&self) -> ExpectedController {
        ExpectedController {
            kind: "Pod",
            name: self.leader.key().name.to_string(),
            uid: self.leader.meta.uid.clone(),
        }
    }

    /// Returns `Break` and emits a warning unless `name` is `<LeaderWorkerSet>-<group index>`.
    ///
    /// `name` is the leader's hostname or subdomain, after which the worker StatefulSet or the
    /// Service is named. Without this check, anyone who can create a pod could choose those names.
    fn check_child_name(&self, field: &str, name: &str, plan: &mut Plan) -> ControlFlow<()> {
        if is_group_name(name, &self.leader.meta) {
            return ControlFlow::Continue(());
        }
        plan.events.push(self.failed_create(format!(
            "The {field} {name:?} of leader pod {} is not the name of its group",
            self.leader.key().name
        )));
        ControlFlow::Break(())
    }

    /// Builds a Normal event on the LeaderWorkerSet that refers to the leader.
    fn event(&self, reason: &'static str, action: Action, note: String) -> Event {
        Event::normal(self.lws.as_ref(), reason, action, note).related(self.leader.as_ref())
    }

    /// Builds a Warning event on the LeaderWorkerSet that refers to the leader.
    fn warning(&self, reason: &'static str, action: Action, note: String) -> Event {
        Event::warning(self.lws.as_ref(), reason, action, note).related(self.leader.as_ref())
    }

    fn failed_create(&self, note: impl Into<String>) -> Event {
        self.warning("FailedCreate", Action::Create, note.into())
    }
}

/// Requests another reconcile after at most `delay`.
fn requeue(plan: &mut Plan, delay: Duration) {
    plan.requeue_after = Some(
        plan.requeue_after
            .map_or(delay, |earlier| earlier.min(delay)),
    );
}

/// Returns whether `delay` has passed since `start`, and otherwise requeues for that moment.
fn due_or_requeue(
    start: Timestamp,
    delay: SignedDuration,
    now: Timestamp,
    plan: &mut Plan,
) -> bool {
    let remaining = start.duration_since(now).saturating_add(delay);
    if remaining.is_positive() {
        requeue(plan, remaining.unsigned_abs().min(MAX_REQUEUE_DELAY));
    }
    !remaining.is_positive()
}

/// Builds the error for a name that is taken by an object with another owner. It is retried at a
/// fixed interval, because the deletion of that object may not trigger a reconcile.
fn name_conflict(message: String) -> PlanError {
    PlanError {
        message,
        retry_after: Some(Duration::from_secs(30)),
    }
}

/// Builds an error that is retried with the work queue's backoff.
fn error(message: String) -> PlanError {
    PlanError {
        message,
        retry_after: None,
    }
}
