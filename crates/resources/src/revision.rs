//! The ControllerRevisions of a LeaderWorkerSet.
//!
//! The data and its hash use the format of the upstream Go controller (kubernetes-sigs/lws), so
//! that either controller can take over from the other.

use k8s_openapi::api::apps::v1::ControllerRevision;
use k8s_openapi::apimachinery::pkg::runtime::RawExtension;
use lws_api::leaderworkerset::{LeaderWorkerSetSpec, LeaderWorkerTemplate, NetworkConfig};
use lws_api::names::{annotation, label};
use lws_model::identity::safe_digits;
use lws_model::{Kind, Lws, decode, state};
use serde_json::{Value, json};

use super::{lws_labels, owned_metadata, string_map, to_json};
use crate::templates::fnv::fnv_1;
use crate::templates::go_json;

/// The maximum length of the set's name within a revision's name. The hash and the revision number
/// must also fit in 253 characters.
const MAX_PREFIX_LENGTH: usize = 220;

/// Returns a strategic merge patch with the fields of `spec` whose change starts a rollout.
pub fn revision_data(spec: &LeaderWorkerSetSpec) -> Value {
    let mut stored = to_json(LeaderWorkerSetSpec {
        leader_worker_template: LeaderWorkerTemplate {
            max_group_restarts: None,
            restart_backoff: None,
            ..spec.leader_worker_template.clone()
        },
        network_config: Some(NetworkConfig {
            subdomain_policy: Some(spec.subdomain_policy()),
        }),
        placement_policy: spec.placement_policy.clone(),
        ..Default::default()
    });
    for (_, field) in stored.as_object_mut().into_iter().flatten() {
        json_patch::merge(field, &json!({"$patch": "replace"}));
    }
    stored.sort_all_objects();
    json!({"spec": stored})
}

/// Adds the `auto-compute-domain` annotation to [`revision_data`] if `is_enabled`. Otherwise `data`
/// is unchanged, so that adding `auto-compute-domain: disabled` to a set starts no rollout.
pub fn with_compute_domains(mut data: Value, is_enabled: bool) -> Value {
    if is_enabled {
        let annotations = json!({annotation::AUTO_COMPUTE_DOMAIN: state::compute_domain::ENABLED});
        json_patch::merge(
            &mut data,
            &json!({"metadata": {"annotations": annotations}}),
        );
    }
    data
}

/// Serializes revision data like Go's `encoding/json`: with sorted keys and HTML escaping.
pub fn canonical(data: &Value) -> String {
    let mut sorted = data.clone();
    sorted.sort_all_objects();
    // These characters occur only inside JSON strings, so they can be escaped afterwards.
    sorted
        .to_string()
        .replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026")
        .replace('\u{2028}', "\\u2028")
        .replace('\u{2029}', "\\u2029")
}

/// Returns the hash that upstream gives a revision with this `data`.
///
/// Upstream's types add empty fields and rewrite quantities, such as `2048Mi` to `2Gi`. A template
/// that these types cannot represent is hashed as it is.
pub fn hash_of(data: &Value) -> String {
    let mut data = data.clone();
    if let Some(template) = data.pointer_mut("/spec/leaderWorkerTemplate")
        && let Some(rewritten) = as_go_writes(template)
    {
        *template = rewritten;
    }
    revision_hash(&canonical(&data))
}

fn as_go_writes(template: &Value) -> Option<Value> {
    let mut fields = template.as_object()?.clone();
    let directive = fields.remove_entry("$patch");
    let text = go_json::encode("LeaderWorkerTemplate", &fields.into())?;
    let mut rewritten = decode::parse(&text).ok()?;
    rewritten.as_object_mut()?.extend(directive);
    Some(rewritten)
}

/// Hashes [serialized revision data](canonical) to at most 10 characters, for use in names and
/// labels.
pub fn revision_hash(canonical: &str) -> String {
    safe_digits(fnv_1(canonical.as_bytes()))
}

/// Returns the name of a ControllerRevision.
pub fn revision_name(lws: &str, hash: &str, number: i64) -> String {
    let prefix = lws.get(..MAX_PREFIX_LENGTH).unwrap_or(lws);
    format!("{prefix}-{hash}-{number}")
}

