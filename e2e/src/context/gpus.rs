//! Nodes with GPUs for one test, and sets that run on them.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::api::resource::v1::{DeviceClass, ResourceSlice};
use kube::api::{Api, Patch, PatchParams, PostParams};
use lws_api::names::{annotation, label};
use serde_json::{Value, json};

use crate::{
    DsBuilder, Kind, LwsBuilder, NamespaceState, Object, RESERVED_TAINT, TestContext, Verb,
};

/// The extended resource of the nodes that [`TestContext::add_gpu_nodes`] adds.
pub const GPU: &str = "nvidia.com/gpu";
/// The node label whose value is the namespace of the test that added the node.
pub(crate) const POOL: &str = "e2e.lws/pool";

/// The name of the fake DRA driver, and of its DeviceClass.
const DRIVER: &str = "gpu.e2e.lws";

/// The way in which pods get the GPUs of a test's nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GpuSource {
    /// Limits on the extended resource [`GPU`], as with a device plugin.
    #[default]
    Limits,
    /// Claims from a ResourceClaimTemplate, as with Dynamic Resource Allocation.
    Claims,
}

impl GpuSource {
    /// Both sources.
    pub const ALL: [Self; 2] = [Self::Limits, Self::Claims];
}

/// A way to run groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A LeaderWorkerSet with `groupIdentity: Ordinal`.
    Ordinal,
    /// A LeaderWorkerSet with `groupIdentity: Hash`.
    Hash,
    /// A DisaggregatedSet with Hash roles.
    Disaggregated,
}

impl Shape {
    /// All shapes.
    pub const ALL: [Self; 3] = [Self::Ordinal, Self::Hash, Self::Disaggregated];

    /// Returns the kind of the set.
    pub fn kind(self) -> Kind {
        match self {
            Self::Ordinal | Self::Hash => Kind::Lws,
            Self::Disaggregated => Kind::DisaggregatedSet,
        }
    }

    /// Builds a set with the name and the spec of `lws`. A DisaggregatedSet splits the replicas
    /// between the roles `decode` and `prefill`, and omits the latter if it would have none.
    pub fn build(self, lws: LwsBuilder) -> Value {
        match self {
            Self::Ordinal => lws.json(),
            Self::Hash => lws.identity("Hash").json(),
            Self::Disaggregated => {
                let mut ds = DsBuilder::new(lws.name(), &[]);
                let spec = lws.identity("Hash").json()["spec"].take();
                let total = spec["replicas"].as_i64().unwrap_or(1);
                for (role, replicas) in [("decode", total - total / 2), ("prefill", total / 2)] {
                    if replicas > 0 {
                        ds = ds
                            .role(role, json!({"spec": spec}))
                            .role(role, json!({"spec": {"replicas": replicas}}));
                    }
                }
                ds.into()
            }
        }
    }
}

impl TestContext {
    /// Runs a scenario `times` times in every shape, all at once. Each run has its own namespace,
    /// and so its own pool of nodes.
    pub async fn for_every_shape(
        &self,
        times: usize,
        scenario: impl AsyncFn(&Self, Shape) -> Result<()>,
    ) -> Result<()> {
        let shapes = Shape::ALL.repeat(times);
        self.for_every_case(shapes.len(), shapes, scenario).await
    }

    /// Selects the source for the nodes, pods and quotas that the test builds from now on. With
    /// claims, each pod must need this many `gpus`.
    pub async fn use_gpus(&self, source: GpuSource, gpus: u32) -> Result<()> {
        *self.gpu_source.lock() = source;
        if source == GpuSource::Limits {
            return Ok(());
        }
        // All tests share the class, so none deletes it.
        let selector = json!({"cel": {"expression": format!("device.driver == '{DRIVER}'")}});
        let class = json!({
            "apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass",
            "metadata": {"name": DRIVER}, "spec": {"selectors": [selector]},
        });
        let classes: Api<DeviceClass> = Api::all(self.client());
        classes
            .patch(DRIVER, &PatchParams::apply("e2e"), &Patch::Apply(class))
            .await?;
        self.create_claim_template("gpus", gpus).await
    }

    /// Creates a ResourceClaimTemplate for `gpus` GPUs.
    pub async fn create_claim_template(&self, name: &str, gpus: u32) -> Result<()> {
        let request =
            json!({"name": "gpus", "exactly": {"deviceClassName": DRIVER, "count": gpus}});
        let template = json!({
            "apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate",
            "metadata": {"name": name}, "spec": {"spec": {"devices": {"requests": [request]}}},
        });
        self.create(template).await.map(drop)
    }

    /// Publishes the GPUs of a node, as a DRA driver does. They are deleted with the Node.
    async fn publish_gpus(&self, node: &str, gpus: u32) -> Result<()> {
        let uid = Api::<Node>::all(self.client())
            .get(node)
            .await?
            .metadata
            .uid;
        let owner = json!({"apiVersion": "v1", "kind": "Node", "name": node, "uid": uid});
        let devices = Vec::from_iter((0..gpus).map(|it| json!({"name": format!("gpu-{it}")})));
        let slice = json!({
            "metadata": {"name": node, "ownerReferences": [owner]},
            "spec": {
                "driver": DRIVER, "nodeName": node, "devices": devices,
                "pool": {"name": node, "generation": 1, "resourceSliceCount": 1},
            },
        });
        let slices: Api<ResourceSlice> = Api::all(self.client());
        slices
            .create(&PostParams::default(), &serde_json::from_value(slice)?)
            .await?;
        Ok(())
    }

