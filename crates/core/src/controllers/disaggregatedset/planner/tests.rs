//! Step tables, properties of random rollouts, and validation of unsafe steps.

mod fixture;
mod mid_rollout_changes;
mod properties;
mod rollouts;
mod single_steps;
mod violations;
