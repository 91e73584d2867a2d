//! Decides which slices may continue their rollout, and which must wait.
//!
//! At most `maxConcurrentSlices` slices are updating at a time, in the order of their indexes. A
//! slice is updating from its first rollout step until only the new revision is left and serves.
//! Without that field, only the last serving slice waits, and only if its update could stop it. A
//! pause or a missed deadline also stops slices that are already updating.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::zip;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::disaggregatedset::DisaggregatedSetSpec;
use lws_model::{IntOrPercent, Round};

use super::revisions::Revisions;
use super::state::{ChildSummary, Slice, SliceStop};
use super::{running, units};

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
    /// `maxConcurrentSlices`, in slices; `None` if there is no limit.
    pub max_updating: Option<usize>,
    /// Whether the set has several slices and no `maxConcurrentSlices`.
    pub keeps_one_serving: bool,
    /// Whether a dry run of the new revision has failed, so that no further slice starts to update.
    pub is_rejected: bool,
}

impl SlicePacing {
    /// Reads `maxConcurrentSlices` from `spec`. A limit that is malformed or rounds down to 0
    /// counts as 1.
    pub fn from_spec(spec: &DisaggregatedSetSpec) -> Self {
        let slices = u32::try_from(spec.slices()).unwrap_or_default();
        let max_updating = spec.max_concurrent_slices().map(|value| {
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
        let all_progress: Vec<SliceProgress> = slices.iter().map(SliceProgress::new).collect();
        let copy_source = copy_source(slices, &all_progress);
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
    /// Whether the new revision has no replicas, and the old ones have their full size.
    is_before_first_step: bool,
    /// Whether every role of the new revision has been available in this slice.
    was_target_available: bool,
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
    fn new(slice: &Slice) -> Self {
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
        let target = || revisions.target.values();
        let has_full_size = |child: &ChildSummary| Some(child.replicas) >= child.initial;
        Self {
            target_children: TargetChildren::of(slice, &revisions),
            target_groups: TargetGroups::of(&revisions),
            old_revisions: revisions.old.len(),
            has_old_groups: revisions.old.iter().any(|old| !old.is_retired()),
            is_before_first_step: target().all(|child| child.replicas == 0)
                && revisions.old_children().all(has_full_size),
            was_target_available: !revisions.target.is_empty()
                && target().all(|child| child.was_ever_available || child.replicas == 0),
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

    /// Checks whether the slice has yet to start its update. It may already have empty
    /// LeaderWorkerSets of the new revision, as upstream creates them for a canary of 0%.
    // Test: `slice_whose_new_children_are_empty_has_not_started`.
    fn wants_to_update(&self) -> bool {
        self.old_revisions > 0
            && (!self.has_begun() || (self.is_before_first_step && self.has_old_groups))
    }

    /// Checks whether the slice counts against `maxConcurrentSlices`.
    ///
    /// An updated slice counts again if it stops serving. Otherwise a revision that crashes some
    /// time after starting would take down every slice. An added slice does not count while it
    /// starts.
    // Test: `slices_wait_while_the_maximum_number_is_updating`.
    fn is_updating(&self) -> bool {
        match self.old_revisions {
            0 => self.was_target_available && !self.target_serves,
            1 => !self.wants_to_update(),
            _ => true,
        }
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
    let candidates: Vec<(usize, &SliceProgress)> = slices
        .iter()
        .enumerate()
        .filter(|(_, slice)| slice.wants_to_update())
        .collect();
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
        let may_begin = if pacing.awaits_target && starts_anywhere && !slice.has_begun() {
            // If the new revision is failing or has missed its deadline, start no further slice
            // while any new group is unavailable.
            // Test: `missed_deadline_stops_a_slice_until_its_new_groups_are_ready`.
            false
        } else if pacing.keeps_one_serving {
            // Test: `slices_of_one_group_per_role`.
            serves_anywhere || slice.is_down() || !slice.may_go_down || not_down > 1
        } else {
            slice.is_updating() || free > 0
        };
        if may_begin {
            free = free.saturating_sub(usize::from(!slice.is_updating()));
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
fn copy_source(slices: &[Slice], all_progress: &[SliceProgress]) -> Option<(usize, Arc<str>)> {
    let first_created = first_created(slices);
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
