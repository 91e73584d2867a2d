//! The leader StatefulSet of a LeaderWorkerSet with Ordinal identity.

use k8s_openapi::api::apps::v1::{
    RollingUpdateStatefulSetStrategy, StatefulSet, StatefulSetSpec, StatefulSetUpdateStrategy,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use super::claims::add_claims;
use super::leader_template::{LeaderTemplate, metadata, readiness_gates};
use super::{int32, match_labels, set_spec_field, to_json};
use crate::model::{Lws, PodGroupRef};
use crate::plan::ownership::leader_selector;

/// The inputs of the leader StatefulSet.
#[derive(Clone, Copy, Debug)]
pub struct LeaderSts<'a> {
    /// The current LeaderWorkerSet.
    pub lws: &'a Lws,
    /// The value of the revision label.
    pub revision_key: &'a str,
    /// `spec.replicas` of the LeaderWorkerSet.
    pub desired_replicas: u32,
    /// The number of groups to run now, including surge groups.
    pub replicas: u32,
    /// The lowest group index that is updated.
    pub partition: u32,
    /// The number of leaders that the StatefulSet controller may replace concurrently.
    pub max_unavailable: u32,
    /// Whether leaders are annotated with the `Parallel` termination policy.
    pub parallel_termination: bool,
    /// The gang of the leaders, if gang scheduling is enabled.
    pub pod_group: Option<&'a PodGroupRef>,
}

/// Builds the StatefulSet for a create or a server-side apply.
pub fn leader_sts(input: &LeaderSts<'_>) -> Value {
    let lws = input.lws;
    let mut sts = to_json(StatefulSet {
        metadata: metadata(lws, input.revision_key, input.desired_replicas),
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
    let leaders = LeaderTemplate {
        lws,
        revision_key: input.revision_key,
        parallel_termination: input.parallel_termination,
        pod_group: input.pod_group,
    };
    set_spec_field(&mut sts, "template", template(&leaders));
    add_claims(
        &mut sts,
        &lws.spec.leader_worker_template,
        &lws.key().namespace,
    );
    sts
}

/// Builds the pod template of the StatefulSet.
pub fn template(leaders: &LeaderTemplate<'_>) -> Value {
    let template = leaders.lws.spec.leader_worker_template.leader_template();
    let mut patch = leaders.patch();
    patch.spec.readiness_gates = leaders
        .lws
        .spec
        .adds_leader_gate()
        .then(|| readiness_gates(template));
    patch.apply(template)
}
