//! Keeps a rollout from starting while the API server rejects a role's template.
//!
//! No old group is retired before every role has a child of the target revision, so it is enough
//! to defer the creation of those children.

use super::new_child::NewChild;
use crate::controllers::disaggregatedset::snapshot::DsSnapshot;
use crate::status::template_check::{self, Rejection};

/// Whether the templates of the target revision are checked before its children are created.
pub(crate) enum DsTemplateCheck {
    /// No rollout creates a child, or the user has disabled the check.
    NotNeeded,
    /// Dry runs precede the creation of the child with this name, which is the first.
    Needed { first_child: String },
    /// An earlier dry run failed. It is repeated, because the cause can end without an edit.
    Retried {
        first_child: String,
        /// `None` while the failure is tolerated.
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
        let ds = &snapshot.ds;
        if template_check::is_skipped(&ds.meta) || !snapshot.has_old_children() {
            return Self::NotNeeded;
        }
        let first_child = first.name.clone();
        let revision = snapshot.target.revision.as_str();
        let failure = ds.status.dry_run_failure.as_ref();
        match template_check::recorded(&ds.meta, &ds.status.conditions, failure, revision) {
            None if failure.is_none_or(|it| it.revision != revision) => {
                Self::Needed { first_child }
            }
            Some(rejection) if rejection.is_permanent => Self::Invalid(rejection),
            rejection => Self::Retried {
                first_child,
                rejection,
            },
        }
    }

    /// Returns the API server's error from an earlier dry run of the target revision.
    pub fn rejection(&self) -> Option<&Rejection> {
        match self {
            Self::NotNeeded | Self::Needed { .. } => None,
            Self::Retried { rejection, .. } => rejection.as_ref(),
            Self::Invalid(rejection) => Some(rejection),
        }
    }

    /// Returns whether an earlier dry run of the target revision failed.
    pub fn has_failed(&self) -> bool {
        matches!(self, Self::Retried { .. } | Self::Invalid(_))
    }

    pub fn allows_creation(&self) -> bool {
        !matches!(self, Self::Invalid(_))
    }

    /// Checks whether the dry runs of all new children directly precede the creation of `child`.
    pub fn precedes(&self, child: &NewChild<'_>) -> bool {
        match self {
            Self::Needed { first_child } | Self::Retried { first_child, .. } => {
                *first_child == child.name
            }
            Self::NotNeeded | Self::Invalid(_) => false,
        }
    }
}
