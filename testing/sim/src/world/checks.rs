//! Passes stored writes (commits) and converged states to the invariants.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lws_model::ObjectKey;
use serde_json::Value;

use super::{Action, World, wall_time};
use crate::actors::{Write, annotation, label, uid};
use crate::apiserver::{Change, Commit, Key, Kind, is_terminating, str_at};
use crate::invariants::objects::{controller_uid, lws_of};
use crate::invariants::{
    Invariant, Violation, WriteContext, capacity, check_commit, check_converged, check_deletions,
    compute_domains, disruption, ds, failure_policy, gang, last_group, loads, ready_leaders,
};
use crate::replica::ManagerState;

impl World {
    /// Checks all writes since the previous call.
    pub(super) fn check_commits(&mut self, context: &WriteContext) -> Result<(), Violation> {
        while let Some(commit) = self.store.log().get(self.checked_commits).cloned() {
            self.checked_commits += 1;
            self.retry_after_change(&commit);
            if commit.key.kind != Kind::Lease {
                self.last_write = self.now;
            }
            if commit.key.kind == Kind::Pod || commit.by == "user" {
                self.quiet_since = self.now;
            }
            if self.setup.checks_last_group {
                last_group::check_commit(&self.store, &commit, context)?;
            }
            if self.setup.checks_loads {
                loads::check_commit(&self.store, self.setup.capacity, &commit, context)?;
            }
            if self.setup.checks_ready_leaders {
                ready_leaders::check_commit(&self.store, &commit, context)?;
            }
            if !self.history.clock_jumped {
                self.deletion_history
                    .check_commit(&self.store, &commit, context)?;
            }
            if self.setup.standalone {
                continue;
            }
            if !self.history.clock_jumped {
                failure_policy::check_pace(&self.store, &commit)?;
            }
            compute_domains::check_commit(&self.store, &commit, context)?;
            // A ComputeDomain has no owner reference, by which the other invariants go.
            if commit.key.kind == Kind::ComputeDomain {
                continue;
            }
            capacity::check_no_capacity_is_taken(&commit)?;
            capacity::check_commit(&self.store, &commit, context)?;
            if self.setup.checks_starts {
                let may_be_unaware = self.history.writes_may_repeat;
                self.start_history
                    .check_commit(&self.store, &commit, context, may_be_unaware)?;
            }
            disruption::check_commit(&self.store, &commit)?;
            if let Some(ds) = self.setup.ds {
                self.check_ds_commit(&ds, &commit, context)?;
                continue;
            }
            let before = match commit.key.kind {
                Kind::Pod => self.history.failures.clone(),
                _ => BTreeMap::new(),
            };
            check_commit(&self.store, &mut self.history, &commit, context)?;
            self.check_gang_commit(&commit, context)?;
            let is_deleted = commit.change == Change::Deleted || is_terminating(&commit.object);
            if commit.key.kind == Kind::StatefulSet && is_deleted {
                let leader = controller_uid(&commit.object).unwrap_or_default();
                self.history.required_recreations.remove(leader);
            }
            if commit.key.kind == Kind::Pod && self.history.failures != before {
                self.require_recreation(&commit, &before);
            }
        }
        let mut failed_creates = self.history.failed_creates.iter();
        match failed_creates.find(|(_, times)| times.len() > 10) {
            Some((name, _)) => Invariant::NoNameConflicts.fail(format!(
                "pod {name} could not be created more than 10 times in a minute"
            )),
            None => Ok(()),
        }
    }

    /// Checks the leaders that are gated or denied while nothing else happens.
    pub(super) fn check_waiting_leaders(&mut self) -> Result<(), Violation> {
        let denied: Vec<_> = self
            .wanted_pods()
            .filter(|(key, pod)| self.webhook_denies(key, pod))
            .map(|(key, pod)| (key.clone(), pod.clone()))
            .collect();
        self.start_history.check_quiet(&self.store, &denied)
    }

    /// Returns the pods that workloads are trying to create.
    fn wanted_pods(&self) -> impl Iterator<Item = (&Key, &Value)> {
        let actions = self.cached_actions.1.iter();
        actions.filter_map(|(action, _)| match &**action {
            Action::Write(_, Write::Create(key, pod) | Write::Generate(key, pod))
                if key.kind == Kind::Pod =>
            {
                Some((key, pod))
            }
            _ => None,
        })
    }

    /// Checks a converged cluster.
    ///
    /// # Errors
    /// The first violation.
    pub fn check_converged(&self) -> Result<(), Violation> {
        if self.setup.standalone {
            return Ok(());
        }
        let mut namespaces = self.store.list(Kind::Namespace);
        if let Some((key, _)) = namespaces.find(|(_, namespace)| is_terminating(namespace)) {
            return Invariant::DeletionCompletes.fail(format!("{key} is still terminating"));
        }
        disruption::check_converged(&self.store, &self.drains.nodes)?;
        compute_domains::check_converged(&self.store)?;
        let lacks_capacity =
            self.setup.node_capacity.is_some() && capacity::lacks_capacity(&self.store);
        if self.setup.node_capacity.is_some() {
            capacity::check_converged(&self.store)?;
        }
        if let Some(ds) = &self.setup.ds {
            return ds::check_converged(
                &self.store,
                &self.ds_history,
                ds.may_stall || lacks_capacity,
            );
        }
        let processes = self.processes.iter().enumerate();
        let active = processes.filter(|(_, manager)| manager.as_ref().is_some_and(|m| m.is_active));
        let active = active.map(|(index, _)| index).collect();
        if self.setup.gangs.is_some() {
            return gang::check_converged(&self.store, &self.gang_history, &self.history, &active);
        }
        if lacks_capacity {
            return check_deletions(&self.store, &self.history, &active);
        }
        check_converged(&self.store, &self.history, &active)
    }

