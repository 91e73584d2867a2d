//! The rules that several controllers and webhooks share.
//!
//! | Module | Decides | Applies |
//! |---|---|---|
//! | [`removal`] | Whether a group may be deleted, and how | Always |
//! | [`claim_retention`] | Which volume claims are deleted with a set or a group | Always |
//! | [`hash_leaders`] | Which leaders a ReplicaSet no longer needs | With Hash identity |
//! | [`capacity`] | Which groups lack nodes or quota, and which must release them | With `capacityPolicy`, or in a rollout |
//! | [`faulty_nodes`] | Which nodes new pods avoid after failures | With `capacityPolicy.avoidNodes` |
//! | [`disruption`] | When a group may be evicted, and which budget protects it | With `disruptionPolicy` |
//!
//! A rule that only one controller needs stays in that controller. For example, `failurePolicy` is
//! in `lws-group`. `ARCHITECTURE.md` lists the places where each policy attaches.

#![deny(missing_docs)]

pub mod capacity;
pub mod claim_retention;
pub mod disruption;
pub mod faulty_nodes;
pub mod hash_leaders;
pub mod removal;
