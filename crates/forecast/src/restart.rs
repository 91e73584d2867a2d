//! Decides whether applying a manifest restarts pods, using the same comparisons as the
//! controllers.

use std::sync::Arc;

use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSet};

use crate::controllers::disaggregatedset::children::{DsChild, DsChildren};
use crate::controllers::disaggregatedset::revision::{TargetRevision, without_ineffective_request};
use crate::controllers::leaderworkerset::LwsSnapshot;
use crate::controllers::leaderworkerset::context::current_revision;
use crate::controllers::leaderworkerset::is_outdated;
use crate::controllers::leaderworkerset::leader_workload::LeaderWorkload;
use crate::model::state::compute_domain::is_per_group;
use crate::model::{Ds, Kind, Lws};
use crate::resources::child_lws::{ChildLimits, ChildLws, child_lws};
use crate::resources::revision::revision_data;
pub use crate::revision::normalize;

/// Returns whether changing a LeaderWorkerSet from `old` to `new` starts a rollout.
pub fn lws_differs(old: &Lws, new: &Lws) -> bool {
    normalize(&revision_data(&old.spec)) != normalize(&revision_data(&new.spec))
        || is_per_group(&old.meta) != is_per_group(&new.meta)
}

/// Returns whether changing a DisaggregatedSet from `old` to `new` starts a rollout.
pub fn ds_differs(old: &Ds, new: &Ds) -> bool {
    let children = first_slice(old).into_iter().map(Arc::new);
    let children = DsChildren {
        list: children.filter_map(|lws| DsChild::from_lws(&lws)).collect(),
        without_slice: Vec::new(),
    };
    differs_from_children(new, &children)
}

/// Builds the LeaderWorkerSets that the controller creates for slice 0, with one group each.
pub fn first_slice(ds: &Ds) -> Vec<Lws> {
    let target = TargetRevision::resolve(ds, &DsChildren::default());
    let child = |role| {
        let body = child_lws(&ChildLws {
            ds,
            role,
            slice: 0,
            revision: &target.revision,
            content_hash: Some(&target.hash),
            replicas: 1,
            initial_replicas: 1,
            limits: ChildLimits::DEFAULT,
        });
        serde_json::from_value::<LeaderWorkerSet>(body).ok()
    };
    ds.spec
        .roles
        .iter()
        .filter_map(child)
        .map(Lws::from)
        .collect()
}

/// Returns whether the spec of `snapshot.lws` starts or continues a rollout of the existing pods.
/// Unlike [`lws_differs`], this also works for a workload that the upstream controller created.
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

/// Returns whether any of the `children` has a different revision than `ds` specifies. Unlike
/// [`ds_differs`], this also works for children that the upstream controller created.
pub fn differs_from_children(ds: &Ds, children: &DsChildren) -> bool {
    let effective = without_ineffective_request(ds, children, &[], true);
    let target = TargetRevision::resolve(effective.as_ref().unwrap_or(ds), children);
    let mut live = children.list.iter().filter(|child| !child.is_terminating());
    live.any(|child| child.revision() != target.revision)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::controllers::leaderworkerset::tests::fixture::{
        Replicas, running, without_children,
    };
    use crate::testing::demo_with;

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
