//! The step tables of section 10, properties over random rollouts, and steps that are refused.

mod fixture;
mod mid_rollout_changes;
mod properties;
mod rollouts;
mod single_steps;
mod violations;
