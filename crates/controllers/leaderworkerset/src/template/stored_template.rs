//! Decides which pod template a write of the leader StatefulSet or Deployment contains.
//!
//! The stored template can legitimately differ from the desired one, for example if a mutating
//! webhook pinned an image tag to a digest. Sending the desired template again would make the
//! webhook resolve the tag again, which could restart every group. So a template is submitted once
//! per revision, and again only to undo an edit by another client.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use lws_api::names::label;
use lws_api::packed::Packed;
use lws_model::{Timers, state};
use lws_plan::Purpose;
use lws_plan::metadata_patch::MetadataPatch;
use lws_resources::stored_revisions;
use lws_resources::templates::normalize;
use serde_json::{Value, json};

use super::derived_fields::{
    default_pull_policies, default_volume_sources, mirror_service_account,
};
use super::list_items::{by_key, items, key_of};
use crate::context::LwsContext;
use crate::leader_workload::{LeaderWorkload, TemplateHashes, includes, mutated_write};

/// The prefix of the labels and annotations that the controllers add to pod templates.
const OWN_PREFIX: &str = "leaderworkerset.sigs.k8s.io/";

/// The effect that a write of the leader workload is meant to have on its pod template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TemplateWrite {
    /// Store the template of a new revision, or the template of a new workload.
    Replace,
    /// Store the desired template again, because another client has changed its values.
    Revert,
    /// Add the fields that the stored template lacks, and accept any changes that mutating webhooks
    /// make in this write.
    Complete,
    /// Keep the stored template. If other webhooks change it during this write, the lws webhook
    /// undoes that.
    Keep,
}

impl TemplateWrite {
    /// Decides what the next write does to the stored pod template. `desired` is the template for
    /// the current revision.
    pub fn decide(context: &LwsContext<'_>, desired: &Value, timers: &Timers) -> Self {
        let Some(workload) = context.workload.owned() else {
            return Self::Replace;
        };
        if workload.meta.label(label::REVISION) != context.revision.key {
            return Self::Replace;
        }
        let Some(packed) = workload.template else {
            return Self::Keep;
        };
        if context.lws.unsupported.blocks_rollout() {
            return Self::Keep;
        }
        // If the templates still differ after the controller's own write, a webhook made the
        // change. Accept it, because writing again would cause a loop.
        let hashes = TemplateHashes {
            desired: hash(Some(desired)),
            stored: stored_hash(context, workload),
        };
        let is_settled = context.snapshot.settled_templates == Some(hashes)
            && !mutated_write::is_retry_due(context, timers);
        if !is_settled {
            let stored = &packed.unpack();
            if context.revision.template_changed
                || !has_same_revision(stored, desired)
                || is_overridden(workload, stored, desired)
            {
                return Self::Revert;
            }
            if is_incomplete(stored, desired) {
                return Self::Complete;
            }
        }
        if was_last_write_denied(context, workload) {
            return Self::Complete;
        }
        Self::Keep
    }

    /// Returns whether the write can change the template without a new revision.
    pub fn restores(self) -> bool {
        match self {
            Self::Revert | Self::Complete => true,
            Self::Replace | Self::Keep => false,
        }
    }

    /// Sets an annotation on `desired` that changes whenever a write [repairs](Self::restores) the
    /// pod template. The lws webhook then allows the template to change without a new revision.
    pub fn annotate(self, context: &LwsContext<'_>, desired: &mut Value) {
        let Some(workload) = context.workload.owned() else {
            return;
        };
        let entry = if self.restores() {
            Some(state::encode_restoration(&context.lws.meta, workload.meta))
        } else {
            state::copy_restoration(workload.meta)
        };
        if let Some(entry) = entry {
            json_patch::merge(desired, &MetadataPatch::annotations([entry]).body());
        }
    }

