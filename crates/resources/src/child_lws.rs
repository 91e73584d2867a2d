//! The child LeaderWorkerSets of a DisaggregatedSet: one per slice, revision and role.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::disaggregatedset::Role;
use lws_api::leaderworkerset::{
    LeaderWorkerSet, LeaderWorkerSetSpec, RollingUpdateConfiguration, RolloutStrategy,
};
use lws_api::names::ds_label;
use lws_api::template::PodTemplate;
use lws_model::{ComputeDomain, Ds, Kind, Lws, state};
use serde_json::{Value, json};

use super::affinity::SliceAffinity;
use super::compute_domain::add_claim;
use super::{
    StringMap, custom_resource, int32, non_default_fields, owned_metadata, spec_patch, string_map,
};

/// The label that selects the pods of one role in one slice, across revisions. lws adds it unless
/// the user has set it.
pub const APP_LABEL: &str = "app";

/// The inputs of a child LeaderWorkerSet.
#[derive(Clone, Copy, Debug)]
pub struct ChildLws<'a> {
    /// The DisaggregatedSet that owns the LeaderWorkerSet. It also provides the placement policy
    /// and the default `minReadySeconds`.
    pub ds: &'a Ds,
    /// The role from the DisaggregatedSet's spec.
    pub role: &'a Role,
    /// The index of the slice.
    pub slice: u32,
    /// The revision in the child's name and labels.
    pub revision: &'a str,
    /// The `content-hash` annotation: the hash of the roles, which identifies the revision whatever
    /// its name. It is `None` when copying a LeaderWorkerSet that lacks the annotation because the
    /// upstream controller created it.
    pub content_hash: Option<&'a str>,
    /// The number of groups at creation.
    pub replicas: u32,
    /// The number of groups after the rollout, for the `initial-replicas` annotation.
    pub initial_replicas: u32,
    /// The `maxSurge` and `maxUnavailable` of the child's own `rolloutStrategy`.
    pub limits: ChildLimits,
}

/// The `maxSurge` and `maxUnavailable` of a DisaggregatedSet's LeaderWorkerSet, with percentages
/// converted to groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChildLimits {
    /// `maxSurge`, in groups.
    pub max_surge: u32,
    /// `maxUnavailable`, in groups.
    pub max_unavailable: u32,
}

impl ChildLimits {
    /// The defaults of the API.
    pub const DEFAULT: Self = Self {
        max_surge: 0,
        max_unavailable: 1,
    };
}

/// Returns the default value of [`APP_LABEL`].
pub fn default_app(ds: &str, slice: u32, role: &str) -> String {
    format!("{ds}-{slice}-{role}")
}

/// Returns the name of a child.
pub fn name(ds: &str, slice: u32, revision: &str, role: &str) -> String {
    format!("{ds}-{slice}-{revision}-{role}")
}

/// Builds a child LeaderWorkerSet.
pub fn child_lws(child: &ChildLws<'_>) -> Value {
    // A role without a spec needs no check here: the API server rejects the resulting
    // LeaderWorkerSet, which has no pod template.
    custom_resource(
        Kind::LeaderWorkerSet,
        child.metadata(),
        non_default_fields(&child.spec_with_replicas()),
    )
}

impl ChildLws<'_> {
    /// Returns the child LeaderWorkerSet in the form that the cache uses, as the input of a dry
    /// run.
    pub fn to_lws(self) -> Lws {
        Lws::from(LeaderWorkerSet {
            metadata: self.metadata(),
            spec: self.spec_with_replicas(),
            status: None,
        })
    }

    fn spec_with_replicas(&self) -> LeaderWorkerSetSpec {
        LeaderWorkerSetSpec {
            replicas: Some(int32(self.replicas)),
            ..self.spec().unwrap_or_default()
        }
    }

    fn metadata(&self) -> ObjectMeta {
        let role = self.role.unpack_metadata();
        let mut labels = role.labels.unwrap_or_default();
        labels.extend(self.labels(labels.contains_key(APP_LABEL)));
        let mut annotations = role.annotations.unwrap_or_default();
        let initial = state::encode_initial_replicas(self.initial_replicas.into());
        let hash = self.content_hash.map(state::encode_content_hash);
        for (key, value) in hash.into_iter().chain([initial]) {
            annotations.insert(key.to_owned(), value);
        }
        let name = name(
            &self.ds.key().name,
            self.slice,
            self.revision,
            &self.role.name,
        );
        let mut metadata = owned_metadata(&name, labels, Kind::DisaggregatedSet, &self.ds.meta);
        metadata.annotations = Some(annotations);
        metadata
    }

    /// Returns the labels that the controller adds to the child and its pod templates.
    fn labels(&self, has_app_label: bool) -> StringMap {
        let (ds, role) = (&*self.ds.key().name, self.role.name.as_str());
        let mut labels = string_map([
            (ds_label::NAME, ds),
            (ds_label::ROLE, role),
            (ds_label::SLICE, &self.slice.to_string()),
            (ds_label::REVISION, self.revision),
        ]);
        if !has_app_label {
            labels.insert(APP_LABEL.to_owned(), default_app(ds, self.slice, role));
        }
        labels
    }

    fn spec(&self) -> Option<LeaderWorkerSetSpec> {
        let mut spec = self.role.spec.clone()?;
        spec.min_ready_seconds = self.ds.spec.min_ready_seconds_for(self.role);
        // Clear the progress deadline and the revision history limit. They apply only to the
        // DisaggregatedSet, because each of its LeaderWorkerSets runs a single revision.
        spec.progress_deadline_seconds = None;
        spec.revision_history_limit = None;
        if let Some(strategy) = &mut spec.rollout_strategy
            && let Some(configuration) = &mut strategy.rolling_update_configuration
        {
            *configuration = rolling_update(self.limits, configuration.partition);
        }
        let group = &mut spec.leader_worker_template;
        for template in group
            .leader_template
            .iter_mut()
            .chain([&mut group.worker_template])
        {
            let value = template.to_value();
            if value.is_object() {
                *template = self.pod_template(value);
            }
        }
        Some(spec)
    }

    fn pod_template(&self, mut template: Value) -> PodTemplate {
        let labels = self.labels(template.pointer("/metadata/labels/app").is_some());
        json_patch::merge(&mut template, &json!({"metadata": {"labels": labels}}));
        SliceAffinity::new(&self.ds.key().name, &self.ds.spec, self.slice).add_to(&mut template);
        if self.ds.shares_slice_domain(self.role) {
            let domain = ComputeDomain::slice_name(&self.ds.meta, self.slice, self.revision);
            add_claim(&mut template, &domain);
        }
        PodTemplate::new(template)
    }
}

