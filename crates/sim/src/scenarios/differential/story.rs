//! A cluster, a set and a few outside events, from which both runs of a comparison are built.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::extensions::EXTENSIONS;

use crate::mutants::{Mutant, Mutation};
use crate::scenarios::prelude::*;

/// The names of the nodes that have GPUs. The simulator's own three nodes have none.
#[rustfmt::skip]
const NODES: [&str; 24] = [
    "gpu-0", "gpu-1", "gpu-2", "gpu-3", "gpu-4", "gpu-5", "gpu-6", "gpu-7", "gpu-8", "gpu-9",
    "gpu-10", "gpu-11", "gpu-12", "gpu-13", "gpu-14", "gpu-15", "gpu-16", "gpu-17", "gpu-18",
    "gpu-19", "gpu-20", "gpu-21", "gpu-22", "gpu-23",
];
/// The free room on the nodes of a cluster whose limit is a quota, in pods.
const ROOM_UNDER_QUOTA: i64 = 9;
/// The time to load on a cold node, which is four times that on a warm one.
pub const LOAD_SECONDS: i64 = 40;
/// `waitForReplacementSeconds`.
pub const WAIT: u64 = 60;
/// The seconds from the last event, and the end of any move, to the comparison. They include the
/// 300 after which Kubernetes evicts the pods of a lost node.
pub const REST: u64 = 500;

/// The name of the neighbor, which sorts before that of the set.
pub const NEIGHBOR: &str = "another";
/// The image of a template whose workers select nodes that do not exist.
pub const UNSCHEDULABLE: &str = "unschedulable";

/// The input of one comparison. Its pods start on the same nodes in every run.
#[derive(Clone, Debug)]
pub struct Story {
    /// The groups of each role, per slice. One role makes a LeaderWorkerSet, and two make a
    /// DisaggregatedSet.
    pub replicas: Vec<i64>,
    pub slices: i64,
    /// The pods per group.
    pub size: i64,
    pub is_hash: bool,
    /// `maxSurge` and `maxUnavailable`.
    pub limits: (i64, i64),
    pub placement: Placement,
    /// The extensions that each role has, unless this is the control.
    pub policies: Value,
    /// The image of the first install. With any but `v1`, the events begin while no group serves.
    pub first_image: &'static str,
    /// Another team runs one group of the same size in the same pool, without policies.
    pub has_neighbor: bool,

    pub pods_per_node: i64,
    /// The room beyond what the set needs at first, in pods. It is in a rack of its own.
    pub spare_pods: i64,
    /// A ResourceQuota limits the pods, and the nodes have room.
    pub has_quota: bool,
    /// The user has a PodDisruptionBudget with `maxUnavailable: 1` on the leaders.
    pub has_own_budget: bool,
    pub termination_seconds: u64,
    /// Whether the feature gate `MaxUnavailableStatefulSet` is enabled.
    pub max_unavailable_gate: bool,

    /// The events, each with the seconds that pass before it.
    pub events: Vec<(u64, Incident)>,
}

/// The pods that must share a rack. Each such unit starts in a rack that it fills.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    Anywhere,
    /// Each group, by a required pod affinity.
    RackAffinity,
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
    /// A crash in the neighbor's group.
    NeighborCrash,
    /// A crash in a group that serves, by age, of the pod with this worker index.
    Crash(usize, usize),
    /// A pod on this node stays unready.
    Hang(usize),
    /// The node is unreachable for this many seconds.
    Outage(usize, u64),
    /// A new image, or with `v1` an undo.
    Rollout(&'static str),
    /// The replicas of the first role change.
    Scale(i64),
    /// The set gets its policies only now.
    AddPolicies,
}

impl Default for Story {
    /// Two Ordinal groups of two pods fill four nodes, and have the README's policies with a wait.
    fn default() -> Self {
        Self {
            replicas: vec![2],
            slices: 1,
            size: 2,
            is_hash: false,
            limits: (0, 1),
            placement: Placement::Anywhere,
            policies: json!({
                "failurePolicy": {"startupDeadlineSeconds": 3600},
                "disruptionPolicy": {"waitForReplacementSeconds": WAIT},
                "capacityPolicy": {},
            }),
            first_image: "v1",
            has_neighbor: false,
            pods_per_node: 1,
            spare_pods: 0,
            has_quota: false,
            has_own_budget: false,
            termination_seconds: 2,
            max_unavailable_gate: true,
            events: Vec::new(),
        }
    }
}

