//! Resolves the Workload that PodGroups are created from: the LeaderWorkerSet's own, or a parent
//! Workload that belongs to one of its ancestors.
//!
//! Only cached objects are read, so the owner chain is followed only through LeaderWorkerSets and
//! DisaggregatedSets.

use std::sync::Arc;

use lws_api::names::{DS_GROUP, GROUP, annotation};

use super::workload::{Found, find as find_own};
use crate::cache::Cache;
use crate::model::{Lws, Meta, Owner, StoredTemplate, Workload};
use crate::scheduling::{Fault, Reason, workload_name};

/// The limit on the length of the owner chain, which guards against cycles.
const MOST_HOPS: usize = 16;

/// The result of looking up a parent Workload.
pub type Parent = Result<Arc<Workload>, Fault>;

/// The source of PodGroup templates.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Source<'a> {
    /// The LeaderWorkerSet's own Workload.
    Own(&'a Workload),
    /// A parent Workload.
    Parent {
        workload: &'a Workload,
        /// The template that the LeaderWorkerSet's annotation selects.
        template: &'a StoredTemplate,
    },
}

impl<'a> Source<'a> {
    /// Resolves the source. Returns `None` if the LeaderWorkerSet's own Workload does not exist
    /// yet.
    pub fn of(
        lws: &Lws,
        own: &'a [Arc<Workload>],
        parent: Option<&'a Parent>,
    ) -> Result<Option<Self>, Fault> {
        match parent {
            Some(Ok(workload)) => {
                let template = named_template(lws, workload)?;
                Ok(Some(Self::Parent { workload, template }))
            }
            Some(Err(fault)) => Err(fault.clone()),
            None => match find_own(lws, own)? {
                Found::Existing(workload) => Ok(Some(Self::Own(workload))),
                Found::Missing(_) => Ok(None),
            },
        }
    }

    /// Returns the prefix of PodGroup names. A parent's name is not used, because its children
    /// would collide.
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

fn named_template<'a>(lws: &Lws, workload: &'a Workload) -> Result<&'a StoredTemplate, Fault> {
    let name = lws.meta.annotation(annotation::GROUP_TEMPLATE_NAME);
    let found = workload.template(name);
    found.ok_or_else(|| {
        not_ready(format!(
            "Workload {} has no template {name}",
            workload.key().name
        ))
    })
}

/// Finds the Workload of the nearest ancestor that has one. Returns `None` if `lws` selects no
/// parent template.
pub(crate) fn find(lws: &Lws, cache: &Cache) -> Option<Parent> {
    let name = lws.meta.annotation(annotation::GROUP_TEMPLATE_NAME);
    (!name.is_empty()).then(|| walk(lws, cache))
}

fn walk(lws: &Lws, cache: &Cache) -> Parent {
    let mut owner = lws.meta.owner.clone();
    for _ in 0..MOST_HOPS {
        let Some(of) = owner else { break };
        let mut found = cache
            .workloads_by(&of.uid)
            .filter(|workload| workload.key().namespace == lws.key().namespace)
            .filter(|workload| is_of(workload, &of));
        match (found.next(), found.next()) {
            (Some(one), None) => return Ok(one.clone()),
            (Some(_), Some(_)) => {
                return Err(not_ready(format!(
                    "multiple parent Workloads of {} {}",
                    of.kind, of.name
                )));
            }
            (None, _) => owner = owner_of(&of, lws, cache)?,
        }
    }
    Err(not_ready(
        "no owner of the LeaderWorkerSet has a Workload".to_owned(),
    ))
}

fn is_of(workload: &Workload, owner: &Owner) -> bool {
    workload.of.as_ref().is_some_and(|of| {
        *of.group == *group_of(owner) && *of.kind == *owner.kind && *of.name == *owner.name
    })
}

fn group_of(owner: &Owner) -> &str {
    let group = owner.api_version.split_once('/');
    group.map_or("", |(group, _)| group)
}

/// Returns the controller of `owner`.
fn owner_of(owner: &Owner, lws: &Lws, cache: &Cache) -> Result<Option<Owner>, Fault> {
    let key = lws.key().sibling(&owner.name);
    let meta = match (group_of(owner), &*owner.kind) {
        (DS_GROUP, "DisaggregatedSet") => cache.disaggregated_set(&key).map(|set| &set.meta),
        (GROUP, "LeaderWorkerSet") => cache.set(&key).map(|set| &set.meta),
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
    Ok(meta.owner.clone())
}

fn not_ready(message: String) -> Fault {
    Fault::new(Reason::ParentNotReady, message)
}

#[cfg(test)]
mod tests;
