//! Generates a set from a seed. The choices are independent, so about a third of the sets is
//! invalid.

use fastrand::Rng;
use json_patch::merge;
use lws_api::names::annotation;
use serde_json::{Value, json};

use super::release::Release;

/// The name of every generated set. Each has its own namespace.
pub const NAME: &str = "llm";

/// Returns the set of a seed, in the namespace `PREFIX-SEED`.
pub fn set(prefix: &str, seed: u64, release: &Release) -> Value {
    let mut generator = Generator {
        rng: Rng::with_seed(seed),
        is_v1_0: release.is_v1_0(),
    };
    let mut set = if seed.is_multiple_of(3) {
        generator.disaggregated_set()
    } else {
        generator.leader_worker_set()
    };
    let metadata = json!({"name": NAME, "namespace": format!("{prefix}-{seed}")});
    merge(&mut set, &json!({"metadata": metadata}));
    set
}

/// Returns `stored` with one field of its spec, or of its first role, taken from another set.
pub fn edit(stored: &Value, seed: u64, release: &Release) -> Value {
    let other = set("other", seed + 3_000_000, release);
    let root = if seed.is_multiple_of(3) {
        "/spec/roles/0/spec"
    } else {
        "/spec"
    };
    let mut candidates = Vec::new();
    for parent in [
        "/spec",
        "/spec/roles/0",
        root,
        &format!("{root}/leaderWorkerTemplate"),
    ] {
        let fields = other.pointer(parent).and_then(Value::as_object);
        candidates.extend(
            fields
                .into_iter()
                .flatten()
                .map(|it| (parent.to_owned(), it)),
        );
    }
    let mut edited = stored.clone();
    if let Some((parent, (name, value))) = Rng::with_seed(seed).choice(candidates)
        && let Some(parent) = edited.pointer_mut(&parent)
    {
        parent[name] = value.clone();
    }
    edited
}

struct Generator {
    rng: Rng,
    is_v1_0: bool,
}

impl Generator {
    fn chance(&mut self, percent: u8) -> bool {
        self.rng.u8(..100) < percent
    }

    /// Returns an element of the JSON array `choices`.
    fn one_of(&mut self, choices: Value) -> Value {
        let choices = choices.as_array().into_iter().flatten();
        self.rng
            .choice(Vec::from_iter(choices))
            .cloned()
            .unwrap_or_default()
    }

    /// With a probability of `percent`, sets `object[field]` to one of the `choices`.
    fn maybe(&mut self, percent: u8, object: &mut Value, field: &str, choices: Value) {
        if self.chance(percent) {
            object[field] = self.one_of(choices);
        }
    }

    fn leader_worker_set(&mut self) -> Value {
        let spec = self.spec();
        let metadata = self.metadata(&spec);
        json!({
            "apiVersion": "leaderworkerset.x-k8s.io/v1",
            "kind": "LeaderWorkerSet",
            "metadata": metadata,
            "spec": spec,
        })
    }

    fn disaggregated_set(&mut self) -> Value {
        let names = ["prefill", "decode", "encode"];
        let count = self.rng.choice([1, 2, 2, 2, 2, 3]).unwrap_or_default();
        let roles = Vec::from_iter(names[..count].iter().map(|name| self.role(name)));
        let mut spec = json!({"roles": roles});
        self.maybe(20, &mut spec, "slices", json!([1, 2]));
        let placements = json!([
            {"type": "None"},
            {"type": "ExclusiveSlice", "topology": "rack"},
            {"type": "ExclusiveTopology", "topology": "rack"},
            {"type": "ExclusiveSlice"},
        ]);
        self.maybe(20, &mut spec, "placementPolicy", placements);
        let scaling =
            json!([{"scaleUpDuringRollout": "Immediate"}, {"scaleDownDuringRollout": "Immediate"}]);
        self.maybe(15, &mut spec, "scalingPolicy", scaling);
        if !self.is_v1_0 {
            let strategies = json!([
                {"maxConcurrentSlices": 1},
                {"maxConcurrentSlices": "50%"},
                {"maxConcurrentSlices": 0},
                {"canary": {"percent": 25}},
                {"canary": {"percent": 100, "dimension": "Slices"}},
            ]);
            self.maybe(20, &mut spec, "rolloutStrategy", strategies);
        }
        json!({"apiVersion": "disaggregatedset.x-k8s.io/v1", "kind": "DisaggregatedSet", "spec": spec})
    }

