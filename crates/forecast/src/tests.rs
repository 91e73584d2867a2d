use lws_api::names::{annotation, ds_label, label};
use lws_model::Kind;
use serde_json::{Value, json};

use super::PredictedOutcome::{
    Blocked, Degraded, DownUntilCapacity, DownUntilNodeReturns, MayStall, Serves, Unprobed,
    Unprotected, WaitsForCapacity,
};
use super::{
    Cluster, Forecast, OVERRIDES_WITH_CAPACITY, OVERRIDES_WITHOUT_CAPACITY, PredictedOutcome,
    Remedy, Subject, forecast,
};

mod annotations;
mod drains;
mod max_unavailable;
mod patches;
mod predictions;
mod remedies;
mod successors;

const GPU: &str = "nvidia.com/gpu";
/// The seconds that every pod in the fixtures took to become ready.
const LOAD: i64 = 600;
/// The seconds that Kubernetes takes to notice a lost node.
const NOTICE: i64 = 50;
const WAIT: &str = "disruptionPolicy: {waitForReplacementSeconds: 720}";
const SURGE: &str =
    "rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}}";

fn yaml(fields: &str) -> Value {
    serde_saphyr::from_str(&format!("{{{fields}}}")).unwrap()
}

fn pod_spec(gpus: u32) -> Value {
    let container =
        json!({"name": "c", "readinessProbe": {}, "resources": {"limits": {GPU: gpus}}});
    json!({"nodeSelector": {"pool": "a"}, "containers": [container]})
}

/// Returns the spec of groups of two pods with 8 GPUs each, with further `fields`.
fn spec(fields: &str) -> Value {
    let template = json!({"size": 2, "workerTemplate": {"spec": pod_spec(8)}});
    merged(json!({"leaderWorkerTemplate": template}), yaml(fields))
}

fn in_pod(fields: &str) -> String {
    format!("leaderWorkerTemplate: {{workerTemplate: {{spec: {{{fields}}}}}}}")
}

/// A set whose pods each fill a node of the rack `used`.
struct Fixture {
    kind: Kind,
    object: Value,
    cluster: Cluster,
}

impl Fixture {
    fn new(kind: Kind, spec: Value) -> Self {
        Self {
            kind,
            object: json!({"apiVersion": kind.api_version(), "kind": kind.name(), "metadata": {"name": "llm", "namespace": "ns"}, "spec": spec}),
            cluster: Cluster {
                nodes: Some(Vec::new()),
                quotas: Some(Vec::new()),
                budgets: Some(Vec::new()),
                ..Cluster::default()
            },
        }
    }

    fn lws(fields: &str) -> Self {
        let spec = spec(fields);
        let mut fixture = Self::new(Kind::LeaderWorkerSet, spec.clone());
        fixture.run(&spec, &json!({label::NAME: "llm"}));
        fixture
    }

    fn ds(slices: u32, roles: [&str; 2]) -> Self {
        let roles = [("a", spec(roles[0])), ("b", spec(roles[1]))];
        let listed = roles
            .clone()
            .map(|(name, spec)| json!({"name": name, "spec": spec}));
        let mut fixture = Self::new(
            Kind::DisaggregatedSet,
            json!({"slices": slices, "roles": listed}),
        );
        for slice in 0..slices {
            for (role, spec) in &roles {
                let labels = json!({
                    label::NAME: format!("llm-{slice}-{role}"),
                    ds_label::NAME: "llm",
                    ds_label::ROLE: role,
                    ds_label::SLICE: slice.to_string(),
                });
                fixture.run(spec, &labels);
            }
        }
        fixture
    }

