//! Decides what a DisaggregatedSet needs, before any write is planned.

mod copies;
mod creations;
mod last_slice;
mod limits;
mod new_child;
mod orphans;
mod slices;
mod summary;
mod template_check;

use lws_model::Timers;

pub(super) use self::limits::{resolve_limits, role_and_replicas, saturating_u32};
pub(super) use self::orphans::DsOrphans;
pub(super) use self::slices::SliceDecision;
pub(super) use self::template_check::DsTemplateCheck;
use super::scale_delay::ScaleDelays;
use super::scalers::Scalers;
use super::snapshot::DsSnapshot;
use super::targets::{self, DesiredRole, RoleTarget, ScalingUnit};

/// The action to take on a DisaggregatedSet in this reconcile.
pub(super) enum DsVerdict<'a> {
    /// The set is being deleted. Write nothing, because recreating children would delay a
    /// foreground deletion.
    // Test: `terminating_ds_causes_no_writes`.
    Terminating,
    /// Adopt these orphaned children and scalers, and do nothing else. Until they are adopted,
    /// their groups and replicas are not counted.
    // Test: `nothing_is_deleted_until_orphans_are_adopted`.
    AdoptOrphans(DsOrphans<'a>),
    /// Annotate existing children as current, because they match the spec under another revision
    /// label. This precedes all other writes, because the match cannot be detected once one of the
    /// children is deleted.
    // Test: `adoption_precedes_all_other_writes`.
    AdoptRevision,
    /// Update only the status, because a spec has a field or value that this version does not
    /// understand.
    StatusOnly(DsDecisions<'a>),
    /// Carry out these decisions, as in a normal reconcile.
    Reconcile(DsDecisions<'a>),
}

/// The desired state of the roles, and what the scalers and slices need to reach it.
pub(super) struct DsDecisions<'a> {
    pub scalers: Scalers,
    pub missing_scalers: Vec<MissingScaler>,
    pub desired: Vec<DesiredRole>,
    pub scale_delays: ScaleDelays,
    /// The replicas to scale to now, without the changes that `scale_delays` postpones. `None`
    /// while any role's replicas are unknown.
    pub targets: Option<Vec<RoleTarget>>,
    /// The decision for each slice. Empty if any role's replicas are unknown, because all roles
    /// roll out together.
    pub slices: Vec<SliceDecision<'a>>,
    /// The slice at or above `spec.slices` that stays, because it is the last one that serves.
    pub kept_slice: Option<u32>,
    pub templates: DsTemplateCheck,
}

/// The action for an externally scaled role or sub-role that has no usable scaler.
pub(super) enum MissingScaler {
    Create {
        unit: ScalingUnit,
        name: String,
    },
    /// An obsolete scaler has the required name, and must be deleted first.
    // Test: `obsolete_scaler_with_a_needed_name_is_deleted_without_a_conflict`.
    AwaitsDeletion,
    /// The scaler cannot be created, because another scaler has its name.
    NameTaken(String),
}

/// Chooses the action for this reconcile. The first rule that applies wins.
pub(super) fn assess<'a>(snapshot: &'a DsSnapshot, timers: &Timers) -> DsVerdict<'a> {
    if snapshot.ds.meta.is_terminating() {
        return DsVerdict::Terminating;
    }
    // Check for fields that failed to decode before adopting anything, because adoption compares
    // specs and would miss those fields.
    // Tests: `nothing_is_adopted_while_the_spec_is_undecodable`,
    // `nothing_is_deleted_while_an_own_scaler_is_undecodable`.
    if has_undecodable_spec(snapshot) {
        return DsVerdict::StatusOnly(DsDecisions::new(snapshot, timers));
    }
    let orphans = DsOrphans::find(snapshot);
    if !orphans.is_empty() {
        return DsVerdict::AdoptOrphans(orphans);
    }
    if snapshot.target.needs_adoption {
        return DsVerdict::AdoptRevision;
    }
    if allows_only_status(snapshot) {
        return DsVerdict::StatusOnly(DsDecisions::new(snapshot, timers));
    }
    DsVerdict::Reconcile(DsDecisions::new(snapshot, timers))
}

