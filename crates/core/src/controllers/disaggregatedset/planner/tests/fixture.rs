//! A model of a slice that compares the planner's steps with a table.
//!
//! Each table row has the step number, the replicas of each old revision (oldest first, `-` once
//! deleted), the replicas of the target, and the kind of step. `2/4` is the replicas of two roles.
//!
//! See `docs/design/disaggregatedset.md#terms` for *target*, *slice* and related terms.

use super::super::*;

/// An old revision.
#[derive(Clone, Debug)]
pub struct Old {
    pub name: &'static str,
    pub initial: Vec<u64>,
    pub replicas: Vec<u64>,
    pub is_ready: bool,
}

/// A slice whose groups are ready one step after their creation, except in broken revisions.
#[derive(Clone, Debug)]
pub struct Slice {
    pub policy: ScaleDownPolicy,
    pub desired: Vec<u64>,
    /// The `(maxSurge, maxUnavailable)` of each role.
    pub limits: Vec<(u64, u64)>,
    /// Positions of roles whose replicas come from a scaler.
    pub external: Vec<usize>,
    pub target: Vec<u64>,
    /// Newest first; `None` once the children are deleted.
    pub old: Vec<Option<Old>>,
}

/// Parses per-role counts such as `2/4`.
pub fn counts(value: &str) -> Vec<u64> {
    value
        .split('/')
        .map(|count| count.parse().unwrap())
        .collect()
}

fn format_counts(counts: &[u64]) -> String {
    let counts: Vec<String> = counts.iter().map(u64::to_string).collect();
    counts.join("/")
}

/// Builds the start of a rollout that keeps the size of each role.
pub fn template_change(sizes: &str, limits: (u64, u64)) -> Slice {
    size_change(sizes, sizes, limits)
}

/// Builds the start of a rollout that also changes the sizes of the roles.
pub fn size_change(from: &str, to: &str, limits: (u64, u64)) -> Slice {
    Slice::new(to, limits).old("A", from, from)
}

impl Slice {
    /// Builds a slice with the same `(maxSurge, maxUnavailable)` for every role.
    pub fn new(desired: &str, limits: (u64, u64)) -> Self {
        let desired = counts(desired);
        Self {
            policy: ScaleDownPolicy::Deferred,
            limits: vec![limits; desired.len()],
            external: Vec::new(),
            target: vec![0; desired.len()],
            old: Vec::new(),
            desired,
        }
    }

    pub fn immediate(self) -> Self {
        let policy = ScaleDownPolicy::Immediate;
        Self { policy, ..self }
    }

    pub fn target(self, replicas: &str) -> Self {
        let target = counts(replicas);
        Self { target, ..self }
    }

    pub fn limits(self, limits: &[(u64, u64)]) -> Self {
        let limits = limits.to_vec();
        Self { limits, ..self }
    }

    pub fn external(self, role: usize) -> Self {
        let external = vec![role];
        Self { external, ..self }
    }

    /// Adds an older revision with its full and current sizes.
    pub fn old(mut self, name: &'static str, initial: &str, replicas: &str) -> Self {
        self.old.push(Some(Old {
            name,
            initial: counts(initial),
            replicas: counts(replicas),
            is_ready: true,
        }));
        self
    }

    /// Adds an older revision that never becomes ready.
    pub fn broken(self, name: &'static str, initial: &str, replicas: &str) -> Self {
        let mut slice = self.old(name, initial, replicas);
        slice.old.last_mut().unwrap().as_mut().unwrap().is_ready = false;
        slice
    }

    /// Builds the planner's input.
    pub fn rollout(&self) -> Rollout {
        let ready = Groups::all_ready;
        let old_roles = |old: &Old| {
            let old_role = |(initial, replicas): (&u64, &u64)| OldRole {
                initial: *initial,
                groups: if old.is_ready {
                    ready(*replicas)
                } else {
                    Groups {
                        replicas: *replicas,
                        unready: *replicas,
                        ..Groups::default()
                    }
                },
            };
            old.initial
                .iter()
                .zip(&old.replicas)
                .map(old_role)
                .collect()
        };
        let role = |index: usize| Role {
            desired: self.effective_replicas(index),
            max_surge: self.limits[index].0,
            max_unavailable: self.limits[index].1,
            is_unschedulable: false,
            is_unscheduled: false,
            target: ready(self.target[index]),
        };
        Rollout {
            policy: self.policy,
            roles: (0..self.desired.len()).map(role).collect(),
            old: self.old.iter().flatten().map(old_roles).collect(),
            is_rollback: false,
        }
    }

