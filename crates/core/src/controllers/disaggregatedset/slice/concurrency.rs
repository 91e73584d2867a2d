//! Decides which slices may continue their rollout, and which must wait.
//!
//! At most `maxConcurrentSliceUpdates` slices are updating at a time. A slice is updating from the
//! creation of its new LeaderWorkerSets until only the new revision is left and serves. Without
//! that field, only the last serving slice waits, and only if its update could stop it. A pause or a
//! missed deadline also stops slices that are already updating.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::zip;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::disaggregatedset::DisaggregatedSetSpec;

use super::revisions::Revisions;
use super::running;
use super::state::{Slice, SliceStop};
use super::units;
use crate::model::{IntOrPercent, Round, is_rollback};

/// The settings and the state that can stop the rollout of a slice. With the default value, no
/// slice is stopped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SlicePacing {
    /// Whether the user has paused the rollout.
    pub is_paused: bool,
    /// Whether the new revision is failing, lacks capacity or has missed its progress deadline.
    pub awaits_target: bool,
    /// Whether the rollout must not start until a surge eviction (replacing a group before evicting
    /// it) has ended.
    pub awaits_surge_eviction: bool,
    /// `maxConcurrentSliceUpdates`, in slices; `None` if there is no limit.
    pub max_updating: Option<usize>,
    /// Whether the set has several slices and no `maxConcurrentSliceUpdates`.
    pub keeps_one_serving: bool,
    /// Whether a dry run of the new revision has failed, so that no further slice starts to update.
    pub is_rejected: bool,
}

impl SlicePacing {
    /// Reads `maxConcurrentSliceUpdates` from `spec`. A limit that is malformed or rounds down to 0
    /// counts as 1.
    pub fn from_spec(spec: &DisaggregatedSetSpec) -> Self {
        let slices = u32::try_from(spec.slices()).unwrap_or_default();
        let max_updating = spec.max_concurrent_slice_updates.as_ref().map(|value| {
            let limit = IntOrPercent::resolve(value, slices, Round::Down).unwrap_or_default();
            usize::try_from(limit.max(1)).unwrap_or(usize::MAX)
        });
        Self {
            max_updating,
            keeps_one_serving: max_updating.is_none() && slices > 1,
            ..Self::default()
        }
    }
}

/// Which slices must stop or delay their rollout. Slices are identified by their index in the
/// input.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SliceConcurrency {
    /// The slices whose rollout is stopped, each with the reason.
    pub stops: BTreeMap<usize, SliceStop>,
    /// The slices that wait for other slices to finish updating, in the order in which they will
    /// start.
    pub queue: Vec<usize>,
    /// The slice and old revision whose LeaderWorkerSets are copied into a slice that lacks some,
    /// for example one added during a pause.
    pub copy_source: Option<(usize, Arc<str>)>,
}

impl SliceConcurrency {
    /// Decides which of `slices` must stop or delay their rollout. Ignores their `stop` field.
    pub fn decide(slices: &[Slice], pacing: SlicePacing) -> Self {
        if pacing == SlicePacing::default() {
            return Self::default();
        }
        let first_created = first_created(slices);
        let all_progress: Vec<SliceProgress> = slices
            .iter()
            .map(|slice| SliceProgress::new(slice, &first_created))
            .collect();
        let copy_source = copy_source(slices, &all_progress, &first_created);
        let queue = if pacing.is_paused || pacing.awaits_surge_eviction {
            Vec::new()
        } else {
            queue(&all_progress, pacing)
        };

        let serves_anywhere = all_progress.iter().any(|slice| slice.target_serves);
        let mut stops = BTreeMap::new();
        for (index, slice) in all_progress.iter().enumerate() {
            if slice.has_nothing_to_replace() || (slice.is_empty() && copy_source.is_none()) {
                continue;
            }
            let stop = if pacing.is_paused {
                SliceStop::Paused
            } else if pacing.awaits_surge_eviction
                || queue.contains(&index)
                || (pacing.awaits_target && slice.is_empty())
            {
                SliceStop::AwaitingOtherSlices
            } else if pacing.awaits_target && slice.may_be_broken(serves_anywhere) {
                SliceStop::AwaitingTarget
            } else {
                continue;
            };
            stops.insert(index, stop);
        }
        Self {
            stops,
            queue,
            copy_source,
        }
    }
}

/// The progress of one slice in the rollout.
struct SliceProgress {
    target_children: TargetChildren,
    target_groups: TargetGroups,
    /// Whether the new revision has a ready group of every role in this slice.
    target_serves: bool,
    old_revisions: usize,
    has_old_groups: bool,
    /// Whether the user has returned to a revision that is older than all others in the slice.
    is_rollback: bool,
    /// Whether `maxUnavailable` lets the update stop all groups of a role.
    may_go_down: bool,
    /// The revisions that serve; `None` while that is unknown.
    serving: Option<BTreeSet<Arc<str>>>,
}

