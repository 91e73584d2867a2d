//! Moves one child towards its desired sub-role counts, one step per reconcile.
//!
//! A scale-down cannot name the groups to remove. It is therefore recorded as a *plan* first. Then
//! the groups that will remain are relabeled (Ordinal) or the surplus leaders get a low deletion
//! cost (Hash), and only then `spec.replicas` drops. The plan survives a controller restart.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::assignment::assign;
use super::{Counts, CountsError, RoutedGroup, Routing, fit};

/// The desired sub-role state of a child.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ask {
    /// The counts in the spec. Empty if the role has no sub-roles; `None` for an old revision.
    pub membership: Option<Counts>,
    /// The counts to scale this child to.
    pub target: Option<Counts>,
    /// The full size to record for each sub-role.
    pub baseline: Option<Counts>,
    /// No other revision serves, so a shrinking sub-role keeps a ready group where possible.
    pub is_only_revision: bool,
}

/// The result of one sync step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Synced {
    /// The child neither has nor needs sub-roles.
    Undivided,
    /// The recorded counts, the labels and `spec.replicas` agree.
    Settled,
    /// The sync is in progress.
    Waits(Move),
}

/// The writes of one reconcile. Empty while waiting for the leader workload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Move {
    /// New labels by group key; `None` removes the label.
    pub relabelled: BTreeMap<u64, Option<Arc<str>>>,
    /// Hash groups to mark for removal (`true`) or to unmark.
    pub marks: BTreeMap<u64, bool>,
    /// The patch of the child.
    pub write: Option<Write>,
}

/// The state of a child after its patch. An annotation that is `None` is removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// `spec.replicas`.
    pub replicas: u64,
    /// Annotation `initial-replicas`, the sum of the baseline.
    pub initial: Option<u64>,
    /// Annotation `subrole-replicas`.
    pub issued: Option<Counts>,
    /// Annotation `initial-subrole-replicas`.
    pub baseline: Option<Counts>,
    /// Annotation `subrole-plan`.
    pub plan: Option<Counts>,
    /// The ready floor in that annotation.
    pub ready_floor: Option<Counts>,
}

impl From<Write> for Synced {
    fn from(write: Write) -> Self {
        Self::Waits(Move {
            write: Some(write),
            ..Move::default()
        })
    }
}

/// Returns the next step. A recorded plan is finished before a new request is considered, so that a
/// fluctuating autoscaler cannot keep groups moving back and forth.
///
/// # Errors
/// Fails if the recorded counts do not add up to `spec.replicas`.
pub fn sync(routing: &Routing, ask: &Ask) -> Result<Synced, CountsError> {
    let is_asked = ask.membership.as_ref().is_some_and(|of| !of.is_empty());
    let is_divided =
        routing.issued.is_some() || routing.baseline.is_some() || routing.plan.is_some();
    if !is_asked && !is_divided {
        return Ok(Synced::Undivided);
    }
    let is_sum = |issued: &Counts| issued.sum() == routing.spec;
    if !routing.issued.as_ref().is_none_or(is_sum) {
        return Err(CountsError::WrongSum);
    }
    if let Some(plan) = &routing.plan {
        return Ok(converge(routing, plan));
    }
    if ask.membership.as_ref().is_some_and(Counts::is_empty) {
        let plan = Some(Counts::undivided(routing.spec));
        return Ok(Write {
            plan,
            ready_floor: routing.is_hash.then(Counts::default),
            ..held(routing)
        }
        .into());
    }
    let completed = completed(routing, ask)?;
    if completed != held(routing) {
        return Ok(completed.into());
    }
    let issued = completed.issued.clone().unwrap_or_default();
    match converge(routing, &issued) {
        Synced::Settled => Ok(retarget(routing, &issued, ask)),
        waits => Ok(waits),
    }
}

/// Returns the patch that changes nothing.
fn held(routing: &Routing) -> Write {
    Write {
        replicas: routing.spec,
        initial: routing.initial,
        issued: routing.issued.clone(),
        baseline: routing.baseline.clone(),
        plan: routing.plan.clone(),
        ready_floor: routing.ready_floor.clone(),
    }
}

/// Fills in missing annotations and lists new sub-roles with 0 replicas.
fn completed(routing: &Routing, ask: &Ask) -> Result<Write, CountsError> {
    let members = ask.membership.clone().unwrap_or_default();
    let known = if members.is_empty() {
        routing.baseline.clone().unwrap_or_default()
    } else {
        members.clone()
    };
    let issued = match &routing.issued {
        Some(issued) => issued.clone(),
        None => fit(&known, routing.spec),
    };
    if issued.sum() != routing.spec {
        return Err(CountsError::WrongSum);
    }
    let baseline = match ask.baseline.as_ref().or(routing.baseline.as_ref()) {
        Some(baseline) => baseline.clone(),
        None => {
            let of = if routing.issued.is_some() {
                &issued
            } else {
                &known
            };
            fit(of, routing.initial.unwrap_or_default().max(routing.spec))
        }
    };
    let baseline = baseline.with_names_of(&members);
    Ok(Write {
        initial: Some(baseline.sum()),
        issued: Some(issued.with_names_of(&members)),
        baseline: Some(baseline),
        ..held(routing)
    })
}