    /// Records that a group must be recreated, if its restart policy requires that and a synced
    /// manager had the failed pod in its cache. `before` holds the failure counts before the write.
    fn require_recreation(&mut self, commit: &Commit, before: &BTreeMap<String, u32>) {
        if !is_terminating(&commit.object)
            && failure_policy::has_action(&self.store, commit, "Ignore")
        {
            return;
        }
        let pod = ObjectKey::new(&commit.key.namespace, &commit.key.name);
        // The manager can find the leader of a pod only while the pod's controller exists.
        let owner = controller_uid(&commit.object);
        let has_cached_pod = |manager: &ManagerState| {
            let cached = manager.runtime.cache().pod(&pod);
            manager.is_synced()
                && cached.is_some_and(|cached| {
                    cached.meta.uid.as_str() == uid(&commit.object)
                        && owner.is_some_and(|owner| cached.meta.is_controlled_by(&owner.into()))
                })
        };
        let processes = self.processes.iter().enumerate();
        let observers =
            processes.filter(|(_, manager)| manager.as_ref().is_some_and(has_cached_pod));
        let observers: BTreeSet<usize> = observers.map(|(index, _)| index).collect();
        let recreates = lws_of(&self.store, commit).is_some_and(|lws| {
            lws["spec"]["leaderWorkerTemplate"]["restartPolicy"] == "RecreateGroupOnPodRestart"
                && !is_terminating(lws)
        });
        let mut workloads = self
            .store
            .all()
            .filter(|(key, _)| matches!(key.kind, Kind::StatefulSet | Kind::ReplicaSet));
        let has_owner =
            workloads.any(|(_, object)| Some(uid(object)) == owner && !is_terminating(object));
        if observers.is_empty() || !recreates || !has_owner || commit.by == "garbage-collector" {
            return;
        }
        let new = self
            .history
            .failures
            .iter()
            .filter(|(leader, count)| before.get(*leader) != Some(count))
            .map(|(leader, _)| leader.clone());
        // A pod that remains from another revision does not belong to this leader.
        let revision = label(&commit.object, lws_api::names::label::REVISION);
        let has_same_revision = |leader: &String| {
            self.store.list(Kind::Pod).any(|(_, pod)| {
                uid(pod) == leader && label(pod, lws_api::names::label::REVISION) == revision
            })
        };
        let new: Vec<String> = new.filter(has_same_revision).collect();
        for leader in new {
            self.history
                .required_recreations
                .entry(leader)
                .or_default()
                .extend(&observers);
        }
    }

    /// Returns the number of pod deletions by any client.
    pub fn pod_deletions(&self) -> u64 {
        self.history.pod_deletions.values().sum::<u32>().into()
    }

    /// Returns the number of leader deletions by any client.
    pub fn group_deletions(&self) -> u64 {
        if self.setup.hash_identity {
            return self.deleted_leaders().len().try_into().unwrap_or(u64::MAX);
        }
        // Leaders are named `demo-0`, and their workers `demo-0-1`.
        let is_leader = |name: &str| name.matches('-').count() == 1;
        let deletions = self.history.pod_deletions.iter();
        deletions
            .filter(|(name, _)| is_leader(name))
            .map(|(_, n)| u64::from(*n))
            .sum()
    }

    /// Formats the most recent writes, except Lease renewals. The symbols mean created (`+`),
    /// updated (`~`), terminating (`x`) and deleted (`-`).
    pub fn last_commits(&self, number: usize) -> String {
        let renews = |c: &&Commit| c.key.kind == Kind::Lease && c.change == Change::Modified;
        let reported: Vec<_> = self.store.log().iter().filter(|c| !renews(c)).collect();
        let lines = reported
            .iter()
            .skip(reported.len().saturating_sub(number))
            .map(|c| {
                let symbol = match c.change {
                    Change::Added => "+",
                    Change::Modified if is_terminating(&c.object) => "x",
                    Change::Modified => "~",
                    Change::Deleted => "-",
                };
                let reason = self.reasons.get(&c.version).map_or("", String::as_str);
                let detail = match str_at(&c.object, "/spec/nodeName") {
                    Some(node) => node,
                    None => annotation(&c.object, lws_api::names::annotation::REPLACEMENTS),
                };
                format!(
                    "{:>6} {:>10.3}s {symbol} {:<24} {:<40} {} {reason} {detail}\n",
                    c.version,
                    c.at.duration_since(wall_time(Duration::ZERO)).as_secs_f64(),
                    c.by,
                    c.key.to_string(),
                    uid(&c.object)
                )
            });
        lines.collect()
    }
}
