//! The fields that conformance tests ignore, each with its reason.

use serde_json::{Value, json};

use crate::apiserver::Kind;

/// The treatment of a field.
#[derive(Clone, Copy)]
enum How {
    /// Ignores the field.
    Out,
    /// Ignores the field if it has this JSON value.
    OutIf(&'static str),
    /// Compares only the field's presence.
    Present,
}

use How::{Out, OutIf, Present};

struct Rule {
    /// The kind, or `None` for all kinds.
    kind: Option<Kind>,
    /// A slash-separated path in which `*` matches every list item.
    path: &'static str,
    how: How,
    #[expect(dead_code, reason = "documents the rule")]
    why: &'static str,
}

const fn rule(kind: Option<Kind>, path: &'static str, how: How, why: &'static str) -> Rule {
    Rule {
        kind,
        path,
        how,
        why,
    }
}

const CHANCE: &str = "differs between clusters";
const ELSEWHERE: &str = "compared in another form";
const DEFAULT: &str = "a default that no simulated component reads";
const PLACED: &str = "which node or address is up to the scheduler";
const TOKEN: &str = "admission of service accounts is not simulated";
const REPORTED: &str = "kubelet status that no simulated component reads";

const POD: Option<Kind> = Some(Kind::Pod);

const RULES: [Rule; 49] = [
    rule(
        None,
        "apiVersion",
        Out,
        "the same for all of a kind; the store does not keep it",
    ),
    rule(
        None,
        "kind",
        Out,
        "the same for all of a kind; the store does not keep it",
    ),
    rule(None, "metadata/name", Out, ELSEWHERE),
    rule(None, "metadata/namespace", Out, CHANCE),
    rule(None, "metadata/resourceVersion", Out, CHANCE),
    rule(
        None,
        "metadata/managedFields",
        Out,
        "stored in a different format; its effects are compared",
    ),
    rule(None, "metadata/creationTimestamp", Present, CHANCE),
    rule(None, "metadata/deletionTimestamp", Present, CHANCE),
    rule(None, "metadata/selfLink", Out, DEFAULT),
    rule(
        Some(Kind::Service),
        "spec/publishNotReadyAddresses",
        OutIf("false"),
        DEFAULT,
    ),
    rule(
        POD,
        "metadata/labels/topology.kubernetes.io~1zone",
        Out,
        PLACED,
    ),
    rule(
        POD,
        "metadata/labels/topology.kubernetes.io~1region",
        Out,
        PLACED,
    ),
    rule(
        POD,
        "metadata/annotations/leaderworkerset.sigs.k8s.io~1worker-uids",
        Out,
        CHANCE,
    ),
    rule(
        POD,
        "metadata/annotations/leaderworkerset.sigs.k8s.io~1worker-uids-leader",
        Out,
        CHANCE,
    ),
    rule(
        POD,
        "metadata/annotations/leaderworkerset.sigs.k8s.io~1group-recreate-pending",
        Present,
        CHANCE,
    ),
    rule(
        None,
        "metadata/annotations/leaderworkerset.sigs.k8s.io~1group-restart-charged-leaders",
        Present,
        CHANCE,
    ),
    rule(POD, "spec/nodeName", Present, PLACED),
    rule(POD, "spec/volumes", Out, TOKEN),
    rule(POD, "spec/containers/*/volumeMounts", Out, TOKEN),
    rule(POD, "spec/initContainers/*/volumeMounts", Out, TOKEN),
    rule(POD, "spec/serviceAccount", Out, TOKEN),
    rule(POD, "spec/serviceAccountName", Out, TOKEN),
    rule(
        POD,
        "spec/tolerations",
        Out,
        "admission of tolerations is not simulated",
    ),
    rule(POD, "spec/priority", OutIf("0"), DEFAULT),
    rule(POD, "spec/preemptionPolicy", Out, DEFAULT),
    rule(POD, "spec/enableServiceLinks", Out, DEFAULT),
    rule(POD, "status/conditions/*/lastProbeTime", Out, CHANCE),
    rule(POD, "status/conditions/*/lastTransitionTime", Out, CHANCE),
    rule(POD, "status/conditions/*/observedGeneration", Out, REPORTED),
    rule(POD, "status/conditions/*/reason", Out, REPORTED),
    rule(POD, "status/conditions/*/message", Out, REPORTED),
    rule(POD, "status/containerStatuses", Out, REPORTED),
    rule(POD, "status/initContainerStatuses", Out, REPORTED),
    rule(POD, "status/startTime", Out, CHANCE),
    rule(POD, "status/hostIP", Out, PLACED),
    rule(POD, "status/hostIPs", Out, PLACED),
    rule(POD, "status/podIP", Out, PLACED),
    rule(POD, "status/podIPs", Out, PLACED),
    rule(POD, "status/qosClass", Out, DEFAULT),
    rule(POD, "status/observedGeneration", Out, REPORTED),
    rule(
        Some(Kind::StatefulSet),
        "spec/revisionHistoryLimit",
        OutIf("10"),
        DEFAULT,
    ),
    rule(
        Some(Kind::StatefulSet),
        "status/collisionCount",
        OutIf("0"),
        "the hash of the simulated cluster does not collide",
    ),
    rule(
        Some(Kind::ControllerRevision),
        "metadata/labels/controller.kubernetes.io~1hash",
        Present,
        CHANCE,
    ),
    rule(
        Some(Kind::ControllerRevision),
        "data/spec/template/$patch",
        Out,
        "the simulator stores the template instead of a patch",
    ),
    rule(
        Some(Kind::Service),
        "spec/internalTrafficPolicy",
        OutIf("\"Cluster\""),
        DEFAULT,
    ),
    rule(
        Some(Kind::Service),
        "spec/ipFamilyPolicy",
        OutIf("\"SingleStack\""),
        DEFAULT,
    ),
    rule(
        Some(Kind::Service),
        "spec/ipFamilies",
        OutIf("[\"IPv4\"]"),
        DEFAULT,
    ),
    rule(
        Some(Kind::Service),
        "spec/clusterIPs",
        Out,
        "duplicates spec.clusterIP",
    ),
    rule(
        Some(Kind::LeaderWorkerSet),
        "status/conditions/*/lastTransitionTime",
        Out,
        CHANCE,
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
            mask(object, rule.path, rule.how);
        }
    }
    for (_, spec) in POD_SPECS.iter().filter(|(of, _)| *of == kind) {
        for (path, value) in POD_DEFAULTS {
            mask(object, &format!("{spec}/{path}"), OutIf(value));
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

fn mask(value: &mut Value, path: &str, how: How) {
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
            .for_each(|item| mask(item, rest, how));
    }
    let name = first.replace("~1", "/");
    let Some(members) = value.as_object_mut() else {
        return;
    };
    match (rest, members.get_mut(&name)) {
        (_, None) => {}
        (Some(rest), Some(member)) => mask(member, rest, how),
        (None, Some(member)) => match how {
            Present => *member = json!("some"),
            Out => {
                members.remove(&name);
            }
            OutIf(text) => {
                let value: Result<Value, _> = serde_json::from_str(text);
                if value.is_ok_and(|value| value == *member) {
                    members.remove(&name);
                }
            }
        },
    }
}

/// Removes null, zero and empty fields, which are equivalent to absent ones.
fn prune(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.values_mut().for_each(prune);
            members.retain(|_, member| !is_nothing(member));
        }
        Value::Array(items) => items.iter_mut().for_each(prune),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn is_nothing(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Object(members) => members.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::String(text) => text.is_empty(),
        Value::Number(number) => number.as_i64() == Some(0),
        Value::Bool(_) => false,
    }
}
