//! Runs one rollout step of a slice: prepares the children, calls the planner and cleans up.
//!
//! A child's *baseline* is its full size, recorded in the `initial-replicas` annotation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::plan_roles::{PlanRole, plan_roles};
use super::revisions::{ByRole, Old, Revisions};
use super::sub_roles::{Routed, route};
use super::{Act, Child, Event, Fault, Pass, Rest, Scale, Slice, sub_role_drain};
use crate::controllers::disaggregatedset::planner;
use crate::controllers::disaggregatedset::planner::{Decision, Groups, Kind, Rollout, Step};
use crate::controllers::disaggregatedset::sub_roles::{Ask, Counts};
use crate::controllers::disaggregatedset::targets::{LeafKey, RoleTarget};

/// The reason while the readiness of a child is not known.
const PENDING: &str = "waiting for observation";

/// Rejects a slice that would take too long to plan.
///
/// Planning is quadratic in both numbers, and a user can raise them by creating LeaderWorkerSets
/// with the set's owner reference. A spec has at most 320 sub-roles.
fn check_size(revisions: usize, roles: usize) -> Result<(), Fault> {
    if revisions > 128 || roles > 1024 || revisions * roles > 16_384 {
        return Err(Fault::TooLarge { revisions, roles });
    }
    Ok(())
}

/// Plans one reconcile of a slice that has children of an old revision.
pub(super) fn pass(slice: &Slice) -> Pass {
    let transition = Transition {
        slice,
        revisions: Revisions::of(slice),
    };
    let mut draft = Draft::default();
    transition.repair_baselines(&mut draft);
    if !transition.complete_target(&mut draft) {
        return draft.unfinished(Rest::GoesOn);
    }
    let roles = plan_roles(slice, &transition.revisions);
    if let Err(fault) = check_size(transition.revisions.old.len(), roles.len()) {
        draft.faults.push(fault);
        transition.clean_up(false, &mut draft);
        return draft.finished();
    }
    if !transition.settle_divisions(&roles, &mut draft) {
        return draft.unfinished(Rest::IsLeft);
    }
    transition.follow_targets(&roles, &mut draft);
    let Some(rollout) = transition.rollout(&roles) else {
        draft.blocked(PENDING);
        return draft.unfinished(Rest::IsLeft);
    };
    let decision = planner::decide(&rollout);
    let is_complete = decision == Decision::Complete;
    match decision {
        Decision::Complete => draft.events.push(Event::Completed),
        Decision::Settling => {}
        Decision::Blocked => draft.blocked(&transition.waited_for(&roles, &rollout)),
        Decision::Step(step) => match planner::check(&rollout, &step) {
            Ok(()) => {
                match sub_role_drain::protect(step, &rollout, &roles, &transition.revisions) {
                    Some(step) => transition.apply(&step, &roles, &mut draft),
                    None => draft.blocked(&transition.waited_for(&roles, &rollout)),
                }
            }
            Err(violation) => draft.faults.push(violation.into()),
        },
    }
    transition.clean_up(is_complete, &mut draft);
    if is_complete {
        draft.finished()
    } else {
        draft.unfinished(Rest::IsLeft)
    }
}

/// Returns the planner's roles and its input, which is `None` while readiness is unknown.
pub(crate) fn rollout_of(slice: &Slice) -> (Vec<LeafKey>, Option<Rollout>) {
    let transition = Transition {
        slice,
        revisions: Revisions::of(slice),
    };
    let roles = plan_roles(slice, &transition.revisions);
    let rollout = transition.rollout(&roles);
    (roles.into_iter().map(|role| role.key).collect(), rollout)
}

#[derive(Default)]
struct Draft {
    /// Baselines to write, by child name. Scaling a child moves its entry into the same patch.
    baselines: BTreeMap<Arc<str>, u64>,
    acts: Vec<Act>,
    events: Vec<Event>,
    faults: Vec<Fault>,
}

impl Draft {
    fn blocked(&mut self, reason: &str) {
        let reason = reason.to_owned();
        self.events.push(Event::DrainBlocked { reason });
    }

    fn scale(&mut self, child: &Child, to: u64) {
        let replicas = Scale {
            from: child.spec,
            to,
            is_told: true,
        };
        self.acts.push(Act::Update {
            child: child.name.clone(),
            initial: self.baselines.remove(&child.name),
            replicas: Some(replicas),
        });
    }

    fn unfinished(self, on_failure: Rest) -> Pass {
        self.pass(on_failure, true)
    }

