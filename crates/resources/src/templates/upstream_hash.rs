//! The name that upstream (the Go controller) gives to a revision of a DisaggregatedSet.
//!
//! lws must use the same name. Upstream replaces every child LeaderWorkerSet that is named
//! differently, and programs that use its library find the children by this name. To identify a
//! revision, lws uses [`super::ds_hash`] instead.

use lws_api::disaggregatedset::Role;
use lws_api::extensions::EXTENSIONS;
use lws_model::Ds;
use lws_model::json::str_at;
use serde_json::{Value, json};

use super::ds_hash::{remove, short_sha256};
use super::schema_defaults::SchemaDefaults;
use super::{go_json, without_nulls};

/// Returns upstream's `v2` revision hash of the roles of `ds`: the first 8 hex digits of the
/// SHA-256 of Go's JSON encoding.
///
/// Returns `None` if upstream's types cannot represent a role, for example because it has a pod
/// field of a newer Kubernetes version. The extension fields of lws are ignored, because they are
/// not part of a revision.
pub fn upstream_hash(ds: &Ds) -> Option<String> {
    Some(short_sha256(&serialize(ds)?))
}

fn serialize(ds: &Ds) -> Option<String> {
    let mut sorted: Vec<&Role> = ds.spec.roles.iter().collect();
    sorted.sort_by(|a, b| a.name.cmp(&b.name));
    let roles = sorted
        .into_iter()
        .map(|role| json!({"name": role.name, "metadata": metadata(role), "spec": spec(role)}))
        .collect();
    go_json::encode("[]Role", &Value::Array(roles))
}

/// Returns the labels and annotations of a role. As in upstream, they include the set's
/// `auto-compute-domain` annotation, which [`Ds`] has copied to the role.
fn metadata(role: &Role) -> Value {
    let metadata = role.unpack_metadata();
    json!({"labels": metadata.labels, "annotations": metadata.annotations})
}

/// Returns the fields of a role's spec that upstream hashes. Defaults are filled in, because
/// upstream reads the spec from the API server.
fn spec(role: &Role) -> Value {
    let mut spec = without_nulls(&json!(role.spec));
    SchemaDefaults::for_role().apply(&mut spec);
    remove(
        &mut spec,
        &["replicas", "rolloutStrategy", "groupReplacementPolicy"],
    );
    remove(&mut spec, EXTENSIONS);
    if spec.get("podTerminationPolicy").and_then(Value::as_str) == Some("Sequential") {
        remove(&mut spec, &["podTerminationPolicy"]);
    }
    drop_inactive_placement(&mut spec);
    spec
}

/// Removes `placementPolicy.subGroup` unless it is exclusive, and `placementPolicy` unless either
/// of its levels is.
fn drop_inactive_placement(spec: &mut Value) {
    let Some(policy) = spec.get_mut("placementPolicy") else {
        return;
    };
    let [group, subgroup] =
        ["/type", "/subGroup/type"].map(|field| str_at(policy, field) == "ExclusiveTopology");
    if !subgroup {
        remove(policy, &["subGroup"]);
    }
    if !group && !subgroup {
        remove(spec, &["placementPolicy"]);
    }
}

#[cfg(test)]
mod tests {
    use lws_api::disaggregatedset::DisaggregatedSet;
    use lws_api::names::{annotation, ds_annotation};
    use lws_fixtures::{annotated, disaggregated_set};

    use super::*;