/// For how many roles a slice has a LeaderWorkerSet of the new revision.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TargetChildren {
    NoRole,
    SomeRoles,
    AllRoles,
}

impl TargetChildren {
    fn of(slice: &Slice, revisions: &Revisions<'_>) -> Self {
        let mut roles = slice.roles.iter();
        if revisions.target.is_empty() {
            Self::NoRole
        } else if roles.all(|role| revisions.target.contains_key(&role.role)) {
            Self::AllRoles
        } else {
            Self::SomeRoles
        }
    }
}

/// The state of the new revision's groups in one slice.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TargetGroups {
    /// All new groups are available, or the new revision has no LeaderWorkerSet yet.
    Available,
    /// The new revision has yet to show that it works: a group is not available, or the revision
    /// was scaled to 0 before its rollout finished.
    Starting,
    /// Some new pods are unschedulable, and no scheduled group is still starting.
    WaitingForCapacity,
}

impl TargetGroups {
    fn of(revisions: &Revisions<'_>) -> Self {
        let target = || revisions.target.values();
        let is_scaled_away = !revisions.target.is_empty()
            && !revisions.old.is_empty()
            && target().all(|child| child.replicas == 0 && child.initial == Some(0));
        let are_available =
            target().all(|child| child.counts.map_or(0, |it| it.committed) >= child.replicas);
        if are_available && !is_scaled_away {
            Self::Available
        } else if target().any(|child| child.has_unschedulable_pod)
            && !target().any(|child| child.has_loading_group)
        {
            Self::WaitingForCapacity
        } else {
            Self::Starting
        }
    }
}

impl SliceProgress {
    fn new(slice: &Slice, first_created: &FirstCreated<'_>) -> Self {
        let revisions = Revisions::new(slice);
        let by_age = running::by_age(slice, &revisions);
        let units = units::list(slice, &revisions);
        let serving: Option<BTreeSet<Arc<str>>> =
            running::count(slice, &by_age, &units).map(|running| {
                zip(&by_age, &running.revisions)
                    .filter(|(_, counts)| running.serves(counts))
                    .map(|(children, _)| children.revision.clone())
                    .collect()
            });
        let created = |revision| first_created.get(revision).copied().flatten();
        let old = revisions.old.iter().map(|old| created(old.revision));
        Self {
            target_children: TargetChildren::of(slice, &revisions),
            target_groups: TargetGroups::of(&revisions),
            old_revisions: revisions.old.len(),
            has_old_groups: revisions.old.iter().any(|old| !old.is_retired()),
            is_rollback: is_rollback(old, created(&slice.revision)),
            may_go_down: units
                .iter()
                .any(|unit| (1..=unit.limits.max_unavailable).contains(&unit.desired)),
            target_serves: serving
                .as_ref()
                .is_some_and(|serving| serving.contains(&slice.revision)),
            serving,
        }
    }

    fn has_begun(&self) -> bool {
        self.target_children != TargetChildren::NoRole
    }

    /// Checks whether the slice has no LeaderWorkerSets, as when it was just added.
    fn is_empty(&self) -> bool {
        !self.has_begun() && self.old_revisions == 0
    }

    fn wants_to_update(&self) -> bool {
        !self.has_begun() && self.old_revisions > 0
    }

    /// Checks whether the slice counts against `maxConcurrentSliceUpdates`. An updated slice still
    /// counts while it cannot serve. Otherwise a revision that crashes some time after starting
    /// would take down every slice.
    // Test: `slices_wait_while_the_maximum_number_is_updating`.
    fn is_updating(&self) -> bool {
        !self.wants_to_update() && (self.old_revisions > 0 || !self.target_serves)
    }

    /// Checks whether the new revision has fully replaced the old ones, so that the slice never
    /// needs to be stopped.
    // Test: `pause_stops_every_slice_that_has_something_to_replace`.
    fn has_nothing_to_replace(&self) -> bool {
        self.has_begun()
            && (self.old_revisions == 0 || (!self.has_old_groups && self.target_serves))
    }

    /// Checks whether a defect in the new revision may explain why the slice makes no progress.
    ///
    /// Returns false if the revision serves in some slice and only lacks capacity in this one. The
    /// rollout must then continue, so that it removes the old groups that occupy the capacity.
    // Test: `missed_deadline_does_not_stop_a_revision_that_serves_and_only_lacks_capacity`.
    fn may_be_broken(&self, serves_anywhere: bool) -> bool {
        if self.target_children != TargetChildren::AllRoles {
            return true;
        }
        match self.target_groups {
            TargetGroups::Available => false,
            TargetGroups::Starting => true,
            TargetGroups::WaitingForCapacity => !serves_anywhere,
        }
    }

