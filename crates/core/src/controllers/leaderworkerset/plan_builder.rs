//! The reconcile steps that both identities share: ownership, revision, leader workload, Service.

mod ownership;
mod service;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use lws_api::leaderworkerset::PodTerminationPolicy;
use lws_api::names::label;
use serde_json::Value;

use super::leader_workload::{Found, Workload, has_parallel_hint};
use super::plan::Written;
use super::revision::{NewRevision, Stored};
use super::snapshot::Snapshot;
use super::{events, revision};
use crate::model::restart_counts::RestartCounts;
use crate::model::{Kind, Lws, Meta, Target, Uid};
use crate::plan::events::{Notice, Reference};
use crate::plan::ownership::controller;
use crate::plan::{Accept, IfFailed, Intent, Plan, PlanError, Step, Subresource, Why};
use crate::resources;
use crate::resources::leader_template::LeaderTemplate;

/// Retry delay for problems that a user has to resolve, such as a name conflict.
pub(super) const FOREIGN_WAIT: Duration = Duration::from_secs(30);

/// The plan of one reconcile while it is being built.
pub(super) struct Pass<'a> {
    pub snapshot: &'a Snapshot,
    pub lws: &'a Lws,
    pub kind: Kind,
    pub workload: Found<'a>,
    pub revision: revision::Current,
    pub plan: Plan,
}

impl<'a> Pass<'a> {
    /// Determines the current revision. `kind` is the kind of the leader workload.
    pub fn new(snapshot: &'a Snapshot, kind: Kind, workload: Found<'a>) -> Self {
        let lws = &*snapshot.lws;
        let mut pass = Self {
            snapshot,
            lws,
            kind,
            workload,
            revision: current_revision(snapshot, kind, workload.ours()),
            plan: Plan {
                remarks: revision::ambiguous_keys(&snapshot.revisions, &lws.meta.uid),
                ..Plan::default()
            },
        };
        if lws.unsupported.blocks_rollout() {
            pass.keep_revision();
        }
        pass
    }

    /// Stays on the revision of the leader workload, and reports a change that is held back.
    fn keep_revision(&mut self) {
        let Some(workload) = self
            .workload
            .ours()
            .filter(|_| self.revision.template_changed)
        else {
            return;
        };
        let key = workload.meta.label(label::REVISION);
        if let Some(stored) = revision::by_key(&self.snapshot.revisions, &self.lws.meta.uid, key) {
            self.revision.object = Stored::Existing(stored.clone());
        }
        self.revision.key = key.to_owned();
        self.revision.template_changed = false;
        self.is_blocked(
            events::leaders_not_updated(self.lws, self.kind),
            self.lws.unsupported.message(),
        );
    }

    /// Creates the current revision if it is missing. A failure skips the remaining writes, because
    /// workers are built from the revision that their leader refers to.
    pub fn create_revision(&mut self) {
        let Stored::New(new) = &self.revision.object else {
            return;
        };
        let NewRevision {
            name,
            number,
            data,
            occasion,
        } = new;
        let key = &self.revision.key;
        let target = Target {
            kind: Kind::ControllerRevision,
            key: self.lws.key().sibling(name),
        };
        let body = Arc::new(resources::revision::revision(
            self.lws, name, key, *number, data,
        ));
        let notice = events::creating_revision(self.lws, *occasion, key, self.revision_reference());
        let intent = Intent::Create {
            target,
            body,
            accept: Accept::SameData {
                by: controller(self.lws),
            },
            claim: false,
        };
        let step = Step::new(Why::RevisionMissing, intent)
            .then(notice)
            .or_else(events::revision_not_created(self.lws));
        self.push(step.if_failed(IfFailed::Report));
    }

    pub fn revision_reference(&self) -> Reference {
        match &self.revision.object {
            Stored::Existing(revision) => {
                Reference::revision(revision.meta.key.clone(), revision.meta.uid.clone())
            }
            Stored::New(new) => {
                Reference::revision(self.lws.key().sibling(&new.name), Uid::default())
            }
        }
    }

    /// Parses the restart counts. An invalid annotation is only logged, so it blocks no rollout.
    pub fn counts(&mut self) -> Option<RestartCounts> {
        RestartCounts::of(self.lws)
            .inspect_err(|error| self.plan.remarks.push(error.to_string()))
            .ok()
    }

    /// Returns whether the leader template gets the parallel termination annotation, which
    /// preserves the policy after the LWS is deleted.
    ///
    /// The annotation follows the spec only with a new revision, so changing the policy restarts no
    /// pod. After a rollback it is taken from the remaining leaders of that revision.
    pub fn parallel_hint(&self) -> bool {
        let is_current = |meta: &Meta| meta.label(label::REVISION) == self.revision.key;
        let workload = self.workload.ours();
        let of_workload = workload
            .filter(|workload| is_current(workload.meta))
            .map(|workload| workload.has_parallel_hint());
        let of_leader = || {
            let mut leaders = self.snapshot.leaders.iter();
            leaders
                .find(|leader| is_current(&leader.meta))
                .map(|leader| has_parallel_hint(&leader.meta.annotations))
        };
        of_workload.or_else(of_leader).unwrap_or_else(|| {
            self.lws.spec.pod_termination_policy() == PodTerminationPolicy::Parallel
        })
    }

