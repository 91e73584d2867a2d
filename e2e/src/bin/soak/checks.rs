//! The properties that must hold after the faults stop. Each check returns its violations.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::ds_label;
use lws_e2e::{Kind, NamespaceState, Object};

use crate::objects::is_untouched_pod;

pub const KINDS: [Kind; 7] = [
    Kind::DisaggregatedSet,
    Kind::Lws,
    Kind::StatefulSet,
    Kind::Deployment,
    Kind::Service,
    Kind::Pod,
    Kind::Revision,
];
const RESTART_COUNT: &str = "/status/containerStatuses/0/restartCount";
const IMAGE: &str = "/spec/containers/0/image";

/// Returns all objects except the ControllerRevisions of StatefulSets.
pub fn objects(state: &NamespaceState) -> impl Iterator<Item = (Kind, &Object)> {
    KINDS
        .into_iter()
        .flat_map(|kind| state.all(kind).map(move |object| (kind, object)))
        .filter(|(kind, object)| {
            let owner = object.str_at("/metadata/ownerReferences/0/kind");
            *kind != Kind::Revision || matches!(owner, "LeaderWorkerSet" | "DisaggregatedSet")
        })
}

/// Returns a LeaderWorkerSet or DisaggregatedSet that is not fully available. A set with a surge
/// eviction counts too, because its status leaves out the surge group.
pub fn first_unavailable(state: &NamespaceState) -> Option<&Object> {
    let (mut lws, mut ds) = (state.all(Kind::Lws), state.all(Kind::DisaggregatedSet));
    lws.find(|lws| !state.is_available(lws.name()) || lws.is("SurgeEviction"))
        .or_else(|| ds.find(|ds| !state.is_ds_available(ds.name())))
}

/// Counts the pods by lifecycle stage, which shows the component that has stalled: the manager
/// removes a pod's scheduling gate, the scheduler binds it, and KWOK (the fake kubelet) starts and
/// removes it.
pub fn pod_stages(state: &NamespaceState) -> BTreeMap<&'static str, usize> {
    let mut counts = BTreeMap::new();
    for pod in state.all(Kind::Pod) {
        let stages = [
            ("terminating", pod.is_terminating()),
            ("gated", pod["spec"]["schedulingGates"].is_array()),
            ("unscheduled", pod["spec"]["nodeName"].is_null()),
            ("starting", pod["status"]["phase"] == "Pending"),
            ("unready", !pod.is_ready()),
        ];
        let stage = stages.into_iter().find(|(_, applies)| *applies);
        *counts
            .entry(stage.map_or("ready", |(name, _)| name))
            .or_default() += 1;
    }
    counts
}

