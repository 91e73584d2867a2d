//! An *experiment* is a cluster, a set and a few outside events. It runs with its policies, or
//! without them as the control.

mod outcome;
mod random;

use std::collections::{BTreeMap, BTreeSet};

use lws_api::extensions::EXTENSIONS;

pub use self::outcome::{HANDOVER_SECONDS, Loss, MissingGroups, Outcome};
use crate::actors::kubelet::{GpuFault, ImageFault, MISSING_ACCOUNT};
use crate::mutants::{Mutant, Mutation};
use crate::scenarios::prelude::*;

/// The names of the nodes that have GPUs. The simulator's own three nodes have none.
#[rustfmt::skip]
const NODES: [&str; 24] = [
    "gpu-0", "gpu-1", "gpu-2", "gpu-3", "gpu-4", "gpu-5", "gpu-6", "gpu-7", "gpu-8", "gpu-9",
    "gpu-10", "gpu-11", "gpu-12", "gpu-13", "gpu-14", "gpu-15", "gpu-16", "gpu-17", "gpu-18",
    "gpu-19", "gpu-20", "gpu-21", "gpu-22", "gpu-23",
];
/// The free capacity on the nodes of a cluster whose limit is a quota, in pods.
const CAPACITY_UNDER_QUOTA: i64 = 9;
/// The usual time to load on a cold node. A warm one needs half of it.
pub const LOAD_SECONDS: u64 = 240;
/// The usual `waitForReplacementSeconds`, which covers one load.
pub const WAIT: u64 = LOAD_SECONDS + 60;
/// The usual `progressDeadlineSeconds`.
pub const PROGRESS_DEADLINE: u64 = 3 * LOAD_SECONDS;
/// The length of an outage that does not end.
pub const FOREVER: u64 = 1_000_000;
/// The time from the loss of a machine until its cloud deletes the Node.
const NODE_DELETION_SECONDS: u64 = 20;
/// The time that a provider allows for the drain of one node. That of EKS is the shortest.
pub const DRAIN_LIMIT: u64 = 900;
/// The time in which a provider adds a node.
const BOOT_SECONDS: u64 = 300;
/// The time for which a node stays cordoned after its drain, if it is not replaced.
const MAINTENANCE_SECONDS: u64 = 5;
/// The time for which a node that needs a repair stays cordoned. That is more than twice the
/// `waitForReplacementSeconds` of the guides, so every timer of a surge eviction runs out.
const REPAIR_SECONDS: u64 = 1_500;
/// The name of the neighbor, which sorts before that of the set.
pub const NEIGHBOR: &str = "another";
/// The image of a template whose workers select nodes that do not exist.
pub const UNSCHEDULABLE: &str = "unschedulable";
/// The image of a template whose groups have more pods than the cluster can hold.
pub const OVERSIZED: &str = "oversized";
/// The image of a template whose pods cannot share the pool, which only the scheduler can tell.
pub const REPELLING: &str = "repelling";

/// The input of one comparison. Its pods start on the same nodes in every run.
#[derive(Clone, Debug)]
pub struct Experiment {
    /// The groups of each role, per slice. One role makes a LeaderWorkerSet, and two or three
    /// make a DisaggregatedSet.
    pub replicas: Vec<i64>,
    pub slices: i64,
    /// The pods per group.
    pub size: i64,
    pub is_hash: bool,
    /// `maxSurge` and `maxUnavailable`.
    pub limits: (i64, i64),
    /// The `size` and the `limits` of each role. A role without an entry has those above.
    pub per_role: Vec<(i64, (i64, i64))>,
    pub placement: Placement,
    /// Whether each pod also requests 32 network devices, of which the nodes have plenty.
    pub has_second_device: bool,
    /// The extensions that each role has, unless this is the control.
    pub policies: Value,
    /// The annotation `overrides`. Only admission reads it, so `min_rest` must cover its waits.
    pub overrides: Option<String>,
    /// The image of the first install. With any but `v1`, the events begin while no group serves.
    pub first_image: &'static str,
    /// Only the first role has that image, and the others `v1`.
    pub is_one_role_broken: bool,
    /// Another team runs one group of this many pods in the same pool, without policies.
    pub neighbor_size: i64,
    /// The time to load on a cold node.
    pub load_seconds: u64,
    /// The time to load on a node that has loaded the model before.
    pub warm_load_seconds: u64,

