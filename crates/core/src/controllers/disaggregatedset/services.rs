//! Keeps the headless Service of a deleted child until its pods are gone.
//!
//! The garbage collector would delete the Service with the child, while the leaders finish their
//! requests and need the names of their workers. Keeping the child instead would delay the end of a
//! rollout. So the DisaggregatedSet takes the Service over, and deletes it after the last pod.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::children::{DsChild, DsChildren};
use crate::cache::Cache;
use crate::model::{Ds, Kind, Meta, Service};
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::ownership::controller_reference;
use crate::plan::{Intent, OnError, Reason, Step};

/// The observed Services of a DisaggregatedSet. Each has the name of its child.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DsServices {
    /// The Services that a child controls and that select a pod, by name.
    of_children: BTreeMap<Arc<str>, Arc<Service>>,
    /// The Services that the DisaggregatedSet controls, while a pod or a child has their name.
    retained: Vec<Arc<Service>>,
    /// The other Services that it controls.
    unused: Vec<Arc<Service>>,
}

impl DsServices {
    pub(super) fn observe(ds: &Ds, children: &DsChildren, cache: &Cache) -> Self {
        let has_pods = |service: &Service| cache.pods_of(&service.meta.key).next().is_some();
        let mut services = Self::default();
        for child in &children.list {
            if let Some(service) = cache.service(child.lws.key())
                && service.meta.is_controlled_by(&child.lws.meta.uid)
                && has_pods(service)
            {
                let name = child.name().clone();
                services.of_children.insert(name, service.clone());
            }
        }
        for service in cache.services_with_prefix(ds.key()) {
            let meta = &service.meta;
            // Another program can give its own Service the same owner.
            // Test: `service_without_the_label_of_a_child_is_not_deleted`.
            let is_of_child = meta.lws_key().as_ref() == Some(&meta.key);
            if !is_of_child || !meta.is_controlled_by(&ds.meta.uid) || meta.is_terminating() {
                continue;
            }
            // While a child with its name exists, the Service stays even without pods, because that
            // child may need it again.
            // Test: `service_is_deleted_once_its_child_and_its_pods_are_gone`.
            if has_pods(service) || cache.lws(&meta.key).is_some() {
                services.retained.push(service.clone());
            } else {
                services.unused.push(service.clone());
            }
        }
        services
    }

    /// Returns the write that precedes the deletion of `child`, if it has pods. It is optional, so
    /// that an admission policy that denies it cannot block a rollout.
    // Test: `set_takes_over_the_service_of_a_child_that_is_deleted_before_its_pods`.
    pub(super) fn retain(&self, ds: &Ds, child: &DsChild) -> Option<Step> {
        let service = self.of_children.get(child.name())?;
        let step = transfer(service, Kind::DisaggregatedSet, &ds.meta);
        Some(step.on_error(OnError::Tolerate))
    }

    /// Returns the writes that delete the unused Services, and return a retained one to a child
    /// that a rollback or an added slice needs again.
    // Test: `child_that_is_needed_again_gets_its_service_back`.
    pub(super) fn release(&self, target_children: &[&DsChild]) -> Vec<Step> {
        let mut steps = Vec::new();
        for service in &self.unused {
            let intent = Intent::delete_unchanged(Kind::Service, &service.meta);
            steps.push(Step::new(Reason::ServiceUnused, intent).on_error(OnError::Continue));
        }
        for service in &self.retained {
            let mut children = target_children.iter();
            // The garbage collector would delete the Service with a terminating child, while its
            // pods still run. Test: `terminating_child_does_not_get_its_service_back`.
            if let Some(child) = children.find(|child| *child.lws.key() == service.meta.key)
                && !child.is_terminating()
            {
                let step = transfer(service, Kind::LeaderWorkerSet, &child.lws.meta);
                steps.push(step.on_error(OnError::Tolerate));
            }
        }
        steps
    }
}

fn transfer(service: &Service, kind: Kind, owner: &Meta) -> Step {
    let body = MetadataPatch::OwnerReferences(vec![controller_reference(kind, owner)]).body();
    let intent = Intent::patch_unchanged(Kind::Service, &service.meta, body);
    Step::new(Reason::ServiceTransferred, intent)
}
