//! Starts the holds of groups that a rollout replaces, or whose leader someone else has deleted.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{ds_label, label};

use crate::controllers::leaderworkerset::builder::LwsPlanBuilder;
use crate::controllers::leaderworkerset::context::LwsContext;
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::controllers::leaderworkerset::snapshot::holds::vacancies;
use crate::controllers::node_hold::{Departure, NewHold, has_surge, is_live};
use crate::controllers::stored_revisions::{by_key, restore};
use crate::model::{FOREGROUND_FINALIZER, Lws, Pod, state};
use crate::revision::ds_hash;

/// How far the clock of the API server may be ahead of the manager's.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_secs(5);

/// The holds to start or complete, in the order of their writes.
#[derive(Default)]
#[must_use]
pub(crate) struct HoldStart<'a> {
    holds: Vec<NewHold<'a>>,
}

impl HoldStart<'_> {
    /// Appends the writes of each hold as a batch of its own.
    pub fn emit(self, builder: &mut LwsPlanBuilder<'_>) {
        for hold in self.holds {
            // The record changes the resourceVersion, so a later check of the spec would fail.
            builder.require_current_spec();
            for step in hold.steps(builder.new_batch()) {
                builder.push(step);
            }
        }
    }
}

/// Decides the holds for the groups of `leaders`, which the next write removes.
pub(crate) fn before_removal<'a>(
    context: &LwsContext<'a>,
    leaders: &[&'a Pod],
    now: Timestamp,
) -> HoldStart<'a> {
    let leaders: Vec<_> = leaders.iter().map(|leader| (*leader, now)).collect();
    decide(context, &leaders)
}

/// Decides the holds for groups that have started to terminate without a hold. A user may
/// have deleted the leader, or a Deployment may have chosen another group than expected.
pub(crate) fn after_deletion<'a>(context: &LwsContext<'a>, now: Timestamp) -> HoldStart<'a> {
    let snapshot = context.snapshot;
    let Some(period) = snapshot.holds.state.period else {
        return HoldStart::default();
    };
    let recent = -CLOCK_SKEW..SignedDuration::try_from(period / 2).unwrap_or_default();
    let mut leaders = Vec::new();
    for leader in &snapshot.leaders {
        // The group controller deletes in the foreground, and has decided about the hold itself.
        if leader.meta.has_finalizer(FOREGROUND_FINALIZER) || is_recorded(snapshot, leader) {
            continue;
        }
        // A hold that has expired, or has given up on a lingering leader, must not start again.
        if let Some(deleted) = deletion_time(leader)
            && recent.contains(&now.duration_since(deleted))
            && leader.meta.deletion_timestamp > Some(now)
            && !leader.has_stopped()
        {
            leaders.push((&**leader, deleted));
        }
    }
    decide(context, &leaders)
}

/// Returns when a pod was deleted, assuming that it got its usual grace period.
fn deletion_time(pod: &Pod) -> Option<Timestamp> {
    let grace_period = SignedDuration::from_secs(pod.grace_period_seconds.into());
    pod.meta.deletion_timestamp?.checked_sub(grace_period).ok()
}

/// Returns whether this set or another revision has a hold for the group of `leader`.
pub(crate) fn is_recorded(snapshot: &LwsSnapshot, leader: &Pod) -> bool {
    has_hold(&snapshot.lws, leader)
        || snapshot
            .holds
            .other_revisions
            .iter()
            .any(|other| has_hold(&other.lws, leader))
}

fn has_hold(lws: &Lws, leader: &Pod) -> bool {
    lws.status.node_holds.contains_key(leader.meta.uid.as_str())
}