/// Starts a change of counts. Growth is written directly; a scale-down is recorded as a plan.
fn retarget(routing: &Routing, issued: &Counts, ask: &Ask) -> Synced {
    let Some(target) = &ask.target else {
        return Synced::Settled;
    };
    let target = issued.map(|name, _| target.get(name));
    if target == *issued {
        return Synced::Settled;
    }
    if !target.is_below(issued) {
        return issue(routing, &target).into();
    }
    let floor = routing.floor_at(&target);
    let ready_floor = if routing.is_hash {
        Some(floor)
    } else if routing.healthy_candidates(&target) == routing.retained(&target) {
        // Any assignment of healthy groups meets the floor.
        None
    } else {
        Some(floor.map(|name, floor| {
            let keeps_one =
                ask.is_only_revision && target.get(name) > 0 && routing.ready(name).1 > 0;
            floor.max(keeps_one.into())
        }))
    };
    Write {
        plan: Some(target),
        ready_floor,
        ..held(routing)
    }
    .into()
}

fn issue(routing: &Routing, counts: &Counts) -> Write {
    Write {
        replicas: counts.sum(),
        issued: Some(counts.clone()),
        ..held(routing)
    }
}

impl Write {
    fn without_plan(self) -> Self {
        Self {
            plan: None,
            ready_floor: None,
            ..self
        }
    }
}

/// Takes one step towards `counts`: those of the plan if there is one, else the current ones.
fn converge(routing: &Routing, counts: &Counts) -> Synced {
    if counts.ends_division() {
        return remove_sub_roles(routing);
    }
    let assigned = assign(
        routing,
        counts,
        &routing.ready_floor.clone().unwrap_or_default(),
    );
    let retained = routing.retained(counts);
    let desired = |key: u64, group: &RoutedGroup| match assigned.get(&key) {
        Some(name) => Some(name.clone()),
        None if routing.is_hash || key < retained => group.sub_role.clone(),
        None => None,
    };

    // Readiness may depend on the label, so missing and mixed labels never wait.
    let mut repairs = relabel(routing, desired);
    repairs.retain(|key, _| {
        routing
            .groups
            .get(key)
            .is_some_and(|group| !group.is_coherent || group.sub_role.is_none())
    });
    if !repairs.is_empty() {
        return waits(repairs);
    }

    // A child without groups may never get a leader workload, for example if it is invalid.
    let is_observed = routing.is_observed || routing.groups.is_empty();
    let is_pending = routing.issued.as_ref() != Some(counts);
    let has_surplus = routing.candidates(counts).count() > assigned.len();
    if !is_observed || (has_surplus && !is_pending) {
        return Synced::Waits(Move::default());
    }
    if is_pending && is_outdated(routing, counts) {
        return held(routing).without_plan().into();
    }

    // Move one group at a time. Groups that leave keep their label until the last move.
    let mut changes = relabel(routing, desired);
    let moves: Vec<u64> = changes
        .iter()
        .filter(|(_, to)| to.is_some())
        .map(|(key, _)| *key)
        .collect();
    if let [first, _, ..] = moves.as_slice() {
        changes.retain(|key, _| key == first);
    }
    if !changes.is_empty() {
        return waits(changes);
    }

    let marks: BTreeMap<u64, bool> = routing
        .candidates(counts)
        .map(|(key, _)| (key, !assigned.contains_key(&key)))
        .filter(|(key, is_surplus)| routing.marked.contains(key) != *is_surplus)
        .collect();
    if !marks.is_empty() {
        Synced::Waits(Move {
            marks,
            ..Move::default()
        })
    } else if routing.plan.is_none() {
        Synced::Settled
    } else if routing.is_hash && is_pending {
        // The ReplicaSet may remove unmarked leaders. Keep the plan, whose floor guides the repair.
        issue(routing, counts).into()
    } else {
        issue(routing, counts).without_plan().into()
    }
}

/// Returns whether groups that the plan relies on have failed. Such a plan is dropped and decided
/// again, because they may never recover.
fn is_outdated(routing: &Routing, counts: &Counts) -> bool {
    let required = match &routing.ready_floor {
        None => routing.retained(counts),
        Some(floor) if routing.is_hash => floor.sum(),
        // An Ordinal plan has a floor only if it already accepted unhealthy groups.
        Some(_) => 0,
    };
    routing.healthy_candidates(counts) < required
}

/// Removes the labels, and then the annotations.
fn remove_sub_roles(routing: &Routing) -> Synced {
    let relabelled = relabel(routing, |_, _| None);
    if !relabelled.is_empty() {
        return waits(relabelled);
    }
    Synced::Waits(Move {
        relabelled,
        marks: routing.marked.iter().map(|key| (*key, false)).collect(),
        write: routing.marked.is_empty().then(|| Write {
            issued: None,
            baseline: None,
            ..held(routing).without_plan()
        }),
    })
}

/// Lists the groups whose pods lack the `desired` label. A terminating group can only lose its
/// label, so that it gets no new traffic.
fn relabel(
    routing: &Routing,
    desired: impl Fn(u64, &RoutedGroup) -> Option<Arc<str>>,
) -> BTreeMap<u64, Option<Arc<str>>> {
    let changes = routing.groups.iter().filter_map(|(key, group)| {
        let to = desired(*key, group);
        let differs = !group.is_coherent || group.sub_role != to;
        (differs && (!group.is_ending || to.is_none())).then_some((*key, to))
    });
    changes.collect()
}

fn waits(relabelled: BTreeMap<u64, Option<Arc<str>>>) -> Synced {
    Synced::Waits(Move {
        relabelled,
        ..Move::default()
    })
}

#[cfg(test)]
mod tests;
