//! The controller that creates and deletes NVIDIA [ComputeDomains](lws_model::ComputeDomain).
//!
//! Pods only refer to a domain by name. For a per-group domain, the pod webhook chooses the name.
//! For a domain that a whole slice shares, the DisaggregatedSet controller writes the name into the
//! templates of its child LeaderWorkerSets.
//!
//! This controller creates a domain when a pod or template refers to it, and deletes it once none
//! does. The reconcile key is the domain's name, so each domain has one writer and is still
//! reconciled after its set is gone. [`awaited_domain`](super::awaited_domain) finds the leader
//! pods that wait for a domain.
//!
//! See `docs/tasks/compute-domains.md`.

mod reconcile;

#[cfg(test)]
mod tests;

pub use self::reconcile::DomainSnapshot;
