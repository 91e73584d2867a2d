//! Actions, faults and checks of runs with a DisaggregatedSet (`ds`). Its children are the
//! LeaderWorkerSets that it owns.

use std::sync::Arc;

use super::{Action, Actor, ChildMode, DsConfig, World};
use crate::actors::kubelet::Event;
use crate::actors::{child_lws, ds_user};
use crate::apiserver::{Cascade, Commit, Kind};
use crate::invariants::objects::is_by_manager;
use crate::invariants::{Violation, WriteContext, ds};

impl World {
    /// Returns the possible actions of Kubernetes and the children.
    pub(super) fn ds_cluster_actions(&self, ds: &DsConfig) -> Vec<(Action, Actor)> {
        let mut actions = Vec::new();
        match ds.children {
            ChildMode::Modeled => {
                for (key, child) in self.store.list(Kind::LeaderWorkerSet) {
                    for step in child_lws::next_operations(&self.store, key, child) {
                        actions.push((Action::Child(key.clone(), step), Actor::StatefulSets));
                    }
                }
            }
            ChildMode::Real => actions.extend(self.workload_actions(true)),
        }
        let has_capacity = self.setup.capacity.can_bind_pod(&self.store);
        for (key, pod) in self.store.list(Kind::Pod) {
            match child_lws::kubelet(key, pod, has_capacity) {
                Ok(Some(Event::Bind)) if self.setup.node_capacity.is_some() => {}
                Ok(Some(event)) => {
                    actions.push((Action::Kubelet(key.clone(), event), Actor::Kubelet))
                }
                Ok(None) => {}
                Err(step) => actions.push((Action::Child(key.clone(), step), Actor::StatefulSets)),
            }
        }
        actions.extend(self.garbage_collector_actions());
        actions.extend(self.scheduler_actions());
        actions
    }

    /// If [`DsConfig::lockstep`] is set, defers reconciles until no other action is possible.
    pub(super) fn enforce_lockstep(&self, actions: &mut Vec<(Arc<Action>, u64)>) {
        let is_dequeue = |action: &Action| matches!(action, Action::Dequeue(..));
        let is_lockstep = self.setup.ds.is_some_and(|ds| ds.lockstep);
        if is_lockstep && actions.iter().any(|(action, _)| !is_dequeue(action)) {
            actions.retain(|(action, _)| !is_dequeue(action));
        }
    }

    pub(super) fn check_ds_commit(
        &mut self,
        ds: &DsConfig,
        commit: &Commit,
        context: &WriteContext,
    ) -> Result<(), Violation> {
        if is_by_manager(commit) && commit.key.kind != Kind::Lease {
            self.history.writes += 1;
        }
        // A manager whose clock is ahead takes a terminating leader for stuck too early.
        if self.history.clock_jumped && context.reason == Some(lws_plan::Reason::LeaderStuck) {
            let leader = crate::invariants::objects::controller_uid(&commit.object);
            self.ds_history.displaced.extend(leader.map(str::to_owned));
        }
        ds::check_commit(
            &self.store,
            &mut self.ds_history,
            commit,
            context,
            ds.strict_limits,
        )
    }

    /// Edits or deletes a random descendant of the DisaggregatedSet, as the client `chaos`.
    pub(super) fn inject_ds_child_fault(&mut self) {
        if self.rng.random_bool(0.3) {
            if let Some((key, patch)) = ds_user::tamper(&self.store, &mut self.rng) {
                // The child may have been deleted or replaced.
                let _ = self.store.patch("chaos", &key, &patch);
            }
            return;
        }
        let kinds = [
            Kind::LeaderWorkerSet,
            Kind::StatefulSet,
            Kind::Pod,
            Kind::RoleScaler,
        ];
        let Some(key) = self.choose_object(|kind, object| {
            kinds.contains(&kind) && child_lws::is_descendant(object)
        }) else {
            return;
        };
        let cascade = match (key.kind, self.rng.u64(..4)) {
            (Kind::LeaderWorkerSet, 0) => Cascade::Orphan,
            (_, 1) => Cascade::Foreground,
            (_, _) => Cascade::Background,
        };
        self.delete("chaos", &key, cascade, None);
    }
}
