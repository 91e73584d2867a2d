//! A common view of the StatefulSet or Deployment that runs the leader pods.

pub(super) mod create_retry;
pub(super) mod missing_pods;
pub(super) mod mutated_write;
pub(super) mod verdict;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::annotation;
use lws_api::packed::Packed;
use lws_model::state::replacements::{self, Replacement};
use lws_model::{CompactMap, Deployment, Kind, Lws, Meta, StatefulSet, Uid, state};
use lws_plan::metadata_patch::MetadataPatch;
use lws_plan::ownership::{Ownership, classify, controller, is_orphan};
use lws_resources::templates::normalize;
use serde_json::{Value, json};

/// The last server-side apply of the leader StatefulSet or Deployment, used to skip no-op applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The hash of the applied configuration. It is valid only within one process.
    pub desired_hash: u64,
    /// The UID of the workload. A different one means that the workload has been recreated since.
    pub uid: Uid,
    /// The generation after the apply. A higher one means that the spec has been edited since.
    pub generation: i64,
    /// The hash of the metadata in the response. It reveals metadata edits, which do not raise the
    /// generation.
    pub metadata_hash: u64,
    /// The hash of the pod template that the API server returned for the apply.
    pub template_hash: u64,
    /// A field that an admission webhook or policy changed in this apply, if any.
    pub mutated_field: Option<MutatedField>,
}

/// The hashes of the desired and the stored pod template. They are valid only within one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TemplateHashes {
    /// The template that the controller builds from the spec.
    pub desired: u64,
    /// The template in the leader StatefulSet or Deployment, with defaults and the changes of
    /// webhooks.
    pub stored: u64,
}

/// A field that an admission webhook or policy changed in a write of the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MutatedField {
    /// The JSON pointer to the field in the leader workload.
    pub field: &'static str,
    /// The explanation for the user, with the written and the stored value.
    pub message: String,
    /// The time of the write.
    pub at: Timestamp,
}

/// The *leader workload* of a LeaderWorkerSet (LWS), which creates the leader pods: a StatefulSet
/// for `groupIdentity: Ordinal`, or a Deployment for `groupIdentity: Hash`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderWorkload<'a> {
    pub meta: &'a Meta,
    pub template_annotations: &'a CompactMap,
    pub template: Option<&'a Packed>,
    /// The fields of the pod template that other clients own, as `FieldsV1` JSON for each client.
    pub edited_fields: &'a [Packed],
    selector: Option<&'a CompactMap>,
    pub metadata_hash: u64,
    /// Whether the `managedFields` entry from creating the object must still be converted from
    /// `Update` to `Apply`.
    pub needs_managed_fields_upgrade: bool,
}

impl<'a> From<&'a StatefulSet> for LeaderWorkload<'a> {
    fn from(sts: &'a StatefulSet) -> Self {
        Self {
            meta: &sts.meta,
            template_annotations: &sts.template_annotations,
            template: sts.leader_template.as_ref(),
            edited_fields: &sts.edited_fields,
            selector: sts.selector.as_ref(),
            metadata_hash: sts.metadata_hash,
            needs_managed_fields_upgrade: sts.needs_managed_fields_upgrade,
        }
    }
}

impl<'a> From<&'a Deployment> for LeaderWorkload<'a> {
    fn from(deployment: &'a Deployment) -> Self {
        Self {
            meta: &deployment.meta,
            template_annotations: &deployment.template_annotations,
            template: deployment.leader_template.as_ref(),
            edited_fields: &deployment.edited_fields,
            selector: deployment.selector.as_ref(),
            metadata_hash: deployment.metadata_hash,
            needs_managed_fields_upgrade: deployment.needs_managed_fields_upgrade,
        }
    }
}

/// Returns the kind of the leader workload of `lws`.
pub(super) fn workload_kind(lws: &Lws) -> Kind {
    match lws.spec.group_identity() {
        GroupIdentity::Ordinal => Kind::StatefulSet,
        GroupIdentity::Hash => Kind::Deployment,
    }
}

/// The annotations that a leader template has only if an optional feature is configured.
const OPTIONAL_ANNOTATIONS: [&str; 5] = [
    annotation::COMPUTE_DOMAIN_PREFIX,
    annotation::EXCLUSIVE_TOPOLOGY,
    annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY,
    annotation::SUBGROUP_SIZE,
    annotation::SUBDOMAIN_POLICY,
];

