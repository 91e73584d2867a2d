//! The test kit that all unit tests of this crate share.
//!
//! ```text
//! let mut cache = Cache::default();
//! cache.put(lws("x").spec(json!({"replicas": 2})));
//! cache.put(leader("x", 0).ready().on_node("n"));
//! let triggers = cache.delete(worker("x", 0, 1).terminating());
//! ```
//!
//! - [`objects`] starts a [`Builder`] for each kind.
//! - [`cache`] delivers objects to a cache as watch events.
//! - [`steps`] describes and executes the steps of a plan.
//! - [`notation`] defines the strings that stand for groups, leaders and conditions.
//! - [`slice`](mod@slice) models one slice of a DisaggregatedSet and plays its rollout.
//!
//! The `fixture` module of a controller adds only what it takes to run that controller.

mod builder;
mod cache;
mod notation;
mod objects;
pub(crate) mod slice;
mod steps;

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

pub(crate) use self::builder::*;
pub(crate) use self::cache::*;
pub(crate) use self::notation::*;
pub(crate) use self::objects::*;
pub(crate) use self::steps::*;
use crate::model::{Capabilities, DomainSupport, ObjectKey, SchedulerProvider, ServedKinds};

/// The time at which a test starts.
pub(crate) const NOW: Timestamp = Timestamp::UNIX_EPOCH;

/// Returns the time `second` seconds after [`NOW`].
pub(crate) fn at(second: i64) -> Timestamp {
    NOW + SignedDuration::from_secs(second)
}

pub(crate) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns the key of an object in `ns`, the namespace of all built objects.
pub(crate) fn key(name: &str) -> ObjectKey {
    ObjectKey::new("ns", name)
}

/// Returns `object` with a JSON merge patch applied.
pub(crate) fn merged(mut object: Value, patch: Value) -> Value {
    json_patch::merge(&mut object, &patch);
    object
}

/// Returns the capabilities of a cluster that has gang scheduling in `scheduling.k8s.io`.
pub(crate) fn native() -> Capabilities {
    Capabilities {
        workload_aware_scheduling: true,
        scheduler_provider: Some(SchedulerProvider::Kubernetes),
        served: ServedKinds {
            workload: true,
            pod_group: true,
        },
        ..Capabilities::default()
    }
}

/// Returns the capabilities of a cluster with this support for ComputeDomains.
pub(crate) fn with_domains(compute_domains: DomainSupport) -> Capabilities {
    Capabilities {
        compute_domains,
        ..Capabilities::default()
    }
}

/// Returns the capabilities of a cluster with Volcano.
pub(crate) fn volcano() -> Capabilities {
    Capabilities {
        scheduler_provider: Some(SchedulerProvider::Volcano),
        served: ServedKinds {
            workload: false,
            pod_group: true,
        },
        ..native()
    }
}
