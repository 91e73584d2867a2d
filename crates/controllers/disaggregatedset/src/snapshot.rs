//! Reads a DisaggregatedSet and its related objects from the cache.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::disaggregatedset::Role;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::ds_label;
use lws_cache::Cache;
use lws_model::serving::scarcest_role;
use lws_model::{DomainSupport, Ds, Lws, ObjectKey, Revision, RoleScaler, Timers, state};
use lws_policies::disruption::budget::DisruptionBudgets;
use lws_policies::disruption::surge_evictions::SurgeEvictions;
use lws_resources::requests::Requests;
use lws_resources::{child_lws, role_scaler};
use serde_json::json;

use super::children::{DsChild, DsChildren};
use super::claims::DsClaims;
use super::readiness::{self, Observation};
use super::revision::{TargetRevision, without_ineffective_request};
use super::scale_delay::ScaleDelays;
use super::services::DsServices;
use super::targets::{RoleTarget, external_units};

/// The input of one reconcile.
#[derive(Clone, Debug, PartialEq)]
pub struct DsSnapshot {
    /// The DisaggregatedSet to reconcile. Its cached copy may lag behind the cached children.
    pub ds: Arc<Ds>,
    /// The LeaderWorkerSets that the DisaggregatedSet controls, of all slices and revisions.
    pub children: DsChildren,
    /// The PersistentVolumeClaims whose LeaderWorkerSet is gone, or that would be deleted with it.
    pub claims: DsClaims,
    /// The headless Services whose LeaderWorkerSet is gone, or that would be deleted with it.
    pub services: DsServices,
    /// The revision that matches the spec.
    pub target: TargetRevision,
    /// Whether the cluster and the feature gate allow ComputeDomains. If the set's annotation that
    /// requests them must be ignored, the `ds` field omits that annotation.
    pub domain_support: DomainSupport,
    /// Existing LeaderWorkerSets that block the creation of a child, because they have its name but
    /// another owner or other labels.
    pub name_conflicts: BTreeMap<Arc<str>, Arc<Lws>>,
    /// LeaderWorkerSets that are labeled with the DisaggregatedSet's name and have no owner.
    pub orphans: Vec<Arc<Lws>>,
    /// The PodDisruptionBudgets, if any exists or a `disruptionPolicy` requires one.
    pub pdbs: Option<DisruptionBudgets>,
    /// The state of the surge evictions (which start a replacement before evicting a group), for
    /// each child that has one.
    pub surge_evictions: Vec<SurgeEvictions>,
    /// Scalers that are labeled with the DisaggregatedSet's name, sorted by name.
    pub scalers: Vec<Arc<RoleScaler>>,
    /// Scalers that have a name that the DisaggregatedSet needs, regardless of owner.
    pub scalers_by_name: BTreeMap<Arc<str>, Arc<RoleScaler>>,
    /// ControllerRevisions that are labeled with the DisaggregatedSet's name, regardless of owner.
    pub revisions: Vec<Arc<Revision>>,
    /// The sub-role scale delays from the previous reconcile, which the runtime keeps in memory.
    pub scale_delays: ScaleDelays,
    /// Children without a valid slice label for which a warning event was already emitted. The
    /// runtime remembers them between reconciles.
    pub reported_children: Vec<Arc<str>>,
    /// The groups of each child, by name. Read only for children that may be in a rollout or have
    /// sub-roles.
    pub observations: BTreeMap<Arc<str>, Result<Observation, String>>,
}

impl DsSnapshot {
    /// Finds a role in the spec.
    pub(super) fn role(&self, name: &str) -> Option<&Role> {
        self.ds.spec.roles.iter().find(|role| role.name == name)
    }

    /// Checks whether a child belongs to the current revision.
    pub(super) fn is_target(&self, child: &DsChild) -> bool {
        child.revision() == self.target.revision
    }

    /// Checks whether `child` has replicas, and each role of its slice and revision has a group
    /// that is ready or has only just become unready.
    pub(super) fn may_serve(&self, child: &DsChild, timers: &Timers) -> bool {
        let has_group = |role: &DsChild| {
            let mut groups = self.observation(role).into_iter().flat_map(|it| &it.groups);
            role.replicas() == 0
                || role.lws.status.ready_replicas > 0
                || groups.any(|group| group.is_newly_unready(timers))
        };
        let slice = self.children.in_slice(child.slice);
        let mut roles = slice.filter(|it| it.revision() == child.revision());
        child.replicas() > 0 && roles.all(has_group)
    }

    /// Lists the children of the current revision, except those of removed slices.
    pub(super) fn target_children(&self) -> impl Iterator<Item = &DsChild> {
        self.children
            .list
            .iter()
            .filter(move |child| self.is_target(child) && child.slice < self.slices())
    }

