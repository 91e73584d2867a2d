//! Workloads and PodGroups of `scheduling.k8s.io/v1beta1`.

pub(super) mod level;
pub(super) mod priority_class;
pub(super) mod volcano;

use k8s_openapi::api::scheduling::v1beta1 as api;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use lws_api::packed::Packed;

use super::{Meta, ObjectKey};

/// The scheduling fields that a PodGroup shares with its template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodGroupSettings {
    /// Whether the pods are scheduled as a gang (`schedulingPolicy`).
    pub policy: PodGroupPolicy,
    /// The node label keys whose value must be the same for all pods.
    pub topology: Vec<String>,
    /// `disruptionMode`. `None` means [`Disruption::Single`].
    pub disruption: Option<Disruption>,
    /// Resource claims that the pods share.
    pub claims: Vec<GangClaim>,
    /// Priority class, or empty.
    pub priority_class: String,
}

/// The scheduling policy of a PodGroup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodGroupPolicy {
    /// Pods are scheduled independently.
    Basic,
    /// Pods are scheduled all-or-nothing.
    Gang {
        /// The minimum number of pods that must be schedulable together.
        min_count: u32,
    },
}

/// The disruption mode of a PodGroup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disruption {
    /// Pods are disrupted independently.
    Single,
    /// All pods are disrupted together.
    All,
}

/// A resource claim that pods share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GangClaim {
    /// The name by which the pod template refers to the claim.
    pub name: String,
    /// The name of an existing ResourceClaim. Exactly one of `claim` and `template` is set.
    pub claim: Option<String>,
    /// The name of the ResourceClaimTemplate from which a claim is created.
    pub template: Option<String>,
}

/// The cached fields of a Workload.
#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// The object that the Workload describes (`spec.controllerRef`). It is not an owner reference.
    pub controller_ref: Option<WorkloadControllerRef>,
    /// The templates from which PodGroups are created (`spec.podGroupTemplates`).
    pub templates: Vec<StoredTemplate>,
    /// Whether the Workload has `compositePodGroupTemplates`, which lws never creates.
    pub is_composite: bool,
}

/// The `spec.controllerRef` of a Workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkloadControllerRef {
    /// The API group of the referenced object, which is empty for the core group.
    pub group: Box<str>,
    /// The kind of the referenced object, such as `LeaderWorkerSet`.
    pub kind: Box<str>,
    /// The name of the referenced object, in the namespace of the Workload.
    pub name: Box<str>,
}

/// A PodGroup template in a stored Workload.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredTemplate {
    /// The name of the template within the Workload.
    pub name: Box<str>,
    /// The settings that each PodGroup of this template gets.
    pub settings: PodGroupSettings,
    /// `priority`, which this controller never sets.
    pub priority: Option<i32>,
    /// `preemptionPolicy`, which this controller never sets.
    pub preemption_policy: Option<Box<str>>,
}

/// The cached fields of a PodGroup.
#[derive(Clone, Debug, PartialEq)]
pub struct PodGroup {
    /// Metadata, with only the labels and annotations that the controllers read.
    pub meta: Meta,
    /// All owner references. A merge patch replaces the whole list, so adding an owner needs them
    /// all.
    pub owners: Packed<Vec<OwnerReference>>,
    /// The Workload name and template name from `spec.workloadRef`.
    pub workload_ref: Option<(Box<str>, Box<str>)>,
    /// The scheduling fields of the spec, which were copied from the Workload's template.
    pub settings: PodGroupSettings,
}

impl Workload {
    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }

    /// Returns the template with this name.
    pub fn template(&self, name: &str) -> Option<&StoredTemplate> {
        self.templates
            .iter()
            .find(|template| *template.name == *name)
    }
}

impl PodGroup {
    /// Returns the namespace and name.
    pub fn key(&self) -> &ObjectKey {
        &self.meta.key
    }
}

impl PodGroupPolicy {
    fn from_api(policy: &api::PodGroupSchedulingPolicy) -> Self {
        match &policy.gang {
            Some(gang) => Self::Gang {
                min_count: u32::try_from(gang.min_count).unwrap_or_default(),
            },
            None => Self::Basic,
        }
    }
}

fn topology(constraints: Option<api::PodGroupSchedulingConstraints>) -> Vec<String> {
    constraints
        .and_then(|constraints| constraints.topology)
        .unwrap_or_default()
        .into_iter()
        .map(|constraint| constraint.key)
        .collect()
}

fn disruption(mode: Option<&api::DisruptionMode>) -> Option<Disruption> {
    let mode = mode?;
    Some(if mode.all.is_some() {
        Disruption::All
    } else {
        Disruption::Single
    })
}

fn claims(claims: Option<Vec<api::PodGroupResourceClaim>>) -> Vec<GangClaim> {
    claims
        .unwrap_or_default()
        .into_iter()
        .map(|claim| GangClaim {
            name: claim.name,
            claim: claim.resource_claim_name,
            template: claim.resource_claim_template_name,
        })
        .collect()
}

impl From<api::PodGroupTemplate> for StoredTemplate {
    fn from(template: api::PodGroupTemplate) -> Self {
        Self {
            settings: PodGroupSettings {
                policy: PodGroupPolicy::from_api(&template.scheduling_policy),
                topology: topology(template.scheduling_constraints),
                disruption: disruption(template.disruption_mode.as_ref()),
                claims: claims(template.resource_claims),
                priority_class: template.priority_class_name.unwrap_or_default(),
            },
            name: template.name.into(),
            priority: template.priority,
            preemption_policy: template.preemption_policy.map(Into::into),
        }
    }
}

impl From<api::Workload> for Workload {
    fn from(workload: api::Workload) -> Self {
        let spec = workload.spec;
        let reference = spec.controller_ref.map(|reference| WorkloadControllerRef {
            group: reference.api_group.unwrap_or_default().into(),
            kind: reference.kind.into(),
            name: reference.name.into(),
        });
        let templates = spec.pod_group_templates.unwrap_or_default().into_iter();
        let composite = spec.composite_pod_group_templates.unwrap_or_default();
        Self {
            meta: Meta::filtered(&workload.metadata),
            controller_ref: reference,
            templates: templates.map(Into::into).collect(),
            is_composite: !composite.is_empty(),
        }
    }
}

impl From<api::PodGroup> for PodGroup {
    fn from(group: api::PodGroup) -> Self {
        let spec = group.spec;
        let workload_ref = spec.workload_ref.map(|reference| {
            (
                reference.workload_name.into(),
                reference.template_name.into(),
            )
        });
        Self {
            meta: Meta::filtered(&group.metadata),
            owners: Packed::new(&group.metadata.owner_references.unwrap_or_default()),
            workload_ref,
            settings: PodGroupSettings {
                policy: PodGroupPolicy::from_api(&spec.scheduling_policy),
                topology: topology(spec.scheduling_constraints),
                disruption: disruption(spec.disruption_mode.as_ref()),
                claims: claims(spec.resource_claims),
                priority_class: spec.priority_class_name.unwrap_or_default(),
            },
        }
    }
}
