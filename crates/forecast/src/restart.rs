//! Decides whether applying a manifest restarts pods, using the same comparisons as the
//! controllers.

use std::sync::Arc;

use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_disaggregatedset::children::{DsChild, DsChildren};
use lws_disaggregatedset::revision::{TargetRevision, without_ineffective_request};
use lws_model::state::compute_domain::is_per_group;
use lws_model::{Ds, Lws};
use lws_resources::child_lws::{ChildLimits, ChildLws, child_lws};
use lws_resources::revision::revision_data;
pub use lws_resources::templates::normalize;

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

/// Returns whether any of the `children` has a different revision than `ds` specifies. Unlike
/// [`ds_differs`], this also works for children that the upstream controller created.
pub fn differs_from_children(ds: &Ds, children: &DsChildren) -> bool {
    let effective = without_ineffective_request(ds, children, &[], true);
    let target = TargetRevision::resolve(effective.as_ref().unwrap_or(ds), children);
    let mut live = children.list.iter().filter(|child| !child.is_terminating());
    live.any(|child| child.revision() != target.revision)
}
