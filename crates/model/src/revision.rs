//! ControllerRevisions.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1 as apps;
use lws_api::names::{annotation, label};
use lws_api::packed::Packed;

use super::Meta;
use super::state::compute_domain;

/// The cached fields of a ControllerRevision.
#[derive(Clone, Debug, PartialEq)]
pub struct Revision {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// The `revision` field. A higher number is newer.
    pub number: i64,
    /// `data`: a patch of the LeaderWorkerSet spec. It is not validated.
    pub data: Packed,
    /// Whether `data` has `spec.leaderWorkerTemplate`. The answer is cached, so that each reconcile
    /// of a group need not decode `data` for it.
    pub has_template: bool,
}

impl Revision {
    /// Returns the *revision key*: the value of the `template-revision-hash` label, which
    /// identifies a revision of a LeaderWorkerSet on its workloads and pods.
    pub fn key(&self) -> &str {
        self.meta.label(label::REVISION)
    }

    /// Returns whether each group of this revision gets a ComputeDomain.
    pub fn has_compute_domains(&self) -> bool {
        self.data
            .get::<BTreeMap<String, String>>("/metadata/annotations")
            .is_some_and(|annotations| compute_domain::is_per_group(&annotations))
    }

    /// Returns the user's description of the change that led to this revision.
    pub fn change_cause(&self) -> Option<&str> {
        self.meta.annotations.get(annotation::CHANGE_CAUSE)
    }
}

impl From<apps::ControllerRevision> for Revision {
    fn from(revision: apps::ControllerRevision) -> Self {
        let template = revision.data.0.pointer("/spec/leaderWorkerTemplate");
        Self {
            meta: Meta::filtered(&revision.metadata),
            number: revision.revision.unwrap_or_default(),
            data: Packed::new(&revision.data.0),
            has_template: template.is_some_and(|template| !template.is_null()),
        }
    }
}

/// Returns whether a revision was *rolled back*: the user has returned to an older template.
/// `revision` is its creation time, and `target` is the creation time of the revision that is now
/// in the spec.
pub fn was_rolled_back(revision: Option<Timestamp>, target: Option<Timestamp>) -> bool {
    target.is_some() && revision > target
}

/// Returns whether a rollout is a *rollback*: it has old revisions to replace, and all were created
/// after its target (desired) revision. The arguments are creation times.
pub fn is_rollback(
    old: impl Iterator<Item = Option<Timestamp>>,
    target: Option<Timestamp>,
) -> bool {
    old.min()
        .is_some_and(|oldest| was_rolled_back(oldest, target))
}
