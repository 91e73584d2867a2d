//! Keeps the headless Service of a deleted LeaderWorkerSet until its pods are gone.
//!
//! Terminating leaders need their workers' DNS names to finish requests, but the garbage collector
//! would delete the Service at once. Keeping the LeaderWorkerSet instead would delay the end of a
//! rollout. So the DisaggregatedSet becomes the Service's owner, and deletes it after the last pod.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_cache::Cache;
use lws_model::{Ds, Kind, Meta, Service};
use lws_plan::metadata_patch::MetadataPatch;
use lws_plan::ownership::controller_reference;
use lws_plan::{Intent, OnError, Reason, Step};

use super::children::{DsChild, DsChildren};

/// The headless Services of a DisaggregatedSet. Each is named after its LeaderWorkerSet.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DsServices {
    /// The Services that a child controls and that select a pod, by name.
    of_children: BTreeMap<Arc<str>, Arc<Service>>,
    /// The Services that the DisaggregatedSet took over from deleted children, and that still have
    /// pods or a LeaderWorkerSet.
    retained: Vec<Arc<Service>>,
    /// The Services that the DisaggregatedSet took over from deleted children, and that no pod
    /// needs any more.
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
            // Handle only the Service of a child, whose LeaderWorkerSet label equals its own name.
            // Other programs can also create Services that this set owns, and those must not be
            // deleted.
            // Test: `service_without_the_label_of_a_child_is_not_deleted`.
            let is_of_child = meta.lws_key().as_ref() == Some(&meta.key);
            if !is_of_child || !meta.is_controlled_by(&ds.meta.uid) || meta.is_terminating() {
                continue;
            }
            // Keep the Service while it has pods, or while a LeaderWorkerSet with its name exists
            // and may need it again.
            // Test: `service_is_deleted_once_its_child_and_its_pods_are_gone`.
            if has_pods(service) || cache.lws(&meta.key).is_some() {
                services.retained.push(service.clone());
            } else {
                services.unused.push(service.clone());
            }
        }
        services
    }

    /// Returns the patch that makes the DisaggregatedSet the owner of `child`'s Service, if the
    /// Service still has pods. A failure is tolerated, so that an admission policy that denies the
    /// patch cannot block a rollout.
    // Test: `set_takes_over_the_service_of_a_child_that_is_deleted_before_its_pods`.
    pub(super) fn retain(&self, ds: &Ds, child: &DsChild) -> Option<Step> {
        let service = self.of_children.get(child.name())?;
        let step = transfer(service, Kind::DisaggregatedSet, &ds.meta);
        Some(step.on_error(OnError::Tolerate))
    }

    /// Returns the writes that delete the unused Services. If a LeaderWorkerSet is needed again, as
    /// after a rollback, they also make it the owner of its Service again.
    // Test: `child_that_is_needed_again_gets_its_service_back`.
    pub(super) fn release(&self, target_children: &[&DsChild]) -> Vec<Step> {
        let mut steps = Vec::new();
        for service in &self.unused {
            let intent = Intent::delete_unchanged(Kind::Service, &service.meta);
            steps.push(Step::new(Reason::ServiceUnused, intent).on_error(OnError::Continue));
        }
        for service in &self.retained {
            let mut children = target_children.iter();
            // Do not return the Service to a terminating child, because the garbage collector would
            // delete it while pods still run.
            // Test: `terminating_child_does_not_get_its_service_back`.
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