/// Checks that exactly the desired objects exist, with the right owner and image, and that every
/// pod with a restarted container has been replaced.
pub fn differences(state: &NamespaceState) -> Vec<String> {
    let mut violations = Vec::new();
    let mut expected = BTreeSet::new();
    for lws in state.all(Kind::Lws) {
        let (name, group) = (lws.name(), &lws["spec"]["leaderWorkerTemplate"]);
        // Checks one object that must exist, and returns it if it does.
        let mut check_child = |kind, name: &str, owner: Option<&Object>| {
            let Some(child) = state.find(kind, name) else {
                violations.push(format!("{kind:?} {name} is missing"));
                return None;
            };
            expected.insert(child.uid());
            if owner.is_some_and(|owner| !child.is_controlled_by(owner)) {
                violations.push(format!("{kind:?} {name} has the wrong owner"));
            }
            if kind == Kind::Pod && group["workerTemplate"].pointer(IMAGE) != Some(child.at(IMAGE))
            {
                violations.push(format!("Pod {name} has the wrong image"));
            }
            if child.int_at(RESTART_COUNT) > 0 {
                violations.push(format!("Pod {name} restarted but was not replaced"));
            }
            Some(child)
        };
        check_child(Kind::Service, name, Some(lws));
        let is_hash = lws["spec"]["groupIdentity"] == "Hash";
        // With `groupIdentity: Hash`, leaders belong to ReplicaSets, which are not in `KINDS`.
        let leader_sts = if is_hash {
            check_child(Kind::Deployment, name, Some(lws));
            None
        } else {
            check_child(Kind::StatefulSet, name, Some(lws))
        };
        let mut leaders = state.pods_of(name).filter(|pod| pod.is_leader());
        for index in 0..lws.int_at("/spec/replicas") {
            // Hash leaders have random names, and their workers are named after the hostname.
            let (leader, name) = match leaders.next().filter(|_| is_hash) {
                Some(pod) => (pod.name().into(), pod.str_at("/spec/hostname").into()),
                None => (format!("{name}-{index}"), format!("{name}-{index}")),
            };
            let leader = check_child(Kind::Pod, &leader, leader_sts);
            let worker_sts = check_child(Kind::StatefulSet, &name, leader);
            for worker in 1..group["size"].as_i64().unwrap_or(1) {
                check_child(Kind::Pod, &format!("{name}-{worker}"), worker_sts);
            }
        }
    }
    for set in state
        .all(Kind::Lws)
        .chain(state.all(Kind::DisaggregatedSet))
    {
        let name = set.name();
        let revisions: Vec<_> = state
            .all(Kind::Revision)
            .filter(|revision| revision.is_controlled_by(set))
            .collect();
        let max = 1 + set.int_at("/spec/revisionHistoryLimit") as usize;
        if !(1..=max).contains(&revisions.len()) {
            violations.push(format!("{name} has {} revisions", revisions.len()));
        }
        expected.extend(revisions.into_iter().chain([set]).map(Object::uid));
        if set.condition("DisruptionProtected") == Some("False") {
            violations.push(format!("{name} lacks its PodDisruptionBudget"));
        }
        violations.extend(wrong_children(state, set));
    }
    for (kind, object) in objects(state).filter(|(_, object)| !expected.contains(object.uid())) {
        violations.push(format!("{kind:?} {} should not exist", object.name()));
    }
    violations
}

/// Checks that each role of a DisaggregatedSet has one LeaderWorkerSet with the role's replicas.
fn wrong_children(state: &NamespaceState, ds: &Object) -> Option<String> {
    let (name, roles) = (ds.name(), ds.at("/spec/roles").as_array()?);
    let mut actual: Vec<_> = state
        .children(name)
        .into_iter()
        .map(|lws| (lws.label(ds_label::ROLE), lws["spec"]["replicas"].as_i64()))
        .collect();
    let mut desired: Vec<_> = roles
        .iter()
        .map(|role| (role["name"].as_str(), role["spec"]["replicas"].as_i64()))
        .collect();
    actual.sort();
    desired.sort();
    (actual != desired).then(|| format!("{name} has children {actual:?}, expected {desired:?}"))
}

/// Checks that the pods of objects that no user changed still have their original UIDs.
pub fn replaced_pods(before: &NamespaceState, after: &NamespaceState) -> Vec<String> {
    before
        .all(Kind::Pod)
        .filter(|pod| is_untouched_pod(pod.name()))
        .filter(|pod| after.find(Kind::Pod, pod.name()).map(Object::uid) != Some(pod.uid()))
        .map(|pod| format!("Pod {} was replaced without a cause", pod.name()))
        .collect()
}

/// Checks that no group was recreated more often than it failed. The keys are leader names.
pub fn unnecessary_recreations(
    deleted_uids: &BTreeMap<String, BTreeSet<String>>,
    failures: &BTreeMap<String, usize>,
) -> Vec<String> {
    let violations = deleted_uids.iter().filter_map(|(leader, uids)| {
        let (recreated, failed) = (uids.len(), *failures.get(leader).unwrap_or(&0));
        (recreated > failed).then(|| {
            format!("group {leader} was recreated {recreated} times for {failed} failures")
        })
    });
    violations.collect()
}

