//! Initialization and validation of Workloads and PodGroups in Kubernetes 1.37.

use serde_json::{Map, Value, json};

use super::{finalizers, metadata};

/// The finalizer that keeps a PodGroup while a non-terminal pod references it.
pub const PROTECTION_FINALIZER: &str = "scheduling.k8s.io/podgroup-protection";

const MAX_TEMPLATES: usize = 8;

/// Clears the status of a new PodGroup and adds the protection finalizer.
pub(super) fn init_pod_group(object: &mut Value) {
    if let Some(fields) = object.as_object_mut() {
        fields.remove("status");
    }
    let mut all: Vec<String> = finalizers(object).into_iter().map(str::to_owned).collect();
    if !all.iter().any(|item| item == PROTECTION_FINALIZER) {
        all.push(PROTECTION_FINALIZER.to_owned());
    }
    metadata(object).insert("finalizers".to_owned(), json!(all));
}

/// Returns the first validation error of a Workload.
pub(super) fn check_workload(old: Option<&Value>, new: &Value) -> Option<&'static str> {
    let templates = templates(new);
    if new["spec"].get("compositePodGroupTemplates").is_some() {
        return Some("spec.compositePodGroupTemplates: the CompositePodGroup feature is disabled");
    }
    if templates.is_empty() || templates.len() > MAX_TEMPLATES {
        return Some("spec.podGroupTemplates: must have 1 to 8 items");
    }
    let mut names: Vec<&str> = templates.iter().filter_map(name).collect();
    names.sort_unstable();
    names.dedup();
    if names.len() != templates.len() {
        return Some("spec.podGroupTemplates: names are required and must differ");
    }
    let class = |template: &Value| template["priorityClassName"].clone();
    let first = templates.first().map(class);
    if templates.iter().map(class).any(|item| Some(item) != first) {
        return Some("spec.podGroupTemplates: all must have the same priorityClassName");
    }
    if !templates.iter().all(is_policy_valid) {
        return Some("spec.podGroupTemplates: must have one policy, and minCount must be positive");
    }
    let old = old?;
    if old["spec"]["controllerRef"] != new["spec"]["controllerRef"] {
        return Some("spec.controllerRef: field is immutable");
    }
    let immutable_part = |workload: &Value| -> Vec<Value> {
        let templates = self::templates(workload);
        templates.iter().cloned().map(without_min_count).collect()
    };
    (immutable_part(old) != immutable_part(new))
        .then_some("spec.podGroupTemplates: only minCount may change")
}

/// Returns the first validation error of a PodGroup.
pub(super) fn check_pod_group(old: Option<&Value>, new: &Value) -> Option<&'static str> {
    let spec = &new["spec"];
    if !is_policy_valid(spec) {
        return Some("spec.schedulingPolicy: must have one policy, and minCount must be positive");
    }
    let topology = spec["schedulingConstraints"]["topology"].as_array();
    if topology.is_some_and(|keys| keys.len() > 1) {
        return Some("spec.schedulingConstraints.topology: must have at most 1 item");
    }
    let immutable_part = |group: &Value| without_min_count(group["spec"].clone());
    (immutable_part(old?) != immutable_part(new)).then_some("spec: only minCount may change")
}

/// Rejects scheduling gates that are added to an existing pod.
pub(super) fn check_gates(old: &Value, new: &Value) -> Option<&'static str> {
    let gates = |pod: &Value| {
        let list = pod["spec"]["schedulingGates"].as_array().cloned();
        list.unwrap_or_default()
    };
    let known = gates(old);
    let is_new = |gate: &Value| !known.contains(gate);
    gates(new)
        .iter()
        .any(is_new)
        .then_some("spec.schedulingGates: gates can only be removed")
}

fn templates(workload: &Value) -> &[Value] {
    let templates = workload["spec"]["podGroupTemplates"].as_array();
    templates.map_or(&[], Vec::as_slice)
}

fn name(template: &Value) -> Option<&str> {
    template["name"].as_str().filter(|name| !name.is_empty())
}

fn is_policy_valid(spec: &Value) -> bool {
    let policy = spec["schedulingPolicy"].as_object();
    let fields = policy.map_or(0, Map::len);
    let count = spec["schedulingPolicy"]["gang"]["minCount"].as_i64();
    let is_basic = spec["schedulingPolicy"].get("basic").is_some();
    fields == 1 && (is_basic || count.is_some_and(|count| count >= 1))
}

fn without_min_count(mut spec: Value) -> Value {
    let gang = spec.pointer_mut("/schedulingPolicy/gang");
    if let Some(gang) = gang.and_then(Value::as_object_mut) {
        gang.remove("minCount");
    }
    spec
}