    fn finished(self) -> Pass {
        self.pass(Rest::IsLeft, false)
    }

    /// Orders baselines first, so that a crash cannot leave replicas ahead of a stale baseline.
    fn pass(self, on_failure: Rest, is_unfinished: bool) -> Pass {
        let baselines = self.baselines.into_iter();
        let baselines = baselines.map(|(child, replicas)| Act::Update {
            child,
            initial: Some(replicas),
            replicas: None,
        });
        Pass {
            acts: baselines.chain(self.acts).collect(),
            on_failure,
            events: self.events,
            is_unfinished,
            faults: self.faults,
        }
    }
}

struct Transition<'a> {
    slice: &'a Slice,
    revisions: Revisions<'a>,
}

impl Transition<'_> {
    /// Replaces an old child's missing or invalid baseline with its current replicas. The sub-role
    /// sync does this for children with sub-roles.
    fn repair_baselines(&self, draft: &mut Draft) {
        let old = self.revisions.old.iter();
        let children = old.flat_map(|old| &old.children);
        for child in children.filter(|child| child.initial.is_none() && child.routing.is_none()) {
            draft.baselines.insert(child.name.clone(), child.spec);
            draft.events.push(Event::InitialReplicasMissing {
                child: child.name.clone(),
                replicas: child.spec,
            });
        }
    }

    /// Creates the missing target children with 0 replicas, and returns whether all exist already.
    ///
    /// Nothing is drained until then, so a rejected create costs no capacity.
    fn complete_target(&self, draft: &mut Draft) -> bool {
        let found = &self.revisions.target;
        let missing = self.slice.roles.iter();
        let missing = missing.filter(|target| !found.contains_key(&target.role));
        draft.acts.extend(missing.map(|target| Act::Create {
            role: target.role.clone(),
            starting: 0,
            intended: target.replicas,
        }));
        if found.is_empty() && !draft.acts.is_empty() {
            draft.events.push(Event::Started);
        }
        draft.acts.is_empty() && !found.values().any(|child| child.is_terminating)
    }

    /// Syncs the sub-role labels, and returns whether they all match the recorded counts. Until
    /// they do, readiness per sub-role is not reliable enough to plan a step.
    fn settle_divisions(&self, roles: &[PlanRole<'_>], draft: &mut Draft) -> bool {
        let old = self.revisions.old.iter().flat_map(|old| &old.by_role);
        let old = old.map(|(_, child)| (child, None, None));
        let target = self.revisions.target.iter().map(|(role, child)| {
            let baseline = counts(roles, role, roles.iter().map(|planned| planned.desired));
            let is_divided = !baseline.is_empty();
            (child, self.membership(role), is_divided.then_some(baseline))
        });
        let mut is_settled = true;
        for (child, membership, baseline) in old.chain(target) {
            let ask = Ask {
                membership,
                baseline,
                ..Ask::default()
            };
            match route(child, &ask, true) {
                Routed::Undivided | Routed::Settled => continue,
                Routed::Waits(Some(act)) => draft.acts.push(act),
                Routed::Waits(None) => draft.blocked(&format!(
                    "waiting for {} to reach its replica count",
                    child.name
                )),
                Routed::Faulty(fault) => draft.faults.push(fault),
            }
            is_settled = false;
        }
        is_settled
    }

    /// Returns the desired sub-role counts, or `None` for a removed role.
    fn membership(&self, role: &str) -> Option<Counts> {
        let mut roles = self.slice.roles.iter();
        roles
            .find(|target| *target.role == *role)
            .map(RoleTarget::counts)
    }

    /// Keeps the target's baselines at the desired replicas. If another update interrupts the
    /// rollout, they are the only record of this revision's full size.
    fn follow_targets(&self, roles: &[PlanRole<'_>], draft: &mut Draft) {
        let children = self.revisions.target.iter();
        for (role, child) in children.filter(|(_, child)| child.routing.is_none()) {
            let of_role = roles.iter().filter(|planned| planned.key.role == **role);
            let wanted = of_role.map(|planned| planned.desired).sum();
            if child.initial != Some(wanted) {
                draft.baselines.insert(child.name.clone(), wanted);
            }
        }
    }

    /// Builds the planner's input. Returns `None` while any child's readiness is unknown.
    fn rollout(&self, roles: &[PlanRole<'_>]) -> Option<Rollout> {
        let planned = roles.iter().map(PlanRole::planned);
        let share = |old: &Old<'_>| roles.iter().map(|role| role.share(&old.by_role)).collect();
        Some(Rollout {
            policy: self.slice.policy,
            roles: planned.collect::<Option<_>>()?,
            old: self
                .revisions
                .old
                .iter()
                .map(share)
                .collect::<Option<_>>()?,
        })
    }

    /// Drains the old revision, then resizes the target. With sub-roles the target comes first,
    /// because their drain takes several reconciles.
    fn apply(&self, step: &Step, roles: &[PlanRole<'_>], draft: &mut Draft) {
        let active = step.active.and_then(|index| self.revisions.old.get(index));
        let grow =
            |draft: &mut Draft| self.resize(roles, &self.revisions.target, &step.target, draft);
        let has_sub_roles = roles.iter().any(|role| role.key.sub_role.is_some());
        let grown = has_sub_roles.then(|| grow(draft));
        let drained = active.map(|old| self.resize(roles, &old.by_role, &step.old, draft));
        let grown = grown.unwrap_or_else(|| grow(draft));
        draft.events.extend(match (step.kind, active) {
            (Kind::Bootstrap, _) => Some(Event::BootstrapSurge { roles: grown }),
            (Kind::Fallback, Some(old)) => Some(Event::AvailabilityFallback {
                revision: old.revision.clone(),
                roles: drained.unwrap_or_default(),
            }),
            (Kind::Ordinary | Kind::Release | Kind::Fallback | Kind::GrowOnly, _) => None,
        });
    }

    /// Scales the children of a revision to `next`, and returns the roles that change.
    fn resize(
        &self,
        roles: &[PlanRole<'_>],
        by_role: &ByRole<'_>,
        next: &[u64],
        draft: &mut Draft,
    ) -> Vec<String> {
        let mut keys = Vec::new();
        let mut divided = BTreeSet::new();
        for (planned, count) in roles.iter().zip(next) {
            let LeafKey { role, sub_role } = &planned.key;
            let child = by_role.get(role);
            let Some(child) = child.filter(|child| child.spec_of(sub_role.as_ref()) != *count)
            else {
                continue;
            };
            keys.push(planned.key.to_string());
            if sub_role.is_none() {
                draft.scale(child, *count);
            } else if divided.insert(role) {
                let next = counts(roles, role, next.iter().copied());
                draft.acts.extend(self.divide(child, next));
            }
        }
        keys
    }

    /// Changes all sub-role counts of a child in one action.
    fn divide(&self, child: &Child, counts: Counts) -> Option<Act> {
        let ask = Ask {
            target: Some(counts),
            ..Ask::default()
        };
        match route(child, &ask, true) {
            Routed::Waits(act) => act,
            Routed::Undivided | Routed::Settled | Routed::Faulty(_) => None,
        }
    }

    /// Describes the target's unready roles as `role: ready/replicas`.
    fn waited_for(&self, roles: &[PlanRole<'_>], rollout: &Rollout) -> String {
        let waiting = roles.iter().zip(&rollout.roles);
        let waiting = waiting.filter(|(_, planned)| planned.target.committed < planned.target.spec);
        let waiting = waiting.map(|(role, planned)| {
            let Groups {
                spec, committed, ..
            } = planned.target;
            format!("{}: {committed}/{spec}", role.key)
        });
        let waiting: Vec<String> = waiting.collect();
        if waiting.is_empty() {
            "no role can be scaled safely yet".to_owned()
        } else {
            waiting.join(", ")
        }
    }

    /// Deletes drained revisions.
    fn clean_up(&self, is_complete: bool, draft: &mut Draft) {
        let (drained, alive): (Vec<&Old<'_>>, Vec<&Old<'_>>) =
            self.revisions.old.iter().partition(|old| old.is_drained());
        // Only an old child shows that a rollout is in progress, so one revision stays until the
        // target is ready.
        let kept = usize::from(alive.is_empty() && !is_complete);
        let obsolete = drained.into_iter().skip(kept);
        let children = obsolete.flat_map(|old| &old.children);
        draft.acts.extend(children.map(|child| Act::Delete {
            child: child.name.clone(),
        }));
    }
}

/// Extracts the sub-role counts of `role` from values that are indexed like `roles`.
pub(super) fn counts(
    roles: &[PlanRole<'_>],
    role: &str,
    numbers: impl Iterator<Item = u64>,
) -> Counts {
    let numbers = roles.iter().zip(numbers);
    let of_role = numbers.filter(|(planned, _)| *planned.key.role == *role);
    let counts =
        of_role.filter_map(|(planned, number)| Some((planned.key.sub_role.clone()?, number)));
    counts.collect()
}
