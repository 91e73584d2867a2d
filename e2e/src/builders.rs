//! Builders for test objects. Their `patch` arguments are JSON merge patches.

use json_patch::merge;
use lws_testenv::MANUAL_STATUS;
use serde_json::{Value, json};

/// A builder for a LeaderWorkerSet.
#[derive(Clone, Debug)]
pub struct LwsBuilder(Value);

impl LwsBuilder {
    /// Creates a LeaderWorkerSet whose pods have one container `c` with the image `nginx:1.27`.
    pub fn new(name: &str, replicas: i64, size: i64) -> Self {
        Self(json!({
            "apiVersion": "leaderworkerset.x-k8s.io/v1",
            "kind": "LeaderWorkerSet",
            "metadata": {"name": name},
            "spec": {
                "replicas": replicas,
                "leaderWorkerTemplate": {"size": size, "workerTemplate": default_pod()},
            },
        }))
    }

    /// Stops KWOK (the fake kubelet) from writing pod statuses, so that the test controls them.
    pub fn manual_readiness(self) -> Self {
        self.pod(json!({"metadata": {"annotations": {MANUAL_STATUS: "true"}}}))
    }

    /// Merges into `metadata`.
    pub fn metadata(self, patch: Value) -> Self {
        self.merged(json!({"metadata": patch}))
    }

    /// Merges into `spec`.
    pub fn spec(self, patch: Value) -> Self {
        self.merged(json!({"spec": patch}))
    }

    /// Merges into `spec.leaderWorkerTemplate`.
    pub fn group(self, patch: Value) -> Self {
        self.spec(json!({"leaderWorkerTemplate": patch}))
    }

    /// Merges into the worker template, which leaders use too unless they have their own.
    pub fn pod(self, patch: Value) -> Self {
        self.group(json!({"workerTemplate": patch}))
    }

    /// Sets `maxSurge` to a number or a percentage.
    pub fn max_surge(self, value: impl Into<Value>) -> Self {
        let value: Value = value.into();
        self.spec(rollout_strategy(&json!({"maxSurge": value})))
    }

    /// Sets `maxUnavailable` to a number or a percentage.
    pub fn max_unavailable(self, value: impl Into<Value>) -> Self {
        let value: Value = value.into();
        self.spec(rollout_strategy(&json!({"maxUnavailable": value})))
    }

    /// Sets `maxSurge: 1` and `maxUnavailable: 0`.
    pub fn surge_one_at_a_time(self) -> Self {
        self.max_surge(1).max_unavailable(0)
    }

    /// Sets `groupIdentity` to `Ordinal` or `Hash`.
    pub fn identity(self, identity: &str) -> Self {
        self.spec(json!({"groupIdentity": identity}))
    }

    /// Gives leaders their own template, so that worker template changes do not apply to them.
    pub fn default_leader_template(self) -> Self {
        self.group(json!({"leaderTemplate": default_pod()}))
    }

    /// Sets the image of container `c`.
    pub fn image(self, image: &str) -> Self {
        self.pod(json!({"spec": {"containers": [{"name": "c", "image": image}]}}))
    }

    /// Adds an init container `i`.
    pub fn init_container(self) -> Self {
        self.pod(json!({"spec": {"initContainers": [{"name": "i", "image": "busybox:1"}]}}))
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        self.0["metadata"]["name"].as_str().unwrap_or_default()
    }

    /// Returns the object as JSON.
    pub fn json(&self) -> Value {
        self.0.clone()
    }

    fn merged(mut self, patch: Value) -> Self {
        merge(&mut self.0, &patch);
        self
    }
}

impl From<LwsBuilder> for Value {
    fn from(lws: LwsBuilder) -> Self {
        lws.json()
    }
}

/// A builder for a DisaggregatedSet.
#[derive(Clone, Debug)]
pub struct DsBuilder(Value);

impl DsBuilder {
    /// Creates a DisaggregatedSet from role names and replicas. Each group has one pod, with one
    /// container `c` and the image `nginx:1.27`.
    pub fn new(name: &str, roles: &[(&str, i64)]) -> Self {
        let roles: Vec<Value> = roles
            .iter()
            .map(|(role, replicas)| default_role(role, *replicas))
            .collect();
        Self(json!({
            "apiVersion": "disaggregatedset.x-k8s.io/v1",
            "kind": "DisaggregatedSet",
            "metadata": {"name": name},
            "spec": {"roles": roles},
        }))
    }

