//! Decides whether applying a manifest restarts pods, with the controllers' own comparisons.

use lws_api::leaderworkerset::GroupIdentity;
use serde_json::Value;

use crate::controllers::disaggregatedset::children::DsChildren;
use crate::controllers::disaggregatedset::revision::{TargetRevision, without_ineffective_request};
use crate::controllers::leaderworkerset::LwsSnapshot;
use crate::controllers::leaderworkerset::context::current_revision;
use crate::controllers::leaderworkerset::leader_workload::LeaderWorkload;
use crate::model::state::compute_domain::is_per_group;
use crate::model::{Ds, Kind, Lws};
use crate::resources::revision::revision_data;
use crate::revision::{ds_hash, normalize};

/// Returns the spec of either kind of set in a form in which equivalent templates are equal. The
/// controllers compare templates in this form before they start a rollout.
pub fn comparable_spec(spec: &Value) -> Value {
    normalize(spec)
}

/// Returns whether changing a LeaderWorkerSet from `old` to `new` starts a rollout.
pub fn lws_differs(old: &Lws, new: &Lws) -> bool {
    normalize(&revision_data(&old.spec)) != normalize(&revision_data(&new.spec))
        || is_per_group(&old.meta) != is_per_group(&new.meta)
}

/// Returns whether changing a DisaggregatedSet from `old` to `new` starts a rollout.
pub fn ds_differs(old: &Ds, new: &Ds) -> bool {
    !ds_hash::are_equivalent(&old.spec.roles, &new.spec.roles)
}

/// Returns whether the spec of `snapshot.lws` has another template than the leader workload runs.
/// Unlike [`lws_differs`], this also checks a workload that upstream has created.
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
    workload.is_some() && current_revision(snapshot, kind, workload).template_changed
}

/// Returns whether any of the `children` has another revision than the roles of `ds`. Unlike
/// [`ds_differs`], this also checks children that upstream has created.
pub fn differs_from_children(ds: &Ds, children: &DsChildren) -> bool {
    let effective = without_ineffective_request(ds, children, &[], true);
    let target = TargetRevision::resolve(effective.as_ref().unwrap_or(ds), children);
    let mut live = children.list.iter().filter(|child| !child.is_terminating());
    live.any(|child| child.revision() != target.revision)
}
