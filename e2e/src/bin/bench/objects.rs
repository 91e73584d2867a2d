//! The LeaderWorkerSets under test and the equivalent plain StatefulSets.

use std::fmt;

use lws_api::names::{annotation, env, label};
use lws_e2e::{LwsBuilder, default_pod};
use serde_json::{Value, json};

pub const NAMESPACE: &str = "bench";
/// The name of the first LeaderWorkerSet and its leader StatefulSet.
pub const FIRST_LWS: &str = "bench-0";

/// The size of a workload: `sets` LeaderWorkerSets with `groups` groups of `size` pods each.
#[derive(Clone, Copy)]
pub struct Shape {
    pub sets: u32,
    pub groups: u32,
    pub size: u32,
}

/// The metadata on the pods of the baseline: the plain StatefulSets used for comparison.
#[derive(Clone, Copy, PartialEq)]
pub enum PodMetadata {
    /// Only the labels that selectors need.
    Minimal,
    /// As many labels, annotations and environment variables as a pod of a LeaderWorkerSet has.
    Full,
}

impl Shape {
    fn names(self) -> impl Iterator<Item = String> {
        (0..self.sets).map(|index| format!("bench-{index}"))
    }

    pub fn leader_worker_sets(self) -> Vec<Value> {
        let lws = |name: String| {
            LwsBuilder::new(&name, self.groups.into(), self.size.into())
                .metadata(json!({"namespace": NAMESPACE}))
                .max_surge(0)
                .max_unavailable(max_unavailable(self.groups))
                .json()
        };
        self.names().map(lws).collect()
    }

    /// Returns the headless Services and StatefulSets that the LeaderWorkerSets would result in.
    pub fn baseline(self, metadata: PodMetadata) -> Vec<Value> {
        let mut objects = Vec::new();
        for lws in self.names() {
            let selector = match metadata {
                PodMetadata::Minimal => json!({"set": lws}),
                PodMetadata::Full => json!({label::NAME: lws}),
            };
            objects.push(json!({
                "apiVersion": "v1",
                "kind": "Service",
                "metadata": {"name": lws, "namespace": NAMESPACE},
                "spec": {"clusterIP": "None", "selector": selector, "publishNotReadyAddresses": true},
            }));
            objects.push(stateful_set(&lws, &lws, self.groups, metadata));
            for group in 0..self.groups {
                let name = format!("{lws}-{group}");
                objects.push(stateful_set(&lws, &name, self.size - 1, metadata));
            }
        }
        objects
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.sets > 1 {
            write!(f, "{} sets × ", self.sets)?;
        }
        write!(f, "{} groups × {} pods", self.groups, self.size)
    }
}

/// Builds a baseline StatefulSet. Only the number and size of its metadata values are realistic.
fn stateful_set(lws: &str, name: &str, replicas: u32, metadata: PodMetadata) -> Value {
    let key = format!("{name:0>40}");
    let selector = match metadata {
        PodMetadata::Minimal => json!({"set": lws, "bench": name}),
        PodMetadata::Full => {
            json!({label::NAME: lws, label::GROUP_INDEX: name, label::GROUP_KEY: key})
        }
    };
    let mut pod = json!({
        "metadata": {"labels": selector},
        "spec": default_pod()["spec"],
    });
    if metadata == PodMetadata::Full {
        let address = format!("{name}.{lws}.{NAMESPACE}");
        pod["metadata"]["labels"][label::REVISION] = json!("79fc7849cf");
        pod["metadata"]["labels"][label::WORKER_INDEX] = json!("1");
        pod["metadata"]["annotations"] = json!({
            annotation::SIZE: "4",
            annotation::LEADER_NAME: name,
            annotation::LEADER_ADDRESS: address,
        });
        pod["spec"]["containers"][0]["env"] = json!([
            {"name": env::LEADER_ADDRESS, "value": address},
            {"name": env::GROUP_SIZE, "value": "4"},
            {"name": env::WORKER_INDEX, "value": "1"},
        ]);
    }
    json!({
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {
            "replicas": replicas,
            "serviceName": lws,
            "podManagementPolicy": "Parallel",
            "updateStrategy": {
                "type": "RollingUpdate",
                "rollingUpdate": {"maxUnavailable": max_unavailable(replicas)},
            },
            "selector": {"matchLabels": selector},
            "template": pod,
        },
    })
}

fn max_unavailable(replicas: u32) -> u32 {
    (replicas / 10).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_stateful_sets_for_comparison_have_the_same_pods_behind_a_service() {
        let (sets, groups, size) = (2, 3, 4);
        for metadata in [PodMetadata::Minimal, PodMetadata::Full] {
            let objects = Shape { sets, groups, size }.baseline(metadata);
            let specs: Vec<_> = objects.iter().map(|object| &object["spec"]).collect();
            let pods = specs.iter().filter_map(|spec| spec["replicas"].as_u64());
            assert_eq!(pods.sum::<u64>(), 24);
            for (key, value) in specs[0]["selector"].as_object().unwrap() {
                assert_eq!(&specs[2]["template"]["metadata"]["labels"][key], value);
            }
        }
    }
}