    /// Merges into `metadata`.
    pub fn metadata(mut self, patch: Value) -> Self {
        merge(&mut self.0["metadata"], &patch);
        self
    }

    /// Merges into `spec`.
    pub fn spec(mut self, patch: Value) -> Self {
        merge(&mut self.0["spec"], &patch);
        self
    }

    /// Merges into a role, adding it first if it does not exist.
    pub fn role(mut self, name: &str, patch: Value) -> Self {
        let roles = self.roles_mut();
        if !roles.iter().any(|role| role["name"] == name) {
            roles.push(default_role(name, 1));
        }
        for role in roles.iter_mut().filter(|role| role["name"] == name) {
            merge(role, &patch);
        }
        self
    }

    /// Removes a role.
    pub fn without(mut self, name: &str) -> Self {
        let roles = self.roles_mut();
        roles.retain(|role| role["name"] != name);
        self
    }

    /// Merges into the worker template of every role.
    pub fn pods(self, patch: Value) -> Self {
        self.each_role(json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": patch}}}))
    }

    /// Sets the image of every role.
    pub fn image(self, image: &str) -> Self {
        self.pods(json!({"spec": {"containers": [{"name": "c", "image": image}]}}))
    }

    /// Merges into the `rollingUpdateConfiguration` of a role.
    pub fn rolling_update(self, role: &str, patch: &Value) -> Self {
        self.role(role, json!({"spec": rollout_strategy(patch)}))
    }

    /// Sets `maxSurge: 1` and `maxUnavailable: 0` for every role.
    pub fn surge_one_at_a_time(self) -> Self {
        let limits = json!({"maxSurge": 1, "maxUnavailable": 0});
        self.each_role(json!({"spec": rollout_strategy(&limits)}))
    }

    /// Stops KWOK (the fake kubelet) from writing pod statuses, so that the test controls them.
    pub fn manual_readiness(self) -> Self {
        self.pods(json!({"metadata": {"annotations": {MANUAL_STATUS: "true"}}}))
    }

    /// Merges into every role.
    pub fn each_role(mut self, patch: Value) -> Self {
        for role in self.roles_mut() {
            merge(role, &patch);
        }
        self
    }

    fn roles_mut(&mut self) -> &mut Vec<Value> {
        self.0["spec"]["roles"].as_array_mut().expect("a list")
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        self.0["metadata"]["name"].as_str().expect("a name")
    }
}

impl From<DsBuilder> for Value {
    fn from(ds: DsBuilder) -> Self {
        ds.0
    }
}

/// Builds a pod with this `metadata` and the container `c`.
pub fn standalone_pod(metadata: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": default_pod()["spec"]})
}

/// Builds a StatefulSet or Deployment with 0 replicas that is unrelated to any LeaderWorkerSet.
pub fn unrelated_workload(kind: &str, name: &str) -> Value {
    let labels = json!({"app": name});
    let template = json!({"metadata": {"labels": labels}, "spec": default_pod()["spec"]});
    let spec = json!({"replicas": 0, "selector": {"matchLabels": labels}, "template": template});
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn rollout_strategy(limits: &Value) -> Value {
    json!({"rolloutStrategy": {"type": "RollingUpdate", "rollingUpdateConfiguration": limits}})
}

/// Builds the pod template that the builders start with.
pub fn default_pod() -> Value {
    json!({"spec": {"containers": [{"name": "c", "image": "nginx:1.27"}]}})
}

fn default_role(name: &str, replicas: i64) -> Value {
    let group = json!({"size": 1, "workerTemplate": default_pod()});
    json!({"name": name, "spec": {"replicas": replicas, "leaderWorkerTemplate": group}})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patches_are_merged() {
        let lws = LwsBuilder::new("demo", 2, 3)
            .manual_readiness()
            .image("nginx:1.28")
            .group(json!({"size": null}));
        let group = &lws.json()["spec"]["leaderWorkerTemplate"];
        assert_eq!(group.get("size"), None);
        assert_eq!(
            group["workerTemplate"]["spec"]["containers"][0]["image"],
            "nginx:1.28"
        );
        assert_eq!(
            group["workerTemplate"]["metadata"]["annotations"][MANUAL_STATUS],
            "true"
        );
    }
}
