//! Converts a LeaderWorkerSet or a DisaggregatedSet, with its pods, to a list of units. A unit is a
//! role or a sub-role. A LeaderWorkerSet is a single unit.

mod group;
mod unit;

use std::collections::{BTreeMap, BTreeSet};
use std::iter::zip;

use lws_admission::set::lws::KUEUE_QUEUE;
use lws_admission::set::overrides;
use lws_api::disaggregatedset::{DisaggregatedSet, PlacementType};
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::{annotation, ds_label, label};
use lws_api::record::{RolloutPhase, StatusRecord};
use lws_api::rollout_state::RolloutState;
use lws_disaggregatedset::slice::SlicePacing;
use lws_disaggregatedset::targets::{self, ScalingUnit};
use lws_model::json::{list_at, raw};
use lws_model::numbers::{count, unsigned};
use lws_model::{Ds, Kind, Lws, Service};
use lws_policies::capacity::GroupRequests;
use lws_status::message::LARGER_GROUP_REMEDY;
use serde::Serialize;
use serde_json::Value;

pub(crate) use self::group::Group;
use self::group::groups;
pub(crate) use self::unit::{STARTUP_SECONDS, Unit};
use crate::max_unavailable::messages;
use crate::object::{annotation_of, label_of, name_of};

/// A set with more groups than this gets no forecast, because the estimate would take too long.
const MAX_GROUPS: u64 = 10_000;

/// What is known about the controller that manages the sets of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Manager {
    /// A manager of lws holds the Lease.
    #[default]
    Running,
    /// No Lease could be read, or no CRD is installed. The forecast assumes that lws runs.
    AssumedRunning,
    /// lws is installed, but its Lease has expired. No policy acts, and no pod of a set can be
    /// created.
    Stopped,
    /// The upstream controller (kubernetes-sigs/lws), which is assumed to behave like v1.1.0.
    Upstream,
}

impl Manager {
    pub(crate) fn runs_lws(self) -> bool {
        matches!(self, Self::Running | Self::AssumedRunning)
    }
}

/// The set that a forecast is about.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// LeaderWorkerSet or DisaggregatedSet.
    pub kind: Kind,
    /// The object after admission.
    pub object: &'a Value,
    /// Whether the set's pods were created from the templates of `object`, and so show what
    /// admission adds to those templates. False for a manifest that is not yet applied.
    pub is_applied: bool,
    /// The stored set that `object` would replace, if that update starts a rollout. The forecast
    /// then describes that rollout, which can also add, remove and scale roles.
    pub rolls_from: Option<&'a Value>,
}

impl<'a> Subject<'a> {
    /// Returns the key and value of the pod label that holds the set's name.
    pub(crate) fn name_label(self) -> (&'static str, &'a str) {
        if self.kind == Kind::DisaggregatedSet {
            (ds_label::NAME, name_of(self.object))
        } else {
            (label::NAME, name_of(self.object))
        }
    }
}

/// Why a set has no forecast.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum NoForecast {
    /// The spec cannot be decoded.
    Malformed,
    /// The set is a child of a DisaggregatedSet, whose forecast covers it.
    Child,
    /// The set is scaled to 0.
    NoGroups,
    /// The set has more than 10,000 groups.
    TooManyGroups,
    /// The model is already down: no slice has a ready group of every role in one revision.
    NotServing,
    /// The set has no pod on the drained nodes.
    NotOnDrainedNodes,
}

