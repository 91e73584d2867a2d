//! What a pass over a set is made of with either identity: revision, leader workload, shared Service, and what is wrong.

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

/// ORD-135: when something foreign stands in the way.
pub(super) const FOREIGN_WAIT: Duration = Duration::from_secs(30);

/// One pass over a set whose leader workload is no leftover.
pub(super) struct Pass<'a> {
    pub snapshot: &'a Snapshot,
    pub lws: &'a Lws,
    pub kind: Kind,
    pub workload: Found<'a>,
    pub revision: revision::Current,
    pub plan: Plan,
}

impl<'a> Pass<'a> {
    /// ORD-20 steps 6 and 7. `kind` is that of the leader workload.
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

    /// ORD-33, ORD-36.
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

    /// FAIL-51, FAIL-76: an annotation that cannot be read keeps no rollout from going on.
    pub fn counts(&mut self) -> Option<RestartCounts> {
        RestartCounts::of(self.lws)
            .inspect_err(|error| self.plan.remarks.push(error.to_string()))
            .ok()
    }

    /// FAIL-94: the hint follows the spec when leaders are made anew anyway, so that it alone never replaces one. After a rollback there are leaders of
    /// the revision already, which the leader workload has not.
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

    /// ORD-20 steps 11 and 12, HASH-12 step 5. `told` follows an update.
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

    /// Two writes are made only if the set is still as it was read. Orphaned leaders would be collected with a set that ends, and whoever ended it that
    /// way wants to keep them. An earlier template may be what somebody went back to; or this process has not seen the edit that another one passed on
    /// before it lost the lead.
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
        // After a restart the cache may begin with a list that is older than what this set was given before (KRS-36): its partition would rise
        // again. An adoption is guarded by the version of the set instead.
        let claim = workload.is_unclaimed || workload.meta.owner.is_none();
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

    /// ORD-135: something foreign stands in the way.
    fn is_blocked(&mut self, notice: Notice, why: String) {
        self.plan.notices.push(notice.because(&why));
        self.plan.errors.push(PlanError {
            message: why,
            retry_after: Some(FOREIGN_WAIT),
        });
    }

    /// Looks again after `delay` at the latest.
    pub fn wake(&mut self, delay: Duration) {
        let earlier = self.plan.wake_after;
        self.plan.wake_after = Some(earlier.map_or(delay, |earlier| earlier.min(delay)));
    }

    /// The object of a kind under the name of the set.
    fn target(&self, kind: Kind) -> Target {
        Target {
            kind,
            key: self.lws.key().clone(),
        }
    }

    /// Adds a step; gives its position.
    pub fn push(&mut self, step: Step) -> usize {
        self.plan.steps.push(step);
        self.plan.steps.len() - 1
    }
}

/// ORD-20 steps 6 and 7, of a set whose leaders run in `workload`.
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

/// What the live spec makes the leaders of under the revision that the workload names.
fn template(lws: &Lws, kind: Kind, workload: &Workload<'_>) -> Value {
    let leaders = LeaderTemplate {
        lws,
        revision_key: workload.meta.label(label::REVISION),
        parallel_hint: workload.has_parallel_hint(),
        // The annotations of gangs follow from the rest.
        membership: None,
    };
    match kind {
        Kind::Deployment => resources::leader_deployment::template(&leaders),
        _ => resources::leader_sts::template(&leaders),
    }
}

/// FAIL-52: one patch of the counts, on the version that they were read from.
pub(super) fn write_counts(lws: &Lws, counts: &RestartCounts, why: Why) -> Step {
    let intent = Intent::Patch {
        target: Target {
            kind: Kind::LeaderWorkerSet,
            key: lws.key().clone(),
        },
        uid: lws.meta.uid.clone(),
        resource_version: Some(lws.meta.resource_version.clone()),
        subresource: Subresource::None,
        body: counts.patch(),
    };
    Step::new(why, intent)
}

fn hash(object: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    object.hash(&mut hasher);
    hasher.finish()
}
