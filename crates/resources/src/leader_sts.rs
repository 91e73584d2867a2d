//! The leader StatefulSet of a LeaderWorkerSet with `groupIdentity: Ordinal`.

use k8s_openapi::api::apps::v1::{
    RollingUpdateStatefulSetStrategy, StatefulSet, StatefulSetSpec, StatefulSetUpdateStrategy,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_plan::ownership::leader_selector;
use serde_json::{Value, json};

use super::claims::add_claims;
use super::leader_template::LeaderTemplate;
use super::{int32, match_labels, set_spec_field, to_json};

/// The inputs of the leader StatefulSet.
#[derive(Clone, Copy, Debug)]
pub struct LeaderSts<'a> {
    /// The inputs of the leader pod template.
    pub leaders: LeaderTemplate<'a>,
    /// `spec.replicas` of the LeaderWorkerSet.
    pub desired_replicas: u32,
    /// The number of groups to run now, including surge groups.
    pub replicas: u32,
    /// The lowest group index that is updated.
    pub partition: u32,
    /// The number of leaders that the StatefulSet controller may replace concurrently.
    pub max_unavailable: u32,
}

impl<'a> LeaderSts<'a> {
    /// Creates the inputs for `replicas` groups without a rollout.
    pub fn new(leaders: LeaderTemplate<'a>, replicas: u32) -> Self {
        Self {
            leaders,
            desired_replicas: replicas,
            replicas,
            partition: 0,
            max_unavailable: 1,
        }
    }
}

/// Builds the StatefulSet for a create or a server-side apply.
pub fn leader_sts(input: &LeaderSts<'_>) -> Value {
    let lws = input.leaders.lws;
    let mut sts = to_json(StatefulSet {
        metadata: input.leaders.workload_metadata(input.desired_replicas),
        spec: StatefulSetSpec {
            service_name: Some(lws.key().name.to_string()),
            replicas: Some(int32(input.replicas)),
            pod_management_policy: Some("Parallel".to_owned()),
            selector: match_labels(leader_selector(lws.key())),
            update_strategy: Some(StatefulSetUpdateStrategy {
                type_: Some("RollingUpdate".to_owned()),
                rolling_update: Some(RollingUpdateStatefulSetStrategy {
                    max_unavailable: Some(IntOrString::Int(int32(input.max_unavailable))),
                    partition: Some(int32(input.partition)),
                }),
            }),
            ..Default::default()
        },
        status: None,
    });
    set_spec_field(&mut sts, "template", template(&input.leaders));
    add_claims(
        &mut sts,
        &lws.spec.leader_worker_template,
        &lws.key().namespace,
    );
    sts
}

/// Builds the merge patch that sets the update strategy `OnDelete`.
pub fn on_delete_patch() -> Value {
    json!({"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}})
}

/// Builds the pod template of the StatefulSet.
pub fn template(leaders: &LeaderTemplate<'_>) -> Value {
    let spec = &leaders.lws.spec;
    let template = spec.leader_worker_template.leader_template();
    leaders.patch().apply(template)
}
