//! Tests of the controller as a whole, and the objects that tests of its parts share.

mod canary;
mod claims;
mod compute_domains;
mod deletions;
pub(crate) mod fixture;
mod history;
mod limits;
mod reconcile;
mod scale_delay;
mod services;
mod stale_spec;
mod stopped;
mod sub_roles;
mod timing;
mod without_slices;