/// Builds the merge patch that sets a child's `maxSurge` and `maxUnavailable`.
pub fn limits_patch(limits: ChildLimits) -> Value {
    spec_patch(&LeaderWorkerSetSpec {
        rollout_strategy: Some(RolloutStrategy {
            type_: None,
            rolling_update_configuration: Some(rolling_update(limits, None)),
        }),
        ..Default::default()
    })
}

/// Builds the rolling update configuration with `maxSurge` and `maxUnavailable` as integers. A
/// percentage could round to 0 while a DisaggregatedSet rollout scales the LeaderWorkerSet.
fn rolling_update(limits: ChildLimits, partition: Option<i32>) -> RollingUpdateConfiguration {
    RollingUpdateConfiguration {
        partition,
        max_surge: Some(IntOrString::Int(int32(limits.max_surge))),
        max_unavailable: Some(IntOrString::Int(int32(limits.max_unavailable))),
    }
}

#[cfg(test)]
mod tests {
    use lws_fixtures::disaggregated_set;

    use super::*;

    fn built(patch: Value) -> Value {
        let mut role = json!({"name": "prefill", "spec": {"replicas": 4, "leaderWorkerTemplate": {
            "workerTemplate": {"spec": {"containers": [{"name": "c", "image": "i"}]}},
        }}});
        json_patch::merge(&mut role, &patch);
        let object = disaggregated_set("pd").spec(json!({"roles": [role], "placementPolicy": {"type": "ExclusiveSlice", "topology": "rack"}})).patch(json!({"metadata": {"labels": {"team": "not-inherited"}}})).build();
        let child = ChildLws {
            ds: &object,
            role: &object.spec.roles[0],
            slice: 1,
            revision: "907fa611",
            content_hash: Some("907fa611"),
            replicas: 0,
            initial_replicas: 4,
            limits: ChildLimits {
                max_surge: 1,
                max_unavailable: 0,
            },
        };
        let body = child_lws(&child);
        let decoded: LeaderWorkerSet = serde_json::from_value(body.clone()).unwrap();
        assert_eq!(child.to_lws(), Lws::from(decoded));
        body
    }

    #[test]
    fn builds_child_lws() {
        let metadata =
            json!({"labels": {"queue": "q", ds_label::ROLE: "mine"}, "annotations": {"a": "b"}});
        let leader = json!({"metadata": {"labels": {"l": "1"}}, "spec": {
            "initContainers": [{"name": "first"}], "containers": [{"name": "c"}],
        }});
        let child = built(json!({
            "metadata": metadata,
            "spec": {
                "rolloutStrategy": {"type": "RollingUpdate", "rollingUpdateConfiguration": {"maxSurge": "25%", "maxUnavailable": "0%"}},
                "leaderWorkerTemplate": {"size": 2, "leaderTemplate": leader},
            },
        }));
        insta::assert_snapshot!(serde_saphyr::to_string(&child).unwrap());
    }

    #[test]
    fn app_label_is_set_only_where_the_user_has_none() {
        let own = json!({"metadata": {"labels": {"app": "mine"}}});
        let in_template = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": own}}});
        for (patch, expected) in [
            (json!({}), ["pd-1-prefill", "pd-1-prefill"]),
            (own, ["mine", "pd-1-prefill"]),
            (in_template, ["pd-1-prefill", "mine"]),
        ] {
            let child = built(patch);
            let template = &child["spec"]["leaderWorkerTemplate"]["workerTemplate"];
            assert_eq!(
                [&child, template].map(|object| object["metadata"]["labels"]["app"].clone()),
                expected
            );
        }
    }

    #[test]
    fn does_not_add_a_rollout_strategy() {
        assert_eq!(built(json!({}))["spec"].get("rolloutStrategy"), None);
        let without_template =
            built(json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": null}}}));
        assert_eq!(without_template["spec"]["replicas"], 0);
    }
}
