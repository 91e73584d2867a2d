//! A cloud provider that upgrades a node pool. It drains each old node, deletes it, and adds a
//! successor with a new name.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde_json::Value;

use super::World;
use crate::actors::Write;
use crate::actors::scheduler::pods_on;
use crate::actors::user::PoolUpgrade;
use crate::apiserver::{Cascade, Key, Kind, is_terminating};
use crate::invariants::{Violation, WriteContext};

/// The time after which a drain fails the upgrade. No real provider with a limit waits this long.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2 * 3600);

/// The time after which the nodes are checked again, if none has passed `may_drain`.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// The number of such checks in a row after which the upgrade is given up.
const MAX_FAILED_CHECKS: u32 = 60;

/// The state of an upgrade.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    remaining: PoolUpgrade,
    /// The nodes that are being drained, each with the time at which its drain times out.
    draining: BTreeMap<&'static str, Duration>,
    /// The successors that boot, each with the time at which it is ready, the earliest first.
    booting: VecDeque<(Duration, (Key, Value))>,
    failed_checks: u32,
    next_check: Option<Duration>,
}

impl Progress {
    pub fn start(&mut self, upgrade: PoolUpgrade) {
        self.remaining = upgrade;
    }

    /// Returns the times at which successors are ready, drains time out and nodes are checked.
    pub fn deadlines(&self) -> impl Iterator<Item = Duration> {
        let boots = self.booting.iter().map(|(ready, _)| ready);
        boots
            .chain(self.draining.values())
            .chain(&self.next_check)
            .copied()
    }

    fn nodes_in_progress(&self) -> usize {
        self.draining.len() + self.booting.len()
    }
}

impl World {
    /// Returns whether the upgrade has replaced every node, or has timed out.
    pub(super) fn has_pool_upgrade_ended(&self) -> bool {
        let upgrade = &self.pool_upgrade;
        let is_complete =
            upgrade.remaining.old_nodes.is_empty() && upgrade.nodes_in_progress() == 0;
        is_complete
            || upgrade.failed_checks >= MAX_FAILED_CHECKS
            || upgrade.draining.values().any(|limit| *limit <= self.now)
    }

    /// Deletes the drained nodes, adds the successors that have booted, and starts further drains.
    pub(super) fn sync_pool_upgrade(&mut self) -> Result<(), Violation> {
        while self.delete_drained_node() || self.add_booted_node() || self.drain_next_node() {
            self.check_commits(&WriteContext::default())?;
        }
        Ok(())
    }

    fn delete_drained_node(&mut self) -> bool {
        let mut draining = self.pool_upgrade.draining.keys().copied();
        let Some(node) = draining.find(|node| !self.unfinished_drains().contains(node)) else {
            return false;
        };
        let key = Key::new(Kind::Node, "", node);
        self.delete("cloud", &key, Cascade::Background, None);
        let upgrade = &mut self.pool_upgrade;
        upgrade.draining.remove(node);
        if let Some(successor) = upgrade.remaining.successors.pop_front() {
            let ready = self.now + upgrade.remaining.boot;
            upgrade.booting.push_back((ready, successor));
        }
        true
    }

    fn add_booted_node(&mut self) -> bool {
        let booting = &mut self.pool_upgrade.booting;
        if booting.front().is_some_and(|(ready, _)| *ready <= self.now)
            && let Some((_, (key, node))) = booting.pop_front()
        {
            self.write("cloud", Write::Create(key, node));
            return true;
        }
        false
    }

    fn drain_next_node(&mut self) -> bool {
        let upgrade = &mut self.pool_upgrade;
        upgrade.next_check.take_if(|time| *time <= self.now);
        if upgrade.nodes_in_progress() >= upgrade.remaining.at_once
            || upgrade.remaining.old_nodes.is_empty()
            || upgrade.next_check.is_some()
            || upgrade.failed_checks >= MAX_FAILED_CHECKS
        {
            return false;
        }
        let remaining = &self.pool_upgrade.remaining;
        let goes_first = |node: &&str| {
            remaining.takes_empty_nodes_first
                && pods_on(&self.store, node).all(|(_, pod)| is_terminating(pod))
        };
        let mut nodes = remaining.old_nodes.iter();
        let next = match remaining.may_drain {
            Some(may_drain) => nodes.position(|node| may_drain(&self.store, node)),
            None => Some(nodes.position(goes_first).unwrap_or(0)),
        };
        let Some(node) = next.and_then(|it| self.pool_upgrade.remaining.old_nodes.remove(it))
        else {
            self.pool_upgrade.failed_checks += 1;
            self.pool_upgrade.next_check = Some(self.now + CHECK_INTERVAL);
            return false;
        };
        self.pool_upgrade.failed_checks = 0;
        let timeout = self.now + DRAIN_TIMEOUT;
        self.pool_upgrade.draining.insert(node, timeout);
        self.start_drain(node);
        self.end_drains();
        true
    }
}
