//! Headless Services.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1 as core;

use super::{CompactMap, Creator, Meta};

/// The cached fields of a Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// Whether the Service is headless (`clusterIP: None`).
    pub is_headless: bool,
    /// The labels of the pods that get DNS names (`spec.selector`), empty if absent.
    pub selector: CompactMap,
    /// Whether unready pods get DNS names too (`spec.publishNotReadyAddresses`).
    pub publishes_not_ready: bool,
    /// Whether `spec.ports` has an entry, which the controllers never add.
    pub has_ports: bool,
}

impl Service {
    /// Returns whether lws created this Service with `selector`, and the Service has since lost its
    /// owner reference.
    pub fn is_orphan_with(&self, selector: &BTreeMap<String, String>) -> bool {
        let is_ours = match self.meta.creator {
            Creator::Controller => true,
            Creator::Unknown => self.publishes_not_ready && !self.has_ports,
            Creator::OtherTool => false,
        };
        is_ours && self.meta.is_adoptable() && self.is_headless && self.has_selector(selector)
    }

    /// Returns whether `spec.selector` has exactly these labels.
    pub fn has_selector(&self, selector: &BTreeMap<String, String>) -> bool {
        let expected = selector.iter().map(|(key, value)| (&**key, &**value));
        self.selector.iter().eq(expected)
    }
}

impl From<core::Service> for Service {
    fn from(service: core::Service) -> Self {
        let spec = service.spec.unwrap_or_default();
        Self {
            meta: Meta::filtered(&service.metadata),
            is_headless: spec.cluster_ip.as_deref() == Some("None"),
            selector: CompactMap::all(spec.selector.as_ref()),
            publishes_not_ready: spec.publish_not_ready_addresses.unwrap_or(false),
            has_ports: spec.ports.is_some_and(|ports| !ports.is_empty()),
        }
    }
}
