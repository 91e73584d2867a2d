//! The fields that conformance tests ignore, each with its reason.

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

struct Rule {
    /// The kind, or `None` for all kinds.
    kind: Option<Kind>,
    /// A slash-separated path in which `*` matches every list item.
    path: &'static str,
    action: MaskAction,
    #[expect(dead_code, reason = "documents the rule")]
    reason: &'static str,
}

const fn rule(
    kind: Option<Kind>,
    path: &'static str,
    action: MaskAction,
    reason: &'static str,
) -> Rule {
    Rule {
        kind,
        path,
        action,
        reason,
    }
}

const NONDETERMINISTIC: &str = "differs between clusters";
const ELSEWHERE: &str = "compared in another form";
const DEFAULT: &str = "a default that no simulated component reads";
const PLACED: &str = "which node or address is up to the scheduler";
const TOKEN: &str = "admission of service accounts is not simulated";
const REPORTED: &str = "kubelet status that no simulated component reads";

const POD: Option<Kind> = Some(Kind::Pod);

const RULES: [Rule; 50] = [
    rule(
        None,
        "apiVersion",
        Ignore,
        "the same for all of a kind; the store does not keep it",
    ),
    rule(
        None,
        "kind",
        Ignore,
        "the same for all of a kind; the store does not keep it",
    ),
    rule(None, "metadata/name", Ignore, ELSEWHERE),
    rule(None, "metadata/namespace", Ignore, NONDETERMINISTIC),
    rule(None, "metadata/resourceVersion", Ignore, NONDETERMINISTIC),
    rule(
        None,
        "metadata/managedFields",
        Ignore,
        "stored in a different format; its effects are compared",
    ),
    rule(
        None,
        "metadata/creationTimestamp",
        Present,
        NONDETERMINISTIC,
    ),
    rule(
        None,
        "metadata/deletionTimestamp",
        Present,
        NONDETERMINISTIC,
    ),
    rule(None, "metadata/selfLink", Ignore, DEFAULT),
    rule(
        Some(Kind::Service),
        "spec/publishNotReadyAddresses",
        IgnoreIf("false"),
        DEFAULT,
    ),
    rule(
        POD,
        "metadata/labels/topology.kubernetes.io~1zone",
        Ignore,
        PLACED,
    ),
    rule(
        POD,
        "metadata/labels/topology.kubernetes.io~1region",
        Ignore,
        PLACED,
    ),
    rule(
        POD,
        "metadata/annotations/leaderworkerset.sigs.k8s.io~1worker-uids",
        Ignore,
        NONDETERMINISTIC,
    ),
    rule(
        POD,
        "metadata/annotations/leaderworkerset.sigs.k8s.io~1worker-uids-leader",
        Ignore,
        NONDETERMINISTIC,
    ),
    rule(
        POD,
        "metadata/annotations/leaderworkerset.sigs.k8s.io~1group-recreate-pending",
        Present,
        NONDETERMINISTIC,
    ),
    rule(
        None,
        "metadata/annotations/leaderworkerset.sigs.k8s.io~1group-restart-charged-leaders",
        Present,
        NONDETERMINISTIC,
    ),
    rule(
        Some(Kind::LeaderWorkerSet),
        "status/recentFailures",
        Present,
        NONDETERMINISTIC,
    ),
    rule(POD, "spec/nodeName", Present, PLACED),
    rule(POD, "spec/volumes", Ignore, TOKEN),
    rule(POD, "spec/containers/*/volumeMounts", Ignore, TOKEN),
    rule(POD, "spec/initContainers/*/volumeMounts", Ignore, TOKEN),
    rule(POD, "spec/serviceAccount", Ignore, TOKEN),
    rule(POD, "spec/serviceAccountName", Ignore, TOKEN),
    rule(
        POD,
        "spec/tolerations",
        Ignore,
        "admission of tolerations is not simulated",
    ),
    rule(POD, "spec/priority", IgnoreIf("0"), DEFAULT),
    rule(POD, "spec/preemptionPolicy", Ignore, DEFAULT),
    rule(POD, "spec/enableServiceLinks", Ignore, DEFAULT),
    rule(
        POD,
        "status/conditions/*/lastProbeTime",
        Ignore,
        NONDETERMINISTIC,
    ),
    rule(
        POD,
        "status/conditions/*/lastTransitionTime",
        Ignore,
        NONDETERMINISTIC,
    ),
    rule(
        POD,
        "status/conditions/*/observedGeneration",
        Ignore,
        REPORTED,
    ),
    rule(POD, "status/conditions/*/reason", Ignore, REPORTED),
    rule(POD, "status/conditions/*/message", Ignore, REPORTED),
    rule(POD, "status/containerStatuses", Ignore, REPORTED),
    rule(POD, "status/initContainerStatuses", Ignore, REPORTED),
    rule(POD, "status/startTime", Ignore, NONDETERMINISTIC),
    rule(POD, "status/hostIP", Ignore, PLACED),
    rule(POD, "status/hostIPs", Ignore, PLACED),
    rule(POD, "status/podIP", Ignore, PLACED),
    rule(POD, "status/podIPs", Ignore, PLACED),
    rule(POD, "status/qosClass", Ignore, DEFAULT),
    rule(POD, "status/observedGeneration", Ignore, REPORTED),
    rule(
        Some(Kind::StatefulSet),
        "spec/revisionHistoryLimit",
        IgnoreIf("10"),
        DEFAULT,
    ),
    rule(
        Some(Kind::StatefulSet),
        "status/collisionCount",
        IgnoreIf("0"),
        "the hash of the simulated cluster does not collide",
    ),
    rule(
        Some(Kind::ControllerRevision),
        "metadata/labels/controller.kubernetes.io~1hash",
        Present,
        NONDETERMINISTIC,
    ),
    rule(
        Some(Kind::ControllerRevision),
        "data/spec/template/$patch",
        Ignore,
        "the simulator stores the template instead of a patch",
    ),
    rule(
        Some(Kind::Service),
        "spec/internalTrafficPolicy",
        IgnoreIf("\"Cluster\""),
        DEFAULT,
    ),
    rule(
        Some(Kind::Service),
        "spec/ipFamilyPolicy",
        IgnoreIf("\"SingleStack\""),
        DEFAULT,
    ),
    rule(
        Some(Kind::Service),
        "spec/ipFamilies",
        IgnoreIf("[\"IPv4\"]"),
        DEFAULT,
    ),
    rule(
        Some(Kind::Service),
        "spec/clusterIPs",
        Ignore,
        "duplicates spec.clusterIP",
    ),
    rule(
        Some(Kind::LeaderWorkerSet),
        "status/conditions/*/lastTransitionTime",
        Ignore,
        NONDETERMINISTIC,
    ),
];

