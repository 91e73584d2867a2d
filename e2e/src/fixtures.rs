//! Objects and checks that the tests of several suites or parts share, by subject.

pub mod capacity;
pub mod compute_domains;
pub mod documents;
pub mod drains;
pub mod ds_rollout;
pub mod examples;
pub mod guides;
pub mod lease;
pub mod lws_rollout;
pub mod model;
pub mod monitoring;
pub mod node_loss;
pub mod other_writers;
pub mod overlays;
pub mod overrides;
pub mod rbac;
pub mod readme;
pub mod starts;
pub mod steady_state;
pub mod takeover;
pub mod tenant;
pub mod tutorial;
pub mod volcano;