    fn effective_replicas(&self, role: usize) -> u64 {
        let old_replicas = self
            .old
            .iter()
            .flatten()
            .map(|old| old.replicas[role])
            .sum();
        match self.policy {
            ScaleDownPolicy::Deferred if self.external.contains(&role) => {
                deferred_replicas(self.desired[role], self.target[role], old_replicas)
            }
            ScaleDownPolicy::Deferred | ScaleDownPolicy::Immediate => self.desired[role],
        }
    }

    /// Applies one decision and returns its description for the table.
    pub fn reconcile(&mut self) -> String {
        let rollout = self.rollout();
        let decision = decide(&rollout);
        let existing: Vec<usize> = (0..self.old.len())
            .filter(|index| self.old[*index].is_some())
            .collect();
        match decision {
            Decision::Complete => "complete".to_owned(),
            Decision::AwaitingReadiness => "awaiting readiness".to_owned(),
            Decision::Blocked => "blocked".to_owned(),
            Decision::Step(step) => {
                assert_eq!(check(&rollout, &step), Ok(()));
                let active = step.active.map(|index| {
                    let old = self.old[existing[index]].as_mut().unwrap();
                    old.replicas = step.old;
                    old.name
                });
                self.target = step.target;
                let kind = match (step.kind, active) {
                    (StepKind::GrowOnly, _) => "grow-only",
                    (StepKind::Ordinary, Some(_)) => "ordinary",
                    (StepKind::Ordinary, None) => "ordinary, target only",
                    (StepKind::Release, _) => "release",
                    (StepKind::Bootstrap, _) => "bootstrap",
                    (StepKind::Fallback, _) => "fallback",
                };
                active.map_or(kind.to_owned(), |name| format!("{kind}, active {name}"))
            }
        }
    }

    /// Deletes drained revisions while another one still has replicas, as the controller does.
    pub fn clean_up(&mut self) {
        let is_drained = |old: &Old| old.replicas.iter().all(|replicas| *replicas == 0);
        if !self.old.iter().flatten().all(is_drained) {
            for old in &mut self.old {
                *old = old.take().filter(|old| !is_drained(old));
            }
        }
    }

    /// Formats the old revisions, oldest first, and then the target.
    fn state(&self) -> String {
        let mut cells: Vec<String> = self
            .old
            .iter()
            .rev()
            .map(|old| match old {
                Some(old) => format_counts(&old.replicas),
                None => "-".to_owned(),
            })
            .collect();
        cells.push(format_counts(&self.target));
        cells.join(" | ")
    }

    /// Asserts that the planner produces the rows of `table` and then completes. A note such as
    /// `desired becomes 3/6; …` changes the desired replicas before its row.
    pub fn assert_steps(mut self, table: &str) {
        let mut is_complete = false;
        for (index, row) in table.trim().lines().enumerate() {
            let (number, row) = row.trim().split_once(" | ").unwrap();
            let (state, mut note) = row.rsplit_once(" | ").unwrap();
            if let Some(change) = note.strip_prefix("desired becomes ") {
                let (desired, rest) = change.split_once("; ").unwrap();
                self.desired = counts(desired);
                note = rest;
            }
            let mut actual = "start".to_owned();
            if index > 0 {
                self.clean_up();
                actual = self.reconcile();
            }
            // A table may omit the active revision.
            if !note.contains("active") {
                actual.truncate(actual.find(", active").unwrap_or(actual.len()));
            }
            assert_eq!((&*self.state(), &*actual), (state, note), "row {number}");
            is_complete = actual == "complete";
        }
        if !is_complete {
            assert_eq!(self.reconcile(), "complete", "after the last row");
        }
    }
}
