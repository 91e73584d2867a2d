//! Fixtures for pod admission tests.

mod compute_domain;
mod denials;
mod env;
mod gang;
mod groups;
mod limits;
mod node_preferences;
mod placement;
mod properties;
mod tpu;

use lws_model::json::{list_at, str_at};
use lws_model::{Capabilities, SchedulerProvider};
use serde_json::{Value, json};

use super::{Denial, PodRequest, mutate};

const PREFIX: &str = "leaderworkerset.sigs.k8s.io/";

/// A pod as a workload controller submits it, with a hostname, a subdomain and one container. Label
/// and annotation keys without a prefix get [`PREFIX`].
struct Pod {
    value: Value,
}

impl Pod {
    fn new(name: &str) -> Self {
        let value = json!({
            "metadata": {"name": name, "namespace": "default", "labels": {}, "annotations": {}},
            "spec": {"hostname": name, "subdomain": "demo", "containers": [{"name": "c"}]},
        });
        Self { value }
    }

    fn leader(name: &str, size: u32) -> Self {
        let lws_name = name.rsplit_once('-').map_or(name, |(lws_name, _)| lws_name);
        Self::new(name)
            .label("name", lws_name)
            .label("worker-index", "0")
            .annotation("size", &size.to_string())
    }

    fn worker(name: &str, size: u32) -> Self {
        let leader = name.rsplit_once('-').map_or(name, |(leader, _)| leader);
        let (lws_name, index) = leader.rsplit_once('-').unwrap_or((leader, "0"));
        Self::new(name)
            .label("name", lws_name)
            .label("group-index", index)
            .annotation("size", &size.to_string())
            .annotation("leader-name", leader)
    }

    /// Builds a leader with `groupIdentity: Hash`, which has no name or hostname at admission.
    fn hash_leader(size: u32) -> Self {
        let pod = Self::leader("demo-7d9f8b6c4-x2kkp", size)
            .label("name", "demo")
            .annotation("group-identity", "Hash");
        pod.with("/spec/hostname", Value::Null)
            .with("/metadata/name", Value::Null)
    }

    fn label(self, key: &str, value: &str) -> Self {
        self.with(&pointer("labels", key), value.into())
    }

    fn annotation(self, key: &str, value: &str) -> Self {
        self.with(&pointer("annotations", key), value.into())
    }

    fn without_label(self, key: &str) -> Self {
        self.with(&pointer("labels", key), Value::Null)
    }

    fn without_annotation(self, key: &str) -> Self {
        self.with(&pointer("annotations", key), Value::Null)
    }

    fn subdomain(self, value: &str) -> Self {
        self.with("/spec/subdomain", value.into())
    }

    fn containers(self, value: Value) -> Self {
        self.with("/spec/containers", value)
    }

    /// Sets a field whose parent exists. Null removes it.
    fn with(mut self, pointer: &str, value: Value) -> Self {
        let (parent, field) = pointer.rsplit_once('/').unwrap();
        let field = field.replace("~1", "/");
        let parent = self.value.pointer_mut(parent).unwrap();
        let parent = parent.as_object_mut().unwrap();
        if value.is_null() {
            parent.remove(&field)
        } else {
            parent.insert(field, value)
        };
        self
    }

    fn admit(self) -> Admitted {
        self.try_admit(None).unwrap()
    }

    fn admit_with(self, provider: SchedulerProvider) -> Admitted {
        self.try_admit(Some(provider)).unwrap()
    }

    fn denial(self) -> Denial {
        self.try_admit(None).unwrap_err()
    }

    fn try_admit(self, scheduler_provider: Option<SchedulerProvider>) -> Result<Admitted, Denial> {
        let capabilities = Capabilities {
            scheduler_provider,
            ..Capabilities::default()
        };
        let request = PodRequest {
            pod: &self.value,
            namespace: "default",
            random: 42,
            needs_readiness_gate: false,
            avoided_nodes: &Default::default(),
        };
        let patch = mutate(&request, &capabilities)?;
        let mut value = self.value.clone();
        if let Some(patch) = &patch {
            json_patch::patch(&mut value, patch).unwrap();
        }
        Ok(Admitted { value })
    }
}

/// Returns the JSON pointer of a label or annotation. A key without a prefix gets [`PREFIX`].
fn pointer(map: &str, key: &str) -> String {
    let prefix = if key.contains('/') { "" } else { PREFIX };
    let key = format!("{prefix}{key}").replace('/', "~1");
    format!("/metadata/{map}/{key}")
}

/// The pod as the API server would store it.
#[derive(Debug)]
struct Admitted {
    value: Value,
}

impl Admitted {
    fn label(&self, key: &str) -> &str {
        self.str_at(&pointer("labels", key))
    }

    fn annotation(&self, key: &str) -> &str {
        self.str_at(&pointer("annotations", key))
    }

    /// Returns the string at a pointer, or `<unset>` if there is none.
    fn str_at(&self, pointer: &str) -> &str {
        self.value
            .pointer(pointer)
            .and_then(Value::as_str)
            .unwrap_or("<unset>")
    }

    /// Returns the environment of a container as `NAME=value` strings.
    fn env(&self, container: &str) -> Vec<String> {
        let format = |entry: &Value| {
            let [name, value] =
                ["name", "value"].map(|key| entry[key].as_str().unwrap_or("<unset>"));
            format!("{name}={value}")
        };
        let entries = list_at(&self.value, &format!("/spec/{container}/env"));
        entries.iter().map(format).collect()
    }

    /// Returns the value of a container's variable, or `<unset>` if it is not set.
    fn variable(&self, container: &str, name: &str) -> String {
        let env = self.env(container);
        let own = env
            .iter()
            .find_map(|entry| entry.strip_prefix(&format!("{name}=")));
        own.unwrap_or("<unset>").to_owned()
    }

    fn gates(&self) -> Vec<&str> {
        self.names_at("/spec/schedulingGates")
    }

    /// Returns the `name` of each item of a list.
    fn names_at(&self, pointer: &str) -> Vec<&str> {
        let items = list_at(&self.value, pointer).iter();
        items.map(|item| str_at(item, "/name")).collect()
    }

    fn labels(&self) -> Value {
        self.value["metadata"]["labels"].clone()
    }
}