    fn run(&mut self, spec: &Value, labels: &Value) {
        let condition = |kind: &str, second: i64| {
            let time = at(second).to_string();
            json!({"type": kind, "status": "True", "lastTransitionTime": time})
        };
        let conditions = [condition("PodScheduled", 0), condition("Ready", LOAD)];
        for group in 0..spec["replicas"].as_u64().unwrap_or(1) {
            for worker in ["0", "1"] {
                let node = self.add_node("metadata: {labels: {rack: used}}");
                let own = json!({
                    label::GROUP_INDEX: group.to_string(),
                    label::GROUP_KEY: "key",
                    label::WORKER_INDEX: worker,
                });
                let pod = json!({
                    "metadata": {
                        "namespace": "ns",
                        "labels": merged(labels.clone(), own),
                        "annotations": {annotation::SIZE: "2"},
                    },
                    "spec": {"nodeName": node},
                    "status": {"phase": "Running", "conditions": conditions},
                });
                let template = spec["leaderWorkerTemplate"]["workerTemplate"].clone();
                self.cluster.pods.push(merged(template, pod));
            }
        }
    }

    fn nodes(&mut self) -> &mut Vec<Value> {
        self.cluster.nodes.as_mut().unwrap()
    }

    fn add_node(&mut self, fields: &str) -> String {
        let name = format!("node-{}", self.nodes().len());
        let node = json!({
            "metadata": {"name": name, "labels": {"pool": "a", "rack": "free"}},
            "status": {"allocatable": {GPU: "8", "pods": "110"}},
        });
        self.nodes().push(merged(node, yaml(fields)));
        name
    }

    fn with_nodes(mut self, count: usize, fields: &str) -> Self {
        for _ in 0..count {
            self.add_node(fields);
        }
        self
    }

    /// Returns the set, which counts as a manifest if the cluster has no pods.
    fn subject(&self) -> Subject<'_> {
        Subject {
            kind: self.kind,
            object: &self.object,
            is_applied: !self.cluster.pods.is_empty(),
            rolls_from: None,
        }
    }

    fn forecast(&self) -> Forecast {
        forecast(&[self.subject()], &self.cluster, &[])
            .remove(0)
            .unwrap()
    }

    /// Merges `fields` into every pod.
    fn with_pods(mut self, fields: &str) -> Self {
        for pod in &mut self.cluster.pods {
            json_patch::merge(pod, &yaml(fields));
        }
        self
    }

    fn make_unready(&mut self, pod: usize) {
        self.cluster.pods[pod]["status"]["conditions"][1]["status"] = json!("False");
    }

    /// Returns `yes`, or the name of what is missing or unknown.
    fn capacity(&self) -> String {
        let capacity = json!(self.forecast().capacity);
        let words = [
            &capacity["lack"]["kind"],
            &capacity["reason"],
            &capacity["answer"],
        ];
        words
            .into_iter()
            .find_map(Value::as_str)
            .unwrap()
            .to_owned()
    }

    fn remedies(&self) -> Vec<String> {
        let remedies = self.forecast().remedies.into_iter();
        remedies
            .map(|it| json!(it)["remedy"].as_str().unwrap().to_owned())
            .collect()
    }
}

fn down(seconds: i64) -> PredictedOutcome {
    PredictedOutcome::Down {
        seconds: Some(seconds),
    }
}

#[test]
fn capacity_counts_only_the_nodes_that_would_take_a_pod() {
    for (count, node, expected) in [
        (0, "", "nodes"),
        (1, "", "nodes"),
        (2, "", "yes"),
        (2, "spec: {unschedulable: true}", "nodes"),
        (
            2,
            "spec: {taints: [{key: team, effect: NoSchedule}]}",
            "nodes",
        ),
        (
            2,
            "spec: {taints: [{key: team, effect: PreferNoSchedule}]}",
            "yes",
        ),
        (
            2,
            "spec: {taints: [{key: node.kubernetes.io/disk-pressure, effect: NoSchedule}]}",
            "nodes",
        ),
        (
            2,
            "status: {conditions: [{type: Ready, status: Unknown}]}",
            "nodes",
        ),
        (2, "metadata: {labels: {pool: b}}", "nodes"),
        (4, "status: {allocatable: {nvidia.com/gpu: 4}}", "nodes"),
        (1, "status: {allocatable: {nvidia.com/gpu: 16}}", "yes"),
    ] {
        let fixture = Fixture::lws("").with_nodes(count, node);
        assert_eq!(fixture.capacity(), expected, "{count} of {node}");
    }
}

