//! Checks the settings for Kueue and Volcano, which can be in the metadata of a DisaggregatedSet as
//! well as in its roles.

use lws_api::disaggregatedset::{DisaggregatedSetSpec, MAX_ROLES, Role};
use lws_model::{Capabilities, ErrorList, SchedulerProvider};
use serde_json::Value;

use crate::object::{SubmittedMetadata, decode_stored};
use crate::set::lws::{KUEUE_PARENT, KUEUE_QUEUE};
use crate::set::volcano::{self, AnnotatedGroup};

/// The labels that Kueue reads from the object that it manages.
const KUEUE_LABELS: [&str; 2] = [KUEUE_QUEUE, "kueue.x-k8s.io/priority-class"];

pub(super) fn check(
    new: &Value,
    old: Option<&Value>,
    capabilities: &Capabilities,
    errors: &mut ErrorList,
) {
    warn_of_ignored_kueue_labels(new, errors);
    if capabilities.scheduler_provider == Some(SchedulerProvider::Volcano) {
        errors.ratchet(new, old, check_volcano);
    }
}

/// Warns if the DisaggregatedSet has a Kueue label although Kueue does not manage it. Its pods
/// would run without quota.
///
/// lws does not copy the label to the child LeaderWorkerSets, because Kueue would then change their
/// pod templates and restart running pods. Also, Kueue's DisaggregatedSet integration expects the
/// label only on the DisaggregatedSet.
fn warn_of_ignored_kueue_labels(ds: &Value, errors: &mut ErrorList) {
    let metadata: SubmittedMetadata = decode_stored(ds, "metadata").unwrap_or_default();
    for key in KUEUE_LABELS {
        if !metadata.labels.contains_key(key) {
            continue;
        }
        for role in roles(ds) {
            if !reaches_kueue(&role, key) {
                errors.warn(format!(
                    "role {}: label {key} of the DisaggregatedSet has no effect; enable Kueue's \
                     DisaggregatedSet integration, or set the label in the role's metadata",
                    role.name
                ));
            }
        }
    }
}

/// Returns whether Kueue manages the role's DisaggregatedSet, or the role has the label itself.
fn reaches_kueue(role: &Role, label: &str) -> bool {
    let is_managed = role.spec.as_ref().is_some_and(|spec| {
        let template = &spec.leader_worker_template.worker_template;
        template.annotations().contains_key(KUEUE_PARENT)
    });
    let labels = role.unpack_metadata().labels;
    is_managed || labels.is_some_and(|labels| labels.contains_key(label))
}

fn check_volcano(ds: &Value, errors: &mut ErrorList) {
    let metadata: SubmittedMetadata = decode_stored(ds, "metadata").unwrap_or_default();
    for (index, role) in roles(ds).enumerate() {
        let Some(spec) = &role.spec else {
            continue;
        };
        let own = role.unpack_metadata().annotations;
        let group = AnnotatedGroup {
            prefix: &format!("spec.roles[{index}]."),
            own: &own.unwrap_or_default(),
            template: &spec.leader_worker_template,
            ds: &metadata.annotations,
        };
        volcano::check(&group, errors);
    }
}

/// Returns the roles of `ds`, skipping values that cannot be decoded.
fn roles(ds: &Value) -> impl Iterator<Item = Role> {
    let spec: Option<DisaggregatedSetSpec> = decode_stored(ds, "spec");
    spec.into_iter().flat_map(|spec| spec.roles).take(MAX_ROLES)
}

#[cfg(test)]
mod tests {
    use lws_fixtures::{manifest, merged};
    use lws_model::Kind;
    use serde_json::json;

    use super::*;
    use crate::set::disaggregatedset::validate;

    #[test]
    fn warns_of_a_kueue_label_that_nothing_reads() {
        let queue = json!({"metadata": {"labels": {"kueue.x-k8s.io/queue-name": "q"}}});
        let template = |pod| json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": pod}}});
        let managed = template(json!({"metadata": {"annotations": {KUEUE_PARENT: "ds"}}}));
        for (patch, warnings) in [(json!({}), 1), (queue.clone(), 0), (managed, 0)] {
            let pod = json!({"spec": {"containers": [{"name": "c", "image": "i"}]}});
            let role = merged(merged(template(pod), json!({"name": "decode"})), patch);
            let unlabeled = manifest(Kind::DisaggregatedSet, json!({"roles": [role]}));
            let labeled = merged(unlabeled.clone(), queue.clone());
            let count = |new, old| {
                validate(new, old, &Capabilities::default())
                    .warnings()
                    .len()
            };
            assert_eq!(count(&unlabeled, None), 0);
            assert_eq!(count(&labeled, None), warnings, "{labeled}");
            assert_eq!(count(&labeled, Some(&unlabeled)), warnings, "{labeled}");
        }
    }
}
