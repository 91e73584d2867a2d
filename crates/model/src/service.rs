//! Services.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1 as core;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::label;

use super::identity::parse_ordinal;
use super::{CompactMap, Creator, Kind, Meta};

/// The labels with which a StatefulSet gives each pod its name and its ordinal.
const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";
const POD_INDEX: &str = "apps.kubernetes.io/pod-index";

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

    /// Returns whether the selector has a label that differs between the groups of a set. The
    /// Service that lws creates for a group does not count, because only that group uses it.
    pub fn may_select_one_group(&self) -> bool {
        let keys = [POD_NAME, POD_INDEX, label::GROUP_INDEX, label::GROUP_KEY];
        keys.iter().any(|key| self.selector.get(key).is_some())
            && self.meta.controller_of_kind(Kind::Pod).is_none()
    }

    /// Returns whether the selector names the Ordinal group of `leader`, by a pod's name or by its
    /// index. `spec` is that of the leader's set.
    // Test: `index_starts_at_once_unless_its_surge_group_can_stand_in`.
    pub fn selects_only_group_of(&self, leader: &Meta, spec: &LeaderWorkerSetSpec) -> bool {
        let (selector, name) = (&self.selector, &*leader.key.name);
        let is_member =
            |pod: &str| pod == name || parse_ordinal(pod).is_some_and(|it| it.0 == name);
        let index = selector.get(label::GROUP_INDEX).or(selector.get(POD_INDEX));
        // The pods of any StatefulSet have an index, so the selector may be about another workload.
        let has_other_labels = || {
            let template = spec.leader_worker_template.leader_template().labels();
            let value = |key| {
                leader
                    .labels
                    .get(key)
                    .or(template.get(key).map(String::as_str))
            };
            selector
                .iter()
                .all(|(key, it)| key == POD_INDEX || value(key) == Some(it))
        };
        selector.get(POD_NAME).is_some_and(is_member)
            || selector.get(label::GROUP_KEY) == Some(leader.label(label::GROUP_KEY))
            || (index == Some(leader.label(label::GROUP_INDEX)) && has_other_labels())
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