    /// Returns the next entry of `status.record.servedRevisions`: the current revision if it serves
    /// in some slice, or an empty name if the set is new. A set that lws has taken over or restored
    /// is not new, because one of its earlier revisions may have served.
    pub(super) fn serving_target(&self) -> Option<&str> {
        let record = &self.ds.status.record;
        if record.is_unknown() && self.children.list.is_empty() && self.claims.is_empty() {
            return Some("");
        }
        let serves = |slice: u32| {
            let roles = self
                .children
                .in_slice(slice)
                .filter(|it| self.is_target(it));
            scarcest_role(roles.map(|it| (it.full_size() > 0, it.available_replicas()))) > Some(0)
        };
        let mut slices = self.target_children().map(|it| it.slice);
        slices.any(serves).then_some(&self.target.revision)
    }

    /// Checks whether the spec changes both the replicas of `role` and the size or requests of its
    /// groups, compared with the children in `slice`.
    ///
    /// If so, a slice that waits to update must not scale its old groups. For example, the spec goes
    /// from 1 group with 4 GPUs to 2 groups with 2 GPUs each. Two old groups would need 8 GPUs.
    // Test: `waiting_slice_is_scaled_only_if_its_groups_keep_their_size`.
    pub(super) fn changes_group_size(&self, slice: u32, role: &RoleTarget) -> bool {
        let Some(spec) = self.role(&role.role).and_then(|role| role.spec.as_ref()) else {
            return false;
        };
        let size = |spec: &LeaderWorkerSetSpec| (spec.size(), json!(Requests::for_group(spec)));
        self.children.in_slice(slice).any(|child| {
            child.role() == &*role.role
                && u64::from(child.replicas()) != role.replicas
                && size(&child.lws.spec) != size(spec)
        })
    }

    /// Returns the groups of a child, if they were read successfully.
    pub(super) fn observation(&self, child: &DsChild) -> Option<&Observation> {
        self.observations.get(child.name())?.as_ref().ok()
    }

    /// Returns whether the groups of a child belong to sub-roles. Only the current revision follows
    /// the spec; an old revision keeps the sub-roles recorded on it.
    pub(super) fn has_sub_roles(&self, child: &DsChild) -> bool {
        if !self.is_target(child) {
            return child.has_sub_role_state();
        }
        self.ds
            .spec
            .roles
            .iter()
            .any(|role| role.name == child.role() && role.has_sub_roles())
    }

    /// Returns the desired number of slices.
    pub(super) fn slices(&self) -> u32 {
        u32::try_from(self.ds.spec.slices()).unwrap_or_default()
    }
}

/// Takes a snapshot. Returns `None` if the DisaggregatedSet is not in the cache.
pub fn observe(key: &ObjectKey, cache: &Cache) -> Option<DsSnapshot> {
    let mut snapshot = capture(key, cache)?;
    resolve_target(&mut snapshot);
    Some(snapshot)
}

/// Completes a snapshot from [`capture`] with the current revision and the name conflicts. This
/// hashes pod templates, so the runtime reserves memory before calling it.
pub fn resolve_target(snapshot: &mut DsSnapshot) {
    let is_enabled = snapshot.domain_support != DomainSupport::Disabled;
    let (children, history) = (&snapshot.children, &snapshot.revisions);
    let effective = without_ineffective_request(&snapshot.ds, children, history, is_enabled);
    if let Some(ds) = effective {
        snapshot.ds = Arc::new(ds);
    }
    snapshot.target =
        TargetRevision::resolve_with_history(&snapshot.ds, &snapshot.children, &snapshot.revisions);
    snapshot.name_conflicts = name_conflicts(snapshot);
}

/// Takes a partial snapshot of the cache. Until [`resolve_target`] completes it, `target` is empty
/// and `name_conflicts` holds every LeaderWorkerSet with the set's name prefix.
pub fn capture(key: &ObjectKey, cache: &Cache) -> Option<DsSnapshot> {
    let ds = cache.disaggregated_set(key)?.clone();
    let children = DsChildren::owned_by(&ds.meta.uid, cache.children_of(key));
    let target = TargetRevision::default();
    let observations = children_to_observe(&ds, &children)
        .into_iter()
        .map(|child| (child.name().clone(), readiness::observe(&child.lws, cache)))
        .collect();
    Some(DsSnapshot {
        claims: DsClaims::observe(&ds, &children, cache),
        services: DsServices::observe(&ds, &children, cache),
        domain_support: cache.capabilities().compute_domains,
        name_conflicts: cache
            .lws_with_prefix(key)
            .map(|lws| (lws.key().name.clone(), lws.clone()))
            .collect(),
        pdbs: DisruptionBudgets::for_ds(&ds, cache),
        surge_evictions: children
            .list
            .iter()
            .filter(|child| child.lws.has_surge_eviction())
            .map(|child| SurgeEvictions::observe(&child.lws, cache))
            .collect(),
        orphans: cache
            .children_of(key)
            .filter(|lws| lws.meta.is_adoptable())
            .cloned()
            .collect(),
        scalers: cache.scalers_of(key).cloned().collect(),
        scalers_by_name: scalers_by_name(&ds, cache),
        revisions: cache.ds_revisions(key).cloned().collect(),
        scale_delays: ScaleDelays::default(),
        reported_children: Vec::new(),
        observations,
        children,
        target,
        ds,
    })
}