    /// Adapts the pod template in `desired` to the stored template, so that a server-side apply has
    /// the effect that `self` describes.
    pub fn prepare_apply(
        self,
        context: &LwsContext<'_>,
        workload: LeaderWorkload<'_>,
        desired: &mut Value,
    ) {
        let Some(template) = desired.pointer_mut("/spec/template") else {
            return;
        };
        mirror_service_account(template);
        default_volume_sources(template);
        let Some(stored) = &workload.template.map(Packed::unpack) else {
            return;
        };
        match self {
            Self::Keep | Self::Complete if has_same_revision(stored, template) => {
                adopt_values("", stored, template);
            }
            Self::Replace => {
                let previous = submitted_template(context, workload).unwrap_or_default();
                let mut defaulted = template.clone();
                default_pull_policies(&previous, &mut defaulted);
                // A default must not replace the pull policy that another client has chosen.
                if !is_overridden(workload, stored, &defaulted) {
                    *template = defaulted;
                }
            }
            Self::Keep | Self::Complete | Self::Revert => {}
        }
    }
}

/// Returns the leader template as the user wrote it, from the revision of `workload`. Unlike the
/// stored template, it has the image tags that determined the default pull policies, even if a
/// webhook has pinned them to digests.
fn submitted_template(context: &LwsContext<'_>, workload: LeaderWorkload<'_>) -> Option<Value> {
    let (lws, key) = (context.lws, workload.meta.label(label::REVISION));
    let revision = stored_revisions::by_key(&context.snapshot.revisions, &lws.meta.uid, key)?;
    let spec = stored_revisions::restore(lws, revision).ok()?;
    Some(spec.leader_worker_template.leader_template().to_value())
}

/// Returns the pod template of a StatefulSet or Deployment.
pub(crate) fn template_of(workload: &Value) -> Option<&Value> {
    workload.pointer("/spec/template")
}

/// Hashes JSON. The result is valid only within one process.
pub(crate) fn hash(value: Option<&Value>) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Returns the [`hash`] of the stored pod template, without unpacking it in steady state.
pub(crate) fn stored_hash(context: &LwsContext<'_>, workload: LeaderWorkload<'_>) -> u64 {
    match &context.snapshot.applied {
        Some(applied) if workload.has_spec_of(applied) => applied.template_hash,
        _ => hash(workload.template.map(Packed::unpack).as_ref()),
    }
}

/// Returns whether admission denied the last write of the leader workload. If so, the next write
/// lets webhooks mutate the template, because a new admission policy may require that mutation.
///
/// Mutation is allowed only once per generation of the spec, because a webhook that changes every
/// write would cause a loop. A denial for an earlier generation is ignored, because the user may
/// have removed its cause.
fn was_last_write_denied(context: &LwsContext<'_>, workload: LeaderWorkload<'_>) -> bool {
    let Some(reported) = &context.snapshot.reported_write else {
        return false;
    };
    let generation = context.lws.meta.generation;
    reported.generation == generation
        && reported.write.id.purpose == Purpose::LeaderWorkload
        && reported.write.denial.is_some()
        && state::restored_generation(workload.meta) != Some(generation)
}

fn has_same_revision(stored: &Value, desired: &Value) -> bool {
    let [stored, desired] = [stored, desired]
        .map(|template| template.pointer("/metadata/labels")?.get(label::REVISION));
    stored == desired
}

/// Returns whether another client has set a field of `desired` to a different value. Changes by
/// mutating webhooks do not count, because webhooks own no entries in `managedFields`.
fn is_overridden(workload: LeaderWorkload<'_>, stored: &Value, desired: &Value) -> bool {
    workload
        .edited_fields
        .iter()
        .any(|fields| differs_within("", &fields.unpack(), stored, desired))
}

