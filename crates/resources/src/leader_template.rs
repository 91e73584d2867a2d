//! The metadata and pod template that the leader StatefulSet and the leader Deployment share.

use k8s_openapi::api::core::v1::PodReadinessGate;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::leaderworkerset::SubdomainPolicy;
use lws_api::names::{GROUP_READY, label, role};
use lws_api::template::PodTemplate;
use lws_model::{Kind, Lws, PodGroupRef, state};
use serde_json::Value;

use super::pod_template::TemplatePatch;
use super::{inherit, lws_labels, owned_metadata, string_map, to_json};
use crate::templates::without_nulls;

/// The inputs of the leader pod template.
#[derive(Clone, Copy, Debug)]
pub struct LeaderTemplate<'a> {
    /// The current LeaderWorkerSet. Leaders are never built from a stored revision.
    pub lws: &'a Lws,
    /// The value of the revision label.
    pub revision_key: &'a str,
    /// Whether leaders are annotated with the `Parallel` termination policy.
    pub parallel_termination: bool,
    /// The PodGroup settings of the leaders, if gang scheduling is enabled.
    pub pod_group: Option<&'a PodGroupRef>,
    /// The name prefix of the ComputeDomains, if each group gets its own.
    pub domain_prefix: Option<&'a str>,
}

impl<'a> LeaderTemplate<'a> {
    /// Creates the inputs for leaders without parallel termination or gang scheduling.
    pub fn new(lws: &'a Lws, revision_key: &'a str) -> Self {
        Self {
            lws,
            revision_key,
            parallel_termination: false,
            pod_group: None,
            domain_prefix: None,
        }
    }

    /// Builds the metadata of the leader StatefulSet or Deployment.
    pub(super) fn workload_metadata(&self, desired_replicas: u32) -> ObjectMeta {
        let (lws, revision_key) = (self.lws, self.revision_key);
        let own_labels = [(label::REVISION, revision_key), (label::ROLE, role::LEADER)];
        let labels = inherit(&lws.meta.labels, lws_labels(lws, &own_labels));
        let annotations = string_map([state::encode_applied_replicas(desired_replicas)]);
        ObjectMeta {
            annotations: Some(inherit(&lws.meta.annotations, annotations)),
            ..owned_metadata(&lws.key().name, labels, Kind::LeaderWorkerSet, &lws.meta)
        }
    }

    /// Returns the patch that adds the labels and annotations of lws to the leader pod template.
    pub(super) fn patch(&self) -> TemplatePatch {
        let spec = &self.lws.spec;
        let labels = [
            (label::WORKER_INDEX, "0"),
            (label::REVISION, self.revision_key),
        ];
        let mut patch = TemplatePatch::new(lws_labels(self.lws, &labels), spec, self.pod_group);
        // Annotate leaders with the subgroup policy type even if it is the default, which workers
        // omit. Existing leaders have the annotation, so dropping it would restart them when lws is
        // upgraded.
        if let Some(policy) = &spec.leader_worker_template.sub_group_policy {
            patch.store(state::encode_subgroup_policy(policy.policy_type()));
        }
        if spec.subdomain_policy() == SubdomainPolicy::UniquePerReplica {
            patch.store(state::encode_own_service());
        }
        if self.parallel_termination {
            patch.store(state::encode_parallel_termination());
        }
        if let Some(prefix) = self.domain_prefix {
            patch.store(state::compute_domain::encode_prefix(prefix));
        }
        patch
    }
}

/// Returns the user's readiness gates, followed by the one that keeps a leader unready until its
/// workers are ready.
pub(super) fn readiness_gates(template: &PodTemplate) -> Vec<Value> {
    let group_ready = to_json(PodReadinessGate {
        condition_type: GROUP_READY.to_owned(),
    });
    let existing = template.spec_field("readinessGates");
    let existing = existing.as_ref().and_then(Value::as_array);
    let mut gates: Vec<_> = existing.into_iter().flatten().map(without_nulls).collect();
    gates.retain(|gate| *gate != group_ready);
    gates.push(group_ready);
    gates
}
