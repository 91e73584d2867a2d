//! Tests of the controller as a whole, and the objects that tests of its parts share.

mod canary;
mod claims;
mod compute_domains;
mod deletions;
pub(crate) mod fixture;
mod history;
mod limits;
mod reconcile;
mod rollbacks;
mod scale_delay;
mod services;
pub(crate) mod slice_model;
mod stale_spec;
mod stopped;
mod sub_roles;
mod timing;
mod unsupported;
mod without_slices;
