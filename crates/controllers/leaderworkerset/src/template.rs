//! Selects the revision that a LeaderWorkerSet runs, and checks its pod templates.
//!
//! [`revisions`] finds the revision of the spec, and `template_check` tests a new one with a dry
//! run. `selection` decides whether a reconcile applies that template or an earlier one.
//! `stored_template` handles changes by other clients and webhooks. [`history`] is used only by
//! `kubectl lws rollout history` and `undo`.

pub(super) mod compute_domains;
mod derived_fields;
pub mod history;
mod list_items;
mod list_order;
pub mod revisions;
pub(crate) mod selection;
pub(super) mod stored_template;
pub(super) mod template_check;