    /// Adds `count` nodes with `gpus` GPUs each to the test's own pool, and returns their names.
    /// Their `rack` label has the value `rack`, which must be new for each call.
    pub async fn add_gpu_nodes(&self, rack: &str, count: usize, gpus: u32) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for index in 0..count {
            let name = format!("{}-{rack}-{index}", self.namespace());
            let labels = json!({
                "type": "kwok",
                "kubernetes.io/hostname": name,
                "rack": rack,
                POOL: self.namespace(),
            });
            if self.gpu_source() == GpuSource::Claims {
                self.add_node(&name, labels).await?;
                self.publish_gpus(&name, gpus).await?;
            } else {
                self.add_node_with(&name, labels, json!({GPU: gpus.to_string()}))
                    .await?;
            }
            names.push(name);
        }
        Ok(names)
    }

    /// Creates the ResourceQuota `small` with a limit such as `pods=3`, and waits until it applies.
    pub async fn create_quota(&self, limit: &str) -> Result<()> {
        self.kubectl(&["create", "quota", "small", "--hard", limit])
            .await?;
        self.kubectl_line("wait quota/small --for=jsonpath={.status.used} --timeout=90s")
            .await
            .map(drop)
    }

    /// Creates the ResourceQuota `small` for this many GPUs.
    pub async fn create_gpu_quota(&self, gpus: usize) -> Result<()> {
        let limit = match self.gpu_source() {
            GpuSource::Limits => format!("requests.{GPU}={gpus}"),
            GpuSource::Claims => format!("{DRIVER}.deviceclass.resource.k8s.io/devices={gpus}"),
        };
        self.create_quota(&limit).await
    }

    /// Returns a pod template that needs `gpus` GPUs of the test's own pool.
    pub fn gpu_pod(&self, gpus: u32) -> Value {
        let mut pod = json!({"spec": {
            "nodeSelector": {POOL: self.namespace()},
            "tolerations": [{"key": RESERVED_TAINT, "operator": "Exists"}],
            "containers": [{"name": "c", "image": "nginx:1.27"}],
        }});
        pod["spec"]["containers"][0]["resources"] = match self.gpu_source() {
            GpuSource::Limits => json!({"limits": {GPU: gpus.to_string()}}),
            GpuSource::Claims => {
                let claim = json!({"name": "gpus", "resourceClaimTemplateName": "gpus"});
                pod["spec"]["resourceClaims"] = json!([claim]);
                json!({"claims": [{"name": "gpus"}]})
            }
        };
        pod
    }

    fn gpu_source(&self) -> GpuSource {
        *self.gpu_source.lock()
    }
}

impl NamespaceState {
    /// Returns the pods of each group in the namespace all of whose pods are ready.
    pub fn serving_groups(&self) -> Vec<Vec<&Object>> {
        let mut groups: BTreeMap<_, Vec<&Object>> = BTreeMap::new();
        for pod in self.all(Kind::Pod) {
            if pod.is_ready() && !pod.is_terminating() {
                let group = (pod.label(label::NAME), pod.label(label::GROUP_INDEX));
                groups.entry(group).or_default().push(pod);
            }
        }
        let has_all_pods = |pods: &Vec<&Object>| {
            pods[0].annotation(annotation::SIZE) == Some(pods.len().to_string().as_str())
        };
        groups.into_values().filter(has_all_pods).collect()
    }

    /// Returns the UIDs of the pods of all [serving groups](Self::serving_groups).
    pub fn serving_uids(&self) -> BTreeSet<String> {
        let pods = self.serving_groups().into_iter().flatten();
        pods.map(|pod| pod.uid().to_owned()).collect()
    }

    /// Returns the lowest number of groups all of whose pods were ready, from the history position
    /// `since`. Only the pods that `selects` accepts are counted.
    pub fn fewest_whole_groups(&self, since: usize, selects: impl Fn(&Object) -> bool) -> usize {
        let mut ready: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
        let mut whole = BTreeSet::new();
        let mut counts = vec![0];
        for change in self.history() {
            let pod = &change.object;
            if change.kind == Kind::Pod && selects(pod) {
                let group = (pod.label(label::NAME), pod.label(label::GROUP_INDEX));
                let pods = ready.entry(group).or_default();
                if change.verb != Verb::Deleted && pod.is_ready() && !pod.is_terminating() {
                    pods.insert(pod.name());
                } else {
                    pods.remove(pod.name());
                }
                if pod.annotation(annotation::SIZE) == Some(pods.len().to_string().as_str()) {
                    whole.insert(group);
                } else {
                    whole.remove(&group);
                }
            }
            counts.push(whole.len());
        }
        counts.into_iter().skip(since).min().unwrap_or_default()
    }
}
