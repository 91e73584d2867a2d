mod unusable_role;

use std::sync::Arc;

use lws_cache::Cache;
use lws_fixtures::*;
use lws_model::{Lws, Pod};
use serde_json::{Value, json};

use super::*;

const GPU: &str = "nvidia.com/gpu";

fn unschedulable(pod: Builder<Pod>, message: &str) -> Builder<Pod> {
    pod.phase("Pending").condition(json!({
        "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message,
        "lastTransitionTime": NOW.to_string(),
    }))
}

fn waiting(pod: Builder<Pod>, reason: &str) -> Builder<Pod> {
    let container =
        json!({"name": "c", "restartCount": 0, "state": {"waiting": {"reason": reason}}});
    pod.on_node("b")
        .status(json!({"containerStatuses": [container]}))
}

/// Returns a cache with one group of revision `v1`, whose leader is ready on the node `a`.
fn with_worker(lws: &Lws, worker: Builder<Pod>) -> Cache {
    let mut cache = Cache::default();
    cache.put(lws.clone());
    cache.put(leader_sts("demo"));
    let leader = leader("demo", 0).size(2).revision("v1").on_node("a");
    cache.put(
        leader
            .ready()
            .controlled_by("StatefulSet", "demo", "demo-sts"),
    );
    cache.put(worker_sts("demo", 0).revision("v1"));
    cache.put(worker.size(2).revision("v1"));
    cache
}

#[test]
fn shortage_says_what_a_group_lacks() {
    let lws = demo().size(2).build();
    for (message, expected) in [
        ("1 Insufficient nvidia.com/gpu", &[Lack::Nodes][..]),
        (
            "1 node(s) had volume node affinity conflict",
            &[Lack::Nodes, Lack::Volumes],
        ),
        (
            "1 node(s) didn't match pod affinity rules",
            &[Lack::Nodes, Lack::Topology],
        ),
    ] {
        let message = format!("0/1 nodes are available: {message}.");
        let cache = with_worker(&lws, unschedulable(worker("demo", 0, 1), &message));
        let shortages = Shortages::observe(&lws, &cache);
        assert_eq!(shortages.since(), Some(NOW));
        let mut lacks = vec![Lack::Nodes, Lack::Volumes, Lack::Topology, Lack::Quota];
        lacks.retain(|lack| shortages.groups[0].lacks(*lack));
        assert_eq!(lacks, expected, "{message}");
    }
    let cache = with_worker(&lws, worker("demo", 0, 1).on_node("b"));
    assert_eq!(Shortages::observe(&lws, &cache), Shortages::default());
}

#[test]
fn exclusive_group_is_confined_once_its_leader_is_bound() {
    let lws = demo().size(2).build();
    let cache = with_worker(&lws, unschedulable(worker("demo", 0, 1), ""));
    let mut members = cache.group(cache.pod(&key("demo-0")).unwrap());
    for (topology, node, expected) in [("rack", "a", true), ("rack", "", false), ("", "a", false)] {
        let first = leader("demo", 0).size(2).on_node(node);
        let exclusive = lws_api::names::annotation::EXCLUSIVE_TOPOLOGY;
        members.leader = first.annotation(exclusive, topology).shared();
        let shortage = Shortage::of(&members, &lws, &cache).unwrap();
        assert_eq!(shortage.is_confined(), expected, "{topology} {node}");
    }
}

#[test]
fn group_whose_leader_is_terminating_lacks_no_capacity() {
    let lws = demo().size(2).build();
    let cache = with_worker(&lws, unschedulable(worker("demo", 0, 1), ""));
    let mut members = cache.group(cache.pod(&key("demo-0")).unwrap());
    assert!(Shortage::of(&members, &lws, &cache).is_some());
    Arc::make_mut(&mut members.leader).meta.deletion_timestamp = Some(NOW);
    assert_eq!(Shortage::of(&members, &lws, &cache), None);
}

#[test]
fn group_lacks_quota_only_if_it_has_asked_for_a_worker_that_is_missing() {
    for (case, exceeded, has_sts, has_worker, expected) in [
        ("rejected", "True", true, false, true),
        ("within the quota", "False", true, false, false),
        ("complete", "True", true, true, false),
        ("has not asked", "True", false, false, false),
    ] {
        let condition = json!({
            "type": "QuotaExceeded", "status": exceeded, "reason": "r", "message": "",
            "lastTransitionTime": NOW.to_string(),
        });
        let status = json!({"conditions": [condition]});
        let lws = demo().size(2).status(status).build();
        let mut cache = with_worker(&lws, worker("demo", 0, 1).on_node("b"));
        if !has_worker {
            cache.delete(worker("demo", 0, 1));
        }
        if !has_sts {
            cache.delete(worker_sts("demo", 0));
        }
        let members = cache.group(cache.pod(&key("demo-0")).unwrap());
        let shortage = Shortage::of(&members, &lws, &cache);
        let lacks_quota = shortage.is_some_and(|it| it.lacks(Lack::Quota));
        assert_eq!(lacks_quota, expected, "{case}");
    }
}