    fn is_down(&self) -> bool {
        self.serving.as_ref().is_some_and(BTreeSet::is_empty)
    }
}

/// Returns the slices that must wait before they start updating, in the order in which they will
/// start.
fn queue(slices: &[SliceProgress], pacing: SlicePacing) -> Vec<usize> {
    let mut candidates: Vec<(usize, &SliceProgress)> = slices
        .iter()
        .enumerate()
        .filter(|(_, slice)| slice.wants_to_update())
        .collect();
    // Update slices that do not serve first, then slices with several old revisions from an
    // interrupted rollout.
    candidates.sort_by_key(|(_, slice)| (!slice.is_down(), slice.old_revisions == 1));

    let starts_anywhere = slices
        .iter()
        .any(|it| it.target_groups != TargetGroups::Available);
    let serves_anywhere = slices.iter().any(|slice| slice.target_serves);
    let updating = slices.iter().filter(|slice| slice.is_updating()).count();
    let limit = pacing.max_updating.unwrap_or(usize::MAX);
    let mut free = limit.saturating_sub(updating);
    let mut not_down = candidates
        .iter()
        .filter(|(_, slice)| !slice.is_down())
        .count();
    let mut queue = Vec::new();
    for (index, slice) in candidates {
        // If the new revision is failing or has missed its deadline, start no further slice while
        // any new group is unavailable.
        // Test: `missed_deadline_stops_a_slice_until_its_new_groups_are_ready`.
        let keeps_serving =
            serves_anywhere || slice.is_down() || !slice.may_go_down || not_down > 1;
        let may_begin = if pacing.awaits_target && starts_anywhere {
            false
        } else if pacing.keeps_one_serving {
            // Test: `slices_of_one_group_per_role`.
            keeps_serving
        } else if slice.is_rollback && keeps_serving {
            // A rollback ignores `maxConcurrentSliceUpdates`, unless it could take down the last
            // slice that serves.
            // Test: `rollback_waits_only_if_it_would_stop_the_last_slice_that_serves`.
            true
        } else if slice.is_down() && (serves_anywhere || !starts_anywhere) {
            // A slice that is down updates regardless of `maxConcurrentSliceUpdates`. The exception
            // is a new revision that is still starting and serves nowhere: it may be bad, and the
            // old groups may recover.
            // Test: `slice_that_is_down_ignores_the_limit_unless_the_target_serves_nowhere_yet`.
            true
        } else {
            free > 0
        };
        if may_begin {
            free = free.saturating_sub(1);
            not_down -= usize::from(!slice.is_down());
        } else {
            queue.push(index);
        }
    }
    queue
}

/// The creation time of the first child of each revision.
type FirstCreated<'a> = BTreeMap<&'a Arc<str>, Option<Timestamp>>;

fn first_created(slices: &[Slice]) -> FirstCreated<'_> {
    let mut times = FirstCreated::new();
    for child in slices.iter().flat_map(|slice| &slice.children) {
        let first = times.entry(&child.revision).or_insert(child.created);
        *first = (*first).min(child.created);
    }
    times
}

/// Picks the slice and revision whose LeaderWorkerSets are copied into a slice that lacks some
/// while the rollout is stopped, for example by a pause.
///
/// Prefers a revision that serves, then the oldest revision, then the slice with the most
/// LeaderWorkerSets. Returns `None` if the result is the current revision, which is built from the
/// spec.
fn copy_source(
    slices: &[Slice],
    all_progress: &[SliceProgress],
    first_created: &FirstCreated<'_>,
) -> Option<(usize, Arc<str>)> {
    let mut candidates = Vec::new();
    for (index, (slice, progress)) in zip(slices, all_progress).enumerate() {
        let mut sizes: BTreeMap<&Arc<str>, usize> = BTreeMap::new();
        for child in slice.children.iter().filter(|child| !child.is_terminating) {
            *sizes.entry(&child.revision).or_default() += 1;
        }
        for (revision, children) in sizes {
            let serving = progress.serving.as_ref();
            let is_down = serving.is_some_and(|serving| !serving.contains(revision));
            let created = first_created.get(revision).copied().flatten();
            let is_target = *revision == slice.revision;
            let rank = (is_down, created, is_target, Reverse(children));
            candidates.push((rank, index, revision));
        }
    }
    let ((_, _, is_target, _), index, revision) = candidates.into_iter().min()?;
    if is_target {
        return None;
    }
    Some((index, revision.clone()))
}