#[cfg(test)]
mod tests {
    use lws_e2e::LwsBuilder;
    use serde_json::{Value, json};

    use super::*;

    const LWS: (Kind, &str) = (Kind::Lws, "a-0");
    const WORKER: (Kind, &str) = (Kind::Pod, "a-0-0-1");
    const WORKER_STS: (Kind, &str) = (Kind::StatefulSet, "a-0-0");
    const STS_REVISION: (Kind, &str) = (Kind::Revision, "a-0-s");

    /// Returns the objects of a converged LeaderWorkerSet `a-0`, with the field at `pointer` of one
    /// object set to `value`. The UID of an object is its index in the list below.
    fn state(modified: (Kind, &str), pointer: &str, value: Value) -> NamespaceState {
        // The kind, the name and the UID of the owner.
        let objects = [
            (Kind::Lws, "a-0", ""),
            (Kind::Service, "a-0", "0"),
            (Kind::Revision, "a-0-r", "0"),
            (Kind::StatefulSet, "a-0", "0"),
            (Kind::Pod, "a-0-0", "3"),
            (Kind::StatefulSet, "a-0-0", "4"),
            (Kind::Pod, "a-0-0-1", "5"),
            (Kind::Revision, "a-0-s", "3"),
        ];
        let mut state = NamespaceState::default();
        for (uid, (kind, name, owner)) in objects.into_iter().enumerate() {
            let mut object = match kind {
                Kind::Lws => LwsBuilder::new(name, 1, 2).json(),
                _ => json!({"spec": {"containers": [{"image": "nginx:1.27"}]}}),
            };
            let owners = json!([{"uid": owner, "controller": true}]);
            object["metadata"] =
                json!({"name": name, "uid": uid.to_string(), "ownerReferences": owners});
            object["status"] = json!({"containerStatuses": [{"restartCount": 0}]});
            if (kind, name) == modified {
                *object.pointer_mut(pointer).unwrap() = value.clone();
            }
            state.apply(kind, object.into());
        }
        state
    }

    #[test]
    fn reports_each_kind_of_difference() {
        let report =
            |object, pointer, value| differences(&state(object, pointer, value)).join("; ");
        let owner = "/metadata/ownerReferences/0/uid";
        assert_eq!(report(LWS, "/spec/replicas", json!(1)), "");
        assert_eq!(
            report(WORKER, "/metadata/name", json!("x")),
            "Pod a-0-0-1 is missing; Pod x should not exist"
        );
        assert!(report(WORKER_STS, owner, json!("old")).ends_with("a-0-0 has the wrong owner"));
        assert!(report(WORKER, IMAGE, json!("old")).ends_with("a-0-0-1 has the wrong image"));
        assert!(report(WORKER, RESTART_COUNT, json!(1)).ends_with("was not replaced"));
        let status = json!({"conditions": [{"type": "DisruptionProtected", "status": "False"}]});
        assert!(report(LWS, "/status", status).ends_with("PodDisruptionBudget"));
        assert_eq!(
            report(STS_REVISION, owner, json!("0")),
            "a-0 has 2 revisions"
        );
    }

    #[test]
    fn reports_replaced_and_missing_pods() {
        let [old, new] = ["old", "new"].map(|uid| state(WORKER, "/metadata/uid", json!(uid)));
        let states = [&old, &new, &NamespaceState::default()];
        let counts = states.map(|after| replaced_pods(&old, after).len());
        assert_eq!(counts, [0, 1, 2]);
    }

    #[test]
    fn group_may_be_recreated_once_per_failure() {
        let deleted = [("a".into(), ["1".into(), "2".into()].into())].into();
        for (leader, failures, expected) in [("a", 2, 0), ("a", 1, 1), ("b", 2, 1)] {
            let failures = [(leader.into(), failures)].into();
            assert_eq!(unnecessary_recreations(&deleted, &failures).len(), expected);
        }
    }
}
