//! Converts a LeaderWorkerSet or a DisaggregatedSet, with its pods, to a list of units. A unit is a
//! role or a sub-role. A LeaderWorkerSet is a single unit.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::zip;

use jiff::Timestamp;
use lws_api::disaggregatedset::{DisaggregatedSet, PlacementType};
use lws_api::leaderworkerset::{LeaderWorkerSet, LeaderWorkerSetSpec, StartupPolicy};
use lws_api::names::{GROUP_READY, annotation, ds_label, label};
use lws_api::record::{RolloutPhase, StatusRecord};
use lws_api::template::PodTemplate;
use lws_core::model::wire::WirePod;
use lws_core::model::{Health, IgnoredContainers, Pod, state};
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;

use super::resources::requests_of;
use lws_core::admission::set::lws::{KUEUE_PARENT, KUEUE_QUEUE, startup_probe_seconds};
use lws_core::admission::set::overrides;
use lws_core::controllers::disaggregatedset::slice::SlicePacing;
use lws_core::controllers::disaggregatedset::targets::{self, RoleLimits, ScalingUnit};
use lws_core::model::json::{list_at, raw, str_at};
use lws_core::model::numbers::{count, unsigned};
use lws_core::model::{Ds, Kind, Lws};
use lws_core::resources::group_size;

/// The label that has the name of a node.
const HOSTNAME: &str = "kubernetes.io/hostname";
/// A set with more groups than this gets no forecast, because the estimate would take too long.
const MAX_GROUPS: u64 = 10_000;
/// The recommended `startupDeadlineSeconds`. A start is assumed to take at most this long, unless
/// the set has its own deadline or a startup probe.
pub(crate) const STARTUP_SECONDS: i64 = 3600;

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
    /// The upstream controller (kubernetes-sigs/lws), which is assumed to behave like v1.0.0.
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
    is_paused: bool,
    /// The parsed `overrides` annotation, if the set has one.
    pub overrides: Option<Value>,
    /// The copies of the model that serve now. Each is one revision of one slice, and lists the
    /// ready groups of each entry of `units`. Empty if the groups of a manifest do not all run yet.
    copies: Vec<Vec<Vec<Group<'a>>>>,
}

/// A role, a sub-role or a whole LeaderWorkerSet, with its groups. See [`ScalingUnit`].
#[derive(Clone)]
pub(crate) struct Unit<'a> {
    /// `ROLE[/SUB-ROLE]`, or empty for a LeaderWorkerSet.
    pub name: String,
    /// The JSON pointer to `spec` within the set.
    pub path: String,
    pub spec: LeaderWorkerSetSpec,
    /// The desired groups per slice.
    pub replicas: u64,
    /// The desired groups per slice across all sub-roles of the role. They share one disruption
    /// budget.
    pub role_replicas: u64,
    pub is_sub_role: bool,
    pub limits: RoleLimits,
    /// Whether any sub-role of this role sets its own `maxSurge` or `maxUnavailable`.
    pub has_own_limits: bool,
    /// Whether Kueue admits the groups.
    pub is_queued: bool,
    pub groups: Vec<Group<'a>>,
    /// A running leader pod if the set [is applied](Subject::is_applied), or else the leader
    /// template.
    pub leader: Value,
    /// A running worker pod if the set is applied, or else the worker template.
    pub worker: Value,
}

/// The pods of a group that are not terminating.
#[derive(Clone)]
pub(crate) struct Group<'a> {
    pub slice: u64,
    pub leader: &'a Value,
    pub workers: Vec<&'a Value>,
    /// Whether the group serves, as the controllers judge it for an eviction.
    health: Health,
}

