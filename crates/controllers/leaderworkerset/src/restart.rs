//! Tells the plugin whether applying a manifest restarts pods.

use lws_api::leaderworkerset::GroupIdentity;
use lws_model::Kind;

use crate::LwsSnapshot;
use crate::context::current_revision;
use crate::leader_workload::LeaderWorkload;
use crate::status::causes::is_outdated;

/// Returns whether the spec of `snapshot.lws` starts or continues a rollout of the existing pods.
/// This also works for a workload that the upstream controller created.
pub fn differs_from_workload(snapshot: &LwsSnapshot) -> bool {
    let (kind, workload) = if snapshot.lws.spec.group_identity() == GroupIdentity::Hash {
        (
            Kind::Deployment,
            snapshot.deployment.as_deref().map(LeaderWorkload::from),
        )
    } else {
        (
            Kind::StatefulSet,
            snapshot.leader_sts.as_deref().map(LeaderWorkload::from),
        )
    };
    let workload = workload.filter(|it| it.meta.is_controlled_by(&snapshot.lws.meta.uid));
    if workload.is_none() {
        return false;
    }
    let revision = current_revision(snapshot, kind, workload);
    let mut leaders = snapshot
        .leaders
        .iter()
        .filter(|it| !it.meta.is_terminating());
    revision.template_changed || leaders.any(|it| is_outdated(&snapshot.lws, it, &revision.key))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lws_fixtures::demo_with;
    use serde_json::json;

    use super::*;
    use crate::tests::fixture::{Replicas, running, without_children};

    #[test]
    fn pods_restart_if_the_manifest_starts_a_rollout_or_lets_one_continue() {
        let canary = json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": 1}}});
        // `O` is a ready group of the old revision, and `N` one of the new revision.
        for (groups, fields, expected) in [
            ("NN", json!({}), false),
            ("NN", json!({"leaderWorkerTemplate": {"size": 9}}), true),
            ("ON", json!({}), true),
            ("ON", canary, false),
        ] {
            let object = demo_with(json!({"spec": {"replicas": 2}}));
            assert!(!differs_from_workload(&without_children(object.clone())));
            let mut snapshot = running(object, Replicas(2).partition(0), groups);
            snapshot.lws = Arc::new(demo_with(json!({"spec": fields})));
            assert_eq!(
                differs_from_workload(&snapshot),
                expected,
                "{groups} {fields}"
            );
        }
    }
}
