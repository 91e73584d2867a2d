//! Actions, faults and checks of runs with gang scheduling.

use serde_json::{Value, json};

use super::{Action, NODES, World};
use crate::actors::external_edits;
use crate::actors::scheduler::{self, Move};
use crate::actors::user::{self, NodeCapacity, UserAction};
use crate::apiserver::{Commit, Key, Kind, Store};
use crate::invariants::gang;
use crate::invariants::{Violation, WriteContext};
use crate::world::Faults;

/// Sets the number of pods that each node can hold.
pub(super) fn set_capacity(store: &mut Store, places: &NodeCapacity) {
    for (name, places) in NODES.iter().zip(places) {
        let key = Key::new(Kind::Node, "", name);
        let status = json!({"status": {"allocatable": {"pods": places}}});
        // Nodes are never deleted.
        let _ = store.patch("kubelet", &key, true, &status);
    }
}

impl World {
    pub(super) fn moves_of_scheduler(&self) -> Vec<(Action, u64)> {
        if self.setup.gangs.is_none() {
            return Vec::new();
        }
        let moves = scheduler::next(&self.store, &self.assumed);
        let released = scheduler::released(&self.store);
        moves
            .into_iter()
            .map(|step| (Action::Schedule(step), 5))
            .chain(
                released
                    .into_iter()
                    .map(|(key, patch)| (Action::Release(key, patch), 4)),
            )
            .collect()
    }

    pub(super) fn schedule(&mut self, step: Move) {
        let by = "scheduler";
        // The scheduler retries after a conflict in a later step.
        let _ = match step {
            Move::Place(group, places) => {
                self.gang_history.placed.extend(group);
                self.assumed.assume(places);
                // Invalidate the cached actions, which changed without a write.
                self.cluster.0 = 0;
                return;
            }
            Move::Bind(key, node) => {
                let bound = json!({"spec": {"nodeName": node}});
                let answer = self.store.patch(by, &key, false, &bound);
                self.assumed.tidy(&self.store);
                answer
            }
            Move::Tell(key, status) => self.store.patch(by, &key, true, &status),
        };
    }

    pub(super) fn release(&mut self, key: &Key, patch: &Value) {
        // The PodGroup may have been deleted.
        let _ = self.store.patch("podgroup-protection", key, false, patch);
    }

    pub(super) fn end_changes_of_places(&mut self) {
        if let Some(places) = self.setup.gangs.and_then(|field| field.final_capacity) {
            set_capacity(&mut self.store, &places);
        }
    }

    /// Changes node capacity and edits scheduling objects at random.
    pub(super) fn disturb_gangs(&mut self, faults: &Faults) {
        let Some(field) = self.setup.gangs else {
            return;
        };
        if field.capacity_changes && self.random.chance(8) {
            let places = [(); 3].map(|()| i64::try_from(self.random.below(7)).unwrap_or(0));
            set_capacity(&mut self.store, &places);
        }
        if field.external_edits
            && self.random.chance(faults.monkey / 2)
            && let Some((key, patch)) = external_edits::tamper(&self.store, &mut self.random)
        {
            // Random edits are often invalid, so rejections are ignored.
            let _ = self.store.patch("chaos", &key, false, &patch);
        }
    }

    /// Replaces a quarter of the random edits with scheduling edits. Returns whether it did.
    pub(super) fn edit_gangs(&mut self) -> bool {
        if self.setup.gangs.is_none() || !self.random.chance(250) {
            return false;
        }
        let demo = user::key(Kind::LeaderWorkerSet, "demo");
        let Some(lws) = self.store.get(&demo).cloned() else {
            return false;
        };
        let spec = external_edits::edit(&lws, &mut self.random);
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
