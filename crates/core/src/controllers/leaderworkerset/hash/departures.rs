//! Predicts which groups a Deployment removes next, so that their nodes can be held first.
//!
//! A Deployment takes its next step by itself, as soon as a new leader is available, and a
//! ReplicaSet chooses the leader. Under `holdNodesSeconds`, the controller therefore delays that
//! step through `minReadySeconds`, and settles the choice with a pod deletion cost.

use jiff::{SignedDuration, Timestamp};
use lws_api::names::{annotation, label};

use crate::controllers::hash_leaders::LeaderState;
use crate::controllers::leaderworkerset::builder::LwsPlanBuilder;
use crate::controllers::leaderworkerset::context::LwsContext;
use crate::controllers::leaderworkerset::holds::start::{self, HoldStart};
use crate::controllers::node_hold::has_surge;
use crate::model::{GroupView, Kind, Phase, Pod};
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{Intent, OnError, Reason, Step};

/// The seconds added to `minReadySeconds` while no old group may go. If no manager runs, the
/// rollout continues after that time.
const WAIT_SECONDS: i32 = 120;
/// The seconds added while old groups may go. They give the controller time to react if another
/// new group becomes available just then.
const REACTION_SECONDS: i32 = 2;
/// The time for which a group counts as newly available.
const NEWLY_AVAILABLE: SignedDuration = SignedDuration::from_secs(10);

/// The groups that the Deployment removes once it has the desired spec.
#[derive(Default)]
pub(super) struct HashDepartures<'a> {
    leaders: Vec<&'a Pod>,
    /// Those `leaders` that the ReplicaSet could not tell from a leader that stays.
    tied: Vec<&'a Pod>,
    /// Whether the Deployment removes them without another write, because a new group has just
    /// become available.
    is_imminent: bool,
    /// The seconds to add to `minReadySeconds` of the Deployment.
    pub delay_seconds: i32,
}

/// The decision of one reconcile about the [`HashDepartures`].
#[must_use]
pub(super) enum DepartureVerdict<'a> {
    /// The Deployment is not about to remove a group.
    Wait,
    /// Settle the choice of the ReplicaSet, and hold the nodes of the groups that go.
    Prepare {
        /// The leaders whose deletion cost is lowered.
        tied: Vec<&'a Pod>,
        holds: HoldStart<'a>,
    },
}

impl<'a> HashDepartures<'a> {
    /// Decides which groups go next. `floor` is the number of groups that must stay available, or
    /// `None` without a rollout.
    pub fn decide(context: &LwsContext<'a>, floor: Option<u32>, now: Timestamp) -> Self {
        let snapshot = context.snapshot;
        if snapshot.holds.state.period.is_none() {
            return Self::default();
        }
        let count = |groups: u32| usize::try_from(groups).unwrap_or(usize::MAX);
        let live = snapshot
            .leaders
            .iter()
            .map(|leader| &**leader)
            .filter(|leader| LeaderState::from_pod(leader).is_live());
        let Some(floor) = floor else {
            // This is a scale-down, which a DisaggregatedSet uses for the steps of its rollouts.
            let live: Vec<_> = live.collect();
            let surplus = live
                .len()
                .saturating_sub(count(context.limits.desired_replicas));
            if snapshot.holds.other_revisions.is_empty() {
                return Self::default();
            }
            return Self::first(context, live, surplus);
        };
        let (new, old): (Vec<_>, Vec<_>) =
            live.partition(|leader| leader.meta.label(label::REVISION) == context.revision.key);
        // Without `maxUnavailable`, an old group goes only once its replacement runs elsewhere.
        let is_surge_only = has_surge(context.lws) && floor >= context.limits.desired_replicas;
        if old.is_empty() || is_surge_only {
            return Self::default();
        }
        let availability = &snapshot.availability;
        let available: Vec<_> = new
            .into_iter()
            .filter(|leader| GroupView::of_leader(leader).is_ready_in_deployment())
            .filter(|leader| !availability.is_waiting(leader, now))
            .map(|leader| {
                availability
                    .available_at(leader)
                    .or(leader.ready_transition)
            })
            .collect();
        let removable = (old.len() + available.len()).saturating_sub(count(floor));
        Self {
            is_imminent: available
                .iter()
                .flatten()
                .any(|since| now.duration_since(*since) < NEWLY_AVAILABLE),
            delay_seconds: if removable > 0 {
                REACTION_SECONDS
            } else {
                WAIT_SECONDS
            },
            ..Self::first(context, old, removable)
        }
    }

    /// Selects the first `count` of `leaders` in the order in which Kubernetes deletes them.
    fn first(context: &LwsContext<'_>, mut leaders: Vec<&'a Pod>, count: usize) -> Self {
        let order = |leader: &Pod| {
            let owner = leader.meta.controller_ref.as_ref();
            let replica_set =
                owner.and_then(|owner| context.snapshot.holds.replica_sets.get(&owner.uid));
            (
                leader.ready,
                replica_set.copied(),
                leader.is_bound(),
                leader.phase == Phase::Running,
                deletion_cost(leader),
            )
        };
        leaders.sort_by_key(|leader| order(leader));
        let first_to_stay = leaders.get(count).map(|leader| order(leader));
        leaders.truncate(count);
        let tied = leaders
            .iter()
            .copied()
            .filter(|leader| Some(order(leader)) == first_to_stay)
            .collect();
        Self {
            leaders,
            tied,
            ..Self::default()
        }
    }

    /// Decides what to prepare now. `is_written` says whether the Deployment is written next, which
    /// depends on `delay_seconds` and so is not known to [`decide`](Self::decide).
    pub fn assess(
        self,
        context: &LwsContext<'a>,
        is_written: bool,
        now: Timestamp,
    ) -> DepartureVerdict<'a> {
        if !is_written && !self.is_imminent {
            return DepartureVerdict::Wait;
        }
        // Only a write of the Deployment is a reason to try a refused placeholder again.
        let leaders: Vec<_> = self
            .leaders
            .iter()
            .copied()
            .filter(|leader| is_written || !start::is_recorded(context.snapshot, leader))
            .collect();
        DepartureVerdict::Prepare {
            tied: self.tied,
            holds: start::before_removal(context, &leaders, now),
        }
    }
}

impl DepartureVerdict<'_> {
    /// Appends the patches of the deletion costs, and then the holds.
    pub fn emit(self, builder: &mut LwsPlanBuilder<'_>) {
        let Self::Prepare { tied, holds } = self else {
            return;
        };
        for leader in tied {
            let cost = deletion_cost(leader).saturating_sub(1).to_string();
            let body = MetadataPatch::annotation(annotation::POD_DELETION_COST, Some(cost)).body();
            let intent = Intent::patch_unchanged(Kind::Pod, &leader.meta, body);
            builder.push(Step::new(Reason::NodesHeld, intent).on_error(OnError::Tolerate));
        }
        holds.emit(builder);
    }
}

fn deletion_cost(leader: &Pod) -> i32 {
    let cost = leader.meta.annotation(annotation::POD_DELETION_COST);
    cost.parse().unwrap_or_default()
}
