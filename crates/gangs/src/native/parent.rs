//! Resolves the Workload that PodGroups are created from: the LeaderWorkerSet's own, or a
//! [`Parent`].
//!
//! Only cached objects are read, so the owner chain is followed only through LeaderWorkerSets and
//! DisaggregatedSets.

use std::sync::Arc;

use lws_api::names::{DS_GROUP, GROUP, annotation};
use lws_cache::Cache;
use lws_model::{ControllerRef, Lws, Meta, StoredTemplate, Workload};

use super::names::workload_name;
use super::workload::{WorkloadLookup, find as find_own};
use crate::error::{SchedulingError, SchedulingReason};

/// The limit on the length of the owner chain, which guards against cycles.
const MAX_OWNER_DEPTH: usize = 16;

/// The result of looking up a *parent* Workload, which belongs to an owner of the LeaderWorkerSet.
/// The LeaderWorkerSet uses a template of that Workload instead of creating its own.
pub type Parent = Result<Arc<Workload>, SchedulingError>;

/// The Workload that provides the PodGroup templates.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum WorkloadSource<'a> {
    /// The LeaderWorkerSet's own Workload.
    Own(&'a Workload),
    /// The Workload of one of the LeaderWorkerSet's owners.
    Parent {
        workload: &'a Workload,
        /// The template that the LeaderWorkerSet's annotation selects.
        template: &'a StoredTemplate,
    },
}

impl<'a> WorkloadSource<'a> {
    /// Selects the `parent` Workload if the LeaderWorkerSet uses one, and otherwise its `own`.
    /// Returns `None` if its own Workload does not exist yet.
    pub fn resolve(
        lws: &Lws,
        own: &'a [Arc<Workload>],
        parent: Option<&'a Parent>,
    ) -> Result<Option<Self>, SchedulingError> {
        match parent {
            Some(Ok(workload)) => {
                let name = lws.meta.annotation(annotation::GROUP_TEMPLATE_NAME);
                let template = workload.template(name).ok_or_else(|| {
                    let workload = &workload.key().name;
                    not_ready(format!("Workload {workload} has no template {name}"))
                })?;
                Ok(Some(Self::Parent { workload, template }))
            }
            Some(Err(error)) => Err(error.clone()),
            None => match find_own(lws, own)? {
                WorkloadLookup::Existing(workload) => Ok(Some(Self::Own(workload))),
                WorkloadLookup::Missing(_) => Ok(None),
            },
        }
    }

    /// Returns the prefix of PodGroup names. The name of an owner's Workload is not used, because
    /// all LeaderWorkerSets that share that Workload would get the same PodGroup names.
    pub fn name(self, lws: &Lws) -> String {
        match self {
            Self::Own(workload) => workload.key().name.to_string(),
            Self::Parent { .. } => workload_name(lws),
        }
    }

    /// Returns the Workload that co-owns the PodGroups, if any.
    pub fn owner(self) -> Option<&'a Meta> {
        match self {
            Self::Own(workload) => Some(&workload.meta),
            Self::Parent { .. } => None,
        }
    }
}

/// Follows the owner references of `lws` to the nearest owner that has a Workload. Returns `None`
/// if `lws` has no annotation that selects a template of an owner's Workload.
pub(crate) fn find(lws: &Lws, cache: &Cache) -> Option<Parent> {
    if lws
        .meta
        .annotation(annotation::GROUP_TEMPLATE_NAME)
        .is_empty()
    {
        return None;
    }
    Some(search_ancestors(lws, cache))
}

fn search_ancestors(lws: &Lws, cache: &Cache) -> Parent {
    let mut owner = lws.meta.controller_ref.clone();
    for _ in 0..MAX_OWNER_DEPTH {
        let Some(ancestor) = owner else { break };
        let mut found = cache
            .workloads_by(&ancestor.uid)
            .filter(|workload| workload.key().namespace == lws.key().namespace)
            .filter(|workload| has_controller_ref(workload, &ancestor));
        match (found.next(), found.next()) {
            (Some(one), None) => return Ok(one.clone()),
            (Some(_), Some(_)) => {
                return Err(not_ready(format!(
                    "multiple parent Workloads of {} {}",
                    ancestor.kind, ancestor.name
                )));
            }
            (None, _) => owner = owner_of(&ancestor, lws, cache)?,
        }
    }
    Err(not_ready(
        "no owner of the LeaderWorkerSet has a Workload".to_owned(),
    ))
}

fn has_controller_ref(workload: &Workload, owner: &ControllerRef) -> bool {
    workload.controller_ref.as_ref().is_some_and(|reference| {
        *reference.group == *owner.api_group()
            && *reference.kind == *owner.kind
            && *reference.name == *owner.name
    })
}

/// Returns the controller of `owner`.
fn owner_of(
    owner: &ControllerRef,
    lws: &Lws,
    cache: &Cache,
) -> Result<Option<ControllerRef>, SchedulingError> {
    let key = lws.key().sibling(&owner.name);
    let meta = match (owner.api_group(), &*owner.kind) {
        (DS_GROUP, "DisaggregatedSet") => cache.disaggregated_set(&key).map(|object| &object.meta),
        (GROUP, "LeaderWorkerSet") => cache.lws(&key).map(|object| &object.meta),
        (_, kind) => {
            return Err(not_ready(format!(
                "{kind} {} has no Workload, and its owner cannot be looked up",
                owner.name
            )));
        }
    };
    let meta = meta
        .filter(|meta| meta.uid == owner.uid)
        .ok_or_else(|| not_ready(format!("{} {} does not exist", owner.kind, owner.name)))?;
    Ok(meta.controller_ref.clone())
}

fn not_ready(message: String) -> SchedulingError {
    SchedulingError::new(SchedulingReason::ParentNotReady, message)
}

#[cfg(test)]
mod tests;
