//! The opt-in policies that lws adds to upstream's API.
//!
//! | Module | Spec field | Decides |
//! |---|---|---|
//! | [`capacity`] | `capacityPolicy` | Which groups lack nodes or quota, and which have to release them |
//! | [`faulty_nodes`] | `capacityPolicy.avoidNodes` | Which nodes new pods avoid after failures |
//! | [`disruption`] | `disruptionPolicy` | When a group may be evicted, and which budget protects it |
//!
//! The controllers and the webhooks act on these decisions. `failurePolicy` has no module here,
//! because it extends the decision of the [group controller](crate::controllers::group).
//! `ARCHITECTURE.md` lists the places where each policy attaches.

pub mod capacity;
pub mod disruption;
pub mod faulty_nodes;
