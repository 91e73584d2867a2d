//! Fuzz targets for untrusted input.
//!
//! `cargo xtask fuzz` runs them under libFuzzer, which enforces the time and memory limits.
//! `corpus/` holds seeds and regression inputs for each target, and `.ci/run` replays them.

#![deny(missing_docs)]

mod admission;
mod config;
mod controllers;
mod expand;
pub mod mutation;
mod round_trip;
mod webhook;

use anyhow::Result;

/// A fuzz target, which checks one type of input.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name on the command line and of the corpus directory.
    pub name: &'static str,
    check: fn(&[u8]) -> Result<()>,
}

impl Target {
    /// Checks one input, after expanding its `$repeat` and `$nest` directives.
    ///
    /// Fails if an invariant is violated. Input that lws rejects is not an error.
    pub fn run(&self, input: &[u8]) -> Result<()> {
        let expanded = expand::expand(input);
        (self.check)(expanded.as_ref().map_or(input, String::as_bytes))
    }
}

/// All targets.
pub const TARGETS: [Target; 7] = [
    Target {
        name: "pod",
        check: admission::pod,
    },
    Target {
        name: "leaderworkerset",
        check: admission::leader_worker_set,
    },
    Target {
        name: "disaggregatedset",
        check: admission::disaggregated_set,
    },
    Target {
        name: "overrides",
        check: admission::overrides,
    },
    Target {
        name: "stored",
        check: controllers::stored,
    },
    Target {
        name: "config",
        check: config::run,
    },
    Target {
        name: "round-trip",
        check: round_trip::run,
    },
];

/// Returns the target with this name.
pub fn target(name: &str) -> Option<Target> {
    TARGETS.into_iter().find(|target| target.name == name)
}
