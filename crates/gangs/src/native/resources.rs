//! The Workloads and PodGroups of native gang scheduling (`scheduling.k8s.io`).

use k8s_openapi::api::scheduling::v1beta1 as api;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use lws_api::names::GROUP;
use lws_model::{
    Disruption, Kind, Lws, Meta, ObjectKey, PodGroupPolicy, PodGroupSettings, StoredTemplate,
    Workload,
};
use lws_plan::ownership::controller_reference;
use lws_resources::{int32, lws_labels, owned_metadata, string_map, to_json};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::templates::DesiredTemplate;

/// A desired PodGroup.
#[derive(Clone, Debug, PartialEq)]
pub struct DesiredPodGroup<'a> {
    /// The set that the PodGroup belongs to.
    pub lws: &'a Lws,
    /// The name of the PodGroup.
    pub name: String,
    /// Its labels, in addition to the name of the set.
    pub labels: Vec<(&'static str, String)>,
    /// The Workload that becomes a second owner of the PodGroup. `None` if the Workload belongs to
    /// an owner of the LeaderWorkerSet.
    pub workload: Option<&'a Meta>,
    /// The Workload name and template name in `spec.workloadRef`.
    pub workload_ref: (String, String),
    /// The scheduling settings of its spec.
    pub settings: PodGroupSettings,
}

impl DesiredPodGroup<'_> {
    /// Returns the kind and name, for messages.
    pub(super) fn display_name(&self) -> String {
        format!("PodGroup {}", self.name)
    }

    pub(super) fn conflict_message(&self) -> String {
        format!(
            "{} exists and is not controlled by LeaderWorkerSet {}",
            self.display_name(),
            self.lws.key().name
        )
    }
}

/// Builds the Workload of a LeaderWorkerSet.
pub fn workload(lws: &Lws, key: &ObjectKey, templates: &[DesiredTemplate]) -> Value {
    let templates = templates
        .iter()
        .map(|template| pod_group_template(template.name, &template.settings));
    to_json(api::Workload {
        metadata: owned_metadata(
            &key.name,
            lws_labels(lws, &[]),
            Kind::LeaderWorkerSet,
            &lws.meta,
        ),
        spec: api::WorkloadSpec {
            controller_ref: Some(api::TypedLocalObjectReference {
                api_group: Some(GROUP.to_owned()),
                kind: Kind::LeaderWorkerSet.name().to_owned(),
                name: lws.key().name.to_string(),
            }),
            pod_group_templates: Some(templates.collect()),
            ..Default::default()
        },
    })
}

/// Builds the `spec` of a merge patch that changes the policies of a Workload's templates. It
/// repeats their other fields, because a merge patch replaces the whole list.
pub(super) fn workload_policy_patch(
    stored: &Workload,
    policy: impl Fn(&StoredTemplate) -> PodGroupPolicy,
) -> api::WorkloadSpec {
    let templates = stored
        .templates
        .iter()
        .map(|template| api::PodGroupTemplate {
            scheduling_policy: scheduling_policy(policy(template)),
            priority: template.priority,
            preemption_policy: template.preemption_policy.as_deref().map(str::to_owned),
            ..pod_group_template(&template.name, &template.settings)
        });
    api::WorkloadSpec {
        pod_group_templates: Some(templates.collect()),
        ..Default::default()
    }
}

/// Builds a PodGroup, which repeats the settings of the template that it refers to.
pub fn pod_group(input: &DesiredPodGroup<'_>) -> Value {
    let labels = string_map(input.labels.iter().cloned());
    let mut metadata = owned_metadata(&input.name, labels, Kind::LeaderWorkerSet, &input.lws.meta);
    if let Some(workload) = input.workload {
        metadata
            .owner_references
            .get_or_insert_default()
            .push(workload_reference(workload));
    }
    let (workload_name, template_name) = &input.workload_ref;
    let template = pod_group_template(template_name, &input.settings);
    to_json(api::PodGroup {
        metadata,
        spec: api::PodGroupSpec {
            workload_ref: Some(api::WorkloadReference {
                workload_name: workload_name.to_owned(),
                template_name: template.name,
            }),
            scheduling_policy: template.scheduling_policy,
            scheduling_constraints: template.scheduling_constraints,
            disruption_mode: template.disruption_mode,
            resource_claims: template.resource_claims,
            priority_class_name: template.priority_class_name,
            ..Default::default()
        },
        status: None,
    })
}

/// Builds the `spec` of a merge patch that changes the policy of a PodGroup.
pub(super) fn pod_group_policy_patch(policy: PodGroupPolicy) -> api::PodGroupSpec {
    api::PodGroupSpec {
        scheduling_policy: scheduling_policy(policy),
        ..Default::default()
    }
}

/// Builds a merge patch from the changed metadata and spec. Returns `None` if both are empty.
pub(super) fn merge_patch(metadata: ObjectMeta, spec: Option<impl Serialize>) -> Option<Value> {
    let mut patch = Map::new();
    if metadata != ObjectMeta::default() {
        patch.insert("metadata".to_owned(), to_json(metadata));
    }
    if let Some(spec) = spec {
        patch.insert("spec".to_owned(), to_json(spec));
    }
    if patch.is_empty() {
        return None;
    }
    Some(Value::Object(patch))
}

/// Returns a non-controlling owner reference to a Workload.
pub fn workload_reference(workload: &Meta) -> OwnerReference {
    OwnerReference {
        controller: None,
        block_owner_deletion: None,
        ..controller_reference(Kind::Workload, workload)
    }
}

/// Builds a template. Empty settings are omitted.
fn pod_group_template(name: &str, settings: &PodGroupSettings) -> api::PodGroupTemplate {
    let mut template = api::PodGroupTemplate {
        name: name.to_owned(),
        scheduling_policy: scheduling_policy(settings.policy),
        disruption_mode: settings.disruption.map(disruption_mode),
        ..Default::default()
    };
    if !settings.topology.is_empty() {
        let topology = settings
            .topology
            .iter()
            .map(|key| api::TopologyConstraint { key: key.clone() });
        template.scheduling_constraints = Some(api::PodGroupSchedulingConstraints {
            topology: Some(topology.collect()),
        });
    }
    if !settings.claims.is_empty() {
        let claims = settings
            .claims
            .iter()
            .map(|claim| api::PodGroupResourceClaim {
                name: claim.name.clone(),
                resource_claim_name: claim.claim.clone(),
                resource_claim_template_name: claim.template.clone(),
            });
        template.resource_claims = Some(claims.collect());
    }
    if !settings.priority_class.is_empty() {
        template.priority_class_name = Some(settings.priority_class.clone());
    }
    template
}

fn disruption_mode(mode: Disruption) -> api::DisruptionMode {
    match mode {
        Disruption::Single => api::DisruptionMode {
            single: Some(api::SingleDisruptionMode(json!({}))),
            all: None,
        },
        Disruption::All => api::DisruptionMode {
            single: None,
            all: Some(api::AllDisruptionMode(json!({}))),
        },
    }
}

fn scheduling_policy(policy: PodGroupPolicy) -> api::PodGroupSchedulingPolicy {
    match policy {
        PodGroupPolicy::Basic => api::PodGroupSchedulingPolicy {
            basic: Some(api::BasicSchedulingPolicy(json!({}))),
            gang: None,
        },
        PodGroupPolicy::Gang { min_count } => api::PodGroupSchedulingPolicy {
            basic: None,
            gang: Some(api::GangSchedulingPolicy {
                min_count: int32(min_count),
            }),
        },
    }
}
