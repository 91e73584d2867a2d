//! lws reclaims the capacity of partially scheduled groups that block each other, with the real
//! scheduler.
//!
//! `scheduling/capacity` has the slower cases. Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use lws_e2e::fixtures::capacity::reclaims::{
    exclusive, group_leaves_a_small_rack, one_of_two_sets_serves,
    other_groups_serve_once_nodes_are_added,
};
use lws_e2e::{Shape, on_shared_cluster};

#[tokio::test]
async fn as_many_groups_serve_as_fit() -> Result<()> {
    on_shared_cluster(async |ctx| {
        other_groups_serve_once_nodes_are_added(ctx, Shape::Disaggregated).await
    })
    .await
}

#[tokio::test]
async fn sets_stop_blocking_each_other() -> Result<()> {
    on_shared_cluster(async |ctx| one_of_two_sets_serves(ctx, Shape::Hash).await).await
}

#[tokio::test]
async fn exclusive_group_restarts_in_a_rack_that_fits() -> Result<()> {
    on_shared_cluster(async |ctx| group_leaves_a_small_rack(ctx, Shape::Ordinal, exclusive).await)
        .await
}
