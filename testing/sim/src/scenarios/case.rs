//! The types that scenarios are built from.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::actors::user::{LwsSpec, UserAction, delete, delete_pod};
use crate::actors::{ds_user, namespace};
use crate::apiserver::{Key, Kind};
use crate::random::Rng;
use crate::world::{ChildMode, DsConfig, Faults, GangConfig, Setup, World};

/// A named test that generates one case per seed.
pub struct Scenario {
    /// The name that reports and replays use.
    pub name: String,
    /// Number of seeds at the standard test level.
    pub standard_seeds: u64,
    /// Number of seeds at the full test level.
    pub full_seeds: u64,
    generate: Box<dyn Fn(u64) -> Case + Sync>,
}

impl Scenario {
    /// Creates a scenario from a function that maps a seed to a case, including its `setup.seed`.
    pub fn seeded(
        name: &str,
        [standard_seeds, full_seeds]: [u64; 2],
        generate: impl Fn(u64) -> Case + Sync + 'static,
    ) -> Self {
        Self {
            name: name.to_owned(),
            standard_seeds,
            full_seeds,
            generate: Box::new(generate),
        }
    }

    /// Creates a scenario that generates its cases at random. `seeds` holds the number of runs at
    /// the standard and the full test level.
    pub fn random(
        name: &str,
        seeds: [u64; 2],
        generate: impl Fn(&mut Rng) -> Case + Sync + 'static,
    ) -> Self {
        // The multiplier keeps the case independent of the random numbers of its run.
        Self::seeded(name, seeds, move |seed| {
            generate(&mut Rng::new(seed.wrapping_mul(7919))).seed(seed)
        })
    }

    /// Returns the case for a seed.
    pub fn case(&self, seed: u64) -> Case {
        (self.generate)(seed)
    }
}

/// An assertion about a converged run.
pub trait Check: Fn(&World) -> Result<(), String> + Send + Sync + 'static {}

impl<F: Fn(&World) -> Result<(), String> + Send + Sync + 'static> Check for F {}

/// One run and the checks of its outcome.
#[derive(Clone, Default)]
pub struct Case {
    /// The script and the cluster configuration.
    pub setup: Setup,
    checks: Vec<Arc<dyn Check>>,
}

impl Case {
    /// Creates a LeaderWorkerSet in a cluster with the features that it needs.
    pub fn lws(spec: LwsSpec) -> Self {
        let mut case = Self::default();
        case.setup.hash_identity = spec.0["groupIdentity"] == "Hash";
        case.setup.gangs = spec.0.get("scheduling").map(|_| GangConfig::default());
        case.setup.claims = spec.0["leaderWorkerTemplate"]["volumeClaimTemplates"].is_array();
        case.then([UserAction::Apply(spec)])
    }

    /// Creates a LeaderWorkerSet and waits until it has converged.
    pub fn running(spec: LwsSpec) -> Self {
        Self::lws(spec).then([UserAction::Settle])
    }

    /// Creates a DisaggregatedSet.
    pub fn ds(manifest: Value) -> Self {
        Self::default()
            .with(|setup| setup.ds = Some(DsConfig::default()))
            .then([UserAction::Create(ds_user::key(), manifest)])
    }

    /// Creates a DisaggregatedSet whose LeaderWorkerSets are run by the real controllers.
    pub fn ds_with_real_children(manifest: Value) -> Self {
        Self::ds(manifest).with_ds(|ds| ds.children = ChildMode::Real)
    }

    /// Appends actions to the script.
    pub fn then(self, actions: impl IntoIterator<Item = UserAction>) -> Self {
        self.with(|setup| setup.user_actions.extend(actions))
    }

    /// Appends the same actions several times.
    pub fn repeat(self, times: usize, actions: &[UserAction]) -> Self {
        self.then((0..times).flat_map(|_| actions.to_vec()))
    }

    /// Occupies a name with an object of another owner, from before the script starts until
    /// `seconds` after it ends.
    pub fn blocked_by(mut self, key: Key, object: Value, seconds: u64) -> Self {
        let create = UserAction::Create(key.clone(), object);
        self.setup.user_actions.insert(0, create);
        self.then([UserAction::Wait(seconds), delete(key)])
    }

    /// Deletes a worker, and shortly afterwards the namespace.
    pub fn then_delete_namespace(self) -> Self {
        let key = Key::new(Kind::Namespace, "", "default");
        let object = json!({"metadata": {"finalizers": [namespace::FINALIZER]}});
        self.then([
            UserAction::Create(key.clone(), object),
            delete_pod("demo-0-1"),
            UserAction::Wait(2),
            delete(key),
        ])
    }

    /// Changes the setup.
    pub fn with(mut self, change: impl FnOnce(&mut Setup)) -> Self {
        change(&mut self.setup);
        self
    }

    /// Changes the DisaggregatedSet options.
    pub fn with_ds(self, change: impl FnOnce(&mut DsConfig)) -> Self {
        self.with(|setup| change(setup.ds.get_or_insert_default()))
    }

    /// Sets the seed of the run.
    pub fn seed(self, seed: u64) -> Self {
        self.with(|setup| setup.seed = seed)
    }

    /// Injects faults during the first `steps` steps.
    pub fn faults(self, faults: Faults, steps: u64) -> Self {
        self.with(|setup| (setup.faults, setup.fault_steps) = (faults, steps))
    }

    /// Sets the time that containers take to exit.
    pub fn termination_seconds(self, seconds: u64) -> Self {
        self.with(|setup| setup.termination_seconds = seconds)
    }

    /// Adds a check.
    pub fn check(mut self, check: impl Check) -> Self {
        self.checks.push(Arc::new(check));
        self
    }

    /// Runs the checks.
    ///
    /// # Errors
    /// The message of the first check that fails.
    pub fn verify(&self, world: &World) -> Result<(), String> {
        self.checks.iter().try_for_each(|check| check(world))
    }

    /// Turns a fixed script into a scenario that runs with 8 seeds at the standard test level and
    /// 12 at the full one. Odd seeds start with unreliable watches.
    pub fn named(self, name: &str) -> Scenario {
        Scenario::seeded(name, [8, 12], move |seed| {
            let mut case = self.clone().seed(seed);
            let setup = &mut case.setup;
            // Without `MaxUnavailableStatefulSet`, the StatefulSet controller itself waits for an
            // unschedulable surge group, so the runs that can have one enable the feature gate.
            setup.max_unavailable_gate =
                seed % 4 < 2 || setup.gated_from.is_some() || setup.gangs.is_some();
            let (lag, disconnect, steps) = if setup.ds.is_some() {
                (0.01, 0.0, 3000)
            } else {
                (0.02, 0.005, 1500)
            };
            let faults = Faults {
                lag,
                disconnect,
                coalesce: 0.3,
                slow: true,
                ..Faults::default()
            };
            if seed % 2 == 1 {
                case.faults(faults, steps)
            } else {
                case
            }
        })
    }
}