#[test]
fn only_a_group_that_cannot_start_or_was_never_available_cannot_serve() {
    let new = json!({});
    let was_available = json!({"everAvailableRevisions": ["v1"]});
    let stalled = |status: &Value| {
        let condition = json!({
            "type": "Stalled", "status": "True", "reason": "ProgressDeadlineExceeded",
            "message": "", "lastTransitionTime": NOW.to_string(),
        });
        merged(status.clone(), json!({"conditions": [condition]}))
    };
    let pod = || worker("demo", 0, 1);
    let loading = || pod().on_node("b").unready();
    for (status, pod, expected) in [
        (new.clone(), pod().on_node("b").ready(), None),
        (new.clone(), loading(), Some(false)),
        (new.clone(), waiting(pod(), "CrashLoopBackOff"), Some(false)),
        (new.clone(), waiting(pod(), "ImagePullBackOff"), Some(true)),
        (new.clone(), unschedulable(pod(), ""), Some(true)),
        (stalled(&new), loading(), Some(true)),
        (
            was_available.clone(),
            waiting(pod(), "ErrImagePull"),
            Some(true),
        ),
        (was_available.clone(), unschedulable(pod(), ""), Some(false)),
        (stalled(&was_available), loading(), Some(false)),
    ] {
        let lws = demo().size(2).status(status.clone()).build();
        let cache = with_worker(&lws, pod.clone());
        let group = NonServingGroup::all(&lws, &cache).next();
        assert_eq!(
            group.map(|it| it.cannot_serve),
            expected,
            "{status} {pod:?}"
        );
    }
}

#[test]
fn group_whose_leader_crashes_cannot_serve_unless_its_revision_was_available() {
    for (available, expected) in [("v0", true), ("v1", false)] {
        let status = json!({"everAvailableRevisions": [available]});
        let lws = demo().size(2).status(status).build();
        let cache = with_worker(&lws, worker("demo", 0, 1).on_node("b").ready());
        let mut members = cache.group(cache.pod(&key("demo-0")).unwrap());
        let unready = leader("demo", 0).size(2).revision("v1").unready();
        members.leader = waiting(unready, "CrashLoopBackOff").shared();
        assert_eq!(
            cannot_serve(&members, &lws, &cache),
            expected,
            "{available}"
        );
    }
}

#[test]
fn pools_compete_if_they_share_a_node_and_a_resource() {
    let mut cache = Cache::default();
    for name in ["a", "b"] {
        let taint = json!({"key": GPU, "effect": "NoSchedule"});
        cache.put(
            node(name)
                .label("pool", name)
                .spec(json!({"taints": [taint]})),
        );
    }
    let pool = |spec: Value| {
        let engine = json!({"containers": [{"name": "c", "resources": {"limits": {GPU: 8}}}]});
        let template = json!({"workerTemplate": {"spec": merged(engine, spec)}});
        let lws = demo().spec(json!({"leaderWorkerTemplate": template}));
        Pool::of(&lws.build(), &cache)
    };
    let selector = |name: &str| json!({"nodeSelector": {"pool": name}});
    let affinity = |names: &[&str]| {
        let term =
            json!({"matchExpressions": [{"key": "pool", "operator": "In", "values": names}]});
        let required = json!({"nodeSelectorTerms": [term]});
        json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}})
    };
    let router = json!({"containers": [{"name": "c"}], "tolerations": [{"operator": "Exists"}]});
    let claims = json!({"resourceClaims": [{"name": "c", "resourceClaimTemplateName": "gpus"}]});
    for (one, other, expected) in [
        (json!({}), selector("a"), true),
        (selector("a"), selector("b"), false),
        (affinity(&["a"]), affinity(&["b"]), false),
        (affinity(&["a", "b"]), selector("b"), true),
        (json!({}), router.clone(), false),
        (merged(router.clone(), claims), router, false),
        // An autoscaler has not added a node to these pools yet.
        (selector("c"), selector("c"), true),
        (selector("c"), selector("d"), false),
    ] {
        let competes = pool(one.clone()).competes_with(&pool(other.clone()));
        assert_eq!(competes, expected, "{one} {other}");
    }
}

#[test]
fn pod_that_its_volume_holds_back_demands_no_capacity() {
    let lws = demo().size(2).build();
    for (message, wants_capacity) in [
        ("1 Insufficient nvidia.com/gpu", true),
        ("1 node(s) had volume node affinity conflict", false),
    ] {
        let message = format!("0/1 nodes are available: {message}.");
        let cache = with_worker(&lws, unschedulable(worker("demo", 0, 1), &message));
        let shortages = Shortages::observe(&lws, &cache);
        let mut capacity = CapacityDemand::new(&[&shortages.groups[0]], &lws.spec, &lws, &cache);
        capacity.missing.clear();
        assert_eq!(
            capacity != CapacityDemand::default(),
            wants_capacity,
            "{message}"
        );
    }
}

