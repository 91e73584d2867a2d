//! Decides which missing children of a slice this reconcile creates.

use std::sync::Arc;

use lws_model::Lws;
use lws_plan::batch::CreateBatch;
use lws_resources::child_lws;

use super::new_child::NewChild;
use super::template_check::DsTemplateCheck;
use crate::slice::{self, DeferredCreations, Slice};
use crate::snapshot::DsSnapshot;

/// The missing children of one slice, in the order of the spec's roles.
#[derive(Default)]
pub(crate) struct SliceCreations<'a> {
    /// The children to create, if their templates pass the dry run.
    pub new_children: Vec<NewChild<'a>>,
    /// Existing LeaderWorkerSets that already use the name of a missing child.
    pub name_conflicts: Vec<&'a Lws>,
    /// Whether creation is postponed, because this reconcile has reached its limit on creates.
    pub is_deferred: bool,
    missing_roles: Vec<Arc<str>>,
}

impl<'a> SliceCreations<'a> {
    /// Builds the slice's missing children and counts them against `batch`, the limit on creates
    /// per reconcile.
    pub(super) fn decide(
        snapshot: &'a DsSnapshot,
        index: u32,
        slice: &Slice,
        batch: &mut CreateBatch,
    ) -> Self {
        let missing = slice::missing_children(slice);
        let mut creations = Self {
            // At the limit on creates per reconcile, postpone all of the slice's children together,
            // because a slice can serve only with all its roles.
            is_deferred: !missing.is_empty() && batch.is_full(),
            missing_roles: missing.iter().map(|child| child.role.clone()).collect(),
            ..Self::default()
        };
        if creations.is_deferred {
            return creations;
        }
        for child in &missing {
            let name =
                child_lws::name(&snapshot.ds.key().name, index, &slice.revision, &child.role);
            if let Some(other) = snapshot.name_conflicts.get(name.as_str()) {
                creations.name_conflicts.push(other);
            } else if let Some(new) = NewChild::new(snapshot, &slice.roles, index, name, child) {
                batch.record(&new.body);
                creations.new_children.push(new);
            }
        }
        creations
    }

    /// Returns the roles whose missing child is not created in this reconcile, and whether to omit
    /// the rollout's start event.
    pub(super) fn deferred(&self, templates: &DsTemplateCheck) -> DeferredCreations {
        let is_created = |role: &str| !templates.has_failed() && self.new_child(role).is_some();
        DeferredCreations {
            roles: self
                .missing_roles
                .iter()
                .filter(|role| !is_created(role))
                .cloned()
                .collect(),
            // Omit the `RollingUpdateStarted` event if creating the children is postponed. Also
            // omit it after a failed dry run, because the first attempt has already emitted it.
            suppresses_start_event: self.is_deferred || templates.has_failed(),
        }
    }

    pub fn new_child(&self, role: &str) -> Option<&NewChild<'a>> {
        self.new_children
            .iter()
            .find(|child| child.input.role.name == role)
    }
}