/// A LeaderWorkerSet or a DisaggregatedSet. A LeaderWorkerSet has one slice and one [`Unit`].
#[derive(Clone)]
pub(crate) struct Set<'a> {
    pub subject: Subject<'a>,
    /// The pods that have the set's name as a label.
    pods: &'a [&'a Value],
    /// The Services that may select a single group.
    services: &'a [Service],
    pub controller: Manager,
    /// The roles and sub-roles that are not scaled to 0. There is at least one.
    pub units: Vec<Unit<'a>>,
    /// The roles and sub-roles that are scaled to 0. Advice must be valid for them too, because
    /// admission checks every role.
    empty_units: Vec<Unit<'a>>,
    pub slices: u64,
    /// The number of slices that a rollout updates at once, which is at least 1.
    pub updating_slices: u64,
    /// Whether a rollout that can stop a slice leaves the last serving one until another serves.
    pub keeps_one_slice: bool,
    /// The topology key of `placementPolicy`, if each slice is limited to one domain.
    pub slice_topology: Option<String>,
    /// Whether `partition` is above 0, so that a rollout would not update all groups.
    pub has_partition: bool,
    /// What the controller last observed. Empty for a manifest.
    record: StatusRecord,
    /// The parsed `overrides` annotation, if the set has one.
    pub overrides: Option<Value>,
    /// The copies of the model that serve now. Each is one revision of one slice, and lists the
    /// ready groups of each entry of `units`. Empty if the groups of a manifest do not all run yet.
    copies: Vec<Vec<Vec<Group<'a>>>>,
}

