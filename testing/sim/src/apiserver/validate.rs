//! The built-in validation rules that tests can trigger.

use lws_plan::outcome::{ErrorKind, Failure};
use serde_json::Value;

use super::{Kind, fail, finalizers, gang, is_terminating, str_at};

/// The mutable fields of a StatefulSet's spec.
const MUTABLE_FIELDS: [&str; 7] = [
    "replicas",
    "ordinals",
    "template",
    "updateStrategy",
    "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy",
    "minReadySeconds",
];

/// Validates a create, or an update of `old`.
pub fn check(kind: Kind, old: Option<&Value>, new: &Value) -> Result<(), Failure> {
    let reason = match kind {
        Kind::StatefulSet => stateful_set(old, new),
        Kind::Deployment => deployment(old, new),
        Kind::ControllerRevision => revision(old, new),
        Kind::Pod => pod(old, new),
        Kind::Workload => gang::check_workload(old, new),
        Kind::PodGroup => gang::check_pod_group(old, new),
        _ => None,
    };
    let reason = reason.or_else(|| old.and_then(|old| new_finalizer(old, new)));
    match reason {
        Some(reason) => Err(fail(ErrorKind::Rejected, reason.to_owned())),
        None => Ok(()),
    }
}

/// Validates the fields that StatefulSets and Deployments share.
fn workload(new: &Value) -> Option<&'static str> {
    let spec = &new["spec"];
    if spec["replicas"]
        .as_i64()
        .is_some_and(|replicas| replicas < 0)
    {
        return Some("spec.replicas: must be greater than or equal to 0");
    }
    let desired = spec["selector"]["matchLabels"].as_object();
    let labels = &spec["template"]["metadata"]["labels"];
    if desired.is_none_or(|desired| desired.iter().any(|(name, value)| labels[name] != *value)) {
        return Some("spec.template.metadata.labels: `selector` does not match template `labels`");
    }
    None
}

fn deployment(old: Option<&Value>, new: &Value) -> Option<&'static str> {
    if let Some(reason) = workload(new) {
        return Some(reason);
    }
    let rolling = &new["spec"]["strategy"]["rollingUpdate"];
    let is_zero = |name: &str| rolling[name] == 0 || rolling[name] == "0%";
    if is_zero("maxUnavailable") && is_zero("maxSurge") {
        return Some(
            "spec.strategy.rollingUpdate.maxUnavailable: may not be 0 when `maxSurge` is 0",
        );
    }
    (old?["spec"]["selector"] != new["spec"]["selector"])
        .then_some("spec.selector: field is immutable")
}

fn stateful_set(old: Option<&Value>, new: &Value) -> Option<&'static str> {
    if let Some(reason) = workload(new) {
        return Some(reason);
    }
    let (old, spec) = (&old?["spec"], &new["spec"]);
    [old, spec]
        .into_iter()
        .filter_map(Value::as_object)
        .flat_map(|fields| fields.keys())
        .any(|name| old[name] != spec[name] && !MUTABLE_FIELDS.contains(&name.as_str()))
        .then_some("spec: updates to this field are forbidden")
}

fn revision(old: Option<&Value>, new: &Value) -> Option<&'static str> {
    (old?["data"] != new["data"]).then_some("data: field is immutable")
}

/// Allows only changes to images, the node, tolerations and scheduling gates, and to the preferred
/// node affinity of a gated pod.
fn pod(old: Option<&Value>, new: &Value) -> Option<&'static str> {
    let comparable = |pod: &Value| {
        let mut spec = pod["spec"].clone();
        for list in ["containers", "initContainers"] {
            let items = spec[list].as_array_mut().into_iter().flatten();
            items.for_each(|container| container["image"] = Value::Null);
        }
        for name in ["nodeName", "schedulingGates", "tolerations"] {
            spec[name] = Value::Null;
        }
        if old.is_some_and(|old| old["spec"]["schedulingGates"].get(0).is_some()) {
            spec["affinity"]["nodeAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"] =
                Value::Null;
        }
        spec
    };
    let old = old.filter(|old| old["spec"] != new["spec"])?;
    if comparable(old) != comparable(new) {
        return Some("spec: pod updates may not change fields");
    }
    gang::check_gates(old, new)
}

fn new_finalizer(old: &Value, new: &Value) -> Option<&'static str> {
    let known = finalizers(old);
    (is_terminating(old) && finalizers(new).iter().any(|name| !known.contains(name))).then_some(
        "metadata.finalizers: no new finalizers can be added if the object is being deleted",
    )
}

/// Validates `metadata.name`.
pub fn check_name(kind: Kind, object: &Value) -> Result<(), Failure> {
    let name = str_at(object, "/metadata/name").unwrap_or_default();
    let max_length = if kind == Kind::Service { 63 } else { 253 };
    let is_alphanumeric = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let allows_dots = kind != Kind::Service;
    let is_valid = (1..=max_length).contains(&name.len())
        && name
            .bytes()
            .all(|byte| is_alphanumeric(byte) || byte == b'-' || (allows_dots && byte == b'.'))
        && name.bytes().next().is_some_and(is_alphanumeric)
        && name.bytes().last().is_some_and(is_alphanumeric);
    if is_valid {
        Ok(())
    } else {
        Err(fail(
            ErrorKind::Rejected,
            format!("metadata.name: invalid value {name}"),
        ))
    }
}