/// Defaults that are ignored in every pod spec.
const POD_DEFAULTS: [(&str, &str); 14] = [
    ("dnsPolicy", "\"ClusterFirst\""),
    ("restartPolicy", "\"Always\""),
    ("schedulerName", "\"default-scheduler\""),
    ("securityContext", "{}"),
    ("containers/*/imagePullPolicy", "\"IfNotPresent\""),
    ("containers/*/resources", "{}"),
    (
        "containers/*/terminationMessagePath",
        "\"/dev/termination-log\"",
    ),
    ("containers/*/terminationMessagePolicy", "\"File\""),
    ("initContainers/*/imagePullPolicy", "\"IfNotPresent\""),
    ("initContainers/*/resources", "{}"),
    (
        "initContainers/*/terminationMessagePath",
        "\"/dev/termination-log\"",
    ),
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

/// The pod conditions that are compared.
const CONDITIONS: [&str; 1] = ["Ready"];

/// Masks an object.
pub fn apply(kind: Kind, object: &mut Value) {
    for rule in RULES {
        if rule.kind.is_none_or(|of| of == kind) {
            mask(object, rule.path, rule.action);
        }
    }
    for (_, spec) in POD_SPECS.iter().filter(|(of, _)| *of == kind) {
        for (path, value) in POD_DEFAULTS {
            mask(object, &format!("{spec}/{path}"), IgnoreIf(value));
        }
    }
    if kind == Kind::Pod {
        keep_conditions(object);
    }
    prune(object);
}

fn keep_conditions(pod: &mut Value) {
    if let Some(conditions) = pod
        .pointer_mut("/status/conditions")
        .and_then(Value::as_array_mut)
    {
        conditions.retain(|condition| {
            CONDITIONS.iter().any(|kept| condition["type"] == *kept)
                && condition["status"] == "True"
        });
    }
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