/// Builds a ControllerRevision that stores `data`. `revision_key` is its revision label.
pub fn revision(lws: &Lws, name: &str, revision_key: &str, number: i64, data: &Value) -> Value {
    let labels = lws_labels(lws, &[(label::REVISION, revision_key)]);
    let mut metadata = owned_metadata(name, labels, Kind::LeaderWorkerSet, &lws.meta);
    let mut annotations = string_map([state::encode_records_placement()]);
    if let Some(cause) = lws.meta.annotations.get(annotation::CHANGE_CAUSE) {
        annotations.insert(annotation::CHANGE_CAUSE.to_owned(), cause.to_owned());
    }
    metadata.annotations = Some(annotations);
    to_json(ControllerRevision {
        metadata,
        data: RawExtension(data.clone()),
        revision: Some(number),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(value: Value) -> LeaderWorkerSetSpec {
        serde_json::from_value(value).unwrap()
    }

    fn nginx(size: i32) -> LeaderWorkerSetSpec {
        spec(json!({"replicas": 4, "leaderWorkerTemplate": {
            "size": size,
            "restartPolicy": "RecreateGroupOnPodRestart",
            "workerTemplate": {"metadata": {}, "spec": {"containers": [{"image": "nginx:1.27", "name": "nginx", "resources": {}}]}},
        }}))
    }

    #[test]
    fn hash_matches_known_values() {
        let size_2 = canonical(&revision_data(&nginx(2)));
        assert_eq!(
            size_2,
            r#"{"spec":{"leaderWorkerTemplate":{"$patch":"replace","restartPolicy":"RecreateGroupOnPodRestart","size":2,"workerTemplate":{"metadata":{},"spec":{"containers":[{"image":"nginx:1.27","name":"nginx","resources":{}}]}}},"networkConfig":{"$patch":"replace","subdomainPolicy":"Shared"}}}"#
        );
        let size_3 = canonical(&revision_data(&nginx(3)));
        for (data, hash) in [
            ("", "65bb57b6b5"),
            ("{}", "5894b84845"),
            (&size_2, "59c4bf5ddd"),
            (&size_3, "d7b4c6dff"),
        ] {
            assert_eq!(revision_hash(data), hash, "{data}");
        }
    }

    #[test]
    fn stores_only_fields_that_start_a_rollout() {
        let plain = revision_data(&nginx(2));
        let mut other = nginx(2);
        other.replicas = Some(9);
        other.leader_worker_template.max_group_restarts = Some(3);
        other.leader_worker_template.restart_backoff = Some(Default::default());
        other.network_config =
            Some(serde_json::from_value(json!({"subdomainPolicy": "Shared"})).unwrap());
        other.startup_policy = Some(lws_api::leaderworkerset::StartupPolicy::LeaderReady);
        assert_eq!(canonical(&revision_data(&other)), canonical(&plain));
        other.network_config =
            Some(serde_json::from_value(json!({"subdomainPolicy": "UniquePerReplica"})).unwrap());
        assert_ne!(canonical(&revision_data(&other)), canonical(&plain));
    }

    #[test]
    fn sorts_keys_and_escapes_html() {
        let data = json!({"b": "<&>", "a": {"z": 1, "$patch": 2}, "c": "\u{2028}\u{2029}ü"});
        assert_eq!(
            canonical(&data),
            "{\"a\":{\"$patch\":2,\"z\":1},\"b\":\"\\u003c\\u0026\\u003e\",\"c\":\"\\u2028\\u2029ü\"}"
        );
    }

    #[test]
    fn stores_templates_verbatim() {
        let template = json!({"metadata": {"creationTimestamp": null}, "spec": {"unknownField": [{"x": null}]}});
        let data = revision_data(&spec(
            json!({"leaderWorkerTemplate": {"workerTemplate": template}}),
        ));
        assert_eq!(
            data["spec"]["leaderWorkerTemplate"]["workerTemplate"],
            template
        );
    }

    #[test]
    fn truncates_the_name_prefix() {
        assert_eq!(revision_name("demo", "59c4bf5ddd", 7), "demo-59c4bf5ddd-7");
        assert_eq!(
            revision_name(&"a".repeat(300), "x", 1),
            format!("{}-x-1", "a".repeat(220))
        );
    }

    #[test]
    fn spelling_of_a_template_does_not_change_the_hash() {
        let with = |container: Value| {
            let template = json!({"spec": {"containers": [container]}});
            let group = json!({"size": 2, "restartPolicy": "RecreateGroupOnPodRestart", "workerTemplate": template});
            hash_of(&revision_data(&spec(
                json!({"leaderWorkerTemplate": group}),
            )))
        };
        assert_eq!(
            with(json!({"name": "nginx", "image": "nginx:1.27"})),
            "59c4bf5ddd"
        );
        let limits =
            |cpu, memory| with(json!({"resources": {"limits": {"cpu": cpu, "memory": memory}}}));
        assert_eq!(limits("0.5", "2048Mi"), limits("500m", "2Gi"));
        assert_ne!(with(json!({"future": 1})), with(json!({"future": 2})));
    }
}
