//! Validates delegation: the annotations with which a LeaderWorkerSet uses the `scheduling.k8s.io`
//! Workload of one of its owners.

use lws_api::names::annotation::{GROUP_TEMPLATE_NAME, PARENT_COMPOSITE_POD_GROUP};
use lws_model::{ErrorList, Level};

use crate::object::SubmittedMetadata;
use crate::set::lws::view::{LwsView, annotation_path};

const KEYS: [&str; 2] = [GROUP_TEMPLATE_NAME, PARENT_COMPOSITE_POD_GROUP];

pub(super) fn check(metadata: &SubmittedMetadata, level: Option<Level>, errors: &mut ErrorList) {
    let [template, parent] = KEYS.map(|key| metadata.annotation(key));
    let [template_path, parent_path] = &KEYS.map(annotation_path);
    if parent.is_some() && template.is_none() {
        let detail = format!("requires the annotation {GROUP_TEMPLATE_NAME}");
        errors.forbidden(parent_path, detail);
    }
    if template == Some("") {
        errors.required(template_path, "must name a template");
    }
    if template.is_some() && metadata.controllers().next().is_none() {
        errors.forbidden(template_path, "requires a controller owner reference");
    }
    if parent == Some("") {
        errors.required(parent_path, "must name a group");
    }
    if template.is_some() && level == Some(Level::Role) {
        let detail = "cannot be combined with separate scheduling of the leader and workers";
        errors.forbidden(template_path, detail);
    }
}

pub(super) fn check_update(
    new: &SubmittedMetadata,
    old: &SubmittedMetadata,
    errors: &mut ErrorList,
) {
    for key in KEYS {
        if new.annotation(key) != old.annotation(key) {
            errors.forbidden(
                annotation_path(key),
                "is immutable while spec.scheduling is set",
            );
        }
    }
}

/// Denies changing the controller reference of a LeaderWorkerSet that uses an owner's Workload.
/// Removing the reference is allowed, because the garbage collector does that when it orphans the
/// set.
pub(crate) fn check_owner(new: &SubmittedMetadata, old: &LwsView<'_>, errors: &mut ErrorList) {
    let is_delegated =
        old.spec.scheduling.is_some() && old.metadata.annotation(GROUP_TEMPLATE_NAME).is_some();
    let owners = new.controllers().zip(old.metadata.controllers()).next();
    if is_delegated && owners.is_some_and(|(new, old)| new.uid != old.uid) {
        errors.forbidden(
            "metadata.ownerReferences",
            "the controller cannot change while scheduling is delegated to it",
        );
    }
}
