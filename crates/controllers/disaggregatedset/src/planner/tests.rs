//! The planner's decisions, in the notation of [`crate::tests::slice_model`].

mod deadlocks;
mod examples;
mod full_cluster;
mod mid_rollout_changes;
mod outages;
mod properties;
mod readiness;
mod renames;
mod revision_order;
mod rollouts;
mod scale_down;
mod scale_up;
mod single_steps;
mod unready_old_groups;
mod violations;
