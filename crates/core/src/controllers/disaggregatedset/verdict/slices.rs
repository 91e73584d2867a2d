//! Decides what each slice needs, and which of its missing children this reconcile creates.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_api::disaggregatedset::Role;
use serde_json::Value;

use crate::controllers::disaggregatedset::children::DsChild;
use crate::controllers::disaggregatedset::max_unavailable::MaxUnavailable;
use crate::controllers::disaggregatedset::planner::ReplicaCounts;
use crate::controllers::disaggregatedset::readiness::Observation;
use crate::controllers::disaggregatedset::slice::{
    self, ChildSummary, Slice, SliceAction, SliceError, SlicePlan, SliceVerdict,
};
use crate::controllers::disaggregatedset::snapshot::DsSnapshot;
use crate::controllers::disaggregatedset::sub_roles::{SubRoleCountsError, SubRoleState};
use crate::controllers::disaggregatedset::targets::{RoleLimits, RoleTarget};
use crate::controllers::disaggregatedset::timing::{is_slice_soaking, is_soaking};
use crate::model::Lws;
use crate::plan::batch::CreateBatch;
use crate::resources::child_lws::{self, ChildLws};

/// The time for which a pod must be unschedulable before a rollout may exceed `maxUnavailable`.
const UNSCHEDULABLE_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// The decision for one slice in this reconcile.
pub(crate) struct SliceDecision<'a> {
    pub index: u32,
    pub plan: SlicePlan,
    /// The outcome of each [`SliceAction::Create`], by role. Empty if the slice is deferred.
    pub creations: BTreeMap<Arc<str>, ChildCreation<'a>>,
    /// The missing children are left to a later reconcile, because this one creates enough.
    pub is_deferred: bool,
    /// No step is safe while groups wait for `minReadySeconds`.
    pub awaits_min_ready: bool,
}

/// Whether a missing child can be created.
pub(crate) enum ChildCreation<'a> {
    New(Box<NewChild<'a>>),
    /// Another LeaderWorkerSet has the name.
    NameTaken(&'a Lws),
}

/// A child that is to be created.
pub(crate) struct NewChild<'a> {
    pub name: String,
    pub input: ChildLws<'a>,
    /// The object that is built from `input`.
    pub body: Value,
}

impl<'a> SliceDecision<'a> {
    /// Returns the children to create, in the order of the spec's roles.
    pub fn new_children(&self) -> impl Iterator<Item = &NewChild<'a>> {
        self.plan.actions.iter().filter_map(|action| {
            let SliceAction::Create { role, .. } = action else {
                return None;
            };
            match self.creations.get(role)? {
                ChildCreation::New(child) => Some(&**child),
                ChildCreation::NameTaken(_) => None,
            }
        })
    }

    pub fn is_in_progress(&self) -> bool {
        self.plan.verdict.needs_requeue() || self.is_deferred
    }

    /// Returns whether the slice counts for the alert about blocked rollouts, which a long
    /// `minReadySeconds` must not fire.
    pub fn is_blocked(&self) -> bool {
        self.plan.verdict == SliceVerdict::Blocked && !self.awaits_min_ready
    }

    /// Explains why the existing children cannot be planned.
    pub fn invalid_children(&self) -> Option<String> {
        let error = self
            .plan
            .errors
            .iter()
            .find(|error| !matches!(error, SliceError::Step(_)))?;
        Some(format!("Slice {}: {error}", self.index))
    }
}

/// Decides about each slice independently.
pub(super) fn decide<'a>(
    snapshot: &'a DsSnapshot,
    targets: &[RoleTarget],
    now: Timestamp,
) -> Vec<SliceDecision<'a>> {
    let max_unavailable = Arc::new(MaxUnavailable::recorded(&snapshot.ds));
    let mut batch = CreateBatch::default();
    let mut decisions = Vec::new();
    for index in snapshot.children.slices_to_reconcile(snapshot.slices()) {
        let plan = slice::plan(&Slice {
            policy: snapshot.ds.spec.scale_down_policy(),
            revision: snapshot.target.revision.as_str().into(),
            roles: targets.to_vec(),
            max_unavailable: max_unavailable.clone(),
            children: snapshot
                .children
                .in_slice(index)
                .map(|child| summarize(snapshot, child, now))
                .collect(),
        });
        // One reconcile creates a limited number of children. Defer whole slices, because a slice
        // can serve only with all its roles.
        let is_deferred = batch.is_full() && plan.verdict.creates_children();
        let creations = if is_deferred {
            BTreeMap::new()
        } else {
            creations(snapshot, targets, index, &plan.actions)
        };
        let decision = SliceDecision {
            index,
            creations,
            is_deferred,
            awaits_min_ready: plan.verdict == SliceVerdict::Blocked
                && is_slice_soaking(snapshot, index, now),
            plan,
        };
        for child in decision.new_children() {
            batch.record(&child.body);
        }
        decisions.push(decision);
    }
    decisions
}