impl Story {
    /// Returns the set of the README, with its times as they stand.
    pub fn readme() -> Self {
        let readme = include_str!("../../../../../README.md");
        let block = readme.split("```").find_map(|it| it.strip_prefix("yaml"));
        let manifest: Value = serde_saphyr::from_str(block.unwrap()).unwrap();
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

    pub fn random(rng: &mut Rng) -> Self {
        let mut story = match rng.u64(..12) {
            0 => Self {
                replicas: vec![rng.i64(1..=2)],
                spare_pods: rng.choose(&[0, 2]),
                ..Self::readme()
            },
            _ => Self::random_set(rng),
        };
        let shares_nodes = story.is_anywhere() && !story.has_quota && !story.has_own_budget;
        story.has_neighbor = shares_nodes && rng.random_bool(0.25);
        if story.is_anywhere() && !story.has_neighbor && rng.random_bool(0.1) {
            story.first_image = story.bad_image(rng);
            story.events = vec![(rng.choose(&[1, 100]), Incident::Rollout("v2"))];
        } else {
            story.events = story.random_events(rng);
        }
        // An event that names a node would hit only the run whose groups return to that node.
        if story.policies.get("capacityPolicy").is_some() && story.names_a_node_after_a_restart() {
            story.policies["capacityPolicy"]["preferWarmNodes"] = json!(false);
        }
        story
    }

    /// Returns whether a node is drained or lost after a group could have restarted on other nodes.
    fn names_a_node_after_a_restart(&self) -> bool {
        let is_later_on_a_node = |(delay, incident): &(u64, Incident)| {
            use Incident::{CancelledDrain, Drain, Outage};
            *delay > 0 && matches!(incident, Drain(..) | CancelledDrain(_) | Outage(..))
        };
        (self.spare_pods > 0 || self.has_quota)
            && self.events.iter().skip(1).any(is_later_on_a_node)
    }

    fn bad_image(&self, rng: &mut Rng) -> &'static str {
        match rng.choose(&[BROKEN, MISTYPED, UNSCHEDULABLE]) {
            UNSCHEDULABLE if self.size == 1 => MISTYPED,
            image => image,
        }
    }

    fn random_set(rng: &mut Rng) -> Self {
        let mut story = Self {
            replicas: vec![rng.i64(1..=3)],
            size: rng.choose(&[1, 2, 2, 2, 3]),
            is_hash: rng.random_bool(0.5),
            limits: rng.choose(&[(0, 1), (0, 1), (1, 1), (1, 0)]),
            policies: random_policies(rng),
            pods_per_node: rng.choose(&[1, 1, 2]),
            spare_pods: rng.i64(0..=2),
            has_own_budget: rng.random_bool(0.2),
            termination_seconds: rng.choose(&[0, 2, 20]),
            max_unavailable_gate: rng.random_bool(0.5),
            ..Self::default()
        };
        if rng.random_bool(0.3) {
            story.replicas = vec![rng.i64(1..=2), 1];
            story.size = story.size.min(2);
            story.slices = rng.choose(&[1, 1, 2]);
        }
        match rng.u64(..10) {
            0 | 1 => story.has_quota = true,
            2 | 3 if story.is_disaggregated() => story.placement = Placement::ExclusiveSlice,
            2 | 3 => story.placement = Placement::RackAffinity,
            _ => {}
        }
        if story.placement != Placement::Anywhere && rng.random_bool(0.5) {
            story.spare_pods = story.pods_per_rack();
        } else if story.placement == Placement::ExclusiveSlice {
            // A slice whose first pod lands in too small a rack stays there, with or without
            // policies. Whether that happens depends only on the moment at which it starts.
            story.spare_pods = 0;
        }
        story
    }

