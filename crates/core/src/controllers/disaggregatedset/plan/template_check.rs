//! Keeps a rollout from starting while the API server rejects a role's template.
//!
//! No old group is drained before every role has a child of the target revision, so it is enough
//! to hold back the creation of those children.
//!
//! See `docs/design/disaggregatedset.md#terms` for *child*, *target* and related terms.

use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::ds_label;
use serde::Deserialize;

use super::PlanBuilder;
use crate::model::Lws;
use crate::plan::{Intent, Reason, Step};
use crate::resources::dry_run::{self, Rejection};

impl PlanBuilder<'_> {
    /// Inserts dry-run requests before the creation of the first child. Returns the API server's
    /// error if the status shows that an earlier dry run of this revision failed.
    pub(super) fn check_templates(&mut self) -> Option<Rejection> {
        let (ds, revision) = (self.ds(), self.snapshot.target.revision.as_str());
        let mut children = self.snapshot.children.list.iter();
        if dry_run::is_skipped(&ds.meta) || children.all(|child| child.revision() == revision) {
            return None;
        }
        let steps = &mut self.plan.steps;
        let first = steps.iter().position(creates_child)?;
        let failure = ds.status.dry_run_failure.as_ref();
        let rejection = dry_run::recorded(&ds.meta, &ds.status.conditions, failure, revision);
        if rejection.is_some() {
            // Do not poll, and do not announce the start of the rollout again.
            self.plan.requeue_after = None;
            self.plan
                .events
                .retain(|event| event.reason != "RollingUpdateStarted");
        }
        if rejection.as_ref().is_some_and(|found| found.is_permanent) {
            steps.retain(|step| !creates_child(step));
            return rejection;
        }
        // All slices share a role's template.
        let mut roles = std::collections::BTreeSet::new();
        let checks: Vec<Step> = steps
            .iter()
            .filter_map(created_child)
            .filter(|child| roles.insert(child.meta.label(ds_label::ROLE).to_owned()))
            .flat_map(|child| dry_run::steps(ds, &child, revision))
            .collect();
        steps.splice(first..first, checks);
        rejection
    }
}

fn creates_child(step: &Step) -> bool {
    step.reason == Reason::ChildMissing
}

fn created_child(step: &Step) -> Option<Lws> {
    match &step.intent {
        Intent::Create { body, .. } if creates_child(step) => {
            LeaderWorkerSet::deserialize(&**body).ok().map(Lws::from)
        }
        _ => None,
    }
}