#[test]
fn devices_that_a_dra_driver_can_provide_are_not_known_to_be_lacking() {
    for (free, resource, expected) in [(0, GPU, "devices"), (2, GPU, "yes"), (0, "a/b", "nodes")] {
        let mut fixture = Fixture::lws("").with_nodes(free, "");
        fixture.cluster.device_classes = vec![json!({"spec": {"extendedResourceName": resource}})];
        assert_eq!(fixture.capacity(), expected, "{free} {resource}");
    }
}

#[test]
fn capacity_of_a_terminating_pod_is_neither_free_nor_lacking() {
    let mut fixture = Fixture::lws(&format!("{WAIT}, {SURGE}")).with_nodes(2, "");
    let spec = merged(pod_spec(8), json!({"nodeName": "node-3"}));
    let metadata = json!({"deletionTimestamp": at(0).to_string()});
    fixture
        .cluster
        .add_pod(json!({"metadata": metadata, "spec": spec}));
    assert_eq!(fixture.capacity(), "termination");
    let drain = fixture.forecast().outcomes.drain;
    assert!(!drain.is_safe() && !drain.is_outage(), "{drain:?}");
    assert!(!fixture.remedies().contains(&"rollInPlace".to_owned()));
}

#[test]
fn pods_of_other_namespaces_use_capacity() {
    let mut fixture = Fixture::lws("").with_nodes(2, "");
    let spec = merged(pod_spec(1), json!({"nodeName": "node-3"}));
    fixture
        .cluster
        .add_pod(json!({"metadata": {"namespace": "other"}, "spec": spec}));
    assert_eq!(fixture.capacity(), "nodes");
}

#[test]
fn pods_without_devices_are_kept_only_as_their_requests() {
    let mut fixture = Fixture::lws("").with_nodes(2, "");
    for expected in ["yes", "nodes"] {
        for _ in 0..55 {
            fixture
                .cluster
                .add_pod(json!({"spec": {"nodeName": "node-3"}}));
        }
        assert_eq!(fixture.capacity(), expected);
    }
    assert_eq!(fixture.cluster.pods.len(), 2);
}

#[test]
fn quota_must_allow_the_whole_group() {
    for (resource, hard, used, expected) in [
        ("requests.nvidia.com/gpu", 32, 16, "yes"),
        ("requests.nvidia.com/gpu", 31, 16, "no"),
        ("limits.nvidia.com/gpu", 16, 16, "yes"),
        ("pods", 3, 2, "no"),
        ("count/pods", 3, 2, "no"),
        ("count/secrets", 1, 1, "yes"),
        ("count/statefulsets.apps", 3, 2, "unknown"),
        ("count/statefulsets.apps", 4, 2, "yes"),
    ] {
        let mut fixture = Fixture::lws("").with_nodes(2, "");
        let quota = json!({"metadata": {"namespace": "ns"}, "spec": {"hard": {resource: hard}}, "status": {"used": {resource: used}}});
        fixture.cluster.quotas = Some(vec![quota]);
        assert_eq!(
            json!(fixture.forecast().capacity)["answer"],
            expected,
            "{resource}"
        );
    }
}

#[test]
fn exclusive_placement_needs_a_whole_domain() {
    let exclusive = || Fixture::lws("placementPolicy: {type: ExclusiveTopology, topology: rack}");
    let in_used_rack = exclusive().with_nodes(2, "metadata: {labels: {rack: used}}");
    assert_eq!(in_used_rack.capacity(), "domain");
    let split = exclusive()
        .with_nodes(1, "")
        .with_nodes(1, "metadata: {labels: {rack: other}}");
    assert_eq!(split.capacity(), "domain");
    assert_eq!(exclusive().with_nodes(2, "").capacity(), "yes");
}

