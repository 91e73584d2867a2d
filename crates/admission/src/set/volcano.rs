//! Validates the annotations from which Volcano PodGroups are built.

use std::collections::BTreeMap;

use lws_api::leaderworkerset::LeaderWorkerTemplate;
use lws_api::names::annotation::{
    VOLCANO_HIGHEST_TIER_ALLOWED, VOLCANO_QUEUE_NAME, VOLCANO_TOPOLOGY_MODE,
};
use lws_gangs::volcano::annotations::{
    AnnotationSource, TOPOLOGY_MODES, TopologyError, VolcanoAnnotations,
};
use lws_model::ErrorList;

use crate::formats::is_dns1123_subdomain;

/// The places where the Volcano annotations of a LeaderWorkerSet or a role can be set.
pub(super) struct AnnotatedGroup<'a> {
    /// The field path of the role with a trailing dot, or empty for a LeaderWorkerSet.
    pub prefix: &'a str,
    /// The annotations of the LeaderWorkerSet or the role.
    pub own: &'a BTreeMap<String, String>,
    pub template: &'a LeaderWorkerTemplate,
    /// The annotations of the role's DisaggregatedSet.
    pub ds: &'a BTreeMap<String, String>,
}

/// Denies annotation values that Volcano would reject or ignore. Call it only if Volcano is the
/// configured provider. Otherwise, lws creates no Volcano PodGroups and does not read these
/// annotations.
pub(super) fn check(group: &AnnotatedGroup<'_>, errors: &mut ErrorList) {
    let annotations = VolcanoAnnotations::merge(pairs(group.own), group.template, pairs(group.ds));
    if let Some((source, queue)) = annotations.queue()
        && !is_dns1123_subdomain(queue)
    {
        let path = group.path(source, VOLCANO_QUEUE_NAME);
        errors.invalid(path, queue, "must be a lowercase RFC 1123 subdomain");
    }
    match annotations.network_topology() {
        Ok(Some(_)) => {}
        // A mode has no effect without a tier. Upstream reads it only from the set, and so accepts
        // it in other places.
        Ok(None) if group.own.contains_key(VOLCANO_TOPOLOGY_MODE) => {
            let path = group.path(AnnotationSource::Lws, VOLCANO_HIGHEST_TIER_ALLOWED);
            errors.required(path, format!("{VOLCANO_TOPOLOGY_MODE} needs a tier"));
        }
        Ok(None) => {}
        Err(TopologyError::UnknownMode(source, mode)) => {
            let path = group.path(source, VOLCANO_TOPOLOGY_MODE);
            errors.unsupported(path, mode, &TOPOLOGY_MODES);
        }
        Err(TopologyError::InvalidTier { source, key, value }) => {
            errors.invalid(
                group.path(source, key),
                value,
                "must be an integer, at least 0",
            );
        }
    }
}

impl AnnotatedGroup<'_> {
    fn path(&self, source: AnnotationSource, key: &str) -> String {
        let (prefix, object) = match source {
            AnnotationSource::Lws => (self.prefix, ""),
            AnnotationSource::LeaderTemplate => {
                (self.prefix, "spec.leaderWorkerTemplate.leaderTemplate.")
            }
            AnnotationSource::WorkerTemplate => {
                (self.prefix, "spec.leaderWorkerTemplate.workerTemplate.")
            }
            AnnotationSource::DisaggregatedSet => ("", ""),
        };
        format!("{prefix}{object}metadata.annotations[{key}]")
    }
}

fn pairs(map: &BTreeMap<String, String>) -> impl Iterator<Item = (&str, &str)> {
    map.iter()
        .map(|(key, value)| (key.as_str(), value.as_str()))
}

#[cfg(test)]
mod tests {
    use lws_api::names::annotation::{
        VOLCANO_HIGHEST_TIER as TIER, VOLCANO_HIGHEST_TIER_ALLOWED as TIER_ALLOWED,
        VOLCANO_QUEUE_NAME as QUEUE, VOLCANO_TOPOLOGY_MODE as MODE,
    };
    use lws_fixtures::{controlled_by, manifest, merged, native, volcano};
    use lws_model::Kind;
    use serde_json::{Value, json};

    use crate::fixture::summaries;
    use crate::set::{disaggregatedset, lws};

    const WORKER: &str = "spec.leaderWorkerTemplate.workerTemplate.";

    fn annotated(object: Value, annotations: Value) -> Value {
        merged(object, json!({"metadata": {"annotations": annotations}}))
    }

    fn spec(on_template: Value) -> Value {
        let pod = json!({"spec": {"containers": [{"name": "c", "image": "i"}]}});
        let template = annotated(pod, on_template);
        json!({"replicas": 1, "leaderWorkerTemplate": {"size": 1, "workerTemplate": template}})
    }

