//! Decides what each slice needs.

use std::iter::zip;
use std::sync::Arc;

use lws_model::Timers;
use lws_plan::batch::CreateBatch;
use lws_policies::capacity::GroupRequests;
use lws_status::message::{LARGER_GROUP_REMEDY, LAST_SLICE_REMEDY, NO_NODE_REMEDY};

use super::copies::{self, ChildCopy};
use super::creations::SliceCreations;
use super::summary::summarize;
use super::template_check::DsTemplateCheck;
use crate::children::DsChild;
use crate::max_unavailable::MaxUnavailable;
use crate::priority::should_stop_for_target;
use crate::slice::{
    self, Slice, SliceConcurrency, SliceError, SlicePacing, SlicePlan, SliceStop, SliceVerdict,
};
use crate::snapshot::DsSnapshot;
use crate::targets::RoleTarget;
use crate::timing::{is_past_deadline, slice_awaits_min_ready};

/// The decision for one slice in this reconcile.
pub(crate) struct SliceDecision<'a> {
    pub index: u32,
    pub plan: SlicePlan,
    pub creations: SliceCreations<'a>,
    /// The children of an old revision to create, because the slice lacks them and must stay on
    /// that revision for now, as during a pause.
    pub copies: Vec<ChildCopy>,
    /// Whether the slice waits for other slices to finish before it starts updating.
    pub awaits_other_slices: bool,
    /// Advice for the user on which spec change would unblock the rollout.
    pub remedy: Option<String>,
}

impl SliceDecision<'_> {
    pub fn is_in_progress(&self) -> bool {
        self.plan.verdict.needs_requeue() || self.creations.is_deferred
    }

    /// Returns whether the slice counts for the alert about blocked rollouts. Waiting for
    /// `minReadySeconds` does not count.
    pub fn is_blocked(&self) -> bool {
        self.plan.verdict == SliceVerdict::Blocked
    }

    /// Returns an error message if the slice has invalid or too many children.
    pub fn invalid_children(&self) -> Option<String> {
        let error = self
            .plan
            .errors
            .iter()
            .find(|error| !matches!(error, SliceError::Step(_)))?;
        Some(format!("Slice {}: {error}", self.index))
    }
}

