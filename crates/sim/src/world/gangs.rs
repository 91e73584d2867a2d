//! Actions, faults and checks of runs with gang scheduling.

use serde_json::{Value, json};

use super::{Action, NODES, World};
use crate::actors::external_edits;
use crate::actors::scheduler::{self, Operation};
use crate::actors::user::{self, NodeCapacity, UserAction};
use crate::apiserver::{Commit, Key, Kind, Store};
use crate::invariants::gang;
use crate::invariants::{Violation, WriteContext};
use crate::world::Faults;

/// Sets the number of pods that each node can hold.
pub(super) fn set_capacity(store: &mut Store, capacity: &NodeCapacity) {
    for (name, capacity) in NODES.iter().zip(capacity) {
        let key = Key::new(Kind::Node, "", name);
        let status = json!({"status": {"allocatable": {"pods": capacity}}});
        // Nodes are never deleted.
        let _ = store.patch("kubelet", &key, true, &status);
    }
}

impl World {
    pub(super) fn scheduler_actions(&self) -> Vec<(Action, u64)> {
        if self.setup.gangs.is_none() {
            return Vec::new();
        }
        let operations = scheduler::next(&self.store, &self.assumed);
        let released = scheduler::released(&self.store);
        operations
            .into_iter()
            .map(|step| (Action::Schedule(step), 5))
            .chain(
                released
                    .into_iter()
                    .map(|(key, patch)| (Action::Release(key, patch), 4)),
            )
            .collect()
    }

    pub(super) fn schedule(&mut self, step: Operation) {
        let by = "scheduler";
        // The scheduler retries after a conflict in a later step.
        let _ = match step {
            Operation::Reserve(group, capacity) => {
                self.gang_history.placed.extend(group);
                self.assumed.assume(capacity);
                // Invalidate the cached actions, which changed without a write.
                self.cached_actions.0 = 0;
                return;
            }
            Operation::Bind(key, node) => {
                let bound = json!({"spec": {"nodeName": node}});
                let response = self.store.patch(by, &key, false, &bound);
                self.assumed.prune(&self.store);
                response
            }
            Operation::UpdateStatus(key, status) => self.store.patch(by, &key, true, &status),
        };
    }

    pub(super) fn release(&mut self, key: &Key, patch: &Value) {
        // The PodGroup may have been deleted.
        let _ = self.store.patch("podgroup-protection", key, false, patch);
    }

    pub(super) fn apply_final_capacity(&mut self) {
        if let Some(capacity) = self.setup.gangs.and_then(|config| config.final_capacity) {
            set_capacity(&mut self.store, &capacity);
        }
    }

    /// Changes node capacity and edits scheduling objects at random.
    pub(super) fn disturb_gangs(&mut self, faults: &Faults) {
        let Some(config) = self.setup.gangs else {
            return;
        };
        if config.capacity_changes && self.rng.chance(8) {
            let capacity = [(); 3].map(|()| i64::try_from(self.rng.below(7)).unwrap_or(0));
            set_capacity(&mut self.store, &capacity);
        }
        if config.external_edits
            && self.rng.chance(faults.tampering / 2)
            && let Some((key, patch)) = external_edits::tamper(&self.store, &mut self.rng)
        {
            // Random edits are often invalid, so rejections are ignored.
            let _ = self.store.patch("chaos", &key, false, &patch);
        }
    }

    /// Replaces a quarter of the random edits with scheduling edits. Returns whether it did.
    pub(super) fn edit_gangs(&mut self) -> bool {
        if self.setup.gangs.is_none() || !self.rng.chance(250) {
            return false;
        }
        let demo = user::key(Kind::LeaderWorkerSet, "demo");
        let Some(lws) = self.store.get(&demo).cloned() else {
            return false;
        };
        let spec = external_edits::edit(&lws, &mut self.rng);
        self.user_action(UserAction::Edit(spec));
        true
    }

    pub(super) fn check_gang_commit(
        &mut self,
        commit: &Commit,
        context: &WriteContext,
    ) -> Result<(), Violation> {
        if self.setup.gangs.is_none() {
            return Ok(());
        }
        gang::check_commit(
            &self.store,
            &mut self.gang_history,
            &self.history,
            commit,
            context,
        )
    }
}