    /// Draws up to three kinds of event. No node has two events, because a node that is lost during
    /// its drain would hit only the run in which the drain waits.
    fn random_events(&self, rng: &mut Rng) -> Vec<(u64, Incident)> {
        let nodes = self.nodes();
        let mut unused = Vec::from_iter(0..nodes.iter().filter(|it| !it.is_spare).count());
        let mut events = Vec::new();
        // Later on, the pod that hangs could be one that the other run replaces.
        if rng.random_bool(0.1) {
            events.push((0, Incident::Hang(rng.choose(&unused))));
        }
        let mut kinds = vec![0, 0, 0, 1, 2, 3, 4, 4, 5, 6];
        for _ in 0..rng.i64(1..=3) {
            let kind = rng.choose(&kinds);
            kinds.retain(|other| *other != kind);
            let Some(&node) = rng.try_choose(&unused) else {
                break;
            };
            let mut affected = Vec::new();
            let incidents = match kind {
                0 => {
                    affected = match rng.u64(..3) {
                        0 => BTreeSet::from([node, rng.choose(&unused)])
                            .into_iter()
                            .collect(),
                        1 if self.placement != Placement::Anywhere => {
                            let is_in_rack = |other: &usize| nodes[*other].rack == nodes[node].rack;
                            unused.iter().copied().filter(is_in_rack).collect()
                        }
                        _ => vec![node],
                    };
                    let returns = rng.choose(&[None, Some(0), Some(WAIT - 10), Some(2 * WAIT)]);
                    Vec::from_iter(affected.iter().map(|it| Incident::Drain(*it, returns)))
                }
                1 => {
                    affected.push(node);
                    vec![Incident::CancelledDrain(node)]
                }
                2 => {
                    affected.push(node);
                    let outage = Incident::Outage(node, rng.choose(&[45, 10 * REST]));
                    // After a cancelled drain, the group is still there in only one run.
                    let has_left = |(_, earlier): &(u64, Incident)| match *earlier {
                        Incident::CancelledDrain(other) => self.share_a_group(node, other),
                        _ => false,
                    };
                    if self.wait().is_some() && events.iter().any(has_left) {
                        continue;
                    }
                    vec![outage]
                }
                3 => vec![Incident::Crash(
                    rng.u64(..2) as usize,
                    rng.u64(..2) as usize,
                )],
                4 if rng.random_bool(0.5) => vec![Incident::Rollout("v2")],
                4 => vec![Incident::Rollout(self.bad_image(rng))],
                5 => vec![Incident::Scale(rng.i64(1..=3))],
                _ => vec![Incident::AddPolicies],
            };
            unused.retain(|other| !affected.contains(other));
            let mut delay = rng.choose(&[1, 10, 30, 100]);
            for incident in incidents {
                events.push((std::mem::take(&mut delay), incident));
            }
        }
        let has_rollout = events.iter().any(|it| matches!(it.1, Incident::Rollout(_)));
        if has_rollout && rng.random_bool(0.3) {
            events.push((rng.choose(&[10, 100]), Incident::Rollout("v1")));
        }
        if self.has_neighbor {
            events.push((rng.choose(&[10, 100]), Incident::NeighborCrash));
        }
        events
    }

    pub fn with_policies(&self) -> Case {
        self.case(&self.policies, &BTreeSet::new())
    }

    /// Returns the control, in which the drained nodes in `gone` never return.
    pub fn control(&self, gone: &BTreeSet<&str>) -> Case {
        self.case(&json!({}), gone)
            .with(|setup| setup.mutation = Mutation(Some(Mutant::IgnoresStartOrder)))
    }

    /// Returns the most Hash groups that leave a lost node shortly before it returns. They do so
    /// only if their pool has another node.
    pub fn groups_leaving_too_early(&self) -> i64 {
        let is_short =
            |it: &Incident| matches!(it, Incident::Outage(_, seconds) if *seconds < REST);
        if self.leaves_lost_nodes() && self.nodes().len() > 1 && self.incidents().any(is_short) {
            self.pods_per_node
        } else {
            0
        }
    }

    /// Returns the most groups that a drain evicts under a `disruptionPolicy`.
    pub fn groups_evicted_in_order(&self) -> i64 {
        if self.size == 1 || self.policies.get("disruptionPolicy").is_none() {
            return 0;
        }
        let drains = self
            .incidents()
            .filter(|it| matches!(it, Incident::Drain(..) | Incident::CancelledDrain(_)));
        (drains.count() as i64 * self.pods_per_node).min(self.most_groups())
    }

    /// Returns the seconds for which drained nodes can be away one after the other, because a
    /// `disruptionPolicy` keeps their drains from overlapping. The first absence does not count.
    pub fn seconds_of_consecutive_drains(&self) -> i64 {
        if self.policies.get("disruptionPolicy").is_none() || self.has_room_for_a_group() {
            return 0;
        }
        let absences = self.incidents().filter_map(|it| match it {
            Incident::Drain(_, returns) => *returns,
            _ => None,
        });
        absences.skip(1).sum::<u64>() as i64
    }