    /// Builds a set with the roles `prefill` and `decode`, and merge patches for the set and for
    /// `decode`.
    fn nginx(set: Value, decode: &Value) -> Ds {
        let container = json!({"name": "nginx", "image": "nginx:1.27",
            "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}}});
        let template = json!({"workerTemplate": {"spec": {"containers": [container]}}});
        let mut roles = ["prefill", "decode"]
            .map(|name| json!({"name": name, "spec": {"leaderWorkerTemplate": template}}));
        json_patch::merge(&mut roles[1], decode);
        let spec = json!({"roles": roles});
        disaggregated_set("pd").spec(spec).patch(set).build()
    }

    fn hash(decode: &Value) -> Option<String> {
        upstream_hash(&nginx(json!({}), decode))
    }

    fn group(patch: Value) -> Value {
        json!({"spec": {"leaderWorkerTemplate": patch}})
    }

    #[test]
    fn golden_objects_have_the_names_of_their_children() {
        let golden = include_str!("../../../../e2e/golden/v1-objects.yaml");
        let objects: Vec<Value> = serde_saphyr::from_multiple(golden).unwrap();
        let hashes: Vec<String> = objects
            .into_iter()
            .filter(|object| object["kind"] == "DisaggregatedSet")
            .map(|object| serde_json::from_value::<DisaggregatedSet>(object).unwrap())
            .map(|ds| upstream_hash(&ds.into()).unwrap())
            .collect();
        assert_eq!(hashes, ["69150551", "17bd5586"]);
    }

    #[test]
    fn defaults_and_fields_that_upstream_clears_do_not_change_the_hash() {
        for patch in [
            json!({}),
            json!({"scaling": {"mode": "External"}, "subRoles": [{"name": "a"}]}),
            json!({"metadata": {"name": "unused", "labels": {}}}),
            json!({"spec": {"replicas": 7, "groupReplacementPolicy": "Immediate"}}),
            json!({"spec": {"rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": 2}}}}),
            json!({"spec": {"podTerminationPolicy": "Sequential", "groupIdentity": "Ordinal"}}),
            json!({"spec": {"disruptionPolicy": {"maxUnavailable": 1}, "minReadySeconds": 1}}),
            group(json!({"size": 1, "workerTemplate": {"spec": {"hostNetwork": false}}})),
        ] {
            assert_eq!(hash(&patch).as_deref(), Some("69150551"), "{patch}");
        }
    }

    #[test]
    fn hash_includes_fields_that_start_no_rollout_here() {
        for patch in [
            group(json!({"maxGroupRestarts": 0})),
            group(json!({"restartBackoff": {}})),
            json!({"spec": {"networkConfig": {"subdomainPolicy": "Shared"}}}),
        ] {
            assert_ne!(hash(&patch).unwrap(), "69150551", "{patch}");
        }
    }

    #[test]
    fn manifest_has_the_hash_of_the_stored_object() {
        let with = |port: Value| {
            let pod = json!({"spec": {"containers": [{"name": "c", "ports": [port]}]}});
            hash(&group(json!({"workerTemplate": pod}))).unwrap()
        };
        assert_eq!(
            with(json!({"containerPort": 80})),
            with(json!({"containerPort": 80, "protocol": "TCP"}))
        );
    }

    #[test]
    fn role_with_a_field_that_upstream_lacks_has_no_hash() {
        let patch = group(json!({"workerTemplate": {"spec": {"future": true}}}));
        assert_eq!(hash(&patch), None);
    }

    #[test]
    fn compute_domain_of_the_slice_counts_for_each_role_that_has_not_opted_out() {
        let (per_slice, per_group) = (
            ds_annotation::AUTO_COMPUTE_DOMAIN,
            annotation::AUTO_COMPUTE_DOMAIN,
        );
        let slice = |value: &str| annotated(per_slice, value);
        let entry = format!(r#""metadata":{{"annotations":{{"{per_slice}":"enabled"}}}}"#);
        for (set, decode, roles) in [
            (slice("enabled"), json!({}), 2),
            (slice("enabled"), slice("disabled"), 1),
            (slice("disabled"), json!({}), 0),
            (json!({}), slice("disabled"), 0),
            (json!({}), annotated(per_group, "disabled"), 0),
        ] {
            let text = serialize(&nginx(set, &decode)).unwrap();
            assert_eq!(text.matches(&entry).count(), roles, "{text}");
        }
    }

    #[test]
    fn opting_out_of_a_compute_domain_changes_the_hash() {
        let slice = |value| annotated(ds_annotation::AUTO_COMPUTE_DOMAIN, value);
        for (set, expected) in [(json!({}), "38ed6183"), (slice("enabled"), "94cbaf2d")] {
            let hash = upstream_hash(&nginx(set, &slice("disabled")));
            assert_eq!(hash.as_deref(), Some(expected));
        }
    }

    #[test]
    fn only_exclusive_levels_of_a_placement_policy_change_the_hash() {
        let with = |policy: Value| hash(&json!({"spec": {"placementPolicy": policy}})).unwrap();
        assert_eq!(with(json!({"type": "None"})), "69150551");
        assert_eq!(with(json!({"subGroup": {"type": "None"}})), "69150551");
        let mut exclusive = json!({"type": "ExclusiveTopology", "topology": "rack"});
        let expected = with(exclusive.clone());
        assert_ne!(expected, "69150551");
        assert_ne!(with(json!({"subGroup": exclusive})), "69150551");
        exclusive["subGroup"] = json!({"type": "None"});
        assert_eq!(with(exclusive), expected);
    }
}