    /// Creates or applies the leader workload unless it is up to date. `on_update` holds the events
    /// to emit after a successful apply.
    pub fn write_workload(&mut self, mut desired: Value, told: Vec<Notice>) -> Written {
        let is_paused = self.lws.unsupported.blocks_rollout();
        if is_paused
            && let Some(stored) = self.workload.ours().and_then(|workload| workload.template)
            && let Some(template) = desired.pointer_mut("/spec/template")
        {
            *template = crate::revision::without_nulls(stored);
        }
        let desired_hash = hash(&desired);
        let step = match self.workload {
            Found::Ours(workload)
                if workload.is_as_applied(self.snapshot.applied.as_ref(), desired_hash) =>
            {
                None
            }
            Found::Ours(workload) => {
                self.confirm(workload);
                Some(self.apply(workload, desired, told))
            }
            Found::Nothing if is_paused => {
                self.is_blocked(
                    events::leaders_not_created(self.lws, self.kind),
                    self.lws.unsupported.message(),
                );
                None
            }
            Found::Nothing => Some(self.create(desired)),
            Found::Foreign => {
                self.is_blocked(
                    events::leaders_not_created(self.lws, self.kind),
                    events::foreign_leaders(self.lws, self.kind),
                );
                None
            }
        };
        Written { step, desired_hash }
    }

    /// Verifies that the cached LWS is current before a write that would do harm otherwise:
    ///
    /// - An adoption. The LWS may just have been deleted with `--cascade=orphan`, and the garbage
    ///   collector would delete the leaders that the user meant to keep.
    /// - A rollback. After a failover, this manager may merely not have observed the edit that its
    ///   predecessor already applied.
    fn confirm(&mut self, workload: Workload<'_>) {
        let returns =
            self.revision.template_changed && matches!(self.revision.object, Stored::Existing(_));
        let why = if !workload.meta.is_controlled_by(&self.lws.meta.uid) {
            Why::LeaderSetOrphaned
        } else if returns {
            Why::TemplateReturned
        } else {
            return;
        };
        let intent = Intent::confirm(Kind::LeaderWorkerSet, &self.lws.meta, Subresource::Status);
        self.push(Step::new(why, intent));
    }

    fn create(&mut self, body: Value) -> usize {
        let accept = Accept::Controlled {
            by: controller(self.lws),
            foreign: events::foreign_leaders(self.lws, self.kind),
        };
        let intent = Intent::Create {
            target: self.target(self.kind),
            body: Arc::new(body),
            accept,
            claim: true,
        };
        let step = Step::new(Why::LeaderSetMissing, intent)
            .then(events::created_leaders(
                self.lws,
                self.kind,
                self.revision_reference(),
            ))
            .or_else(events::leaders_not_created(self.lws, self.kind))
            .if_failed(IfFailed::Continue);
        self.push(step)
    }

    fn apply(&mut self, workload: Workload<'_>, body: Value, told: Vec<Notice>) -> usize {
        let claim = workload.is_unclaimed || workload.meta.owner.is_none();
        // After a restart, the initial LIST can be older than the last write, and applying a step
        // based on it could raise the partition again. So the first apply is conditional. An
        // adoption is guarded by the resource version of the LWS instead.
        let is_first = self.snapshot.applied.is_none() && workload.meta.owner.is_some();
        let intent = Intent::Apply {
            target: self.target(self.kind),
            uid: workload.meta.uid.clone(),
            resource_version: is_first.then(|| workload.meta.resource_version.clone()),
            body: Arc::new(body),
            claim,
        };
        let mut step = Step::new(Why::LeaderSetDiffers, intent)
            .or_else(events::leaders_not_updated(self.lws, self.kind))
            .if_failed(IfFailed::Continue);
        step.on_success = told;
        self.push(step)
    }

    /// Reports a write that cannot be attempted, and schedules a retry.
    fn is_blocked(&mut self, notice: Notice, why: String) {
        self.plan.notices.push(notice.because(&why));
        self.plan.errors.push(PlanError {
            message: why,
            retry_after: Some(FOREIGN_WAIT),
        });
    }

    /// Requeues the LWS after at most `delay`.
    pub fn wake(&mut self, delay: Duration) {
        let earlier = self.plan.wake_after;
        self.plan.wake_after = Some(earlier.map_or(delay, |earlier| earlier.min(delay)));
    }

    /// Returns the object of `kind` that has the LWS's name.
    fn target(&self, kind: Kind) -> Target {
        Target {
            kind,
            key: self.lws.key().clone(),
        }
    }

    /// Appends a step and returns its index.
    pub fn push(&mut self, step: Step) -> usize {
        self.plan.steps.push(step);
        self.plan.steps.len() - 1
    }
}

/// Returns the revision of the live spec, compared with the one that `workload` runs.
pub(crate) fn current_revision(
    snapshot: &Snapshot,
    kind: Kind,
    workload: Option<Workload<'_>>,
) -> revision::Current {
    let lws = &*snapshot.lws;
    let key = workload.map(|workload| workload.meta.label(label::REVISION));
    let leader = workload.map(|workload| workload.template_annotations);
    revision::current(lws, &snapshot.revisions, key, leader, || {
        workload.is_none_or(|workload| workload.is_made_of(&template(lws, kind, &workload)))
    })
}

/// Builds the leader template from the live spec, labeled with the workload's revision.
fn template(lws: &Lws, kind: Kind, workload: &Workload<'_>) -> Value {
    let leaders = LeaderTemplate {
        lws,
        revision_key: workload.meta.label(label::REVISION),
        parallel_hint: workload.has_parallel_hint(),
        // Gang annotations are derived from other fields, so they need no comparison.
        membership: None,
    };
    match kind {
        Kind::Deployment => resources::leader_deployment::template(&leaders),
        _ => resources::leader_sts::template(&leaders),
    }
}

/// Patches the restart counts conditionally, because the group controller updates them too.
pub(super) fn write_counts(lws: &Lws, counts: &RestartCounts, why: Why) -> Step {
    let intent = Intent::patch_unchanged(Kind::LeaderWorkerSet, &lws.meta, counts.patch());
    Step::new(why, intent)
}

fn hash(object: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    object.hash(&mut hasher);
    hasher.finish()
}
