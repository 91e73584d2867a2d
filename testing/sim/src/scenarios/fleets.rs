//! A provider upgrades a node pool that several models share, each in its own namespace.
//!
//! A node holds one pod, and the models have the policies of `examples/keep-serving/policies.yaml`.
//! A model is down while none of its revisions has a serving group of every role. Each run prints
//! its figures, which `--nocapture` shows.
//!
//! | Module | Content |
//! |---|---|
//! | `model` | The manifest of one model |
//! | `pool` | The nodes, and the script that installs the models on them |
//! | `upgrade` | The ways to upgrade the pool, as scripts |
//! | `outcome` | The figures of a run, and the checks of its final state |
//! | `plans` | Scenarios: one for each way to upgrade |
//! | `tenants` | Scenarios: one model cannot be replaced |
//! | `gated` | Scenarios: each drain waits until the forecast calls it safe |
//! | `single_set` | Scenarios: one model is drained while it is not at rest |

mod gated;
mod model;
mod outcome;
mod plans;
mod pool;
mod single_set;
mod tenants;
mod upgrade;

pub use plans::seconds_down_with_four_at_a_time;

use super::Scenario;

pub fn scenarios() -> Vec<Scenario> {
    // The quick test level runs every tenth scenario. This order gives it two short ones.
    let suites = [
        single_set::scenarios(),
        plans::scenarios(),
        tenants::scenarios(),
        gated::scenarios(),
    ];
    suites.into_iter().flatten().collect()
}