impl<'a> Set<'a> {
    pub fn read(
        subject: Subject<'a>,
        pods: &'a [&'a Value],
        services: &'a [Service],
        controller: Manager,
    ) -> Result<Self, NoForecast> {
        let mut set = if subject.kind == Kind::DisaggregatedSet {
            Self::read_ds(subject, pods).ok_or(NoForecast::Malformed)?
        } else {
            Self::read_lws(subject, pods)?
        };
        (set.controller, set.services) = (controller, services);
        for unit in &mut set.units {
            unit.has_own_service = services.iter().any(|it| unit.has_group_selected_by(it));
        }
        if !subject.is_applied {
            set.record = StatusRecord::default();
        }
        if controller == Manager::Upstream {
            // A manifest can have fields that upstream's CRDs would drop.
            if raw(subject.object, "/spec/rolloutStrategy/maxConcurrentSlices").is_null() {
                set.updating_slices = set.slices;
            }
            set.keeps_one_slice = false;
            for unit in &mut set.units {
                unit.spec.failure_policy = None;
                unit.spec.disruption_policy = None;
                unit.spec.capacity_policy = None;
            }
        }
        let units = std::mem::take(&mut set.units).into_iter();
        (set.units, set.empty_units) = units.partition(|unit| unit.replicas > 0);
        match set.desired_groups() {
            0 => return Err(NoForecast::NoGroups),
            1..=MAX_GROUPS => {}
            _ => return Err(NoForecast::TooManyGroups),
        }
        let is_running = |unit: &Unit<'_>| (0..set.slices).all(|it| unit.missing_groups(it) == 0);
        if subject.is_applied || set.units.iter().all(is_running) {
            set.copies = set.serving_copies();
        }
        if subject.is_applied && set.copies.is_empty() {
            return Err(NoForecast::NotServing);
        }
        Ok(set)
    }

    /// Returns the set as a running lws would manage it if its object were `object`.
    pub fn under_lws<'b>(&self, object: &'b Value) -> Result<Set<'b>, NoForecast>
    where
        'a: 'b,
    {
        let subject = Subject {
            object,
            ..self.subject
        };
        Set::read(subject, self.pods, self.services, Manager::Running)
    }

    fn read_lws(subject: Subject<'a>, pods: &'a [&'a Value]) -> Result<Self, NoForecast> {
        let object = serde_json::from_value::<LeaderWorkerSet>(subject.object.clone());
        let lws = Lws::from(object.map_err(|_| NoForecast::Malformed)?);
        if lws.meta.ds_key().is_some() {
            return Err(NoForecast::Child);
        }
        let has_partition = lws.spec.partition() > 0;
        let mut unit = Unit::new(lws.spec, groups(pods), subject.is_applied);
        unit.is_queued |= !label_of(subject.object, KUEUE_QUEUE).is_empty();
        Ok(Self {
            subject,
            pods,
            services: &[],
            controller: Manager::Running,
            copies: Vec::new(),
            units: vec![unit],
            empty_units: Vec::new(),
            slices: 1,
            updating_slices: 1,
            keeps_one_slice: false,
            slice_topology: None,
            has_partition,
            record: lws.status.record,
            overrides: overrides::keys(subject.kind, subject.object),
        })
    }

    fn read_ds(subject: Subject<'a>, pods: &'a [&'a Value]) -> Option<Self> {
        let object: DisaggregatedSet = serde_json::from_value(subject.object.clone()).ok()?;
        let ds = Ds::from(object);
        let all = groups(pods);
        let groups_of = |key: &ScalingUnit| -> Vec<Group<'a>> {
            let own = all.iter().filter(|group| group.belongs_to(key));
            own.cloned().collect()
        };
        // For a role with an external scaler, infer `replicas` from the running groups. If the set
        // has no groups yet, assume the scaler's initial value of 1.
        let desired = targets::desired_roles(&ds.spec, |key| {
            if all.is_empty() {
                return Some(1);
            }
            i32::try_from(groups_of(key).iter().filter(|it| it.slice == 0).count()).ok()
        });
        let resolved = targets::targets(&ds.spec, &desired)?;
        let mut units = Vec::new();
        for (index, (role, target)) in zip(&ds.spec.roles, resolved).enumerate() {
            let metadata = role.unpack_metadata();
            let spec = role.spec.clone()?;
            let spec = spec.with_effective_placement(metadata.annotations.as_ref());
            let has_queue = metadata
                .labels
                .is_some_and(|it| it.contains_key(KUEUE_QUEUE));
            let mut sub_roles = role.sub_roles().iter();
            let has_own_limits =
                sub_roles.any(|it| it.max_surge.is_some() || it.max_unavailable.is_some());
            for part in &target.units {
                let unit = Unit::new(spec.clone(), groups_of(&part.key), subject.is_applied);
                units.push(Unit {
                    name: part.key.to_string(),
                    path: format!("/spec/roles/{index}/spec"),
                    replicas: part.replicas,
                    role_replicas: target.replicas,
                    is_sub_role: part.key.sub_role.is_some(),
                    limits: part.limits,
                    has_own_limits,
                    is_queued: unit.is_queued || has_queue,
                    ..unit
                });
            }
        }
        let slices = u64::from(unsigned(ds.spec.slices()));
        let pacing = SlicePacing::from_spec(&ds.spec);
        let limit = pacing.max_updating.and_then(|it| u64::try_from(it).ok());
        let topology = ds.spec.placement_topology();
        let is_confined = ds.spec.placement_type() != PlacementType::None && !topology.is_empty();
        Some(Self {
            subject,
            pods,
            services: &[],
            controller: Manager::Running,
            copies: Vec::new(),
            units,
            empty_units: Vec::new(),
            slices,
            updating_slices: limit.unwrap_or(slices).min(slices),
            keeps_one_slice: pacing.keeps_one_serving,
            slice_topology: is_confined.then(|| topology.to_owned()),
            has_partition: ds.spec.active_canary().is_some(),
            record: ds.status.record.clone(),
            overrides: overrides::keys(subject.kind, subject.object),
        })
    }

    /// Returns the set as it is [before the rollout](Subject::rolls_from), or `None` if there is no
    /// rollout or that set has no groups.
    pub fn previous(&self) -> Option<Self> {
        let subject = Subject {
            object: self.subject.rolls_from?,
            ..self.subject
        };
        Self::read(subject, self.pods, self.services, self.controller).ok()
    }

    /// Returns whether the rollout's new groups request more than the old ones. For a rollout that
    /// has begun, the controller reports that.
    pub fn has_larger_groups(&self) -> bool {
        let requests = |unit: &Unit<'_>| GroupRequests::of(&unit.spec);
        let has_grown = |old: &Unit<'_>| {
            let mut same = self.units.iter().filter(|it| it.name == old.name);
            same.any(|new| requests(new).exceeds(&requests(old)))
        };
        messages(self.subject.object).any(|it| it.contains(LARGER_GROUP_REMEDY))
            || self
                .previous()
                .is_some_and(|it| it.units.iter().any(has_grown))
    }

    /// Returns the desired groups of all roles and slices.
    pub fn desired_groups(&self) -> u64 {
        let per_slice: u64 = self.units.iter().map(|unit| unit.replicas).sum();
        per_slice.saturating_mul(self.slices)
    }

    /// Returns how many desired groups of `unit` are not ready. A manifest is assumed to have none.
    pub fn unready_groups(&self, unit: &Unit<'_>) -> u64 {
        if !self.subject.is_applied {
            return 0;
        }
        let ready = count(unit.groups.iter().filter(|group| group.is_ready()));
        (unit.replicas * self.slices).saturating_sub(ready.into())
    }

    /// Returns the state of the stored set's rollout. Its pods count too, because another
    /// controller, or one that is not running, keeps no record.
    pub fn rollout(&self) -> RolloutState {
        if !self.subject.is_applied {
            return RolloutState::Idle;
        }
        let key = if self.subject.kind == Kind::DisaggregatedSet {
            ds_label::REVISION
        } else {
            label::REVISION
        };
        let groups = self.units.iter().flat_map(|unit| &unit.groups);
        let revisions = BTreeSet::from_iter(groups.map(|group| label_of(group.leader, key)));
        // Near its end, a rollout has only groups of the new revision, but still has its surge
        // groups.
        // Test: `drain_beside_the_surge_group_of_a_rollout_can_stop_the_model`.
        let has_surge_groups = self
            .units
            .iter()
            .any(|unit| u64::from(count(unit.groups.iter())) > unit.replicas * self.slices);
        let has_old_groups = self.record.rollout().has_begun()
            || revisions.len() > 1
            || (has_surge_groups && !self.has_surge_eviction());
        RolloutState::new(has_old_groups, &self.record)
    }

    /// Returns whether a rollout is replacing groups. It may go on beside an exhausted group.
    pub fn has_active_rollout(&self) -> bool {
        match self.rollout() {
            RolloutState::Stopped => self.record.phase == RolloutPhase::Exhausted,
            state => state.is_active(),
        }
    }

    /// Returns whether an eviction already waits for its replacement, or a returning group already
    /// has nodes. A group that only waits to return does not count.
    pub fn is_replacing_group(&self) -> bool {
        let is_affected = |group: &Group<'_>| {
            annotation_of(group.leader, annotation::EVICTION_REQUESTED).is_some()
                || (!group.is_ready() && !group.nodes().is_empty())
        };
        self.has_surge_eviction() && self.units.iter().flat_map(|it| &it.groups).any(is_affected)
    }

    /// Returns whether lws has added a surge group to the stored set for an eviction.
    pub fn has_surge_eviction(&self) -> bool {
        self.record.surge_eviction
    }

    /// Returns the desired groups per slice of the named role or sub-role, or 0 if it does not
    /// exist.
    pub fn replicas_of(&self, name: &str) -> u64 {
        let unit = self.units.iter().find(|unit| unit.name == name);
        unit.map_or(0, |unit| unit.replicas)
    }

    /// Iterates over all roles and sub-roles, including those that are scaled to 0.
    pub fn all_units(&self) -> impl Iterator<Item = &Unit<'a>> {
        self.units.iter().chain(&self.empty_units)
    }

    /// Returns whether this is a LeaderWorkerSet under Kueue with `maxUnavailable: 0`. Its rollout
    /// stalls, because Kueue stops the extra groups of `maxSurge` too early.
    pub fn stalls_under_kueue(&self) -> bool {
        let stalls = |unit: &Unit<'_>| unit.is_queued && unit.limits.max_unavailable == 0;
        self.subject.kind == Kind::LeaderWorkerSet && self.units.iter().any(stalls)
    }

    /// Returns whether a container's command or environment names a pod of group 0, as in
    /// `llm-0.llm`. Any other group would then join that pod, and never become ready.
    pub fn names_its_first_group(&self) -> bool {
        let leader = format!("{}-0", name_of(self.subject.object));
        let names_group = |text: &str| {
            let mut words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
            words.any(|word| match word.strip_prefix(&leader) {
                Some(rest) => rest.is_empty() || rest.strip_prefix('-').is_some_and(is_number),
                None => false,
            })
        };
        let templates = raw(self.subject.object, "/spec/leaderWorkerTemplate");
        let mut containers = [
            "/leaderTemplate/spec/containers",
            "/workerTemplate/spec/containers",
        ]
        .into_iter()
        .flat_map(|list| list_at(templates, list));
        self.desired_groups() == 1
            && containers.any(|container| {
                let values = list_at(container, "/env").iter().map(|it| &it["value"]);
                let arguments = ["/command", "/args"].map(|list| list_at(container, list));
                let texts = values.chain(arguments.into_iter().flatten());
                texts.filter_map(Value::as_str).any(names_group)
            })
    }

    /// Returns the model's load time in seconds for the slowest role, or `None` if the time is
    /// unknown for any role.
    pub fn load_seconds(&self) -> Option<i64> {
        let loads: Option<Vec<i64>> = self.units.iter().map(Unit::load_seconds).collect();
        loads?.into_iter().max()
    }

    /// Returns whether the model depends on a single group of the unit at `index` in `units`.
    pub fn has_one_group_of(&self, index: usize) -> bool {
        let is_desired =
            self.slices == 1 && self.units.get(index).is_some_and(|it| it.replicas == 1);
        let is_serving = match self.copies.as_slice() {
            [copy] => copy.get(index).is_some_and(|groups| groups.len() == 1),
            _ => false,
        };
        is_desired || (self.subject.is_applied && is_serving)
    }

    /// Returns the indexes in `units` of the roles that have a node whose loss would stop the
    /// model: each copy of the model would lose all ready groups of some role.
    pub fn units_on_critical_nodes(&self) -> BTreeSet<usize> {
        let shared_nodes = |groups: &Vec<Group<'a>>| {
            let nodes = groups.iter().map(Group::nodes);
            nodes.reduce(|a, b| &a & &b).unwrap_or_default()
        };
        let copies = self.copies.iter();
        let of_copies = copies.map(|copy| BTreeSet::from_iter(copy.iter().flat_map(shared_nodes)));
        let critical = of_copies.reduce(|a, b| &a & &b).unwrap_or_default();
        let units = self.copies.iter().flat_map(|copy| copy.iter().enumerate());
        units
            .filter(|(_, groups)| !shared_nodes(groups).is_disjoint(&critical))
            .map(|(index, _)| index)
            .collect()
    }

    /// Returns the indexes in `units` of the roles that would lose all ready groups of a copy of
    /// the model without these nodes. Returns none if another copy would keep serving.
    pub fn units_stopped_without(&self, nodes: &BTreeSet<&str>) -> BTreeSet<usize> {
        let mut stopped = BTreeSet::new();
        for copy in &self.copies {
            let units = copy.iter().enumerate();
            let lost = units.filter(|(_, groups)| groups.iter().all(|it| it.is_on(nodes)));
            let lost = Vec::from_iter(lost.map(|(index, _)| index));
            if lost.is_empty() {
                return BTreeSet::new();
            }
            stopped.extend(lost);
        }
        stopped
    }

    fn serving_copies(&self) -> Vec<Vec<Vec<Group<'a>>>> {
        let mut copies = BTreeMap::new();
        for (index, unit) in self.units.iter().enumerate() {
            for group in unit.groups.iter().filter(|group| group.is_ready()) {
                let key = (group.slice, label_of(group.leader, ds_label::REVISION));
                let copy = copies.entry(key);
                let copy = copy.or_insert_with(|| vec![Vec::new(); self.units.len()]);
                if let Some(groups) = copy.get_mut(index) {
                    groups.push(group.clone());
                }
            }
        }
        let has_every_role = |copy: &Vec<Vec<Group<'_>>>| copy.iter().all(|it| !it.is_empty());
        copies.into_values().filter(has_every_role).collect()
    }
}

fn is_number(text: &str) -> bool {
    text.parse::<u32>().is_ok()
}