impl<'a> Set<'a> {
    pub fn read(
        subject: Subject<'a>,
        pods: &'a [&'a Value],
        controller: Manager,
    ) -> Result<Self, NoForecast> {
        let mut set = if subject.kind == Kind::DisaggregatedSet {
            Self::read_ds(subject, pods).ok_or(NoForecast::Malformed)?
        } else {
            Self::read_lws(subject, pods)?
        };
        set.controller = controller;
        if !subject.is_applied {
            set.record = StatusRecord::default();
        }
        if controller == Manager::Upstream {
            // A manifest can have fields that upstream's CRDs would drop.
            set.updating_slices = set.slices;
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
        Set::read(subject, self.pods, Manager::Running)
    }

    fn read_lws(subject: Subject<'a>, pods: &'a [&'a Value]) -> Result<Self, NoForecast> {
        let object = serde_json::from_value::<LeaderWorkerSet>(subject.object.clone());
        let lws = Lws::from(object.map_err(|_| NoForecast::Malformed)?);
        if lws.meta.ds_key().is_some() {
            return Err(NoForecast::Child);
        }
        let has_partition = lws.spec.partition() > 0;
        let is_paused = state::is_lws_paused(&lws.meta);
        let mut unit = Unit::new(lws.spec, groups(pods), subject.is_applied);
        unit.is_queued |= !label_of(subject.object, KUEUE_QUEUE).is_empty();
        Ok(Self {
            subject,
            pods,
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
            is_paused,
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
            controller: Manager::Running,
            copies: Vec::new(),
            units,
            empty_units: Vec::new(),
            slices,
            updating_slices: limit.unwrap_or(slices).min(slices),
            keeps_one_slice: pacing.keeps_one_serving,
            slice_topology: is_confined.then(|| topology.to_owned()),
            has_partition: false,
            record: ds.status.record.clone(),
            is_paused: state::is_ds_paused(&ds.meta),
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
        Self::read(subject, self.pods, self.controller).ok()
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

    /// Returns whether the stored set has a rollout that has not finished, or waits to begin one.
    pub fn is_rolling_out(&self) -> bool {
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
        self.subject.is_applied
            && (revisions.len() > 1
                || (has_surge_groups && !self.has_surge_eviction())
                || self.record.is_updating()
                || self.record.phase == RolloutPhase::Waiting)
    }

    /// Returns whether a rollout is replacing groups: it is not paused, stalled, rejected or held
    /// by `partition`.
    pub fn has_active_rollout(&self) -> bool {
        let is_stopped = self.is_paused
            || matches!(
                self.record.phase,
                RolloutPhase::DeadlineExceeded | RolloutPhase::Rejected
            )
            || (self.has_partition && self.record.available);
        self.is_rolling_out() && !is_stopped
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

impl<'a> Unit<'a> {
    /// Creates the single unit that represents a LeaderWorkerSet with this spec.
    fn new(spec: LeaderWorkerSetSpec, mut groups: Vec<Group<'a>>, is_applied: bool) -> Self {
        let ignored = IgnoredContainers::of(spec.failure_policy.as_ref());
        for group in &mut groups {
            group.health = group.assess_health(&ignored);
        }
        let templates = &spec.leader_worker_template;
        let running = groups.iter().find(|it| is_applied && it.is_ready());
        let leader = match running {
            Some(group) => group.leader.clone(),
            None => templates.leader_template().to_value(),
        };
        let worker = match running.and_then(|group| group.workers.first()) {
            Some(&worker) => worker.clone(),
            None => templates.worker_template.to_value(),
        };
        let replicas = u64::from(unsigned(spec.replicas()));
        Self {
            name: String::new(),
            path: "/spec".to_owned(),
            replicas,
            role_replicas: replicas,
            is_sub_role: false,
            limits: RoleLimits::resolve(Some(&spec), replicas),
            has_own_limits: false,
            is_queued: annotation_of(&leader, KUEUE_PARENT).is_some()
                || !label_of(&leader, KUEUE_QUEUE).is_empty(),
            spec,
            groups,
            leader,
            worker,
        }
    }

    /// Returns the number of workers in a group.
    pub fn workers(&self) -> u64 {
        u64::from(group_size(&self.spec)).saturating_sub(1)
    }

    /// Returns the leader and, if a group has any, a worker.
    pub fn pods(&self) -> impl Iterator<Item = &Value> {
        let worker = (self.workers() > 0).then_some(&self.worker);
        std::iter::once(&self.leader).chain(worker)
    }

    /// Returns whether every ready group has the size, the requests and the node selector that the
    /// capacity estimate assumes. The groups of another revision may differ.
    pub fn has_uniform_groups(&self) -> bool {
        let is_like = |pod: &Value, other: &Value| {
            requests_of(pod) == requests_of(other)
                && raw(pod, "/spec/nodeSelector") == raw(other, "/spec/nodeSelector")
        };
        self.groups.iter().filter(|it| it.is_ready()).all(|group| {
            u64::from(count(group.workers.iter())) == self.workers()
                && is_like(group.leader, &self.leader)
                && group.workers.iter().all(|it| is_like(it, &self.worker))
        })
    }

    /// Returns whether a template names the only node on which its pods can run.
    pub fn selects_one_node(&self) -> bool {
        let templates = &self.spec.leader_worker_template;
        let pods = [templates.leader_template(), &templates.worker_template];
        pods.map(PodTemplate::to_value).iter().any(|pod| {
            !node_of(pod).is_empty() || raw(pod, "/spec/nodeSelector")[HOSTNAME].is_string()
        })
    }

    /// Returns the topology key of exclusive placement, which gives each group its own domain.
    pub fn topology(&self) -> Option<&str> {
        let annotated = annotation_of(&self.leader, annotation::EXCLUSIVE_TOPOLOGY);
        self.spec.group_topology().or(annotated)
    }

    /// Returns `waitForReplacementSeconds`, or `None` if an eviction would not first start a
    /// replacement group.
    pub fn wait_seconds(&self) -> Option<i64> {
        let policy = self.spec.disruption_policy.as_ref()?;
        let seconds = i64::from(policy.wait_for_replacement_seconds?);
        (seconds > 0 && self.supports_surge_eviction()).then_some(seconds)
    }

    /// Returns whether `waitForReplacementSeconds` would have an effect.
    pub fn supports_surge_eviction(&self) -> bool {
        self.spec.leader_worker_template.recreates_groups() && !self.is_queued && !self.is_sub_role
    }

    /// Returns whether the role needs an extra group to keep serving during a rollout. That is the
    /// case if `maxUnavailable` is 0, or is so high that all groups could stop at once.
    pub fn needs_added_group(&self) -> bool {
        self.limits.max_unavailable == 0 || self.replicas <= self.limits.max_unavailable
    }

    /// Returns whether a probe or a readiness gate keeps a group unready while it loads the model.
    pub fn has_probe(&self) -> bool {
        let is_probed =
            |it: &Value| it["readinessProbe"].is_object() || it["startupProbe"].is_object();
        self.pods().any(|pod| {
            let mut gates = list_at(pod, "/spec/readinessGates").iter();
            list_at(pod, "/spec/containers").iter().any(is_probed)
                || list_at(pod, "/spec/initContainers").iter().any(is_probed)
                || gates.any(|gate| gate["conditionType"] != GROUP_READY)
        })
    }

    /// Returns the seconds that a group takes to load the model, if they are known.
    ///
    /// A pod shows only when it last became ready. A readiness probe that failed in between can
    /// only lengthen a group's time, so this takes the shortest time among the groups.
    pub fn load_seconds(&self) -> Option<i64> {
        if !self.has_probe() {
            return None;
        }
        let policy = self.spec.failure_policy.as_ref();
        let deadline = policy.and_then(|it| it.startup_deadline_seconds);
        let limit = deadline.map_or(STARTUP_SECONDS, i64::from);
        let (groups, policy) = (self.groups.iter(), self.spec.startup_policy());
        groups
            .filter_map(|group| group.load_seconds(policy, limit))
            .min()
    }

    /// Returns the number of desired groups of a slice that have no scheduled leader yet.
    pub fn missing_groups(&self, slice: u64) -> u64 {
        let groups = self.groups.iter().filter(|group| group.slice == slice);
        let scheduled = count(groups.filter(|group| !node_of(group.leader).is_empty()));
        self.replicas.saturating_sub(scheduled.into())
    }
}

impl<'a> Group<'a> {
    pub fn nodes(&self) -> BTreeSet<&'a str> {
        let nodes = self.pods().into_iter().map(node_of);
        nodes.filter(|node| !node.is_empty()).collect()
    }

    /// Returns whether the group has a pod on any of these nodes.
    pub fn is_on(&self, nodes: &BTreeSet<&str>) -> bool {
        self.nodes().iter().any(|node| nodes.contains(node))
    }

    /// Returns the leader, or else the workers.
    pub fn members(&self, is_leader: bool) -> &[&'a Value] {
        if is_leader {
            std::slice::from_ref(&self.leader)
        } else {
            &self.workers
        }
    }

    pub fn is_ready(&self) -> bool {
        self.health.is_serving()
    }

    fn assess_health(&self, ignored: &IgnoredContainers) -> Health {
        let decode = |pod: &Value| WirePod::deserialize(pod).ok().map(Pod::from);
        let Some(leader) = decode(self.leader) else {
            return Health::Down;
        };
        let workers = Vec::from_iter(self.workers.iter().copied().filter_map(decode));
        Health::of_pods(&leader, std::iter::once(&leader).chain(&workers), ignored)
    }

    pub fn pods(&self) -> Vec<&'a Value> {
        let mut pods = self.workers.clone();
        pods.push(self.leader);
        pods
    }

    fn belongs_to(&self, key: &ScalingUnit) -> bool {
        let sub_role = key.sub_role.as_deref();
        label_of(self.leader, ds_label::ROLE) == &*key.role
            && sub_role.is_none_or(|name| label_of(self.leader, ds_label::SUBROLE) == name)
    }

    /// Returns the seconds from when the group was scheduled until it became ready.
    ///
    /// Returns `None` if a pod is not ready or a container has restarted. Also returns `None` if
    /// the time is longer than a start can take, because the group must have become ready a second
    /// time. The pods' startup probes give that limit, or else `limit` does, in seconds.
    // Test: `probe_that_failed_long_after_the_start_does_not_count_as_a_load`.
    fn load_seconds(&self, policy: StartupPolicy, limit: i64) -> Option<i64> {
        let (mut scheduled, mut ready) = (Vec::new(), Vec::new());
        for pod in self.pods() {
            let mut containers = list_at(pod, "/status/containerStatuses").iter();
            if containers.any(|it| it["restartCount"].as_i64() > Some(0)) {
                return None;
            }
            scheduled.push(true_since(pod, "PodScheduled")?);
            ready.push(true_since(pod, "Ready")?);
        }
        let start = match policy {
            StartupPolicy::LeaderCreated => scheduled.into_iter().max()?,
            StartupPolicy::LeaderReady => scheduled.into_iter().min()?,
        };
        let end = ready.into_iter().max()?;
        let deadline = match self.pods().into_iter().filter_map(probe_deadline).max() {
            Some(deadline) => deadline,
            None => start.as_second().saturating_add(limit),
        };
        (end.as_second() <= deadline).then_some(end.duration_since(start).as_secs().max(0))
    }
}

/// Returns the Unix time by which a pod with a startup probe first became ready. That is when the
/// probe's time ended, plus the time until the first readiness probe.
fn probe_deadline(pod: &Value) -> Option<i64> {
    let statuses = list_at(pod, "/status/containerStatuses").iter();
    let starts = statuses.filter_map(|it| str_at(it, "/state/running/startedAt").parse().ok());
    let started: Timestamp = starts.max().or(true_since(pod, "PodScheduled"))?;
    let limits = list_at(pod, "/spec/containers")
        .iter()
        .filter_map(|container| {
            let readiness = |field: &str| raw(container, "/readinessProbe")[field].as_i64();
            let first_readiness = readiness("initialDelaySeconds")
                .unwrap_or(0)
                .saturating_add(readiness("periodSeconds").unwrap_or(10));
            Some(startup_probe_seconds(container)?.saturating_add(first_readiness))
        });
    Some(started.as_second().saturating_add(limits.max()?))
}

/// Sorts the pods that are not terminating into groups, and omits groups without a leader.
fn groups<'a>(pods: &[&'a Value]) -> Vec<Group<'a>> {
    let mut members: BTreeMap<(&str, &str), Vec<&Value>> = BTreeMap::new();
    for &pod in pods {
        if !is_terminating(pod) {
            let key = (
                label_of(pod, label::NAME),
                label_of(pod, label::GROUP_INDEX),
            );
            members.entry(key).or_default().push(pod);
        }
    }
    let mut groups = Vec::new();
    for pods in members.into_values() {
        let (leaders, workers): (Vec<&Value>, Vec<&Value>) = pods
            .into_iter()
            .partition(|pod| label_of(pod, label::WORKER_INDEX) == "0");
        if let Some(&leader) = leaders.first() {
            let slice = label_of(leader, ds_label::SLICE).parse().unwrap_or(0);
            groups.push(Group {
                slice,
                leader,
                workers,
                health: Health::Down,
            });
        }
    }
    groups
}

fn is_number(text: &str) -> bool {
    text.parse::<u32>().is_ok()
}

fn true_since(object: &Value, condition: &str) -> Option<Timestamp> {
    let mut conditions = list_at(object, "/status/conditions").iter();
    let found = conditions.find(|it| it["type"] == condition && it["status"] == "True")?;
    Some(
        str_at(found, "/lastTransitionTime")
            .parse()
            .unwrap_or_default(),
    )
}

pub(crate) fn name_of(object: &Value) -> &str {
    str_at(object, "/metadata/name")
}

pub(crate) fn namespace_of(object: &Value) -> &str {
    str_at(object, "/metadata/namespace")
}

pub(crate) fn node_of(pod: &Value) -> &str {
    str_at(pod, "/spec/nodeName")
}

/// Returns the value of a label, which is empty if the object lacks it.
pub(crate) fn label_of<'a>(object: &'a Value, key: &str) -> &'a str {
    // `Value::pointer` would allocate, and this runs for every node and set.
    let labels = object["metadata"].get("labels");
    labels.and_then(|it| it[key].as_str()).unwrap_or_default()
}

pub(crate) fn annotation_of<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    raw(object, "/metadata/annotations")[key].as_str()
}

pub(crate) fn is_terminating(object: &Value) -> bool {
    !raw(object, "/metadata/deletionTimestamp").is_null()
}
