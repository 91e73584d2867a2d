//! Keeps a rollout from starting while the API server rejects a role's template.
//!
//! It does so by not creating the new LeaderWorkerSets. That protects the old groups, because a
//! rollout removes none until all new LeaderWorkerSets exist.

use lws_status::template_check::{self, Rejection};

use super::new_child::NewChild;
use crate::snapshot::DsSnapshot;

/// Whether to dry-run the new revision's templates before creating its LeaderWorkerSets.
pub(crate) enum DsTemplateCheck {
    /// No dry run is needed: no rollout is creating a child, or the user has disabled the check.
    NotNeeded,
    /// Run the dry runs just before creating `first_child`.
    Needed { first_child: String },
    /// Repeat a dry run that failed earlier, because the cause can disappear without an edit. It
    /// follows all other writes, and no child is created until it has passed.
    Retried {
        /// The API server's error; `None` until the failure has lasted long enough to report.
        rejection: Option<Rejection>,
    },
    /// An earlier dry run failed validation, so no child is created until the template changes.
    Invalid(Rejection),
}

impl DsTemplateCheck {
    pub(super) fn decide<'a, 'b: 'a>(
        snapshot: &DsSnapshot,
        mut new_children: impl Iterator<Item = &'a NewChild<'b>>,
    ) -> Self {
        let Some(first) = new_children.next() else {
            return Self::NotNeeded;
        };
        if template_check::is_skipped(&snapshot.ds.meta) || !snapshot.has_old_children() {
            return Self::NotNeeded;
        }
        let first_child = first.name.clone();
        Self::recorded(snapshot).unwrap_or(Self::Needed { first_child })
    }

    /// Returns the check that follows from a failed dry run, if the status records one.
    pub(super) fn recorded(snapshot: &DsSnapshot) -> Option<Self> {
        let (ds, revision) = (&snapshot.ds, snapshot.target.revision.as_str());
        let failure = ds.status.dry_run_failure.as_ref();
        let status = &ds.status;
        let rejection =
            template_check::recorded(status.record.phase, failure, revision, &status.conditions);
        match rejection.filter(|_| status.observed_generation == ds.meta.generation) {
            None if failure.is_none_or(|it| it.revision != revision) => None,
            Some(rejection) if rejection.is_permanent => Some(Self::Invalid(rejection)),
            rejection => Some(Self::Retried { rejection }),
        }
    }

    /// Returns the API server's error from an earlier dry run of the current revision.
    pub fn rejection(&self) -> Option<&Rejection> {
        match self {
            Self::NotNeeded | Self::Needed { .. } => None,
            Self::Retried { rejection } => rejection.as_ref(),
            Self::Invalid(rejection) => Some(rejection),
        }
    }

    /// Returns whether an earlier dry run of the current revision failed.
    pub fn has_failed(&self) -> bool {
        matches!(self, Self::Retried { .. } | Self::Invalid(_))
    }

    /// Checks whether `child` is the first to be created, so that the dry runs must be sent just
    /// before it.
    pub fn precedes(&self, child: &NewChild<'_>) -> bool {
        matches!(self, Self::Needed { first_child } if *first_child == child.name)
    }
}
