//! The controller of [ComputeDomains](crate::model::ComputeDomain).
//!
//! Pods only name a domain. For a group's own domain, pod admission chooses the name. For the
//! domain of a slice, the DisaggregatedSet controller writes the name into the templates of its
//! children.
//!
//! This controller creates a domain when a pod or template names it, and deletes it once none does.
//! Its key is the name of the domain, so each domain has one writer and is still reconciled after
//! its set is gone. [`awaited_domain`](super::awaited_domain) finds the leaders that wait for one.
//!
//! See `docs/tasks/compute-domains.md`.

mod reconcile;

#[cfg(test)]
mod tests;

pub use self::reconcile::DomainSnapshot;