#[test]
fn anti_affinity_of_another_pod_keeps_a_group_out_of_its_domain() {
    for (namespace, selected, expected) in [
        ("ns", "llm", "nodes"),
        ("ns", "other", "yes"),
        ("other", "llm", "yes"),
    ] {
        let mut fixture = Fixture::lws("").with_nodes(2, "");
        let selector = json!({"matchLabels": {label::NAME: selected}});
        let terms = json!([{"topologyKey": "rack", "labelSelector": selector}]);
        let required = json!({"requiredDuringSchedulingIgnoredDuringExecution": terms});
        fixture.cluster.pods.push(json!({
            "metadata": {"namespace": namespace},
            "spec": {"nodeName": "node-3", "affinity": {"podAntiAffinity": required}},
        }));
        assert_eq!(fixture.capacity(), expected, "{namespace} {selected}");
    }
}

#[test]
fn confined_slice_needs_capacity_in_its_own_domain() {
    for (node, expected) in [("", "nodes"), ("metadata: {labels: {rack: used}}", "yes")] {
        let mut fixture = Fixture::ds(1, ["", ""]).with_nodes(4, node);
        fixture.object["spec"]["placementPolicy"] = yaml("type: ExclusiveSlice, topology: rack");
        assert_eq!(fixture.capacity(), expected);
    }
}

#[test]
fn each_sub_role_needs_capacity_and_gets_no_wait() {
    for (free, expected) in [(4, "nodes"), (6, "yes")] {
        let mut fixture = Fixture::ds(1, ["replicas: 2", ""]).with_nodes(free, "");
        fixture.object["spec"]["roles"][0]["subRoles"] = json!([{"name": "p"}, {"name": "q"}]);
        for (pod, sub_role) in [(0, "p"), (2, "q")] {
            fixture.cluster.pods[pod]["metadata"]["labels"][ds_label::SUBROLE] = json!(sub_role);
        }
        assert_eq!(fixture.capacity(), expected);
        let remedies = json!(fixture.forecast().remedies).to_string();
        assert!(remedies.contains("disruptionPolicy: {}"), "{remedies}");
    }
}

#[test]
fn capacity_is_unknown_for_what_the_estimate_does_not_model() {
    let term = "{requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: rack}]}";
    for (pod, expected) in [
        ("resourceClaims: [{name: gpus}]", "devices"),
        (
            format!("affinity: {{podAffinity: {term}}}").as_str(),
            "affinity",
        ),
        (
            "topologySpreadConstraints: [{whenUnsatisfiable: DoNotSchedule}]",
            "affinity",
        ),
        (
            "topologySpreadConstraints: [{whenUnsatisfiable: ScheduleAnyway}]",
            "yes",
        ),
        ("schedulerName: volcano", "scheduler"),
        ("volumes: [{ephemeral: {}}]", "volumes"),
        (
            "volumes: [{persistentVolumeClaim: {claimName: model}}]",
            "volumes",
        ),
    ] {
        assert_eq!(
            Fixture::lws(&in_pod(pod)).with_nodes(2, "").capacity(),
            expected,
            "{pod}"
        );
    }
    let mut fixture = Fixture::lws("").with_nodes(2, "");
    fixture.cluster.quotas = None;
    assert_eq!(fixture.capacity(), "quota");
}

#[test]
fn shared_volume_counts_only_if_it_is_known_to_suit_every_node() {
    let pod = in_pod("volumes: [{persistentVolumeClaim: {claimName: model}}]");
    let claim = "metadata: {name: model, namespace: ns}, spec: {accessModes: [ReadOnlyMany], volumeName: disk}";
    for (volume, expected) in [
        ("metadata: {name: disk}", "yes"),
        (
            "metadata: {name: disk}, spec: {nodeAffinity: {}}",
            "volumes",
        ),
        ("metadata: {name: other}", "volumes"),
    ] {
        let mut fixture = Fixture::lws(&pod).with_nodes(2, "");
        fixture.cluster.claims = vec![yaml(claim)];
        fixture.cluster.volumes = vec![yaml(volume)];
        assert_eq!(fixture.capacity(), expected, "{volume}");
    }
}