impl LeaderWorkload<'_> {
    /// Returns whether the stored pod template matches `template`, ignoring server defaults. An
    /// unknown template is assumed to match, which avoids a needless rollout.
    pub fn matches_template(&self, template: &Value) -> bool {
        // Fields that only the stored template has are normally ignored. But only this controller
        // adds these annotations, so one that is no longer desired means that the spec has changed.
        let annotations = template.pointer("/metadata/annotations");
        for key in OPTIONAL_ANNOTATIONS {
            let is_desired = annotations.is_some_and(|desired| desired.get(key).is_some());
            if self.template_annotations.get(key).is_some() && !is_desired {
                return false;
            }
        }
        let normalize = |template: &Value| normalize(&json!({"leaderTemplate": template}));
        self.template
            .is_none_or(|stored| includes(&normalize(&stored.unpack()), &normalize(template)))
    }

    /// Returns the LWS's `spec.replicas` at the time when this workload was last written.
    pub fn desired_replicas(&self) -> Option<u32> {
        state::applied_replicas(self.meta)
    }

    /// Returns the recorded *baseline*: the number of groups before the rollout.
    ///
    /// The rollout derives its minimum number of ready groups from the baseline instead of
    /// `replicas`. If one edit both scales up and changes the template, the added groups may need
    /// the nodes of old groups. Waiting for the added groups could then block the rollout.
    pub fn baseline(&self) -> Option<u32> {
        state::rollout_baseline(self.meta)
    }

    /// Returns whether the pod template is annotated with `podTerminationPolicy: Parallel`.
    pub fn has_parallel_termination(&self) -> bool {
        state::has_parallel_termination(self.template_annotations)
    }

    /// Returns whether both the desired and the stored object are unchanged since the last apply.
    pub fn is_unchanged_since(&self, applied: Option<&Applied>, desired_hash: u64) -> bool {
        !self.needs_managed_fields_upgrade
            && applied.is_some_and(|last| {
                last.desired_hash == desired_hash
                    && self.has_spec_of(last)
                    && last.metadata_hash == self.metadata_hash
            })
    }

    /// Returns whether the workload's spec is unchanged since the server-side apply `applied`.
    pub fn has_spec_of(&self, applied: &Applied) -> bool {
        applied.uid == self.meta.uid && applied.generation == self.meta.generation
    }
}

/// Annotates the desired StatefulSet or Deployment with the number of groups before the rollout.
/// `None` removes the annotation.
pub(super) fn record_baseline(workload: &mut Value, baseline: Option<u32>) {
    let patch = match baseline {
        Some(groups) => MetadataPatch::annotations([state::encode_rollout_baseline(groups)]),
        None => MetadataPatch::annotation(annotation::ROLLOUT_BASELINE, None),
    };
    json_patch::merge(workload, &patch.body());
}

/// Annotates the desired StatefulSet or Deployment with the groups that are being replaced, and
/// with the number of replicas that were added for them.
pub(super) fn record_replacements(workload: &mut Value, entries: &[Replacement], replicas: u32) {
    let count = match replicas {
        0 => MetadataPatch::annotation(annotation::SURGE_EVICTION_REPLICAS, None),
        groups => MetadataPatch::annotations([state::encode_surge_eviction_replicas(groups)]),
    };
    let list = match entries {
        [] => MetadataPatch::annotation(annotation::REPLACEMENTS, None),
        entries => MetadataPatch::annotations([replacements::encode(entries)]),
    };
    for patch in [count, list] {
        json_patch::merge(workload, &patch.body());
    }
}

/// Returns whether `stored` contains all of `written`. Server defaults may have added fields.
pub(super) fn includes(stored: &Value, written: &Value) -> bool {
    match (stored, written) {
        (Value::Object(stored), Value::Object(written)) => written
            .iter()
            .all(|(name, field)| stored.get(name).is_some_and(|found| includes(found, field))),
        (Value::Array(stored), Value::Array(written)) => {
            stored.len() == written.len()
                && stored
                    .iter()
                    .zip(written)
                    .all(|(found, item)| includes(found, item))
        }
        (stored, written) => stored == written,
    }
}

/// Who owns the StatefulSet or Deployment that has the name of the LWS.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WorkloadOwnership<'a> {
    Missing,
    /// Controlled by the LWS, or an orphan that it can adopt.
    Owned(LeaderWorkload<'a>),
    /// Neither controlled by the LWS nor adoptable.
    Foreign,
}

impl<'a> WorkloadOwnership<'a> {
    /// Classifies a workload. Returns `None` if it is terminating or awaits garbage collection.
    pub fn classify(lws: &Lws, workload: Option<LeaderWorkload<'a>>) -> Option<Self> {
        let Some(workload) = workload else {
            return Some(Self::Missing);
        };
        match classify(workload.meta, &controller(lws)) {
            Ownership::Owned if workload.meta.is_terminating() => None,
            Ownership::Owned => Some(Self::Owned(workload)),
            Ownership::Leftover => None,
            Ownership::Foreign if is_orphan(workload.meta, workload.selector, lws.key()) => {
                Some(Self::Owned(workload))
            }
            Ownership::Foreign => Some(Self::Foreign),
        }
    }

    pub fn owned(self) -> Option<LeaderWorkload<'a>> {
        match self {
            Self::Owned(workload) => Some(workload),
            Self::Missing | Self::Foreign => None,
        }
    }
}