#[test]
fn every_non_serving_group_occupies_capacity_while_a_quota_is_exceeded() {
    for (exceeded, expected) in [("True", true), ("False", false)] {
        let condition = json!({
            "type": "QuotaExceeded", "status": exceeded, "reason": "r", "message": "",
            "lastTransitionTime": NOW.to_string(),
        });
        let status = json!({"conditions": [condition]});
        let lws = demo().size(2).status(status).build();
        let cache = with_worker(&lws, worker("demo", 0, 1).on_node("b").unready());
        let group = NonServingGroup::all(&lws, &cache).next().unwrap();
        let capacity = CapacityDemand::new(&[], &lws.spec, &lws, &cache);
        assert_eq!(capacity.could_use(&group.members), expected, "{exceeded}");
    }
}

#[test]
fn capacity_must_complete_a_group_of_each_demand() {
    use super::{GroupRequests, completes};

    let set = |size, limits: serde_json::Value| {
        let containers = json!([{"name": "c", "resources": {"limits": limits}}]);
        let pod = json!({"spec": {"containers": containers}});
        let template = json!({"leaderTemplate": pod, "workerTemplate": pod});
        let status = json!({"conditions": lws_fixtures::parse_conditions("QuotaExceeded=True")});
        let spec = json!({"leaderWorkerTemplate": template});
        demo().spec(spec).size(size).status(status).build()
    };
    let gpus = |count: u32| json!({"a.io/gpu": count});
    let with_nics = json!({"a.io/gpu": 4, "a.io/nic": 1});
    // The old group has two pods with 4 GPUs each, and a quota rejects the new leaders.
    let old = set(2, gpus(4));
    let cache = with_worker(&old, worker("demo", 0, 1).on_node("b").unready());
    let group = NonServingGroup::all(&old, &cache).next().unwrap().members;
    for (case, new, roles, expected) in [
        ("same requests", set(2, gpus(4)), 1, true),
        ("one more pod", set(3, gpus(4)), 1, false),
        ("more, but smaller pods", set(4, gpus(2)), 1, true),
        ("larger pods", set(2, gpus(8)), 1, false),
        ("another kind of device", set(2, with_nics), 1, false),
        ("no devices", set(2, json!({})), 1, true),
        ("no devices, one more pod", set(3, json!({})), 1, false),
        ("two roles", set(2, gpus(4)), 2, false),
    ] {
        let demand = CapacityDemand::new(&[], &new.spec, &new, &cache);
        let holders = [(&group, &GroupRequests::of(&old.spec))];
        assert_eq!(
            completes(&vec![&demand; roles], &holders),
            expected,
            "{case}"
        );
    }
}

#[test]
fn only_a_reported_wait_for_the_claim_of_a_template_is_a_lack_of_quota() {
    for (reason, claim, field, expected) in [
        ("ClaimMissing", "gpus", "resourceClaimTemplateName", true),
        ("FailedCreate", "gpus", "resourceClaimTemplateName", false),
        ("ClaimMissing", "gpus", "resourceClaimName", false),
        (
            "ClaimMissing",
            lws_api::names::COMPUTE_DOMAIN_CLAIM,
            "resourceClaimTemplateName",
            false,
        ),
    ] {
        let condition = json!({
            "type": "ReplicaFailure", "status": "True", "reason": reason, "message": "",
            "lastTransitionTime": NOW.to_string(),
        });
        let status = json!({"conditions": [condition]});
        let lws = demo().size(2).status(status).build();
        let claims = json!({"resourceClaims": [{"name": claim, field: "gpus"}]});
        let cache = with_worker(&lws, worker("demo", 0, 1).spec(claims));
        let members = cache.group(cache.pod(&key("demo-0")).unwrap());
        let shortage = Shortage::of(&members, &lws, &cache);
        let lacks_quota = shortage.is_some_and(|it| it.lacks(Lack::Quota));
        assert_eq!(lacks_quota, expected, "{reason} {claim} {field}");
    }
}

#[test]
fn group_without_a_node_occupies_capacity_only_while_a_quota_is_exceeded() {
    for (conditions, expected) in [("", None), ("QuotaExceeded=True", Some(true))] {
        let status = json!({"conditions": parse_conditions(conditions)});
        let lws = demo().size(2).status(status).build();
        let mut cache = with_worker(&lws, unschedulable(worker("demo", 0, 1), ""));
        let leader = unschedulable(leader("demo", 0).size(2).revision("v1"), "");
        cache.put(leader.controlled_by("StatefulSet", "demo", "demo-sts"));
        let group = NonServingGroup::all(&lws, &cache).next();
        assert_eq!(group.map(|it| it.cannot_serve), expected, "{conditions}");
    }
}