    /// Returns the most seconds for which a drain waits for a spare.
    pub fn seconds_of_a_move(&self) -> u64 {
        let has_drain = self.incidents().any(|it| matches!(it, Incident::Drain(..)));
        self.wait().filter(|_| has_drain).unwrap_or(0)
    }

    /// Returns whether a group starts with pods on both nodes.
    fn share_a_group(&self, one: usize, other: usize) -> bool {
        let nodes = self.nodes();
        let pods_before = |node: usize| nodes[..node].iter().map(|it| it.pods).sum::<i64>();
        let last_of_lower = pods_before(one.min(other) + 1) - 1;
        last_of_lower / self.size == pods_before(one.max(other)) / self.size
    }

    fn leaves_lost_nodes(&self) -> bool {
        self.is_hash && self.policies.get("failurePolicy").is_some()
    }

    fn has_room_for_a_group(&self) -> bool {
        self.has_quota || self.spare_pods >= self.size
    }

    fn wait(&self) -> Option<u64> {
        self.policies["disruptionPolicy"]["waitForReplacementSeconds"].as_u64()
    }

    /// Returns the seconds from the start of the events to the end of the run. Every wait of the
    /// policies ends within that time.
    pub fn seconds(&self) -> u64 {
        let events: u64 = self.events.iter().map(|(delay, _)| delay).sum();
        events + self.rest()
    }

    fn rest(&self) -> u64 {
        REST + 2 * self.wait().unwrap_or(0)
    }

    pub fn is_anywhere(&self) -> bool {
        self.placement == Placement::Anywhere
    }

    /// Returns the pods that `maxSurge` lets a rollout add.
    pub fn surge_pods(&self) -> i64 {
        self.limits.0 * self.size * self.slices * self.replicas.len() as i64
    }

