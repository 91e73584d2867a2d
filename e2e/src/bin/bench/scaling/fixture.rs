//! A cluster whose nodes, foreign pods, sets, slices and groups all grow by one factor.

use anyhow::Result;
use lws_e2e::{DsBuilder, GPU, LwsBuilder};
use lws_testenv::{ManagerOptions, Options, TestEnv};
use serde_json::{Value, json};

use crate::full_cluster::{GPUS_PER_NODE, Pool};
use crate::isolation::start_cluster;

/// The namespace of the protected LeaderWorkerSets.
pub const FLEET: &str = "fleet";
/// The namespace of the DisaggregatedSet.
pub const ROLES: &str = "roles";
/// The namespace of the set whose groups crash.
pub const CRASHING: &str = "crashing";
/// The name of the only set in [`ROLES`] and in [`CRASHING`].
pub const NAME: &str = "llm";
const FOREIGN_PODS_PER_NODE: usize = 10;

pub struct Fixture {
    pub env: TestEnv,
    /// The sets in [`FLEET`], each with one group of two pods.
    pub sets: usize,
    /// The slices in [`ROLES`], each with two roles of one pod.
    pub slices: usize,
    /// The groups in [`CRASHING`], each with two pods.
    pub groups: usize,
}

impl Fixture {
    /// Starts the cluster and the manager, and waits until all sets serve.
    pub fn start(cluster: &Options, manager: &ManagerOptions, scale: usize) -> Result<Self> {
        let fixture = Self {
            env: start_cluster(cluster, manager)?,
            sets: 2 * scale,
            slices: 5 * scale,
            groups: 10 * scale,
        };
        let (env, target) = (&fixture.env, fixture.env.target());
        let fleet = Pool::create(env, FLEET, 2 * fixture.sets)?;
        let roles = Pool::create(env, ROLES, fixture.slices)?;
        let crashing = Pool::create(env, CRASHING, scale)?;
        for index in 0..scale {
            env.cluster().interrupt().check()?;
            let nodes = index * 50..(index + 1) * 50;
            target.create(&Vec::from_iter(nodes.flat_map(foreign_objects)))?;
        }
        env.start_manager()?;

        let crashing_set = LwsBuilder::new(NAME, fixture.groups as i64, 2)
            .metadata(json!({"namespace": CRASHING}))
            .pod(json!({"spec": {"nodeSelector": {"pool": CRASHING}}}));
        target.create(&fixture.fleet())?;
        target.create(&[fixture.roles("nginx:1.27"), crashing_set.json()])?;
        for (pool, groups) in [
            (fleet, fixture.sets),
            (roles, 2 * fixture.slices),
            (crashing, fixture.groups),
        ] {
            pool.wait_until("all groups serve", || Ok(pool.ready_groups()? == groups))?;
        }
        Ok(fixture)
    }

    pub fn pool(&self, name: &'static str) -> Pool<'_> {
        Pool::existing(&self.env, name)
    }

    /// Builds the sets of [`FLEET`]. Each pod needs a node of its own.
    pub fn fleet(&self) -> Vec<Value> {
        let container = json!({
            "name": "c",
            "image": "nginx:1.27",
            "resources": {"limits": {GPU: GPUS_PER_NODE.to_string()}},
            "readinessProbe": {"tcpSocket": {"port": 80}},
        });
        let spec = json!({"nodeSelector": {"pool": FLEET}, "containers": [container]});
        let set = |index| {
            LwsBuilder::new(&format!("{NAME}-{index}"), 1, 2)
                .metadata(json!({"namespace": FLEET}))
                .spec(json!({"disruptionPolicy": {"waitForReplacementSeconds": 720}}))
                .pod(json!({"spec": spec}))
                .json()
        };
        (0..self.sets).map(set).collect()
    }

    /// Builds the set of [`ROLES`]. Each slice has a node of its own.
    pub fn roles(&self, image: &str) -> Value {
        let placement = json!({"type": "ExclusiveSlice", "topology": "kubernetes.io/hostname"});
        DsBuilder::new(NAME, &[("prefill", 1), ("decode", 1)])
            .metadata(json!({"namespace": ROLES}))
            .spec(json!({"slices": self.slices, "placementPolicy": placement}))
            .each_role(json!({"spec": {"leaderWorkerTemplate": {"size": 1}}}))
            .pods(json!({"spec": {"nodeSelector": {"pool": ROLES}}}))
            .image(image)
            .into()
    }
}

/// Builds a node with as many labels and images as one of a cloud provider, and its pods, which
/// belong to no set. No kubelet runs them.
fn foreign_objects(index: usize) -> Vec<Value> {
    let name = format!("foreign-{index}");
    let mut labels = json!({"kubernetes.io/hostname": name, "pool": "foreign"});
    for label in 0..30 {
        labels[format!("cloud.example.com/property-{label}")] = json!("a-typical-value");
    }
    let image = |number| {
        let names = [format!(
            "example.com/team/image-{number}@sha256:{number:064}"
        )];
        json!({"names": names, "sizeBytes": 100_000_000})
    };
    let resources = json!({"cpu": "64", "memory": "256Gi", "pods": "110"});
    let node = json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels},
        "status": {
            "conditions": [{"type": "Ready", "status": "True"}],
            "capacity": resources,
            "allocatable": resources,
            "images": Vec::from_iter((0..50).map(image)),
        },
    });
    let variable =
        |number| json!({"name": format!("SETTING_{number}"), "value": "a typical value"});
    let container = json!({
        "name": "c",
        "image": "nginx:1.27",
        "env": Vec::from_iter((0..20).map(variable)),
        "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}},
    });
    let pod = |number| {
        json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": format!("{name}-{number}"), "namespace": "default"},
            "spec": {"nodeName": name, "containers": [container]},
        })
    };
    let pods = (0..FOREIGN_PODS_PER_NODE).map(pod);
    [node].into_iter().chain(pods).collect()
}