/// Lists the children whose pods must be read: those in a rollout, those with sub-roles, and all of
/// them while one replaces a group for an eviction. For other children, their status is sufficient.
fn children_to_observe<'a>(ds: &Ds, children: &'a DsChildren) -> Vec<&'a DsChild> {
    // Read the pods of all children if the rollout could be halted, for example by a pause or a
    // progress deadline. Which slices halt also depends on the slices that are not updating.
    let progress = ds.status.rollout_progress.as_ref();
    if state::is_ds_paused(&ds.meta)
        || children
            .list
            .iter()
            .any(|child| child.lws.has_surge_eviction())
        || ds.spec.max_concurrent_slices().is_some()
        || ds.spec.active_canary().is_some()
        || ds.status.dry_run_failure.is_some()
        || progress.is_some_and(|progress| progress.last_progress_time.is_some())
    {
        return children.list.iter().collect();
    }
    let mut revisions: BTreeMap<u32, BTreeSet<&str>> = BTreeMap::new();
    for child in &children.list {
        revisions
            .entry(child.slice)
            .or_default()
            .insert(child.revision());
    }
    // The last serving slice waits for the others, so a rollout needs the pods of all slices. It
    // may not have created a child yet, so a changed spec counts too.
    let is_changing = ds.status.observed_generation != ds.meta.generation
        || !ds.status.waiting_slices.is_empty()
        || revisions.values().flatten().collect::<BTreeSet<_>>().len() > 1;
    // A removed slice that serves last stays unless the other slices need its nodes.
    let has_removed_slice = revisions
        .keys()
        .any(|it| i64::from(*it) >= ds.spec.slices().into());
    if has_removed_slice || (ds.spec.slices() > 1 && is_changing) {
        return children.list.iter().collect();
    }
    let has_sub_roles = |name: &str| {
        let role = ds.spec.roles.iter().find(|role| role.name == name);
        role.is_some_and(|role| role.has_sub_roles())
    };
    let is_needed = |child: &&DsChild| {
        let is_rolling = revisions
            .get(&child.slice)
            .is_some_and(|revisions| revisions.len() > 1);
        is_rolling || has_sub_roles(child.role()) || child.has_sub_role_state()
    };
    children.list.iter().filter(is_needed).collect()
}

/// Finds the LeaderWorkerSets that use a name that the current revision needs, but have another
/// owner or edited labels.
fn name_conflicts(snapshot: &DsSnapshot) -> BTreeMap<Arc<str>, Arc<Lws>> {
    let (ds, children, target) = (&snapshot.ds, &snapshot.children, &snapshot.target);
    let key = ds.key();
    children
        .slices_to_reconcile(snapshot.slices())
        .into_iter()
        .flat_map(|slice| ds.spec.roles.iter().map(move |role| (slice, role)))
        .filter_map(|(slice, role)| {
            let name = child_lws::name(&key.name, slice, &target.revision, &role.name);
            let lws = snapshot.name_conflicts.get(name.as_str())?;
            let label = |key| lws.meta.label(key);
            let is_child = lws.meta.is_controlled_by(&ds.meta.uid)
                && label(ds_label::NAME) == &*key.name
                && label(ds_label::SLICE) == slice.to_string()
                && label(ds_label::REVISION) == target.revision
                && label(ds_label::ROLE) == role.name;
            if is_child {
                return None;
            }
            Some((lws.key().name.clone(), lws.clone()))
        })
        .collect()
}

fn scalers_by_name(ds: &Ds, cache: &Cache) -> BTreeMap<Arc<str>, Arc<RoleScaler>> {
    let key = ds.key();
    external_units(&ds.spec)
        .iter()
        .map(|unit| role_scaler::name(&key.name, &unit.role, unit.sub_role.as_deref()))
        .filter_map(|name| cache.scaler(&key.sibling(&name)))
        .map(|scaler| (scaler.key().name.clone(), scaler.clone()))
        .collect()
}