    pub fn final_image(&self) -> &'static str {
        self.image_after(u64::MAX)
    }

    /// Returns the image in the spec after some seconds of the events.
    pub fn image_after(&self, seconds: u64) -> &'static str {
        let (mut image, mut time) = (self.first_image, 0);
        for (delay, incident) in &self.events {
            time += delay;
            if let Incident::Rollout(new) = incident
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
            if let Incident::Scale(new) = incident
                && time <= seconds
            {
                replicas[0] = *new;
            }
        }
        let groups = replicas.into_iter().map(|replicas| replicas * self.slices);
        self.role_names().iter().copied().zip(groups).collect()
    }

    fn incidents(&self) -> impl Iterator<Item = &Incident> {
        self.events.iter().map(|(_, incident)| incident)
    }

    fn is_disaggregated(&self) -> bool {
        self.replicas.len() > 1
    }

    fn role_names(&self) -> &'static [&'static str] {
        if self.is_disaggregated() {
            &["a", "b"]
        } else {
            &[""]
        }
    }

    fn pods(&self) -> i64 {
        self.slices * self.replicas.iter().sum::<i64>() * self.size
    }

    fn pods_per_rack(&self) -> i64 {
        match self.placement {
            Placement::Anywhere => self.pods(),
            Placement::RackAffinity => self.size,
            Placement::ExclusiveSlice => self.pods() / self.slices,
        }
    }

    fn nodes(&self) -> Vec<Node> {
        let mut racks = vec![self.pods_per_rack(); (self.pods() / self.pods_per_rack()) as usize];
        let own_racks = racks.len();
        racks.push(if self.has_quota {
            ROOM_UNDER_QUOTA
        } else {
            self.spare_pods
        });
        if self.has_neighbor {
            racks.push(self.size);
        }
        let mut nodes = Vec::new();
        for (rack, mut pods) in racks.iter().copied().enumerate() {
            while pods > 0 {
                nodes.push(Node {
                    name: NODES[nodes.len()],
                    rack,
                    pods: pods.min(self.pods_per_node),
                    is_spare: rack >= own_racks,
                });
                pods -= self.pods_per_node;
            }
        }
        nodes
    }

    fn case(&self, policies: &Value, gone: &BTreeSet<&str>) -> Case {
        let none = json!({});
        let adds_policies = self.incidents().any(|it| *it == Incident::AddPolicies);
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
                Incident::NeighborCrash => {
                    let leader = key(Kind::Pod, &format!("{NEIGHBOR}-0"));
                    vec![Pod(leader, Event::Restart)]
                }
                Incident::Crash(group, worker) => vec![CrashServingGroup(group, worker)],
                Incident::Hang(node) => vec![DisruptPodOn(NODES[node], PodFault::StayUnready)],
                Incident::Outage(node, seconds) => vec![LoseNode(NODES[node], seconds)],
                Incident::Rollout(image) => {
                    set.image = image;
                    vec![self.update(&set)]
                }
                Incident::Scale(replicas) => {
                    set.replicas[0] = replicas;
                    vec![self.update(&set)]
                }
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
                setup.max_steps = 300_000;
                setup.load_seconds = LOAD_SECONDS;
                setup.warm_load_seconds = Some(LOAD_SECONDS / 4);
                setup.max_unavailable_gate = self.max_unavailable_gate;
                setup.node_capacity = Some([0; 3]);
                if self.has_quota {
                    setup.capacity = Capacity::Quota((self.pods() + self.spare_pods) as usize);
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
        let uncordon = nodes.iter().map(Node::uncordon);
        if self.first_image != "v1" {
            return case
                .then(uncordon)
                .then([Create(self.key(), manifest), Wait(60)]);
        }
        let mut layout: Vec<&str> = nodes
            .iter()
            .flat_map(|node| std::iter::repeat_n(node.name, node.pods as usize))
            .collect();
        if self.has_neighbor {
            let mut neighbor = LwsSpec::new(1, self.size)
                .template(json!({"workerTemplate": {"spec": self.pod("v1")}}))
                .manifest();
            neighbor["metadata"]["name"] = json!(NEIGHBOR);
            case = case.then([Create(key(Kind::LeaderWorkerSet, NEIGHBOR), neighbor)]);
            layout.rotate_right(self.size as usize);
        }
        case.then([Create(self.key(), manifest), Wait(20), BindInOrder(layout)])
            .then(uncordon)
            .then([Wait(2 * LOAD_SECONDS as u64), UntilAvailable])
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
            return self.role_spec(set, set.replicas[0]);
        }
        let roles = self.role_names().iter().zip(&set.replicas);
        let roles = roles
            .map(|(name, replicas)| json!({"name": name, "spec": self.role_spec(set, *replicas)}));
        let mut spec = json!({"roles": Vec::from_iter(roles), "slices": self.slices});
        if self.placement == Placement::ExclusiveSlice {
            spec["placementPolicy"] = json!({"type": "ExclusiveSlice", "topology": "rack"});
        }
        spec
    }

    fn role_spec(&self, set: &SetState<'_>, replicas: i64) -> Value {
        let [leader, mut worker] = [(); 2].map(|()| json!({"spec": self.pod(set.image)}));
        if set.image == UNSCHEDULABLE {
            worker["spec"]["nodeSelector"]["pool"] = json!("gpus");
        }
        LwsSpec::new(replicas, self.size)
            .limits(self.limits.0, self.limits.1)
            .template(json!({"leaderTemplate": leader, "workerTemplate": worker}))
            .with(json!({"groupIdentity": if self.is_hash { "Hash" } else { "Ordinal" }}))
            .with(set.policies.clone())
            .0
    }

    fn pod(&self, image: &str) -> Value {
        let resources = json!({"limits": {"example.com/gpu": "1"}});
        let mut pod = json!({
            "nodeSelector": {"pool": "gpu"},
            "containers": [{"name": "main", "image": image, "resources": resources}],
        });
        if self.placement == Placement::RackAffinity {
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

/// Draws a subset of the policies. The deadlines are shortened, so that they pass within a run.
fn random_policies(rng: &mut Rng) -> Value {
    let mut policies = json!({});
    if rng.random_bool(0.7) {
        policies["failurePolicy"] = json!({"startupDeadlineSeconds": rng.choose(&[200, 3600])});
    }
    if rng.random_bool(0.7) {
        policies["capacityPolicy"] = json!({"schedulingDeadlineSeconds": rng.choose(&[30, 100])});
    }
    if rng.random_bool(0.3) {
        policies["progressDeadlineSeconds"] = json!(300);
    }
    match rng.u64(..5) {
        0 => {}
        1 => policies["disruptionPolicy"] = json!({}),
        _ => policies["disruptionPolicy"] = json!({"waitForReplacementSeconds": WAIT}),
    }
    policies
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
    /// No pod of the set starts on it.
    is_spare: bool,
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

    fn uncordon(&self) -> UserAction {
        let patch = json!({"spec": {"unschedulable": null}});
        Patch(Key::new(Kind::Node, "", self.name), patch)
    }
}
