//! The scenarios, grouped into suites.
//!
//! A [`Scenario`] maps a seed to a [`Case`]: a script, a cluster configuration, and checks that
//! apply in addition to the invariants.
//!
//! # Notation
//!
//! A script is a list of [`UserAction`](crate::actors::user::UserAction)s. Durations are in
//! seconds. `docs/reference/glossary.md` defines the API's terms.
//!
//! | Notation | Meaning |
//! |---|---|
//! | `LwsSpec::new(2, 3)` | The LeaderWorkerSet `demo` with 2 groups of 3 pods, the default |
//! | `.limits(1, 0)` | `maxSurge: 1` and `maxUnavailable: 0` |
//! | `.hash()` | `groupIdentity: Hash` instead of `Ordinal` |
//! | `DsSpec::uniform(&[2, 3], (1, 0))` | Roles `a` and `b` with 2 and 3 groups, and those limits |
//! | `demo-0`, `demo-0-1` | The leader of group 0, and its worker 1 |
//! | `DisruptPod(0, 1, fault)` | A fault of pod 1 in the oldest group. Pod 0 is the leader |
//! | `DsEdit::Image(0, ..)` | An edit of the first role |
//! | `v1`, `BROKEN` | The initial image, and one that never becomes ready |
//! | `Settle` | A wait until faults have ended and no more writes occur |
//! | `Scenario::random(name, [8, 120], ..)` | 8 seeds in standard test runs, 120 in full runs |
//! | `.faults(faults, 800)` | Random faults during the first 800 simulation steps |
//! | A commit | A write that the API server has stored |
//! | A child | A LeaderWorkerSet that a DisaggregatedSet (`ds`) owns |
//! | A serving pod | A pod that is ready and not terminating |

mod avoidance;
mod case;
mod checks;
mod combined;
mod compute_domains;
mod corrections;
mod crashes;
mod defaults;
pub mod differential;
mod disruption;
mod drains;
mod ds;
mod ds_safe_rollouts;
mod ds_scaling_policy;
mod ds_steps;
mod ds_stopped;
pub mod experiment;
mod failure_policy;
pub mod fleets;
mod forecast_input;
mod gang;
mod generators;
mod hash;
pub mod incidents;
mod limits;
mod loads;
mod managers;
mod min_ready;
mod node_loss;
mod ordinal;
mod other_writers;
mod ownership;
mod pairs;
mod policy_defaults;
mod pool_upgrades;
pub mod published;
mod reclaims;
mod rejections;
mod requests;
mod rollouts;
mod stopped;
mod surge_evictions;
mod upgrades;
mod write_back;

pub use case::{Case, Scenario};

/// The imports that all scenarios share.
mod prelude {
    pub use lws_api::names::{annotation as annotations, label as labels};
    pub use serde_json::{Value, json};

    pub use super::case::{Case, Check, Scenario};
    pub use super::checks::*;
    pub use crate::actors::capacity::Capacity;
    pub use crate::actors::ds_user::{self, DsEdit, DsSpec, Role};
    pub use crate::actors::kubelet::{
        BROKEN, BROKEN_SIDECAR, CRASHING, Event, FORBIDDEN, MISTYPED,
    };
    pub use crate::actors::user::UserAction::*;
    pub use crate::actors::user::*;
    pub use crate::actors::{annotation, controller, is_ready, label, number, uid};
    pub use crate::apiserver::{Cascade, Change, Key, Kind, is_terminating, str_at};
    pub(crate) use crate::invariants::objects::{is_by_manager, is_exhausted, is_serving};
    pub use crate::random::Rng;
    pub use crate::world::{ChildMode, Faults, GangConfig, World};
}

/// Returns the scenarios of a suite, named `suite/scenario`.
///
/// # Panics
/// If the suite does not exist.
pub fn suite(name: &str) -> Vec<Scenario> {
    let mut scenarios = match name {
        "ordinal" => ordinal::scenarios(),
        "hash" => hash::scenarios(),
        "failure_policy" => failure_policy::scenarios(),
        "rejections" => rejections::scenarios(),
        "compute_domains" => compute_domains::scenarios(),
        "requests" => requests::scenarios(),
        "gang" => gang::scenarios(),
        "disruption" => disruption::scenarios(),
        "drains" => drains::scenarios(),
        "surge_evictions" => surge_evictions::scenarios(),
        "managers" => managers::scenarios(),
        "node_loss" => node_loss::scenarios(),
        "policy_defaults" => policy_defaults::scenarios(),
        "ds" => ds::scenarios(),
        "ds_safe_rollouts" => ds_safe_rollouts::scenarios(),
        "ds_scaling_policy" => ds_scaling_policy::scenarios(),
        "ds_steps" => ds_steps::scenarios(),
        "rollouts" => rollouts::scenarios(),
        "min_ready" => min_ready::scenarios(),
        "stopped" => stopped::scenarios(),
        "limits" => limits::scenarios(),
        "full_cluster" => limits::full_cluster_scenarios(),
        "ownership" => ownership::scenarios(),
        "write_back" => write_back::scenarios(),
        "other_writers" => other_writers::scenarios(),
        "reclaims" => reclaims::scenarios(),
        "combined" => combined::scenarios(),
        "defaults" => defaults::scenarios(),
        "loads" => loads::scenarios(),
        "differential" => differential::scenarios(),
        "incidents" => incidents::scenarios(),
        "corrections" => corrections::scenarios(),
        "pool_upgrades" => pool_upgrades::scenarios(),
        "upgrades" => upgrades::scenarios(),
        "fleets" => fleets::scenarios(),
        "pairs" => pairs::scenarios(),
        "published" => published::scenarios(),
        "avoidance" => avoidance::scenarios(),
        "crashes" => crashes::scenarios(),
        "more_crashes" => crashes::more_scenarios(),
        _ => panic!("unknown suite {name:?}"),
    };
    for scenario in &mut scenarios {
        scenario.name = format!("{name}/{}", scenario.name);
    }
    scenarios
}

/// Returns the scenario named `suite/scenario`.
///
/// # Panics
/// If the scenario does not exist.
pub fn find(name: &str) -> Scenario {
    suite(name.split('/').next().unwrap_or(name))
        .into_iter()
        .find(|scenario| scenario.name == name)
        .unwrap_or_else(|| panic!("unknown scenario {name:?}"))
}