    pub pods_per_node: i64,
    /// The capacity beyond what the set needs at first, in pods.
    pub free_pods: i64,
    /// Whether the free capacity is in the first rack of the set, instead of a rack of its own.
    pub has_free_pods_in_first_rack: bool,
    /// Whether a ResourceQuota limits the pods, while the nodes have free capacity.
    pub has_quota: bool,
    /// The user has a PodDisruptionBudget with `maxUnavailable: 1` on the leaders.
    pub has_own_budget: bool,
    pub termination_seconds: u64,
    /// Whether the feature gate `MaxUnavailableStatefulSet` is enabled.
    pub max_unavailable_gate: bool,

    /// The events, each with the seconds that pass before it.
    pub events: Vec<(u64, Incident)>,
    /// The least seconds for which the run goes on after the last event.
    pub min_rest: u64,
}

/// The pods that must share a rack. Each such unit starts in a rack that it fills.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    Anywhere,
    /// Each group, by a required pod affinity.
    RackAffinity,
    /// Each group, by the annotation `exclusive-topology`, which also keeps other groups out.
    ExclusiveGroup,
    /// Each slice of a DisaggregatedSet.
    ExclusiveSlice,
}

/// An outside event. It names a node or a rank, because pod names differ between runs. Nodes are
/// numbered in the order of the pods that start on them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Incident {
    /// `kubectl drain`. The node returns this many seconds after its drain has ended, if ever.
    Drain(usize, Option<u64>),
    /// A drain that is interrupted after 3 seconds, and whose node is uncordoned.
    CancelledDrain(usize),
    /// `kubectl drain` of every node of the set in turn. Each returns before the next drain, and
    /// the last one only after a repair.
    DrainAll,
    /// A provider replaces every node of the set, this many at once. With `true`, it first cordons
    /// them all, as EKS does.
    Upgrade(usize, bool),
    /// A crash in the neighbor's group.
    NeighborCrash,
    /// A crash in a group that serves, by age, of the pod with this worker index.
    Crash(usize, usize),
    /// A crash of the first role's pod on this node, or else on the next node that has one. So two
    /// compared runs lose the same role, even if a rollout has moved the pods in one of them.
    CrashOn(usize),
    /// The pod on this node, or likewise on the next, can no longer be killed.
    Unkillable(usize),
    /// This node, or likewise the next, is unreachable for good.
    LostNode(usize),
    /// This node, or likewise the next, is deleted at once.
    DeletedNode(usize),
    /// An image stops working, or with `None` works again.
    Image(&'static str, Option<ImageFault>),
    /// The youngest group crashes while it loads. No node causes that, and a retry cures it.
    FailedStart,
    /// A pod on this node stays unready.
    Hang(usize),
    /// A GPU of this node breaks for good.
    Fault(usize, GpuFault),
    /// The node is unreachable for this many seconds.
    Outage(usize, u64),
    /// The node becomes unreachable, and its cloud then deletes the Node.
    Deletion(usize),
    /// A new image, or with `v1` an undo.
    Rollout(&'static str),
    /// The replicas of the first role change. The API lets roles go to 0 only together.
    Scale(i64),
    /// One edit that does both: a `Scale` and a `Rollout`.
    ScaledRollout(i64, &'static str),
    /// The user deletes the leader on the first node that has one.
    DeletedLeader,
    /// `kubectl lws rollout pause`.
    Pause,
    /// The manager is replaced. With a release, that release has stored the objects.
    NewManager(Option<Release>),
    /// The set gets its policies only now.
    AddPolicies,
    /// The user applies this merge patch to the set. A later rollout or scaling restores the spec.
    MergePatch(Value),
}

impl Incident {
    /// Returns whether it drains one node, to the end or not.
    pub fn is_drain(&self) -> bool {
        matches!(self, Self::Drain(..) | Self::CancelledDrain(_))
    }
}

impl Default for Experiment {
    /// Two Ordinal groups of two pods fill four nodes, and have the README's policies with a wait.
    fn default() -> Self {
        Self {
            replicas: vec![2],
            slices: 1,
            size: 2,
            is_hash: false,
            limits: (0, 1),
            per_role: Vec::new(),
            placement: Placement::Anywhere,
            has_second_device: false,
            policies: json!({
                "failurePolicy": {"startupDeadlineSeconds": 3600},
                "disruptionPolicy": {"waitForReplacementSeconds": WAIT},
                "capacityPolicy": {},
            }),
            overrides: None,
            first_image: "v1",
            is_one_role_broken: false,
            neighbor_size: 0,
            load_seconds: LOAD_SECONDS,
            warm_load_seconds: LOAD_SECONDS / 2,
            pods_per_node: 1,
            free_pods: 0,
            has_free_pods_in_first_rack: false,
            has_quota: false,
            has_own_budget: false,
            termination_seconds: 2,
            max_unavailable_gate: true,
            events: Vec::new(),
            min_rest: 0,
        }
    }
}

impl Experiment {
    /// Returns the set whose results the README shows, with its times as they stand.
    pub fn readme() -> Self {
        let text = include_str!("../../../../examples/keep-serving/policies.yaml");
        let manifest: Value = serde_saphyr::from_str(text).unwrap();
        let spec = &manifest["spec"];
        let number = |pointer: &str| spec.pointer(pointer).and_then(Value::as_i64).unwrap();
        let limit = |name| {
            number(&format!(
                "/rolloutStrategy/rollingUpdateConfiguration/{name}"
            ))
        };
        let policies = EXTENSIONS
            .iter()
            .filter_map(|&it| Some((it, spec.get(it)?.clone())));
        Self {
            replicas: vec![number("/replicas")],
            size: number("/leaderWorkerTemplate/size"),
            is_hash: spec["groupIdentity"] == "Hash",
            limits: (limit("maxSurge"), limit("maxUnavailable")),
            policies: policies.collect(),
            ..Self::default()
        }
    }

    /// Removes `minReadySeconds`, whose purpose is to make a rollout slower than the control's.
    pub fn without_min_ready(mut self) -> Self {
        if let Some(policies) = self.policies.as_object_mut() {
            policies.remove("minReadySeconds");
        }
        self
    }

    pub fn with_policies(&self) -> Case {
        self.case(&self.policies, &BTreeSet::new())
    }

    /// Returns the control, in which the drained nodes in `gone` never return.
    pub fn control(&self, gone: &BTreeSet<&str>) -> Case {
        let plain = Self {
            overrides: None,
            ..self.clone()
        };
        plain
            .case(&json!({}), gone)
            .with(|setup| setup.mutation = Mutation(Some(Mutant::IgnoresStartOrder)))
    }

    /// Returns the most Hash groups that leave a lost node shortly before it returns. They do so
    /// only if their pool has another node.
    pub fn groups_leaving_too_early(&self) -> i64 {
        let is_short = |it: &Incident| matches!(it, Incident::Outage(_, 30..FOREVER));
        if self.leaves_lost_nodes() && self.nodes().len() > 1 && self.has(is_short) {
            self.pods_per_node
        } else {
            0
        }
    }

    /// Returns the most groups that a drain evicts under a `disruptionPolicy`.
    pub fn groups_evicted_in_order(&self) -> i64 {
        if self.size == 1 || !self.has_disruption_policy() {
            return 0;
        }
        let drains = self.incidents().filter(|it| it.is_drain());
        (drains.count() as i64 * self.pods_per_node).min(self.most_groups())
    }

    /// Returns the seconds for which drained nodes can be away one after the other, because a
    /// `disruptionPolicy` keeps their drains from overlapping. The first absence does not count.
    pub fn seconds_of_consecutive_drains(&self) -> i64 {
        if !self.has_disruption_policy() || self.has_capacity_for_a_group() {
            return 0;
        }
        let absences = self.incidents().filter_map(|it| match it {
            Incident::Drain(_, returns) => *returns,
            _ => None,
        });
        absences.skip(1).sum::<u64>() as i64
    }

    /// Returns the most seconds for which the surge group of an eviction occupies nodes while it is
    /// only partially scheduled.
    pub fn seconds_of_a_partially_scheduled_surge_group(&self) -> u64 {
        let has_drain = self.has(|it| matches!(it, Incident::Drain(..)));
        let wait = self.wait().filter(|_| has_drain).unwrap_or(0);
        wait.min(self.scheduling_deadline().unwrap_or(wait))
    }

    /// Returns whether the groups of a bad first install may be replaced without their surge.
    pub fn is_corrected_in_place(&self) -> bool {
        !self.is_hash && self.first_image != "v1" && self.limits.1 == 0
    }

    fn leaves_lost_nodes(&self) -> bool {
        self.is_hash && self.policies.get("failurePolicy").is_some()
    }

    fn has_capacity_for_a_group(&self) -> bool {
        self.has_quota || self.free_pods >= self.size
    }

    pub fn has_disruption_policy(&self) -> bool {
        self.policies.get("disruptionPolicy").is_some()
    }

    /// Returns `waitForReplacementSeconds`.
    pub fn wait(&self) -> Option<u64> {
        self.policies["disruptionPolicy"]["waitForReplacementSeconds"].as_u64()
    }

    /// Returns the seconds from the start of the events to the end of the run. Every wait of the
    /// policies ends within that time.
    pub fn seconds(&self) -> u64 {
        let events: u64 = self.events.iter().map(|(delay, _)| delay).sum();
        events + self.rest()
    }

    /// Returns the seconds from the last event to the end of the run. They cover the 300 after
    /// which Kubernetes evicts the pods of a lost node, any surge eviction, consecutive drains, and
    /// a rollout.
    pub fn rest(&self) -> u64 {
        let drains = self.incidents().map(|it| match it {
            Incident::Upgrade(..) => self.pods() as u64 * (DRAIN_LIMIT + BOOT_SECONDS),
            Incident::DrainAll => self.pods() as u64 * DRAIN_LIMIT + REPAIR_SECONDS,
            _ => 0,
        });
        let needed = 400
            + 2 * self.wait().unwrap_or(0)
            + 4 * self.load_seconds
            + self.seconds_of_consecutive_drains() as u64
            + drains.sum::<u64>();
        needed.max(self.min_rest)
    }

    /// Lowers the recommended `startupDeadlineSeconds` in the annotation, if the set has one. The
    /// forecast advises that for a cluster on which a hang can keep the nodes of another revision.
    pub fn with_startup_deadline(mut self, seconds: u64) -> Self {
        if let Some(text) = &mut self.overrides {
            *text = text.replace("Seconds: 3600", &format!("Seconds: {seconds}"));
            self.policies["failurePolicy"]["startupDeadlineSeconds"] = json!(seconds);
        }
        self
    }

    /// Returns `schedulingDeadlineSeconds`, if the set has a `capacityPolicy`.
    pub fn scheduling_deadline(&self) -> Option<u64> {
        let policy = self.policies.get("capacityPolicy")?;
        Some(policy["schedulingDeadlineSeconds"].as_u64().unwrap_or(300))
    }

    /// Returns whether the only event is a rollout to a new image.
    fn is_one_rollout(&self) -> bool {
        matches!(self.events[..], [(_, Incident::Rollout(image))] if image != "v1")
    }

    pub fn is_anywhere(&self) -> bool {
        self.placement == Placement::Anywhere
    }

    /// Returns the pods that `maxSurge` lets a rollout add.
    pub fn surge_pods(&self) -> i64 {
        let roles = (0..self.replicas.len()).map(|role| self.size_and_limits(role));
        self.slices * roles.map(|(size, (surge, _))| size * surge).sum::<i64>()
    }

    pub fn final_image(&self) -> &'static str {
        self.image_after(u64::MAX)
    }

    /// Returns the image in the spec after some seconds of the events.
    pub fn image_after(&self, seconds: u64) -> &'static str {
        let (mut image, mut time) = (self.first_image, 0);
        for (delay, incident) in &self.events {
            time += delay;
            if let Incident::Rollout(new) | Incident::ScaledRollout(_, new) = incident
                && time <= seconds
            {
                image = new;
            }
        }
        image
    }

    /// Returns the most groups that the set asks for at any time.
    pub fn most_groups(&self) -> i64 {
        let total = |seconds| self.groups_after(seconds).values().sum::<i64>();
        total(0).max(total(u64::MAX))
    }

    /// Returns the groups that each role should have after some seconds of the events, over all
    /// slices. The role of a LeaderWorkerSet has an empty name.
    pub fn groups_after(&self, seconds: u64) -> BTreeMap<&'static str, i64> {
        let (mut replicas, mut time) = (self.replicas.clone(), 0);
        for (delay, incident) in &self.events {
            time += delay;
            if let Incident::Scale(new) | Incident::ScaledRollout(new, _) = incident
                && time <= seconds
            {
                replicas = self.scaled_to(*new);
            }
        }
        let groups = replicas.into_iter().map(|replicas| replicas * self.slices);
        self.role_names().iter().copied().zip(groups).collect()
    }

    fn scaled_to(&self, first: i64) -> Vec<i64> {
        let others = self.replicas[1..].iter().map(|it| it * first.min(1));
        std::iter::once(first).chain(others).collect()
    }

    pub fn has(&self, matches: impl Fn(&Incident) -> bool) -> bool {
        self.incidents().any(matches)
    }

    pub fn incidents(&self) -> impl Iterator<Item = &Incident> {
        self.events.iter().map(|(_, incident)| incident)
    }

    fn is_disaggregated(&self) -> bool {
        self.replicas.len() > 1
    }

    fn role_names(&self) -> &'static [&'static str] {
        if self.is_disaggregated() {
            &["a", "b", "c"][..self.replicas.len()]
        } else {
            &[""]
        }
    }

    pub fn size_and_limits(&self, role: usize) -> (i64, (i64, i64)) {
        *self.per_role.get(role).unwrap_or(&(self.size, self.limits))
    }

    pub fn pods(&self) -> i64 {
        self.pods_of(self.replicas.iter().map(|replicas| replicas * self.slices))
    }

    /// Returns the pods in this many `groups` of each role.
    fn pods_of(&self, groups: impl Iterator<Item = i64>) -> i64 {
        let pods = |(role, groups)| groups * self.size_and_limits(role).0;
        groups.enumerate().map(pods).sum()
    }

    fn pods_per_rack(&self) -> i64 {
        match self.placement {
            Placement::Anywhere => self.pods(),
            Placement::RackAffinity | Placement::ExclusiveGroup => self.size_and_limits(0).0,
            Placement::ExclusiveSlice => self.pods() / self.slices,
        }
    }

    fn nodes(&self) -> Vec<Node> {
        let mut racks = vec![self.pods_per_rack(); (self.pods() / self.pods_per_rack()) as usize];
        let own_racks = racks.len();
        racks.push(if self.has_quota {
            CAPACITY_UNDER_QUOTA
        } else {
            self.free_pods
        });
        racks.push(self.neighbor_size);
        let mut nodes = Vec::new();
        for (rack, mut pods) in racks.iter().copied().enumerate() {
            let joins_first = self.has_free_pods_in_first_rack && rack == own_racks;
            while pods > 0 {
                nodes.push(Node {
                    name: NODES[nodes.len()],
                    rack: if joins_first { 0 } else { rack },
                    pods: pods.min(self.pods_per_node),
                    is_extra: rack >= own_racks,
                });
                pods -= self.pods_per_node;
            }
        }
        nodes
    }

    fn case(&self, policies: &Value, gone: &BTreeSet<&str>) -> Case {
        let none = json!({});
        let adds_policies = self.has(|it| *it == Incident::AddPolicies);
        let mut set = SetState {
            replicas: self.replicas.clone(),
            image: self.first_image,
            policies: if adds_policies { &none } else { policies },
        };
        let (mut case, mut elapsed) = (self.running(&set), 0);
        for (delay, incident) in &self.events {
            let script = match *incident {
                Incident::Drain(node, Some(seconds)) if !gone.contains(NODES[node]) => {
                    vec![UncordonAfterDrain(NODES[node], seconds), Drain(NODES[node])]
                }
                Incident::Drain(node, _) => vec![Drain(NODES[node])],
                Incident::CancelledDrain(node) => {
                    elapsed += 3;
                    vec![Drain(NODES[node]), Wait(3), CancelDrain(NODES[node])]
                }
                Incident::DrainAll => {
                    let used = self.nodes().into_iter().filter(|it| !it.is_extra);
                    let names = Vec::from_iter(used.map(|it| it.name));
                    vec![
                        UncordonAfterDrain(names[names.len() - 1], REPAIR_SECONDS),
                        UpgradeNodes(names, 1, MAINTENANCE_SECONDS),
                    ]
                }
                Incident::Upgrade(at_once, cordons_all) => {
                    let old = Vec::from_iter(self.nodes().into_iter().filter(|it| !it.is_extra));
                    let cordons = old.iter().filter(|_| cordons_all).map(|it| it.cordon(true));
                    let names = old.iter().map(|it| it.name).collect();
                    Vec::from_iter(cordons.chain([UpgradeNodes(names, at_once, BOOT_SECONDS)]))
                }
                Incident::NeighborCrash => {
                    let leader = key(Kind::Pod, &format!("{NEIGHBOR}-0"));
                    vec![Pod(leader, Event::Restart)]
                }
                Incident::Crash(group, worker) => vec![CrashServingGroup(group, worker)],
                Incident::CrashOn(node) => vec![OnUsedNode(nodes_from(node), |node| {
                    DisruptPodOn(node, PodFault::IfRunning(Event::Restart))
                })],
                Incident::Unkillable(node) => {
                    vec![OnUsedNode(nodes_from(node), HangInDriver)]
                }
                Incident::LostNode(node) => {
                    vec![OnUsedNode(nodes_from(node), |node| LoseNode(node, FOREVER))]
                }
                Incident::DeletedNode(node) => vec![OnUsedNode(nodes_from(node), DeleteNode)],
                Incident::Image(image, fault) => vec![SetImageFault(image, fault)],
                Incident::FailedStart => vec![CrashLoadingLeader],
                Incident::Hang(node) => vec![DisruptPodOn(NODES[node], PodFault::StayUnready)],
                Incident::Fault(node, fault) => vec![BreakGpu(NODES[node], fault)],
                Incident::Outage(node, seconds) => vec![LoseNode(NODES[node], seconds)],
                Incident::Deletion(node) => {
                    elapsed += NODE_DELETION_SECONDS;
                    let (node, delay) = (NODES[node], NODE_DELETION_SECONDS);
                    vec![LoseNode(node, FOREVER), Wait(delay), DeleteNode(node)]
                }
                Incident::Rollout(image) => {
                    set.image = image;
                    vec![self.update(&set)]
                }
                Incident::Scale(replicas) => {
                    set.replicas = self.scaled_to(replicas);
                    vec![self.update(&set)]
                }
                Incident::ScaledRollout(replicas, image) => {
                    (set.replicas, set.image) = (self.scaled_to(replicas), image);
                    vec![self.update(&set)]
                }
                Incident::DeletedLeader => {
                    vec![OnNodeOf(nodes_from(0), crate::actors::is_leader, |node| {
                        DisruptPodOn(node, PodFault::Delete)
                    })]
                }
                Incident::MergePatch(ref patch) => vec![AdmittedPatch(self.key(), patch.clone())],
                Incident::Pause => {
                    let key = if self.is_disaggregated() {
                        lws_api::names::ds_annotation::PAUSED
                    } else {
                        annotations::PAUSED
                    };
                    let patch = json!({"metadata": {"annotations": {key: "true"}}});
                    vec![AdmittedPatch(self.key(), patch)]
                }
                Incident::NewManager(release) => vec![release.map_or(CrashManager, UpgradeFrom)],
                Incident::AddPolicies => {
                    set.policies = policies;
                    vec![self.update(&set)]
                }
            };
            case = case.then([Wait(*delay)]).then(script);
        }
        case.then([Wait(self.rest() - elapsed), Stop])
    }

    /// Creates the cluster and the set, and waits until its groups serve.
    fn running(&self, set: &SetState<'_>) -> Case {
        let nodes = self.nodes();
        let mut case = Case::default()
            .termination_seconds(self.termination_seconds)
            .with(|setup| {
                setup.standalone = true;
                setup.hash_identity = true;
                setup.max_steps = 1_000_000;
                setup.checks_loads = true;
                setup.checks_ready_leaders = self.is_one_rollout();
                setup.checks_last_group = self.is_one_rollout() && self.first_image == "v1";
                setup.load_seconds = self.load_seconds as i64;
                setup.warm_load_seconds = Some(self.warm_load_seconds as i64);
                setup.max_unavailable_gate = self.max_unavailable_gate;
                setup.node_capacity = Some([0; 3]);
                if self.has_quota {
                    setup.capacity = Capacity::Quota((self.pods() + self.free_pods) as usize);
                }
            })
            .then(nodes.iter().map(Node::create_cordoned));
        if self.has_own_budget {
            let leaders = json!({"matchLabels": {labels::WORKER_INDEX: "0"}});
            let budget = json!({"spec": {"selector": leaders, "maxUnavailable": 1}});
            case = case.then([Create(key(Kind::PodDisruptionBudget, "own"), budget)]);
        }
        let mut manifest = if self.is_disaggregated() {
            DsSpec::new([]).manifest()
        } else {
            LwsSpec::default().manifest()
        };
        manifest["spec"] = self.spec(set);
        if let Some(overrides) = &self.overrides {
            manifest["metadata"]["annotations"][annotations::OVERRIDES] = json!(overrides);
        }
        if self.placement == Placement::ExclusiveGroup {
            manifest["metadata"]["annotations"][annotations::EXCLUSIVE_TOPOLOGY] = json!("rack");
        }
        let uncordon = nodes.iter().map(|node| node.cordon(false));
        if self.first_image != "v1" {
            return case
                .then(uncordon)
                .then([Create(self.key(), manifest), Wait(60)]);
        }
        let mut layout: Vec<&str> = nodes
            .iter()
            .flat_map(|node| std::iter::repeat_n(node.name, node.pods as usize))
            .collect();
        if self.neighbor_size > 0 {
            let mut neighbor = LwsSpec::new(1, self.neighbor_size)
                .template(json!({"workerTemplate": {"spec": self.pod("v1")}}))
                .manifest();
            neighbor["metadata"]["name"] = json!(NEIGHBOR);
            case = case.then([Create(key(Kind::LeaderWorkerSet, NEIGHBOR), neighbor)]);
            layout.rotate_right(self.neighbor_size as usize);
        }
        case.then([Create(self.key(), manifest), Wait(20), BindInOrder(layout)])
            .then(uncordon)
            .then([Wait(self.load_seconds + 40), UntilAvailable])
    }

    pub fn key(&self) -> Key {
        if self.is_disaggregated() {
            ds_user::key()
        } else {
            demo()
        }
    }

    fn update(&self, set: &SetState<'_>) -> UserAction {
        AdmittedPatch(self.key(), json!({"spec": self.spec(set)}))
    }

    fn spec(&self, set: &SetState<'_>) -> Value {
        if !self.is_disaggregated() {
            return self.role_spec(set, 0);
        }
        let roles = self.role_names().iter().enumerate();
        let roles =
            roles.map(|(role, name)| json!({"name": name, "spec": self.role_spec(set, role)}));
        let mut spec = json!({"roles": Vec::from_iter(roles), "slices": self.slices});
        if self.placement == Placement::ExclusiveSlice {
            spec["placementPolicy"] = json!({"type": "ExclusiveSlice", "topology": "rack"});
        }
        spec
    }

    fn role_spec(&self, set: &SetState<'_>, role: usize) -> Value {
        let keeps_good_image = self.is_one_role_broken && role > 0 && set.image == self.first_image;
        let image = if keeps_good_image { "v1" } else { set.image };
        let [leader, mut worker] = [(); 2].map(|()| json!({"spec": self.pod(image)}));
        if image == UNSCHEDULABLE {
            worker["spec"]["nodeSelector"]["pool"] = json!("gpus");
        }
        if image == MISSING_ACCOUNT {
            worker["spec"]["serviceAccountName"] = json!(MISSING_ACCOUNT);
        }
        let (mut size, (surge, unavailable)) = self.size_and_limits(role);
        if image == OVERSIZED {
            size = self.pods() + self.free_pods + self.neighbor_size + 1;
        }
        LwsSpec::new(set.replicas[role], size)
            .limits(surge, unavailable)
            .template(json!({"leaderTemplate": leader, "workerTemplate": worker}))
            .with(json!({"groupIdentity": if self.is_hash { "Hash" } else { "Ordinal" }}))
            .with(set.policies.clone())
            .0
    }

    fn pod(&self, image: &str) -> Value {
        let mut resources = json!({"limits": {"example.com/gpu": "1"}});
        if self.has_second_device {
            resources["limits"]["example.com/network"] = json!("32");
        }
        let mut pod = json!({
            "nodeSelector": {"pool": "gpu"},
            "containers": [{"name": "main", "image": image, "resources": resources}],
        });
        if image == REPELLING {
            let term = json!({
                "topologyKey": "pool",
                "labelSelector": {"matchLabels": {}},
                "matchLabelKeys": [labels::GROUP_KEY],
            });
            let required = json!({"requiredDuringSchedulingIgnoredDuringExecution": [term]});
            pod["affinity"] = json!({"podAntiAffinity": required});
        } else if self.placement == Placement::RackAffinity {
            let term = json!({
                "topologyKey": "rack",
                "labelSelector": {"matchLabels": {labels::NAME: "demo"}},
                "matchLabelKeys": [labels::GROUP_KEY],
            });
            pod["affinity"] =
                json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
        }
        pod
    }
}

/// Lists all nodes, starting with the one that has this number.
fn nodes_from(node: usize) -> Vec<&'static str> {
    [&NODES[node..], &NODES[..node]].concat()
}

/// The part of the set's spec that events change.
struct SetState<'a> {
    replicas: Vec<i64>,
    image: &'static str,
    policies: &'a Value,
}

struct Node {
    name: &'static str,
    rack: usize,
    /// The number of pods that it can hold.
    pods: i64,
    /// Whether the node only provides free capacity. No pod of the set starts on it.
    is_extra: bool,
}

impl Node {
    /// The cordon keeps the scheduler from placing the first pods at random.
    fn create_cordoned(&self) -> UserAction {
        let node = json!({
            "kind": "Node",
            "metadata": {"labels": {
                "pool": "gpu",
                "rack": format!("rack-{}", self.rack),
                "kubernetes.io/hostname": self.name,
            }},
            "spec": {"unschedulable": true},
            "status": {"allocatable": {"pods": self.pods}},
        });
        Create(Key::new(Kind::Node, "", self.name), node)
    }

    fn cordon(&self, is_cordoned: bool) -> UserAction {
        set_cordon(self.name, is_cordoned)
    }
}