    fn build_lws(own: Value, on_template: Value) -> Value {
        let mut object = annotated(manifest(Kind::LeaderWorkerSet, spec(on_template)), own);
        lws::default(&mut object);
        object
    }

    fn build_ds(own: Value, on_role: Value, on_template: Value) -> Value {
        let role = annotated(
            json!({"name": "decode", "spec": spec(on_template)}),
            on_role,
        );
        let spec = json!({"slices": 1, "roles": [role]});
        annotated(manifest(Kind::DisaggregatedSet, spec), own)
    }

    #[test]
    fn errors_name_the_place_of_the_annotation() {
        for (annotations, expected) in [
            (json!({QUEUE: "q1", TIER: "0", MODE: "soft"}), None),
            (json!({QUEUE: "", TIER: "2"}), None),
            (json!({QUEUE: "Q 1"}), Some((QUEUE, "Invalid value"))),
            (json!({TIER: "-1"}), Some((TIER, "Invalid value"))),
            (json!({TIER: "rack"}), Some((TIER, "Invalid value"))),
            (
                json!({TIER_ALLOWED: "rack"}),
                Some((TIER_ALLOWED, "Invalid value")),
            ),
            (json!({TIER_ALLOWED: "1", MODE: "Hard"}), None),
            (
                json!({TIER: "1", MODE: "firm"}),
                Some((MODE, "Unsupported value")),
            ),
        ] {
            let (set, none) = (|| annotations.clone(), || json!({}));
            let on_lws = |object: Value| lws::validate(&object, None, &volcano());
            let on_ds = |object: Value| disaggregatedset::validate(&object, None, &volcano());
            let role_worker = format!("spec.roles[0].{WORKER}");
            for (errors, prefix) in [
                (on_lws(build_lws(set(), none())), ""),
                (on_lws(build_lws(none(), set())), WORKER),
                (on_ds(build_ds(set(), none(), none())), ""),
                (on_ds(build_ds(none(), set(), none())), "spec.roles[0]."),
                (on_ds(build_ds(none(), none(), set())), role_worker.as_str()),
            ] {
                let expected = expected
                    .map(|(key, kind)| format!("{prefix}metadata.annotations[{key}]: {kind}"));
                assert_eq!(
                    summaries(&errors),
                    Vec::from_iter(expected),
                    "{annotations}"
                );
            }
        }
    }

    #[test]
    fn an_update_is_denied_only_for_an_error_that_it_adds() {
        let (none, mode) = (|| json!({}), || json!({MODE: "firm"}));
        let (valid, invalid) = (build_lws(none(), none()), build_lws(mode(), none()));
        let scaled = merged(invalid.clone(), json!({"spec": {"replicas": 2}}));
        assert!(!lws::validate(&invalid, Some(&valid), &volcano()).is_empty());
        assert!(lws::validate(&scaled, Some(&invalid), &volcano()).is_empty());

        let valid = build_ds(none(), none(), none());
        let invalid = build_ds(mode(), none(), none());
        let scaled = merged(invalid.clone(), json!({"spec": {"slices": 2}}));
        assert!(!disaggregatedset::validate(&invalid, Some(&valid), &volcano()).is_empty());
        assert!(disaggregatedset::validate(&scaled, Some(&invalid), &volcano()).is_empty());
    }

    #[test]
    fn a_role_can_take_its_tier_from_the_disaggregated_set() {
        let ds = build_ds(json!({TIER: "1"}), json!({MODE: "soft"}), json!({}));
        assert!(disaggregatedset::validate(&ds, None, &volcano()).is_empty());
        let owner = json!({"metadata": controlled_by("DisaggregatedSet", "demo", "uid")});
        let child = merged(build_lws(json!({MODE: "soft"}), json!({})), owner);
        assert!(lws::validate(&child, None, &volcano()).is_empty());
    }

    #[test]
    fn other_providers_leave_the_annotations_to_volcano() {
        let (none, mode) = (|| json!({}), || json!({MODE: "firm"}));
        assert!(lws::validate(&build_lws(none(), mode()), None, &native()).is_empty());
        let ds = build_ds(none(), none(), mode());
        assert!(disaggregatedset::validate(&ds, None, &native()).is_empty());
    }

    #[test]
    fn mode_on_a_set_needs_a_tier_unless_it_is_stored() {
        let set = build_lws(json!({MODE: "hard"}), json!({}));
        assert_eq!(
            summaries(&lws::validate(&set, None, &volcano())),
            [format!(
                "metadata.annotations[{TIER_ALLOWED}]: Required value"
            )]
        );
        let mut scaled = set.clone();
        scaled["spec"]["replicas"] = json!(7);
        assert!(lws::validate(&scaled, Some(&set), &volcano()).is_empty());
    }
}
