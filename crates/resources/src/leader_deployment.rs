//! The leader Deployment of a LeaderWorkerSet with `groupIdentity: Hash`.

use k8s_openapi::api::apps::v1::{
    Deployment, DeploymentSpec, DeploymentStrategy, RollingUpdateDeployment,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::names::annotation::DELEGATION;
use lws_model::{IntOrPercent, Lws, Meta, state};
use lws_plan::ownership::leader_selector;
use serde_json::{Value, json};

use super::leader_template::{LeaderTemplate, readiness_gates};
use super::{group_size, int32, match_labels, set_spec_field, to_json};

/// Annotations with this prefix belong to the Deployment controller.
const DEPLOYMENT_PREFIX: &str = "deployment.kubernetes.io/";
/// The value of `progressDeadlineSeconds` that disables a Deployment's deadline. With the default,
/// tools would show the Deployment as failed whenever a model takes 10 minutes to load.
const NO_DEADLINE: i32 = i32::MAX;

/// The fields of the leaders' Deployment through which lws controls a rollout. `maxSurge` is always
/// copied from the LeaderWorkerSet.
#[derive(Clone, Copy, Debug, Default)]
pub struct DeploymentParameters {
    /// The number of groups.
    pub replicas: u32,
    /// The number of surge groups that are added to `replicas`, to replace groups that are being
    /// evicted.
    pub eviction_surge: u32,
    /// `maxUnavailable` in groups, or `None` for the value of the spec, which may be a percentage.
    pub max_unavailable: Option<u32>,
    /// The seconds for which a leader must be ready before it counts as available.
    pub min_ready_seconds: i32,
    /// Whether the Deployment is paused, so that it still scales but replaces no leader.
    pub is_paused: bool,
}

impl DeploymentParameters {
    /// Creates the parameters for `replicas` groups without a rollout.
    pub fn new(replicas: u32) -> Self {
        Self {
            replicas,
            ..Self::default()
        }
    }
}

/// Builds the Deployment for a create or a server-side apply.
pub fn leader_deployment(leaders: &LeaderTemplate<'_>, parameters: DeploymentParameters) -> Value {
    let lws = leaders.lws;
    let mut metadata = leaders.workload_metadata(parameters.replicas);
    if let Some(annotations) = &mut metadata.annotations {
        annotations.retain(|key, _| !is_read_by_kubernetes(key));
    }
    let mut spec = DeploymentSpec {
        replicas: Some(int32(
            parameters
                .replicas
                .saturating_add(parameters.eviction_surge),
        )),
        selector: match_labels(leader_selector(lws.key())),
        strategy: Some(strategy(lws, parameters.max_unavailable)),
        progress_deadline_seconds: Some(NO_DEADLINE),
        ..Default::default()
    };
    if parameters.is_paused {
        spec.paused = Some(true);
    }
    if let seconds @ 1.. = parameters.min_ready_seconds {
        // Kubernetes requires `minReadySeconds` to be below `progressDeadlineSeconds`.
        spec.min_ready_seconds = Some(seconds.min(NO_DEADLINE - 1));
    }
    let mut deployment = to_json(Deployment {
        metadata,
        spec,
        status: None,
    });
    set_spec_field(&mut deployment, "template", template(leaders));
    deployment
}

/// Returns whether Kubernetes acts on this annotation of a Deployment. These annotations are not
/// copied from the LeaderWorkerSet, because the user meant them for the set. For example,
/// Kubernetes 1.38 rejects a Deployment that has `group-template-name` without `workload-name`.
// Test: `delegation_annotations_do_not_reach_a_deployment`.
fn is_read_by_kubernetes(key: &str) -> bool {
    key.starts_with(DEPLOYMENT_PREFIX) || DELEGATION.contains(&key)
}

/// Copies the gang scheduling annotations in [`DELEGATION`] from the `stored` Deployment to
/// `desired`. Kubernetes 1.38 rejects an update that removes them, and an existing Deployment may
/// have inherited them from its LeaderWorkerSet.
// Test: `deployment_keeps_only_the_delegation_annotations_that_it_has`.
pub fn keep_delegation(stored: &Meta, desired: &mut Value) {
    for key in DELEGATION {
        if let Some(value) = stored.annotations.get(key) {
            json_patch::merge(desired, &json!({"metadata": {"annotations": {key: value}}}));
        }
    }
}

fn strategy(lws: &Lws, max_unavailable: Option<u32>) -> DeploymentStrategy {
    let (mut unavailable, surge) = (lws.spec.max_unavailable(), lws.spec.max_surge());
    // A LeaderWorkerSet with 0 replicas may set both `maxSurge` and `maxUnavailable` to 0, but a
    // Deployment may not. In that case, use `maxUnavailable: 1`.
    let is_zero =
        |limit: &IntOrString| IntOrPercent::parse(limit).is_some_and(IntOrPercent::is_zero);
    if let Some(groups) = max_unavailable {
        unavailable = IntOrString::Int(int32(groups));
    } else if is_zero(&unavailable) && is_zero(&surge) {
        unavailable = IntOrString::Int(1);
    }
    DeploymentStrategy {
        type_: Some("RollingUpdate".to_owned()),
        rolling_update: Some(RollingUpdateDeployment {
            max_unavailable: Some(unavailable),
            max_surge: Some(surge),
        }),
    }
}

/// Builds the pod template of the Deployment.
pub fn template(leaders: &LeaderTemplate<'_>) -> Value {
    let lws = leaders.lws;
    let template = lws.spec.leader_worker_template.leader_template();
    let mut patch = leaders.patch();
    patch.store(state::encode_hash_identity());
    patch.spec.subdomain = Some(lws.key().name.to_string());
    // The Deployment's rollout sees only the readiness of the leaders. So add a readiness gate that
    // waits for the workers.
    if group_size(&lws.spec) > 1 {
        patch.spec.readiness_gates = Some(readiness_gates(template));
    }
    patch.apply(template)
}

#[cfg(test)]
mod tests {
    use lws_api::names::{GROUP_READY, annotation};
    use lws_fixtures::demo_with;

    use super::*;

    fn built(mut patch: Value) -> Value {
        patch["spec"]["groupIdentity"] = json!("Hash");
        let lws = demo_with(patch);
        let mut built = leader_deployment(
            &LeaderTemplate::new(&lws, "key"),
            DeploymentParameters::new(2),
        );
        built.sort_all_objects();
        built
    }

    #[test]
    fn builds_leader_deployment() {
        insta::assert_yaml_snapshot!(built(json!({})));
    }

    #[test]
    fn does_not_copy_annotations_that_kubernetes_reads() {
        for key in DELEGATION
            .into_iter()
            .chain(["deployment.kubernetes.io/revision"])
        {
            let custom = json!({"metadata": {"annotations": {key: "7"}}});
            assert_eq!(
                built(custom)["metadata"]["annotations"],
                json!({"note": "a", annotation::REPLICAS: "2"})
            );
        }
    }

    #[test]
    fn appends_the_group_readiness_gate() {
        let gates = |size: u32, user: Value| {
            let template =
                json!({"leaderTemplate": {"spec": {"readinessGates": user}}, "size": size});
            built(json!({"spec": {"leaderWorkerTemplate": template}}))["spec"]["template"]["spec"]
                .get("readinessGates")
                .cloned()
        };
        let (generated, custom) = (
            json!({"conditionType": GROUP_READY}),
            json!({"conditionType": "x"}),
        );
        assert_eq!(gates(2, json!([custom])), Some(json!([custom, generated])));
        assert_eq!(gates(2, json!([generated])), Some(json!([generated])));
        assert_eq!(gates(2, json!("malformed")), Some(json!([generated])));
        assert_eq!(gates(1, Value::Null), None, "a group of one is its leader");
        assert_eq!(gates(1, json!([custom])), Some(json!([custom])));
    }

    #[test]
    fn subdomain_is_the_lws_name() {
        let template = json!({"leaderTemplate": {"spec": {"subdomain": "custom"}}});
        let built = built(json!({"spec": {"leaderWorkerTemplate": template}}));
        assert_eq!(built["spec"]["template"]["spec"]["subdomain"], "demo");
    }

    #[test]
    fn copies_rollout_limits_unless_both_are_zero() {
        for (unavailable, surge, written) in [
            (json!(1), json!(0), json!(1)),
            (json!("25%"), json!("25%"), json!("25%")),
            (json!("25%"), json!(0), json!("25%")),
            (json!(0), json!("50%"), json!(0)),
            (json!("15%"), json!("15%"), json!("15%")),
            (json!(0), json!(0), json!(1)),
            (json!("0%"), json!("0%"), json!(1)),
            (json!(0), json!("0%"), json!(1)),
        ] {
            let numbers = json!({"maxUnavailable": unavailable, "maxSurge": surge});
            let strategy = json!({"rolloutStrategy": {"rollingUpdateConfiguration": numbers}});
            let built = built(json!({"spec": strategy}));
            assert_eq!(
                built["spec"]["strategy"],
                json!({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": written, "maxSurge": surge}}),
            );
        }
    }
}