impl<'a> DsDecisions<'a> {
    fn new(snapshot: &'a DsSnapshot, timers: &Timers) -> Self {
        let ds = &snapshot.ds;
        let scalers = Scalers::new(ds, &snapshot.scalers);
        let desired = targets::desired_roles(&ds.spec, |unit| scalers.replicas(unit));
        let children: Vec<_> = snapshot.target_children().collect();
        let is_rollout = snapshot.has_old_children();
        let scale_delays = snapshot
            .scale_delays
            .next(&ds.spec, &children, is_rollout, &desired, timers.now);
        let targets = targets::targets(&ds.spec, &scale_delays.apply(&desired, timers));
        let (slices, templates) = match &targets {
            Some(targets) => slices::decide(snapshot, targets, timers),
            None => (Vec::new(), DsTemplateCheck::NotNeeded),
        };
        Self {
            missing_scalers: missing_scalers(snapshot, &scalers),
            kept_slice: last_slice::kept(snapshot, &desired, timers),
            scalers,
            desired,
            scale_delays,
            targets,
            slices,
            templates,
        }
    }

    /// Returns whether a new scaler has yet to reach the cache.
    pub fn awaits_scalers(&self) -> bool {
        self.missing_scalers.iter().any(|scaler| match scaler {
            MissingScaler::Create { .. } | MissingScaler::AwaitsDeletion => true,
            MissingScaler::NameTaken(_) => false,
        })
    }

    /// Returns whether work remains that needs a requeue.
    pub fn is_in_progress(&self) -> bool {
        if self.targets.is_none() {
            // If a scaler is being created, do not requeue. Its watch event triggers the next
            // reconcile.
            return !self.awaits_scalers();
        }
        self.kept_slice.is_some() || self.slices.iter().any(SliceDecision::is_in_progress)
    }

    pub fn blocked_slices(&self) -> Vec<u32> {
        self.slices
            .iter()
            .filter(|slice| slice.is_blocked())
            .map(|slice| slice.index)
            .collect()
    }

    /// Returns the indexes of the slices that wait for other slices to finish updating.
    pub fn waiting_slices(&self) -> Vec<i32> {
        self.slices
            .iter()
            .filter(|slice| slice.awaits_other_slices)
            .filter_map(|slice| i32::try_from(slice.index).ok())
            .collect()
    }

    /// Returns the error message of the first slice that has invalid or too many children.
    pub fn invalid_children(&self) -> Option<String> {
        self.slices.iter().find_map(SliceDecision::invalid_children)
    }
}

fn missing_scalers(snapshot: &DsSnapshot, scalers: &Scalers) -> Vec<MissingScaler> {
    // A reconcile that writes only the status creates no scalers, so report none as missing.
    // Otherwise the status update would wait for them.
    // Test: `status_does_not_wait_for_scalers_while_scaling_is_paused`.
    if allows_only_status(snapshot) {
        return Vec::new();
    }
    scalers
        .missing(&snapshot.ds)
        .into_iter()
        .map(
            |(unit, name)| match snapshot.scalers_by_name.get(name.as_str()) {
                None => MissingScaler::Create { unit, name },
                Some(found) if scalers.obsolete().contains(found) => MissingScaler::AwaitsDeletion,
                Some(_) => MissingScaler::NameTaken(name),
            },
        )
        .collect()
}

/// Checks whether decoding dropped a spec field of the DisaggregatedSet, a child or a scaler.
fn has_undecodable_spec(snapshot: &DsSnapshot) -> bool {
    let ds = &snapshot.ds;
    ds.unsupported.is_undecodable()
        || snapshot
            .children
            .list
            .iter()
            .any(|child| child.lws.unsupported.is_undecodable())
        || snapshot
            .scalers
            .iter()
            .filter(|scaler| scaler.meta.is_controlled_by(&ds.meta.uid))
            .any(|scaler| scaler.unsupported.is_undecodable())
}

/// Returns whether only the status may be written, because the spec has an unknown field or enum
/// value. Ignoring that value could produce a wrong replica count or a wrong new child.
fn allows_only_status(snapshot: &DsSnapshot) -> bool {
    let ds = &snapshot.ds;
    let has_children = |slice| {
        ds.spec.roles.iter().all(|role| {
            snapshot
                .children
                .in_slice(slice)
                .any(|child| child.role() == role.name && snapshot.is_target(child))
        })
    };
    if ds.unsupported.blocks_scaling() {
        return true;
    }
    // An unknown rollout setting matters only when a child is created. If the current revision has
    // all its children, scaling can continue.
    // Test: `unknown_rollout_setting_pauses_deletions_unless_every_role_has_its_target_child`.
    ds.unsupported.blocks_rollout() && !(0..snapshot.slices()).all(has_children)
}
