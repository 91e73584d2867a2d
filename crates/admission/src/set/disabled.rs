//! Rejects the fields of either kind of set that need a feature which is switched off.

use std::collections::BTreeSet;

use lws_api::extensions::specs;
use lws_model::json::raw;
use lws_model::{DisabledFeatures, ErrorList, Kind};
use serde_json::Value;

use crate::object::{SubmittedMetadata, decode_stored};

/// Returns the path of each field of a set's `spec` that needs a disabled feature, with the name of
/// the feature gate.
pub fn fields(spec: &Value, disabled: DisabledFeatures) -> Vec<(String, &'static str)> {
    let mut fields = Vec::new();
    for (role, spec) in specs(spec) {
        let path = match role {
            Some(role) => format!("spec.roles[{role}].spec"),
            None => "spec".to_owned(),
        };
        if disabled.disruption_policy && has_disruption_policy(spec) {
            fields.push((format!("{path}.disruptionPolicy"), "DisruptionPolicy"));
        }
        for when in ["whenDeleted", "whenScaled"] {
            let field =
                format!("/leaderWorkerTemplate/persistentVolumeClaimRetentionPolicy/{when}");
            if disabled.claim_deletion && raw(spec, &field) == "Delete" {
                fields.push((path.clone() + &field.replace('/', "."), "ClaimDeletion"));
            }
        }
    }
    fields
}

/// Denies a field that needs a disabled feature gate. If the field is already stored, only warns,
/// so that the set stays editable.
pub(super) fn check(
    new: &Value,
    old: Option<&Value>,
    disabled: DisabledFeatures,
    errors: &mut ErrorList,
) {
    let metadata: SubmittedMetadata = decode_stored(new, "metadata").unwrap_or_default();
    // Skip a child of a DisaggregatedSet. Its role was already checked, and a rollout must be able
    // to create new children.
    if metadata
        .controllers()
        .any(|owner| owner.kind == Kind::DisaggregatedSet.name())
    {
        return;
    }
    let spec = raw(new, "/spec");
    let stored = BTreeSet::from_iter(fields(raw(old.unwrap_or(&Value::Null), "/spec"), disabled));
    for field in fields(spec, disabled) {
        let (path, gate) = &field;
        let cause = format!("the feature gate {gate} is switched off in this installation");
        if stored.contains(&field) {
            errors.warn(format!("{path} cannot be enforced: {cause}"));
        } else {
            errors.forbidden(path, cause);
        }
    }
    if metadata.namespace == "kube-system"
        && specs(spec).any(|(_, spec)| has_disruption_policy(spec))
    {
        errors.warn(
            "disruptionPolicy needs the webhook veviction.kb.io, which skips kube-system by default"
                .to_owned(),
        );
    }
}

fn has_disruption_policy(spec: &Value) -> bool {
    !raw(spec, "/disruptionPolicy").is_null()
}

#[cfg(test)]
mod tests {
    use lws_model::Capabilities;
    use serde_json::json;

    use super::*;
    use crate::set::{disaggregatedset, lws};

    const ALL: DisabledFeatures = DisabledFeatures {
        claim_deletion: true,
        disruption_policy: true,
    };

    fn retention(policy: Value) -> Value {
        json!({"leaderWorkerTemplate": {"persistentVolumeClaimRetentionPolicy": policy}})
    }

    fn errors_and_warnings(new: &Value, old: Option<&Value>, off: DisabledFeatures) -> [usize; 2] {
        let mut errors = ErrorList::default();
        check(new, old, off, &mut errors);
        [errors.iter().count(), errors.warnings().len()]
    }

    #[test]
    fn new_field_is_denied_and_a_stored_one_warns() {
        let plain = json!({"spec": retention(json!({"whenScaled": "Retain"}))});
        assert_eq!(errors_and_warnings(&plain, None, ALL), [0, 0]);
        for spec in [
            json!({"disruptionPolicy": {}}),
            retention(json!({"whenScaled": "Delete"})),
            retention(json!({"whenDeleted": "Delete"})),
        ] {
            let (set, none) = (json!({"spec": spec}), DisabledFeatures::default());
            assert_eq!(errors_and_warnings(&set, None, none), [0, 0]);
            assert_eq!(errors_and_warnings(&set, None, ALL), [1, 0]);
            assert_eq!(errors_and_warnings(&set, Some(&plain), ALL), [1, 0]);
            assert_eq!(errors_and_warnings(&set, Some(&set), ALL), [0, 1]);
        }
    }

    #[test]
    fn denial_of_either_kind_names_the_feature_gate() {
        let capabilities = Capabilities {
            disabled: ALL,
            ..Capabilities::default()
        };
        let set = |spec: &Value| json!({"metadata": {"name": "demo"}, "spec": spec});
        let spec = json!({"disruptionPolicy": {}, "leaderWorkerTemplate": {"workerTemplate": {}}});
        let roles = json!({"roles": [{"name": "a", "spec": spec}]});
        for errors in [
            lws::validate(&set(&spec), None, &capabilities),
            disaggregatedset::validate(&set(&roles), None, &capabilities),
        ] {
            assert!(
                errors.to_string().contains("gate DisruptionPolicy"),
                "{errors}"
            );
        }
    }

    #[test]
    fn stored_disaggregated_set_can_still_create_children() {
        let owner = json!({
            "apiVersion": Kind::DisaggregatedSet.api_version(), "kind": "DisaggregatedSet",
            "name": "demo", "uid": "1", "controller": true,
        });
        let metadata = json!({"ownerReferences": [owner]});
        let child = json!({"metadata": metadata, "spec": {"disruptionPolicy": {}}});
        assert_eq!(errors_and_warnings(&child, None, ALL), [0, 0]);
    }

    #[test]
    fn disruption_policy_in_kube_system_warns() {
        let set =
            json!({"metadata": {"namespace": "kube-system"}, "spec": {"disruptionPolicy": {}}});
        let none = DisabledFeatures::default();
        assert_eq!(errors_and_warnings(&set, None, none), [0, 1]);
    }
}
