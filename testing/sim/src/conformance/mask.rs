//! The fields that are ignored when the simulator is compared with a real cluster.

use serde_json::{Value, json};

use crate::apiserver::Kind;

/// The treatment of a field.
#[derive(Clone, Copy)]
enum MaskAction {
    /// Ignores the field.
    Ignore,
    /// Ignores the field if it has this JSON value.
    IgnoreIf(&'static str),
    /// Compares only the field's presence.
    Present,
}

use MaskAction::{Ignore, IgnoreIf, Present};

const ANY: Option<Kind> = None;
const POD: Option<Kind> = Some(Kind::Pod);
const SERVICE: Option<Kind> = Some(Kind::Service);
const LWS: Option<Kind> = Some(Kind::LeaderWorkerSet);
const STATEFUL_SET: Option<Kind> = Some(Kind::StatefulSet);
const REVISION: Option<Kind> = Some(Kind::ControllerRevision);

/// The kind, path and treatment of each field. In a path, `*` matches every list item and `~1`
/// stands for a slash.
#[rustfmt::skip]
const RULES: &[(Option<Kind>, &str, MaskAction)] = &[
    // The simulator does not store the type of an object.
    (ANY, "apiVersion", Ignore),
    (ANY, "kind", Ignore),
    // Names are compared as the keys of the objects.
    (ANY, "metadata/name", Ignore),
    // Values that differ between clusters.
    (ANY, "metadata/namespace", Ignore),
    (ANY, "metadata/resourceVersion", Ignore),
    (ANY, "metadata/creationTimestamp", Present),
    (ANY, "metadata/deletionTimestamp", Present),
    (POD, "metadata/annotations/leaderworkerset.sigs.k8s.io~1worker-uids", Ignore),
    (POD, "metadata/annotations/leaderworkerset.sigs.k8s.io~1worker-uids-leader", Ignore),
    (POD, "metadata/annotations/leaderworkerset.sigs.k8s.io~1group-recreate-pending", Present),
    (ANY, "metadata/annotations/leaderworkerset.sigs.k8s.io~1group-restart-charged-leaders",
        Present),
    (LWS, "status/recentFailures", Present),
    (POD, "status/conditions/*/lastProbeTime", Ignore),
    (POD, "status/conditions/*/lastTransitionTime", Ignore),
    (POD, "status/startTime", Ignore),
    (REVISION, "metadata/labels/controller.kubernetes.io~1hash", Present),
    (LWS, "status/conditions/*/lastTransitionTime", Ignore),
    (LWS, "status/record/availabilityTime", Present),
    (LWS, "status/record/overQuotaTime", Present),
    (LWS, "status/record/updateStartTime", Present),
    // The simulator stores these in a different format. Their effects are still compared.
    (ANY, "metadata/managedFields", Ignore),
    // Defaults that no simulated component reads.
    (ANY, "metadata/selfLink", Ignore),
    (SERVICE, "spec/publishNotReadyAddresses", IgnoreIf("false")),
    (POD, "spec/priority", IgnoreIf("0")),
    (POD, "spec/preemptionPolicy", Ignore),
    (POD, "spec/enableServiceLinks", Ignore),
    (POD, "status/qosClass", Ignore),
    (STATEFUL_SET, "spec/revisionHistoryLimit", IgnoreIf("10")),
    (SERVICE, "spec/internalTrafficPolicy", IgnoreIf("\"Cluster\"")),
    (SERVICE, "spec/ipFamilyPolicy", IgnoreIf("\"SingleStack\"")),
    (SERVICE, "spec/ipFamilies", IgnoreIf("[\"IPv4\"]")),
    // Nodes and addresses are up to the scheduler.
    (POD, "metadata/labels/topology.kubernetes.io~1zone", Ignore),
    (POD, "metadata/labels/topology.kubernetes.io~1region", Ignore),
    (POD, "spec/nodeName", Present),
    (POD, "status/hostIP", Ignore),
    (POD, "status/hostIPs", Ignore),
    (POD, "status/podIP", Ignore),
    (POD, "status/podIPs", Ignore),
    // Admission of service accounts is not simulated.
    (POD, "spec/volumes", Ignore),
    (POD, "spec/containers/*/volumeMounts", Ignore),
    (POD, "spec/initContainers/*/volumeMounts", Ignore),
    (POD, "spec/serviceAccount", Ignore),
    (POD, "spec/serviceAccountName", Ignore),
    // Admission of tolerations is not simulated.
    (POD, "spec/tolerations", Ignore),
    // Kubelet status that no simulated component reads.
    (POD, "status/conditions/*/observedGeneration", Ignore),
    (POD, "status/conditions/*/reason", Ignore),
    (POD, "status/conditions/*/message", Ignore),
    (POD, "status/containerStatuses", Ignore),
    (POD, "status/initContainerStatuses", Ignore),
    (POD, "status/observedGeneration", Ignore),
    // Revision hashes never collide in the simulator.
    (STATEFUL_SET, "status/collisionCount", IgnoreIf("0")),
    // The simulator stores the template instead of a patch.
    (REVISION, "data/spec/template/$patch", Ignore),
    // Duplicates spec.clusterIP.
    (SERVICE, "spec/clusterIPs", Ignore),
];

/// Defaults that are ignored in every pod spec.
#[rustfmt::skip]
const POD_DEFAULTS: [(&str, &str); 14] = [
    ("dnsPolicy", "\"ClusterFirst\""),
    ("restartPolicy", "\"Always\""),
    ("schedulerName", "\"default-scheduler\""),
    ("securityContext", "{}"),
    ("containers/*/imagePullPolicy", "\"IfNotPresent\""),
    ("containers/*/resources", "{}"),
    ("containers/*/terminationMessagePath", "\"/dev/termination-log\""),
    ("containers/*/terminationMessagePolicy", "\"File\""),
    ("initContainers/*/imagePullPolicy", "\"IfNotPresent\""),
    ("initContainers/*/resources", "{}"),
    ("initContainers/*/terminationMessagePath", "\"/dev/termination-log\""),
    ("initContainers/*/terminationMessagePolicy", "\"File\""),
    ("terminationGracePeriodSeconds", "30"),
    ("containers/*/ports/*/protocol", "\"TCP\""),
];

/// The location of the pod spec in each kind.
const POD_SPECS: [(Kind, &str); 3] = [
    (Kind::Pod, "spec"),
    (Kind::StatefulSet, "spec/template/spec"),
    (Kind::ControllerRevision, "data/spec/template/spec"),
];

/// Removes the ignored fields from an object.
pub fn apply(kind: Kind, object: &mut Value) {
    for &(only, path, action) in RULES {
        if only.is_none_or(|only| only == kind) {
            mask(object, path, action);
        }
    }
    for (_, spec) in POD_SPECS.iter().filter(|(of, _)| *of == kind) {
        for (path, value) in POD_DEFAULTS {
            mask(object, &format!("{spec}/{path}"), IgnoreIf(value));
        }
    }
    if kind == Kind::Pod
        && let Some(Value::Array(conditions)) = object.pointer_mut("/status/conditions")
    {
        conditions
            .retain(|condition| condition["type"] == "Ready" && condition["status"] == "True");
    }
    prune(object);
}

fn mask(value: &mut Value, path: &str, action: MaskAction) {
    let (first, rest) = match path.split_once('/') {
        Some((first, rest)) => (first, Some(rest)),
        None => (path, None),
    };
    if first == "*" {
        let Some(rest) = rest else { return };
        let items = value.as_array_mut();
        return items
            .into_iter()
            .flatten()
            .for_each(|item| mask(item, rest, action));
    }
    let name = first.replace("~1", "/");
    let Some(fields) = value.as_object_mut() else {
        return;
    };
    match (rest, fields.get_mut(&name)) {
        (_, None) => {}
        (Some(rest), Some(field)) => mask(field, rest, action),
        (None, Some(field)) => match action {
            Present => *field = json!("some"),
            Ignore => {
                fields.remove(&name);
            }
            IgnoreIf(text) => {
                let value: Result<Value, _> = serde_json::from_str(text);
                if value.is_ok_and(|value| value == *field) {
                    fields.remove(&name);
                }
            }
        },
    }
}

/// Removes null, zero and empty fields, which are equivalent to absent ones.
fn prune(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.values_mut().for_each(prune);
            fields.retain(|_, field| !is_empty_value(field));
        }
        Value::Array(items) => items.iter_mut().for_each(prune),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn is_empty_value(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Object(fields) => fields.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::String(text) => text.is_empty(),
        Value::Number(number) => number.as_i64() == Some(0),
        Value::Bool(_) => false,
    }
}
