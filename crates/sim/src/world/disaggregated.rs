//! Actions, faults and checks of runs with a DisaggregatedSet.

use std::sync::Arc;

use super::{Action, ChildMode, DsConfig, World};
use crate::actors::{child_lws, ds_user};
use crate::apiserver::{Cascade, Commit, Key, Kind};
use crate::invariants::ds;
use crate::invariants::{Violation, WriteContext};
use crate::replica::Decision;

impl World {
    pub(super) fn ds(&self) -> Option<DsConfig> {
        self.setup.ds
    }

    /// Returns the possible actions of Kubernetes and the children, each with the index of its
    /// actor.
    pub(super) fn enabled_with_ds(&self, ds: &DsConfig) -> Vec<(Action, u64)> {
        let mut actions = Vec::new();
        match ds.children {
            ChildMode::Modeled => {
                for (key, child) in self.store.list(Kind::LeaderWorkerSet) {
                    let moves = child_lws::next_operations(&self.store, key, child);
                    actions.extend(
                        moves
                            .into_iter()
                            .map(|step| (Action::Child(key.clone(), step), 3)),
                    );
                }
            }
            ChildMode::Real => {
                actions.extend(self.stateful_set_actions());
                actions.extend(self.deployment_actions());
            }
        }
        let has_room = self.setup.capacity.binds(&self.store);
        for (key, pod) in self.store.list(Kind::Pod) {
            match child_lws::kubelet(key, pod, has_room) {
                Ok(Some(event)) => actions.push((Action::Kubelet(key.clone(), event), 5)),
                Ok(None) => {}
                Err(step) => actions.push((Action::Child(key.clone(), step), 3)),
            }
        }
        actions.extend(self.garbage_collector_actions());
        actions
    }

    /// In lockstep mode, defers reconciles until no other action is enabled.
    pub(super) fn enforce_lockstep(&self, actions: &mut Vec<(Arc<Action>, u64)>) {
        let is_dequeue = |action: &Action| matches!(action, Action::Dequeue(..));
        let is_lockstep = self.setup.ds.is_some_and(|ds| ds.lockstep);
        if is_lockstep && actions.iter().any(|(action, _)| !is_dequeue(action)) {
            actions.retain(|(action, _)| !is_dequeue(action));
        }
    }

    /// Records and checks a DisaggregatedSet plan.
    pub(super) fn check_ds_decision(
        history: &mut ds::History,
        decision: &Decision<'_>,
    ) -> Result<(), Violation> {
        let Decision::Ds(seen, steps, at) = decision else {
            return Ok(());
        };
        history.record_snapshot(seen);
        ds::check_decision(seen, steps, *at)
    }

    pub(super) fn check_ds_commit(
        &mut self,
        ds: &DsConfig,
        commit: &Commit,
        context: &WriteContext,
    ) -> Result<(), Violation> {
        if commit.by.starts_with("lws") && commit.key.kind != Kind::Lease {
            self.history.writes += 1;
        }
        ds::check_commit(
            &self.store,
            &mut self.ds_history,
            commit,
            context,
            ds.strict_budgets,
        )
    }

    pub(super) fn change(&mut self, change: &ds_user::DsEdit) {
        if let Some((key, patch)) = change.patch(&self.store) {
            // Random edits are often invalid, so rejections are ignored.
            let _ = crate::apiserver::api::patch(&mut self.store, "user", &key, &patch);
        }
    }

    /// Edits or deletes a random descendant of the DisaggregatedSet.
    pub(super) fn disturb_ds_children(&mut self) {
        if self.rng.chance(300) {
            if let Some((key, patch)) = ds_user::tamper(&self.store, &mut self.rng) {
                // The child may have been deleted or replaced.
                let _ = self.store.patch("chaos", &key, false, &patch);
            }
            return;
        }
        let targets: Vec<Key> = self
            .store
            .all()
            .filter(|(key, object)| {
                let kinds = [
                    Kind::LeaderWorkerSet,
                    Kind::StatefulSet,
                    Kind::Pod,
                    Kind::RoleScaler,
                ];
                kinds.contains(&key.kind) && child_lws::is_descendant(object)
            })
            .map(|(key, _)| key.clone())
            .collect();
        let Some(key) = self.rng.pick(&targets).cloned() else {
            return;
        };
        let cascade = match (key.kind, self.rng.below(4)) {
            (Kind::LeaderWorkerSet, 0) => Cascade::Orphan,
            (_, 1) => Cascade::Foreground,
            (_, _) => Cascade::Background,
        };
        self.delete("chaos", &key, None, cascade, None);
    }
}
