//! The ways in which providers upgrade a node pool, as scripts.

use std::fmt;
use std::time::Duration;

use super::model::Model;
use super::pool::{self, LOAD_SECONDS};
use crate::actors::kubelet::ImageFault;
use crate::actors::user::PoolUpgrade;
use crate::apiserver::Store;
use crate::mutants::{Mutant, Mutation};
use crate::scenarios::prelude::*;
use crate::world::simulate;

/// The nodes that a provider adds before the first drain, unless it adds a whole pool.
const SPARE_NODES: usize = 4;
/// The time that a group needs beyond its load to replace another: `minReadySeconds`, and the
/// termination of the other group.
const HANDOVER_SECONDS: u64 = 240;

/// A way to upgrade a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plan {
    /// Adds a whole pool, cordons all old nodes, and drains them in turn.
    NewPool,
    /// Like `NewPool`, but drains all nodes at once.
    Burst,
    /// Adds spare nodes. Then cordons, drains and replaces one node after another.
    OneAtATime,
    /// Adds spare nodes, cordons all old nodes, and replaces them in turn, emptied nodes first.
    CordonFirst,
    /// Like `CordonFirst`, but an emptied node stays cordoned until its turn, as on EKS.
    CordonFirstInRandomOrder,
    /// Like `OneAtATime`, but for four nodes at once, as with a max surge of 4 on GKE and AKS.
    FourAtATime,
}

/// The input of one run.
#[derive(Clone)]
pub struct Upgrade {
    pub seed: u64,
    pub models: Vec<Model>,
    pub plan: Plan,
    /// The old nodes, in the order of their drains.
    pub order: Vec<&'static str>,
    /// Whether spare nodes remain after the upgrade. Otherwise the last drained nodes get no
    /// successor, as in a cloud, and the pool ends full.
    pub keeps_spare_nodes: bool,
    pub boot_seconds: u64,
    pub load_seconds: u64,
    /// The time into the upgrade at which the active one of two managers is killed.
    pub manager_crash: Option<u64>,
    /// An image that stops working before the first drain.
    pub image_fault: Option<(&'static str, ImageFault)>,
    /// A check that a node must pass before its drain.
    pub may_drain: Option<fn(&Store, &str) -> bool>,
}

impl Upgrade {
    /// Creates an upgrade that drains in a random order, and keeps its spare nodes.
    pub fn new(plan: Plan, models: Vec<Model>, seed: u64) -> Self {
        let mut order = pool::names(0..models.iter().map(Model::pods).sum());
        Rng::new(seed.wrapping_mul(104_729)).shuffle(&mut order);
        Self {
            seed,
            models,
            plan,
            order,
            keeps_spare_nodes: true,
            boot_seconds: 30,
            load_seconds: LOAD_SECONDS,
            manager_crash: None,
            image_fault: None,
            may_drain: None,
        }
    }

    /// Returns the same upgrade with a change to every model.
    pub fn with_models(&self, change: impl FnMut(&mut Model)) -> Self {
        let mut changed = self.clone();
        changed.models.iter_mut().for_each(change);
        changed
    }

    /// Returns the same upgrade without policies, and without a crash of the manager.
    pub fn without_policies(&self) -> Self {
        Self {
            manager_crash: None,
            ..self.with_models(|model| model.has_policies = false)
        }
    }

    /// Returns whether the plan provides nodes for the replacement of every group of up to
    /// [`SPARE_NODES`] pods, from the first drain to the last.
    pub fn has_enough_nodes(&self) -> bool {
        match self.plan {
            Plan::NewPool | Plan::Burst | Plan::CordonFirst => true,
            Plan::OneAtATime | Plan::FourAtATime => self.keeps_spare_nodes,
            Plan::CordonFirstInRandomOrder => false,
        }
    }

    /// Returns the script, which goes on after the upgrade until every group could have moved once
    /// more.
    pub fn case(&self) -> Case {
        let old = self.order.len();
        let end = 2 * old
            + if self.keeps_spare_nodes {
                SPARE_NODES
            } else {
                0
            };
        let first_successor = match self.plan {
            Plan::NewPool | Plan::Burst => end,
            _ => end.min(old + SPARE_NODES),
        };
        let successors = pool::names(first_successor..end).into_iter();
        let upgrade = PoolUpgrade {
            old_nodes: self.order.iter().copied().collect(),
            successors: successors.map(pool::node).collect(),
            at_once: match self.plan {
                Plan::Burst => old,
                Plan::FourAtATime => 4,
                _ => 1,
            },
            takes_empty_nodes_first: self.plan == Plan::CordonFirst,
            boot: Duration::from_secs(self.boot_seconds),
            may_drain: self.may_drain,
        };
        let cordons_all = !matches!(self.plan, Plan::OneAtATime | Plan::FourAtATime);
        let cordoned = self.order.iter().filter(|_| cordons_all);
        let crash = self.manager_crash.map(|delay| [Wait(delay), CrashManager]);
        let groups: i64 = self.models.iter().map(Model::groups).sum();
        let rest = (groups as u64 + 1) * (self.load_seconds + HANDOVER_SECONDS);
        pool::running(&self.models, self.load_seconds)
            .seed(self.seed)
            .with(|setup| {
                if crash.is_some() {
                    // The eviction webhook fails open, so another replica has to serve it.
                    (setup.processes, setup.election) = (2, true);
                }
                if !self.models.iter().any(|model| model.has_policies) {
                    setup.mutation = Mutation(Some(Mutant::IgnoresStartOrder));
                }
            })
            .then(
                self.image_fault
                    .map(|(image, fault)| SetImageFault(image, Some(fault))),
            )
            .then(pool::add_nodes(old..first_successor))
            .then(cordoned.map(|name| set_cordon(name, true)))
            .then([UpgradePool(upgrade)])
            .then(crash.into_iter().flatten())
            .then([UntilPoolUpgraded, Wait(rest), Stop])
    }

    /// Runs the upgrade, for comparison with another.
    pub fn run(&self) -> Result<World, String> {
        let (world, result) = simulate(&self.case().setup);
        result.map_err(|violation| format!("{violation:?} in {self}"))?;
        Ok(world)
    }
}

impl fmt::Display for Upgrade {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?}, seed {},", self.plan, self.seed)?;
        for model in &self.models {
            let identity = if model.is_hash { "Hash" } else { "Ordinal" };
            write!(
                formatter,
                " {:?}x{} {identity},",
                model.replicas, model.size
            )?;
        }
        let end = if self.keeps_spare_nodes {
            "with spare nodes"
        } else {
            "full"
        };
        write!(formatter, " boot {} s, ends {end}", self.boot_seconds)?;
        match self.manager_crash {
            Some(delay) => write!(formatter, ", manager killed after {delay} s"),
            None => Ok(()),
        }
    }
}