#[test]
fn node_selector_that_admission_has_added_restricts_the_pool() {
    let mut fixture = Fixture::lws("").with_nodes(2, "");
    for pod in &mut fixture.cluster.pods {
        pod["spec"]["nodeSelector"]["rack"] = json!("used");
    }
    assert_eq!(fixture.capacity(), "nodes");
}

#[test]
fn outcomes_follow_from_the_spec_and_the_free_capacity() {
    let both = format!("{WAIT}, {SURGE}");
    let hash = "groupIdentity: Hash, failurePolicy: {}";
    let too_long = PredictedOutcome::LoadsTooLong {
        seconds: LOAD - 100,
        wait_seconds: 100,
    };
    // The fields, the free nodes, and the outcomes of a drain, a rollout and a lost node.
    for (fields, free, expected) in [
        ("", 0, [DownUntilCapacity, down(LOAD), DownUntilNodeReturns]),
        ("", 2, [down(LOAD), down(LOAD), DownUntilNodeReturns]),
        (
            both.as_str(),
            0,
            [DownUntilCapacity, WaitsForCapacity, DownUntilCapacity],
        ),
        (
            both.as_str(),
            1,
            [down(LOAD), WaitsForCapacity, DownUntilCapacity],
        ),
        (both.as_str(), 2, [Serves, Serves, down(LOAD + NOTICE + 30)]),
        (
            "disruptionPolicy: {waitForReplacementSeconds: 100}",
            2,
            [too_long, down(LOAD), down(LOAD + NOTICE + 30)],
        ),
        (hash, 1, [down(LOAD), down(LOAD), down(LOAD + NOTICE + 30)]),
        (
            "disruptionPolicy: {maxUnavailable: 0}",
            2,
            [Blocked, down(LOAD), DownUntilNodeReturns],
        ),
        ("replicas: 2", 0, [Unprotected, Degraded, Degraded]),
        (
            "replicas: 2, disruptionPolicy: {}",
            0,
            [Degraded, Degraded, Degraded],
        ),
    ] {
        let found = Fixture::lws(fields)
            .with_nodes(free, "")
            .forecast()
            .outcomes;
        assert_eq!(
            [found.drain, found.rollout, found.lost_node],
            expected,
            "{fields} with {free}"
        );
    }
}

#[test]
fn capacity_on_the_drained_node_does_not_help_a_drain() {
    let mut fixture = Fixture::lws(&format!("{WAIT}, {SURGE}"));
    fixture.nodes()[0]["status"]["allocatable"][GPU] = json!("24");
    let outcomes = fixture.forecast().outcomes;
    assert_eq!(
        [outcomes.drain, outcomes.rollout],
        [DownUntilCapacity, Serves]
    );
}

#[test]
fn groups_on_one_node_are_lost_together() {
    let mut fixture = Fixture::lws("replicas: 2, capacityPolicy: {}");
    fixture.cluster.pods[2]["spec"]["nodeName"] = json!("node-0");
    assert_eq!(fixture.forecast().outcomes.lost_node, DownUntilNodeReturns);
    assert!(fixture.forecast().remedies.contains(&Remedy::SpreadGroups));
}

#[test]
fn rollout_of_roles_needs_capacity_in_each_updating_slice() {
    for (slices, roles, free, expected) in [
        (1, ["", ""], 4, down(LOAD)),
        (1, ["", SURGE], 4, Serves),
        (1, ["", SURGE], 2, WaitsForCapacity),
        (1, ["", "replicas: 2"], 2, Degraded),
        (1, ["", "replicas: 2"], 0, down(LOAD)),
        (3, [SURGE, SURGE], 12, Serves),
        (3, [SURGE, SURGE], 4, MayStall),
    ] {
        let found = Fixture::ds(slices, roles).with_nodes(free, "").forecast();
        assert_eq!(found.outcomes.rollout, expected, "{roles:?} with {free}");
    }
    let mut fixture = Fixture::ds(3, [SURGE, SURGE]).with_nodes(4, "");
    let remedies = json!(fixture.forecast().remedies).to_string();
    assert!(remedies.contains("maxConcurrentSlices: 1"), "{remedies}");
    fixture.object["spec"]["rolloutStrategy"] = json!({"maxConcurrentSlices": 1});
    assert_eq!(fixture.forecast().outcomes.rollout, Serves);
}