/// Decides which slices continue their rollout and which children may be created. Then plans each
/// slice independently.
pub(super) fn decide<'a>(
    snapshot: &'a DsSnapshot,
    targets: &[RoleTarget],
    timers: &Timers,
) -> (Vec<SliceDecision<'a>>, DsTemplateCheck) {
    let max_unavailable = Arc::new(MaxUnavailable::recorded(&snapshot.ds));
    let is_rollout = snapshot.has_old_children();
    let indexes = Vec::from_iter(snapshot.children.slices_to_reconcile(snapshot.slices()));
    let observed: Vec<Slice> = indexes
        .iter()
        .map(|&index| Slice {
            policy: snapshot.ds.spec.scale_down_policy(),
            scale_up_policy: snapshot.ds.spec.scale_up_policy(),
            revision: snapshot.target.revision.as_str().into(),
            roles: targets.to_vec(),
            max_unavailable: max_unavailable.clone(),
            children: snapshot
                .children
                .in_slice(index)
                .map(|child| summarize(snapshot, child, timers))
                .collect(),
            awaits_min_ready: is_rollout && slice_awaits_min_ready(snapshot, index, timers),
            stop: None,
        })
        .collect();
    let pacing = pacing(snapshot, targets, timers);
    let concurrency = SliceConcurrency::decide(&observed, pacing);
    let is_capacity_split = slice::have_split_capacity(&observed);
    let is_last_slice_needed =
        pacing.keeps_one_serving && observed.iter().any(Slice::lacks_capacity);

    let mut new = snapshot
        .target_children()
        .filter_map(|it| snapshot.observation(it));
    let selects_no_node = is_rollout && new.any(|it| it.selects_no_node);

    let is_past_deadline = pacing.awaits_target && is_past_deadline(snapshot, timers);
    let baselines = snapshot.canary_baselines();
    let mut batch = CreateBatch::default();
    let mut slices = Vec::new();
    for (position, (&index, mut slice)) in zip(&indexes, observed).enumerate() {
        slice.stop = concurrency.stops.get(&position).copied();
        // Stop a slice even if its baseline has no groups left, because a rollback needs the
        // baseline.
        let has_baseline = baselines.contains_key(&index);
        if has_baseline {
            slice.stop = Some(SliceStop::Paused);
        }
        let is_waiting = matches!(
            slice.stop,
            Some(SliceStop::AwaitingOtherSlices | SliceStop::AwaitingTarget)
        );
        // A rejected template is a paused rollout that has not begun. Its children are still built,
        // because the dry runs need them.
        // Test: `rejected_template_blocks_no_scaling`.
        let is_rejected = pacing.is_rejected && !slice.has_target_child();
        let mut creations = None;
        if is_rejected {
            creations = Some(SliceCreations::decide(snapshot, index, &slice, &mut batch));
            slice.stop = Some(SliceStop::Paused);
        }
        if is_rejected || pacing.awaits_surge_eviction || (is_waiting && !is_past_deadline) {
            // While the slice waits to update, do not scale a role whose group size also changes.
            // Its new `replicas` are meant for groups of the new size. Omitting the role keeps its
            // current replicas.
            slice
                .roles
                .retain(|role| !snapshot.changes_group_size(index, role));
        }
        let is_over_limit = pacing.max_updating.is_some() && concurrency.queue.contains(&position);
        if has_baseline || (is_over_limit && !is_past_deadline) {
            slice::defer_scaling(&mut slice);
        }
        let creations = creations
            .unwrap_or_else(|| SliceCreations::decide(snapshot, index, &slice, &mut batch));
        let mut copies = Vec::new();
        if slice.stop.is_some()
            && let Some((source, revision)) = &concurrency.copy_source
            && let Some(&from) = indexes.get(*source)
        {
            copies = copies::decide(snapshot, revision, from, index, &mut batch);
        }
        slices.push((index, slice, creations, copies));
    }

    let new_children = slices
        .iter()
        .flat_map(|(_, _, creations, _)| &creations.new_children);
    let templates = DsTemplateCheck::decide(snapshot, new_children);
    let decisions = slices
        .into_iter()
        .enumerate()
        .map(|(position, (index, slice, creations, copies))| {
            let plan = slice::plan(&slice, &creations.deferred(&templates));
            SliceDecision {
                index,
                remedy: match plan.verdict {
                    // Any other remedy would stop old groups in vain.
                    // Test: `mistyped_selector_of_roles`.
                    _ if selects_no_node => Some(NO_NODE_REMEDY.to_owned()),
                    SliceVerdict::Blocked if has_larger_groups(snapshot, index) => {
                        Some(LARGER_GROUP_REMEDY.to_owned())
                    }
                    SliceVerdict::Blocked => slice::remedy(&slice, is_capacity_split),
                    _ if is_last_slice_needed && concurrency.queue.contains(&position) => {
                        Some(LAST_SLICE_REMEDY.to_owned())
                    }
                    _ => None,
                },
                plan,
                creations,
                copies,
                awaits_other_slices: concurrency.queue.contains(&position),
            }
        })
        .collect();
    (decisions, templates)
}

/// Collects the reasons to halt a slice's rollout, such as a pause or a missed progress deadline.
/// Outside a rollout, there are none.
fn pacing(snapshot: &DsSnapshot, targets: &[RoleTarget], timers: &Timers) -> SlicePacing {
    if !snapshot.has_old_children() {
        return SlicePacing::default();
    }
    SlicePacing {
        is_paused: snapshot.is_paused(),
        awaits_target: is_past_deadline(snapshot, timers)
            || should_stop_for_target(snapshot, targets, timers),
        awaits_surge_eviction: snapshot.awaits_surge_eviction(timers),
        is_rejected: DsTemplateCheck::recorded(snapshot).is_some(),
        ..SlicePacing::from_spec(&snapshot.ds.spec)
    }
}

/// Checks whether a new group lacks capacity, and requests more than an old group of its role.
// Test: `load_outlasts_an_update`.
fn has_larger_groups(snapshot: &DsSnapshot, slice: u32) -> bool {
    let children = || snapshot.children.in_slice(slice);
    let requests = |child: &DsChild| GroupRequests::of(&child.lws.spec);
    let is_unscheduled = |it| {
        snapshot
            .observation(it)
            .is_some_and(|it| it.is_unscheduled_role)
    };
    let mut new = children().filter(|it| snapshot.is_target(it) && is_unscheduled(it));
    new.any(|new| {
        let mut old = children().filter(|it| it.role() == new.role() && it.replicas() > 0);
        old.any(|old| requests(new).exceeds(&requests(old)))
    })
}