    fn role(&mut self, name: &str) -> Value {
        // Most roles are plain, or few sets would be valid in all their roles.
        let spec = if self.chance(50) {
            self.spec()
        } else {
            json!({"replicas": 1, "leaderWorkerTemplate": {"workerTemplate": self.pod("worker")}})
        };
        let mut role = json!({"name": name, "spec": spec});
        if self.chance(30) {
            role["metadata"] = self.metadata(&spec);
        }
        self.maybe(
            12,
            &mut role,
            "scaling",
            json!([{"mode": "External"}, {"mode": "Static"}]),
        );
        let sub_roles = json!([
            [{"name": "short", "replicas": 1}, {"name": "long"}],
            [{"name": "short", "scaling": {"mode": "External"}}, {"name": "long", "replicas": 0}],
        ]);
        self.maybe(8, &mut role, "subRoles", sub_roles);
        role
    }

    fn metadata(&mut self, spec: &Value) -> Value {
        let (mut labels, mut annotations) = (json!({}), json!({}));
        self.maybe(30, &mut labels, "team", json!(["a", ""]));
        self.maybe(
            20,
            &mut annotations,
            "example.com/note",
            json!(["a <b> & é"]),
        );
        self.maybe(
            12,
            &mut annotations,
            annotation::EXCLUSIVE_TOPOLOGY,
            json!(["rack"]),
        );
        let has_subgroups = spec["leaderWorkerTemplate"]["subGroupPolicy"].is_object();
        let percent = if has_subgroups { 30 } else { 2 };
        let key = annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY;
        self.maybe(
            percent,
            &mut annotations,
            key,
            json!(["kubernetes.io/hostname"]),
        );
        self.maybe(
            8,
            &mut annotations,
            annotation::AUTO_COMPUTE_DOMAIN,
            json!(["disabled"]),
        );
        json!({"labels": labels, "annotations": annotations})
    }

    fn spec(&mut self) -> Value {
        let mut spec = json!({"leaderWorkerTemplate": self.group()});
        self.maybe(80, &mut spec, "replicas", json!([0, 1, 1, 1, 1, 2, 2]));
        self.maybe(
            25,
            &mut spec,
            "groupIdentity",
            json!(["Ordinal", "Hash", "Hash"]),
        );
        self.maybe(
            20,
            &mut spec,
            "startupPolicy",
            json!(["LeaderCreated", "LeaderReady"]),
        );
        self.maybe(
            15,
            &mut spec,
            "podTerminationPolicy",
            json!(["Sequential", "Parallel"]),
        );
        self.maybe(
            8,
            &mut spec,
            "groupReplacementPolicy",
            json!(["PostTermination", "Immediate"]),
        );
        let networks =
            json!([{"subdomainPolicy": "Shared"}, {"subdomainPolicy": "UniquePerReplica"}, {}]);
        self.maybe(20, &mut spec, "networkConfig", networks);
        if self.chance(40) {
            let mut limits = json!({});
            self.maybe(
                70,
                &mut limits,
                "maxSurge",
                json!([0, 1, 1, 2, "0%", "50%", "150%", -1]),
            );
            self.maybe(
                70,
                &mut limits,
                "maxUnavailable",
                json!([0, 1, 1, 2, "25%", "100%"]),
            );
            self.maybe(15, &mut limits, "partition", json!([0, 1]));
            spec["rolloutStrategy"] =
                json!({"type": "RollingUpdate", "rollingUpdateConfiguration": limits});
        }
        if !self.is_v1_0 {
            let exclusive = json!({"type": "ExclusiveTopology", "topology": "rack"});
            let policies = json!([{"type": "None"}, exclusive, exclusive, {"subGroup": exclusive}]);
            self.maybe(15, &mut spec, "placementPolicy", policies);
        }
        spec
    }