/// Decides on a hold for each leader whose group has a successor, starting at the given time.
fn decide<'a>(context: &LwsContext<'a>, leaders: &[(&'a Pod, Timestamp)]) -> HoldStart<'a> {
    let snapshot = context.snapshot;
    if leaders.is_empty() || snapshot.holds.state.period.is_none() {
        return HoldStart::default();
    }
    let mut holds = Vec::new();
    let mut own = Holder::own(context, leaders);
    let mut target = Holder::target_revision(snapshot, leaders);
    for &(leader, since) in leaders {
        let holder = if own.has_vacancy_for(context, leader) {
            &mut own
        } else {
            match &mut target {
                Some(target) if target.vacancies > 0 || has_hold(target.lws, leader) => target,
                _ => continue,
            }
        };
        let Some(members) = whole_group(snapshot, leader) else {
            continue;
        };
        let revision = leader.meta.label(label::REVISION);
        let Some(Ok(spec)) = by_key(&snapshot.revisions, &snapshot.lws.meta.uid, revision)
            .map(|revision| restore(&snapshot.lws, revision))
        else {
            continue;
        };
        let departure = Departure {
            lws: &snapshot.lws,
            spec: &spec,
            leader,
            members,
            vacant_nodes: Vec::new(),
            unusable_nodes: snapshot.holds.state.unusable_nodes.clone(),
            since,
        };
        let Some(hold) = NewHold::decide(holder.lws, holder.placeholders, &departure) else {
            continue;
        };
        if !has_hold(holder.lws, leader) {
            let Some(room) = holder.room.checked_sub(hold.size()) else {
                continue;
            };
            holder.room = room;
            holder.vacancies = holder.vacancies.saturating_sub(1);
        }
        holds.push(hold);
    }
    HoldStart { holds }
}

/// Returns the pods of a group if all are scheduled, and it is neither evicted nor exhausted.
fn whole_group<'a>(snapshot: &'a LwsSnapshot, leader: &'a Pod) -> Option<Vec<&'a Pod>> {
    let workers = snapshot.holds.workers.get(&leader.meta.uid)?;
    let mut members = vec![leader];
    members.extend(workers.iter().map(Arc::as_ref));
    let is_whole = u32::try_from(members.len()).ok() == leader.group_size()
        && members
            .iter()
            .all(|pod| pod.is_bound() && !pod.conditions.is_disrupted());
    if !is_whole || leader.is_exhausted() {
        return None;
    }
    Some(members)
}

fn is_among(leaving: &[(&Pod, Timestamp)], leader: &Pod) -> bool {
    leaving
        .iter()
        .any(|(other, _)| other.meta.uid == leader.meta.uid)
}

/// A LeaderWorkerSet that can create successors.
struct Holder<'a> {
    lws: &'a Lws,
    placeholders: &'a [Arc<Pod>],
    /// The number of groups that it has yet to place, and for which it holds no nodes.
    vacancies: usize,
    /// See [`NewHold::room`].
    room: usize,
}

impl<'a> Holder<'a> {
    /// Describes the reconciled set as it is once the `leaving` groups are gone.
    fn own(context: &LwsContext<'a>, leaving: &[(&Pod, Timestamp)]) -> Self {
        let (snapshot, lws) = (context.snapshot, &*context.snapshot.lws);
        let placed = snapshot.leaders.iter().filter(|leader| {
            !is_among(leaving, leader) && !snapshot.holds.unplaced.contains(&leader.meta.uid)
        });
        let replicas = usize::try_from(context.limits.desired_replicas).unwrap_or_default();
        Self {
            lws,
            placeholders: &snapshot.holds.placeholders,
            vacancies: vacancies(lws, replicas, placed),
            room: NewHold::room(lws),
        }
    }

    /// Returns whether the reconciled set itself replaces the group of `leader`.
    fn has_vacancy_for(&self, context: &LwsContext<'_>, leader: &Pod) -> bool {
        match self.lws.spec.group_identity() {
            GroupIdentity::Ordinal => leader
                .meta
                .group_index()
                .is_some_and(|index| index < context.limits.desired_replicas),
            GroupIdentity::Hash => has_hold(self.lws, leader) || self.vacancies > 0,
        }
    }

    /// Finds the set to which a DisaggregatedSet moves the groups of this one.
    fn target_revision(snapshot: &'a LwsSnapshot, leaving: &[(&Pod, Timestamp)]) -> Option<Self> {
        let (ds, others) = (snapshot.holds.ds.as_ref()?, &snapshot.holds.other_revisions);
        let has_hash = |child: &Lws, hash: &str| {
            let meta = &child.meta;
            state::content_hash(meta).unwrap_or(meta.label(ds_label::REVISION)) == hash
        };
        let mut hash = ds_hash::hash(&ds.spec.roles);
        // A request for ComputeDomains that has no effect is not part of the target.
        if state::compute_domain::is_per_slice(&ds.meta)
            && !has_hash(&snapshot.lws, &hash)
            && !others.iter().any(|other| has_hash(&other.lws, &hash))
        {
            hash = ds_hash::hash(&ds.without_slice_domains().spec.roles);
        }
        let target = others.iter().find(|other| has_hash(&other.lws, &hash))?;
        // A surge group that has found room needs no nodes, and the next one need not wait for any.
        // So only the groups by which the role falls short of its size count.
        let mut vacancies = target.vacancies;
        if has_surge(&target.lws) && !target.has_unschedulable_pod {
            let staying = snapshot
                .leaders
                .iter()
                .filter(|leader| is_live(leader) && !is_among(leaving, leader));
            vacancies = vacancies.saturating_sub(staying.count());
        }
        Some(Self {
            lws: &target.lws,
            placeholders: &target.placeholders,
            vacancies,
            room: NewHold::room(&target.lws),
        })
    }
}
