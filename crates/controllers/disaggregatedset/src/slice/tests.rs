//! The actions and events of one slice, in the notation of [`crate::tests::slice_model`].

mod concurrency;
mod rollout;
mod scaling;
mod stopped;
mod sub_roles;

use super::*;
use crate::tests::slice_model::{SliceModel, ready, replicas};

/// Plans a slice whose creations are not deferred.
fn plan(slice: &Slice) -> SlicePlan {
    super::plan(slice, &DeferredCreations::default())
}

/// Starts a slice whose roles have `maxSurge: 1` and `maxUnavailable: 0`.
fn surging(desired: impl AsRef<[u64]>) -> SliceModel {
    SliceModel::desired(desired).surge_only(1)
}

fn create(role: &str, replicas: u64, initial_replicas: u64) -> SliceAction {
    SliceAction::Create(MissingChild {
        role: role.into(),
        replicas,
        initial_replicas,
    })
}

fn child_names(slice: &Slice) -> Vec<&str> {
    slice.children.iter().map(|child| &*child.name).collect()
}