/// Returns whether `stored` and `desired` differ in any of `fields`, a set in the `FieldsV1`
/// format. `name` is the field that holds both values. Fields that only one side has are ignored.
fn differs_within(name: &str, fields: &Value, stored: &Value, desired: &Value) -> bool {
    let Some(fields) = fields.as_object() else {
        return false;
    };
    if fields.is_empty() {
        return stored != desired;
    }
    if !desired.is_array() {
        return fields.iter().any(|(field, owned)| {
            let name = field.strip_prefix("f:").unwrap_or_default();
            match (stored.get(name), desired.get(name)) {
                (Some(stored), Some(desired)) => differs_within(name, owned, stored, desired),
                _ => false,
            }
        });
    }
    let Some(key) = merge_key(name) else {
        // Ignore items that were added to the list, such as a port, because applying the desired
        // list would not remove them.
        let mut remaining = items(stored);
        return !items(desired).all(|item| remaining.any(|found| includes(found, item)));
    };
    let (stored, desired) = (by_key(stored, key), by_key(desired, key));
    fields.iter().any(|(field, owned)| {
        let item = field.strip_prefix("k:").unwrap_or_default();
        let item: Value = serde_json::from_str(item).unwrap_or_default();
        let id = key_of(&item, key);
        match (stored.get(id), desired.get(id)) {
            (Some(stored), Some(desired)) => differs_within("", owned, stored, desired),
            _ => false,
        }
    })
}

/// Returns whether `stored` lacks a field of `desired`, or differs in the labels and annotations
/// that lws sets.
fn is_incomplete(stored: &Value, desired: &Value) -> bool {
    let normalized = |template| normalize(&json!({"leaderTemplate": template}));
    own_metadata(stored) != own_metadata(desired)
        || lacks_field("", &normalized(stored), &normalized(desired))
}

fn own_metadata(template: &Value) -> BTreeMap<&String, &Value> {
    ["/metadata/labels", "/metadata/annotations"]
        .into_iter()
        .filter_map(|pointer| template.pointer(pointer)?.as_object())
        .flatten()
        .filter(|(key, _)| key.starts_with(OWN_PREFIX))
        .collect()
}

fn lacks_field(name: &str, stored: &Value, desired: &Value) -> bool {
    match (desired, merge_key(name)) {
        (Value::Object(fields), _) => fields.iter().any(|(name, field)| {
            let found = stored.get(name);
            found.is_none_or(|found| lacks_field(name, found, field))
        }),
        (Value::Array(list), Some(key)) => {
            let stored = by_key(stored, key);
            list.iter().any(|item| {
                let found = stored.get(key_of(item, key));
                found.is_none_or(|found| lacks_field("", found, item))
            })
        }
        _ => false,
    }
}

/// Overwrites each value in `desired` with the corresponding value in `stored`. `name` is the name
/// of the field that they are values of.
///
/// Applying all of `stored` instead would make lws own the fields that webhooks injected, and the
/// apply of the next revision would remove them.
fn adopt_values(name: &str, stored: &Value, desired: &mut Value) {
    match (desired, merge_key(name)) {
        (Value::Object(fields), _) => {
            for (name, field) in fields {
                if !name.starts_with(OWN_PREFIX)
                    && let Some(found) = stored.get(name)
                {
                    adopt_values(name, found, field);
                }
            }
        }
        (Value::Array(list), Some(key)) => {
            // Keep the stored order of the volumes, because another order is the same revision.
            // Test: `order_of_volumes_and_ports_starts_no_rollout`.
            if name == "volumes" {
                let names = items(stored).map(|it| key_of(it, key));
                let positions: BTreeMap<&str, usize> = names.zip(0..).collect();
                list.sort_by_cached_key(|it| {
                    positions
                        .get(key_of(it, key))
                        .copied()
                        .unwrap_or(usize::MAX)
                });
            }
            let stored = by_key(stored, key);
            for item in list {
                if let Some(found) = stored.get(key_of(item, key)).copied() {
                    adopt_values("", found, item);
                }
            }
        }
        (desired, _) => {
            if !includes(stored, desired) {
                desired.clone_from(stored);
            }
        }
    }
}

/// Returns the field by which server-side apply merges the items of a list in a pod template. Other
/// lists are treated as one value.
fn merge_key(list: &str) -> Option<&'static str> {
    match list {
        "containers" | "initContainers" | "env" | "volumes" | "imagePullSecrets"
        | "resourceClaims" | "schedulingGates" => Some("name"),
        "volumeMounts" => Some("mountPath"),
        _ => None,
    }
}