    fn group(&mut self) -> Value {
        let mut group = json!({"workerTemplate": self.pod("worker")});
        self.maybe(85, &mut group, "size", json!([1, 2, 2, 2, 3, 4]));
        if self.chance(35) {
            group["leaderTemplate"] = self.pod("leader");
        }
        let policies = json!([
            "RecreateGroupOnPodRestart",
            "RecreateGroupAfterStart",
            "None",
            "Default"
        ]);
        self.maybe(25, &mut group, "restartPolicy", policies);
        self.maybe(10, &mut group, "maxGroupRestarts", json!([0, 3]));
        let backoffs = json!([{}, {"baseSeconds": 5}, {"baseSeconds": 60, "capSeconds": 30}]);
        self.maybe(8, &mut group, "restartBackoff", backoffs);
        let subgroups = json!([
            {"subGroupSize": 1},
            {"subGroupSize": 2},
            {"subGroupSize": 2, "subGroupPolicyType": "LeaderWorker"},
            {"subGroupSize": 1, "subGroupPolicyType": "LeaderExcluded"},
            {"subGroupSize": 2, "subGroupPolicyType": "LeaderExcluded"},
        ]);
        self.maybe(18, &mut group, "subGroupPolicy", subgroups);
        if self.chance(8) {
            let size = self.one_of(json!(["1Gi", "2048Mi"]));
            let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}});
            group["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": spec}]);
            let retention = json!([{"whenDeleted": "Delete"}, {"whenScaled": "Delete"}, {"whenDeleted": "Retain"}]);
            self.maybe(
                50,
                &mut group,
                "persistentVolumeClaimRetentionPolicy",
                retention,
            );
        }
        group
    }

    fn pod(&mut self, name: &str) -> Value {
        let mut containers = vec![self.container(name)];
        if self.chance(15) {
            containers.push(self.container("sidecar"));
        }
        let mut spec = json!({"containers": containers});
        if self.chance(15) {
            spec["initContainers"] = json!([self.container("init")]);
        }
        let volumes = json!([
            [{"name": "shm", "emptyDir": {"medium": "Memory", "sizeLimit": "1024Mi"}}],
            [{"name": "config", "configMap": {"name": "config"}}, {"name": "cache", "emptyDir": {}}],
            [{"name": "disk", "azureDisk": {"diskName": "disk", "diskURI": "https://example.com/disk.vhd"}}],
            [],
        ]);
        self.maybe(25, &mut spec, "volumes", volumes);
        self.maybe(10, &mut spec, "nodeSelector", json!([{"type": "kwok"}, {}]));
        self.maybe(
            10,
            &mut spec,
            "tolerations",
            json!([[{"key": "gpu", "operator": "Exists"}]]),
        );
        self.maybe(
            10,
            &mut spec,
            "securityContext",
            json!([{}, {"runAsUser": 0}]),
        );
        self.maybe(
            10,
            &mut spec,
            "terminationGracePeriodSeconds",
            json!([0, 300]),
        );
        self.maybe(5, &mut spec, "hostIPC", json!([true, false]));
        let term =
            json!({"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "other"}}});
        let affinity =
            json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
        self.maybe(8, &mut spec, "affinity", json!([affinity]));
        let mut pod = json!({"spec": spec});
        let metadata = json!([{"labels": {"model": "a"}}, {"labels": {"app": "a"}}, {"annotations": {"a": "1"}}, {}]);
        self.maybe(40, &mut pod, "metadata", metadata);
        pod
    }

    fn container(&mut self, name: &str) -> Value {
        let image = self.one_of(json!(["engine:1", "engine:latest", "engine"]));
        let mut container = json!({"name": name, "image": image});
        let resources = json!([
            {"limits": {"nvidia.com/gpu": 1}},
            {"limits": {"google.com/tpu": "4"}},
            {"requests": {"cpu": "0.5", "memory": "2048Mi"}},
            {"requests": {"cpu": "100m"}, "limits": {"cpu": 1, "memory": "1e9"}},
            {},
        ]);
        self.maybe(50, &mut container, "resources", resources);
        let variables = json!([
            [{"name": "MODEL", "value": "a"}, {"name": "EMPTY", "value": ""}],
            [{"name": "HEAD", "value": "$(LWS_LEADER_ADDRESS)"}],
            [{"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}],
            [{"name": "LWS_GROUP_SIZE", "value": "9"}],
        ]);
        self.maybe(30, &mut container, "env", variables);
        self.maybe(
            20,
            &mut container,
            "command",
            json!([["sh", "-c", "a && b > c"]]),
        );
        if name == "leader" || name == "worker" {
            let ports =
                json!([[{"containerPort": 8000}], [{"containerPort": 53, "protocol": "UDP"}]]);
            self.maybe(30, &mut container, "ports", ports);
            let probes = json!([{"httpGet": {"port": 8000}}, {"grpc": {"port": 9000}}]);
            self.maybe(20, &mut container, "readinessProbe", probes);
        }
        container
    }
}