#[test]
fn serving_is_not_predicted_without_a_probe() {
    let fields = format!("{WAIT}, {SURGE}, {}", in_pod("containers: [{name: c}]"));
    let found = Fixture::lws(&fields).forecast();
    assert_eq!(
        [found.outcomes.drain, found.outcomes.rollout],
        [Unprobed, Unprobed]
    );
    assert_eq!(found.load_seconds, None);
    assert_eq!(found.remedies[0], Remedy::AddReadinessProbe);
}

#[test]
fn manifest_needs_capacity_for_its_own_groups_first() {
    for (free, expected) in [(2, "nodes"), (4, "yes")] {
        let fixture = Fixture::new(Kind::LeaderWorkerSet, spec("")).with_nodes(free, "");
        assert_eq!(fixture.capacity(), expected);
        assert!(fixture.forecast().notes.is_empty());
    }
    let too_large = Fixture::new(Kind::LeaderWorkerSet, spec("")).with_nodes(1, "");
    assert_eq!(too_large.forecast().notes, [super::Note::GroupsDoNotFit]);
}

#[test]
fn each_bad_outcome_has_a_remedy() {
    let both = format!("{WAIT}, {SURGE}");
    for (fields, free, expected) in [
        ("", 2, "annotate addGroup"),
        ("", 0, "annotate addCapacity leaveLostNodes addGroup"),
        (both.as_str(), 2, "addGroup"),
        (both.as_str(), 0, "addCapacity rollInPlace addGroup"),
        (
            "disruptionPolicy: {waitForReplacementSeconds: 100}",
            2,
            "annotate addGroup",
        ),
        ("replicas: 2, capacityPolicy: {}", 0, "annotate"),
    ] {
        let found = Fixture::lws(fields)
            .with_nodes(free, "")
            .remedies()
            .join(" ");
        assert_eq!(
            found,
            format!("{expected} addPreStopHook"),
            "{fields} with {free}"
        );
    }
}

#[test]
fn workers_need_the_hook_only_if_they_stop_with_the_leader() {
    for (policy, expected) in [("Sequential", false), ("Parallel", true)] {
        let mut fixture = Fixture::lws(&format!("podTerminationPolicy: {policy}"));
        let templates = &mut fixture.object["spec"]["leaderWorkerTemplate"];
        templates["leaderTemplate"] = json!({"spec": pod_spec(8)});
        let remedies = json!(fixture.forecast().remedies).to_string();
        assert!(remedies.contains("leaderTemplate/spec/containers/0/lifecycle"));
        assert_eq!(remedies.contains("workerTemplate"), expected);
    }
}

#[test]
fn hook_of_a_sidecar_does_not_count_for_the_engine_and_stays() {
    let engine = "{name: c, readinessProbe: {}, resources: {limits: {nvidia.com/gpu: 8}}}";
    let sidecar = "{name: proxy, lifecycle: {preStop: {exec: {command: [drain]}}}}";
    let found = Fixture::lws(&in_pod(&format!("containers: [{engine}, {sidecar}]"))).forecast();
    assert!(!found.requests.has_pre_stop_hook);
    let remedies = json!(found.remedies).to_string();
    assert!(remedies.contains("containers/0/lifecycle"), "{remedies}");
    assert!(!remedies.contains("containers/1/"), "{remedies}");
}

fn at(second: i64) -> jiff::Timestamp {
    jiff::Timestamp::from_second(second).unwrap()
}

fn merged(mut object: Value, patch: Value) -> Value {
    json_patch::merge(&mut object, &patch);
    object
}