fn creations<'a>(
    snapshot: &'a DsSnapshot,
    targets: &[RoleTarget],
    slice: u32,
    actions: &[SliceAction],
) -> BTreeMap<Arc<str>, ChildCreation<'a>> {
    let (ds, target) = (&*snapshot.ds, &snapshot.target);
    let mut creations = BTreeMap::new();
    for action in actions {
        let SliceAction::Create {
            role: role_name,
            replicas,
            initial_replicas,
        } = action
        else {
            continue;
        };
        let Some((role, desired)) = role_and_replicas(snapshot, targets, role_name) else {
            continue;
        };
        let name = child_lws::name(&ds.key().name, slice, &target.revision, &role.name);
        if let Some(other) = snapshot.name_conflicts.get(name.as_str()) {
            creations.insert(role_name.clone(), ChildCreation::NameTaken(other));
            continue;
        }
        let input = ChildLws {
            ds,
            role,
            slice,
            revision: &target.revision,
            content_hash: &target.hash,
            replicas: saturating_u32(*replicas),
            initial_replicas: saturating_u32(*initial_replicas),
            budget: resolve_limits(Some((role, desired))),
        };
        let body = child_lws::child_lws(&input);
        let child = NewChild { name, input, body };
        creations.insert(role_name.clone(), ChildCreation::New(Box::new(child)));
    }
    creations
}

/// Converts a child and the observed state of its pods into the input of slice planning.
fn summarize(snapshot: &DsSnapshot, child: &DsChild, now: Timestamp) -> ChildSummary {
    let observation = snapshot.observation(child);
    let unschedulable_since = observation.and_then(|observed| observed.unschedulable_since);
    // Stale pods would make a healthy revision look unready, so their counts are withheld.
    let known = observation.filter(|observed| !observed.is_stale);
    let counts = known.map(|observed| ReplicaCounts {
        initial: child.full_size().into(),
        replicas: child.replicas().into(),
        ready: observed.ready().into(),
        committed: observed
            .committed_where(|group| !is_soaking(snapshot, child, group, now))
            .into(),
        unready: observed.unready().into(),
        unready_tail: observed
            .unready_tail(child.lws.spec.group_identity())
            .into(),
    });
    ChildSummary {
        counts,
        is_unscheduled: known.is_some_and(Observation::is_unscheduled),
        has_unschedulable_pod: unschedulable_since
            .is_some_and(|since| now.duration_since(since) >= UNSCHEDULABLE_TIMEOUT),
        sub_role_state: sub_role_state(snapshot, child, now),
        ..ChildSummary::new(child)
    }
}

/// Reads the sub-role state of `child`. Returns `None` if it neither has nor needs any.
fn sub_role_state(
    snapshot: &DsSnapshot,
    child: &DsChild,
    now: Timestamp,
) -> Option<Result<SubRoleState, SubRoleCountsError>> {
    if !snapshot.has_sub_roles(child) && !child.has_sub_role_state() {
        return None;
    }
    let empty = Observation::default();
    let observation = snapshot.observation(child).unwrap_or(&empty);
    let soaking = SubRoleState::keyed(child, observation)
        .filter(|(_, group)| is_soaking(snapshot, child, group, now))
        .map(|(key, _)| key)
        .collect();
    Some(SubRoleState::new(child, observation).map(|state| SubRoleState { soaking, ..state }))
}

/// Returns a role of the spec and its desired replicas.
pub(crate) fn role_and_replicas<'a>(
    snapshot: &'a DsSnapshot,
    targets: &[RoleTarget],
    name: &str,
) -> Option<(&'a Role, u64)> {
    let role = snapshot.role(name)?;
    let target = targets.iter().find(|target| *target.role == *name)?;
    Some((role, target.replicas))
}

/// Resolves `(maxSurge, maxUnavailable)` for a role and its desired replicas. A removed role
/// (`None`) gets the defaults.
pub(crate) fn resolve_limits(role: Option<(&Role, u64)>) -> (u32, u32) {
    let limits = role.map_or(RoleLimits::DEFAULT, |(role, desired)| {
        RoleLimits::resolve(role.spec.as_ref(), desired)
    });
    (
        saturating_u32(limits.max_surge),
        saturating_u32(limits.max_unavailable),
    )
}

pub(crate) fn saturating_u32(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
