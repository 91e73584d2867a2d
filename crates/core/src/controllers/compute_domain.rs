//! Gives groups and slices their [ComputeDomains](crate::model::ComputeDomain).
//!
//! Pods only name a domain. For a group's own domain, pod admission chooses the name. For that of a
//! slice, the DisaggregatedSet controller writes it into the templates of its children.
//!
//! - `lifecycle` creates the domains that are named, and deletes those that no longer are. The
//!   group controller runs it under the name of the domain, so that each domain has one writer and
//!   is still reconciled after its set is gone.
//! - `awaited` tells both controllers that remove scheduling gates which leaders must wait.
//!
//! See `docs/concepts/compute-domains.md`.

mod awaited;
mod lifecycle;

#[cfg(test)]
mod tests;

pub use self::awaited::{AwaitedDomain, BLOCKED_REASONS};
pub use self::lifecycle::DomainSnapshot;
