//! Keeps a rollout from starting while the API server rejects a role's template.
//!
//! No old group is drained before every role has a child of the target revision, so it is enough
//! to hold back the creation of those children.

use std::collections::BTreeSet;

use super::slices::SliceDecision;
use crate::controllers::disaggregatedset::snapshot::DsSnapshot;
use crate::plan::Step;
use crate::status::template_check::{self, Rejection};

/// Whether the templates of the target revision are checked before its children are created.
pub(crate) enum DsTemplateCheck {
    /// No rollout creates a child, or the user has disabled the check.
    NotNeeded,
    /// Dry runs precede the first creation.
    Needed,
    /// An earlier dry run was denied. It is repeated, because an admission policy can change.
    Denied(Rejection),
    /// An earlier dry run failed validation, so no child is created until the template changes.
    Invalid(Rejection),
}

impl DsTemplateCheck {
    pub fn decide(snapshot: &DsSnapshot, slices: &[SliceDecision<'_>]) -> Self {
        let ds = &snapshot.ds;
        let is_rollout = snapshot
            .children
            .list
            .iter()
            .any(|child| !snapshot.is_target(child));
        let creates_child = slices
            .iter()
            .any(|slice| slice.new_children().next().is_some());
        if template_check::is_skipped(&ds.meta) || !is_rollout || !creates_child {
            return Self::NotNeeded;
        }
        let revision = snapshot.target.revision.as_str();
        let failure = ds.status.dry_run_failure.as_ref();
        match template_check::recorded(&ds.meta, &ds.status.conditions, failure, revision) {
            None => Self::Needed,
            Some(rejection) if rejection.is_permanent => Self::Invalid(rejection),
            Some(rejection) => Self::Denied(rejection),
        }
    }

    /// Returns the API server's error from an earlier dry run of the target revision.
    pub fn rejection(&self) -> Option<&Rejection> {
        match self {
            Self::NotNeeded | Self::Needed => None,
            Self::Denied(rejection) | Self::Invalid(rejection) => Some(rejection),
        }
    }

    pub fn allows_creation(&self) -> bool {
        !matches!(self, Self::Invalid(_))
    }

    /// Returns the requests that must precede the creation of the first child.
    pub fn dry_runs(&self, snapshot: &DsSnapshot, slices: &[SliceDecision<'_>]) -> Vec<Step> {
        if matches!(self, Self::NotNeeded | Self::Invalid(_)) {
            return Vec::new();
        }
        let (ds, revision) = (&*snapshot.ds, snapshot.target.revision.as_str());
        let mut checked_roles = BTreeSet::new();
        let mut steps = Vec::new();
        for child in slices.iter().flat_map(SliceDecision::new_children) {
            // All slices share a role's template.
            if checked_roles.insert(&child.input.role.name) {
                steps.extend(template_check::steps(ds, &child.input.to_lws(), revision));
            }
        }
        steps
    }
}
