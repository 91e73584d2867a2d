use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::names::{annotation, label};
use lws_cache::Change;
use lws_model::wire::{WireNode, WireReplicaSet, WireStatefulSet};
use lws_model::{ReplicaSet, StatefulSet};
use serde_json::{Value, json};

use super::*;
use crate::metrics::fixtures::{
    at, child, decode_lws, decode_pod, lws, pod, running, samples, values, with_condition,
};

/// A manager that was elected at second 100, and the set whose groups it reconciles.
struct Manager {
    registry: Registry,
    metrics: GroupMetrics,
    lws: Arc<Lws>,
    /// Whether its reconciles recreate the group whose failure they report.
    intervenes: bool,
}

impl Manager {
    fn new(set: Value) -> Self {
        let registry = Registry::new();
        let metrics = GroupMetrics::register(&registry).unwrap();
        metrics.start(at(100));
        let lws = Arc::new(decode_lws(set));
        Self {
            registry,
            metrics,
            lws,
            intervenes: false,
        }
    }

    fn reconcile(&self, leader: &Value, failure: Option<&RecentFailure>, second: i64) {
        let snapshot = GroupSnapshot {
            lws: Some(self.lws.clone()),
            leader: Some(Arc::new(decode_pod(leader.clone()))),
            ..GroupSnapshot::default()
        };
        self.metrics
            .observe(&snapshot, failure, self.intervenes, at(second));
    }

    fn see_ready(&self, leader: &Value, second: i64) {
        self.reconcile(&running(leader.clone(), second, true), None, second);
    }

    fn see_unready(&self, leader: &Value, second: i64) {
        self.reconcile(&running(leader.clone(), second, false), None, second);
    }

    fn see_failure(&self, leader: &Value, reason: &str, second: i64) {
        let failure = RecentFailure {
            node: Some("a".to_owned()),
            reason: reason.to_owned(),
            time: Some(Time(at(second))),
            ..RecentFailure::default()
        };
        let leader = running(leader.clone(), second, false);
        self.reconcile(&leader, Some(&failure), second.max(100));
    }

    /// Reconciles the set, which wants `replicas` groups of `revision`. The leaders of these tests
    /// have the revision `a`.
    fn see_set(&self, replicas: i32, revision: &str, leaders: &[&Value]) {
        let workload = json!({
            "metadata": {"namespace": "ns", "name": "demo", "uid": revision},
            "spec": {"replicas": replicas},
            "status": {"updateRevision": revision},
        })
        .to_string();
        let sts = StatefulSet::from(serde_json::from_str::<WireStatefulSet>(&workload).unwrap());
        let owner = ReplicaSet::from(serde_json::from_str::<WireReplicaSet>(&workload).unwrap());
        let decode = |leader: &&Value| Arc::new(decode_pod((*leader).clone()));
        let leaders: Vec<_> = leaders.iter().map(decode).collect();
        self.metrics.observe_set(&SetView {
            lws: &decode_lws(lws("demo", replicas)),
            leaders: &leaders,
            leader_sts: Some(&sts),
            replica_sets: &BTreeMap::from([(owner.meta.uid.clone(), Arc::new(owner))]),
        });
    }

    fn see_gone(&self, leader: &Value, second: i64) {
        let leader = decode_pod(leader.clone());
        self.metrics.forget_group(leader.key(), at(second));
    }

    /// Returns the count and the sum of `lws_group_<phase>_duration_seconds`.
    fn timed(&self, phase: &str) -> (f64, f64) {
        let total = |suffix: &str| -> f64 {
            let name = format!("lws_group_{phase}_duration_seconds_{suffix}");
            values(&self.registry.gather(), &name).iter().sum()
        };
        (total("count"), total("sum"))
    }

    /// Scrapes a cluster that has these nodes and roles, and returns the failures by node.
    fn scrape(&self, nodes: &[&str], roles: &[Role]) -> Vec<String> {
        let mut cache = Cache::default();
        for name in nodes {
            let node = json!({"metadata": {"name": name}}).to_string();
            let node: WireNode = serde_json::from_str(&node).unwrap();
            cache.apply_nodes(Change::Applied(node.into()));
        }
        let (registry, roles) = (Registry::new(), roles.iter().cloned().collect());
        let register = Registrar(&registry);
        self.metrics.export(register, &cache, roles).unwrap();
        samples(&registry.gather(), "lws_node_failures_total")
    }
}

/// Returns the only pod of an Ordinal group. Its UID is the second of its creation.
fn ordinal(index: u32, created: i64) -> Value {
    let mut leader = pod("demo", index, 0, 1);
    leader["metadata"]["uid"] = json!(created.to_string());
    leader["metadata"]["creationTimestamp"] = json!(at(created).to_string());
    leader["metadata"]["labels"][label::CONTROLLER_REVISION_HASH] = json!("a");
    leader
}

/// Returns the only pod of a Hash group, whose name is never reused.
fn hash(index: u32, created: i64) -> Value {
    let mut leader = ordinal(index, created);
    leader["metadata"]["name"] = json!(format!("demo-abc-{created}"));
    leader["metadata"]["annotations"][annotation::GROUP_IDENTITY] = json!("Hash");
    leader["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "name": "demo",
        "uid": "a",
        "controller": true,
    }]);
    leader
}

const IDENTITIES: [fn(u32, i64) -> Value; 2] = [ordinal, hash];

#[test]
fn startup_is_split_at_scheduling_and_timed_once() {
    let (manager, leader) = (Manager::new(lws("demo", 1)), ordinal(0, 110));
    manager.reconcile(&leader, None, 110);
    assert_eq!(manager.timed("schedule"), (0.0, 0.0));
    manager.see_unready(&leader, 140);
    assert_eq!(manager.timed("schedule"), (1.0, 30.0));
    manager.see_ready(&leader, 200);
    manager.see_unready(&leader, 210);
    manager.see_ready(&leader, 220);
    assert_eq!(manager.timed("schedule"), (1.0, 30.0));
    assert_eq!(manager.timed("load"), (1.0, 60.0));
    assert_eq!(manager.timed("ready"), (1.0, 90.0));
    assert_eq!(manager.timed("recovery"), (0.0, 0.0));
}

#[test]
fn ready_leader_without_its_workers_does_not_end_the_startup() {
    let (manager, mut leader) = (Manager::new(lws("demo", 1)), ordinal(0, 110));
    leader["metadata"]["annotations"][annotation::SIZE] = json!("2");
    manager.see_ready(&leader, 130);
    for phase in ["schedule", "load", "ready"] {
        assert_eq!(manager.timed(phase), (0.0, 0.0), "{phase}");
    }
}

#[test]
fn new_manager_leaves_earlier_startups_and_failures_to_its_predecessor() {
    let (manager, leader) = (Manager::new(lws("demo", 1)), ordinal(0, 50));
    manager.see_unready(&leader, 100);
    manager.see_ready(&leader, 101);
    manager.see_failure(&leader, "OOMKilled", 99);
    for phase in ["schedule", "load", "ready"] {
        assert_eq!(manager.timed(phase), (0.0, 0.0), "{phase}");
    }
    assert!(manager.scrape(&["a"], &[]).is_empty());
}

#[test]
fn new_manager_records_a_crash_that_happened_while_none_was_running() {
    for leader in IDENTITIES {
        let mut manager = Manager::new(lws("demo", 1));
        manager.intervenes = true;
        manager.see_failure(&leader(0, 50), "OOMKilled", 90);
        manager.see_ready(&leader(0, 101), 150);
        assert_eq!(manager.timed("recovery"), (1.0, 60.0));
        assert_eq!(manager.scrape(&["a"], &[]), [r#"{node="a"} 1"#]);
    }
}

#[test]
fn group_that_is_created_in_the_second_of_the_election_is_timed() {
    let manager = Manager::new(lws("demo", 1));
    manager
        .metrics
        .start(at(100) + SignedDuration::from_millis(300));
    manager.see_ready(&ordinal(0, 100), 130);
    assert_eq!(manager.timed("ready"), (1.0, 30.0));
}

#[test]
fn recovery_lasts_from_the_loss_of_readiness_through_all_attempts() {
    for leader in IDENTITIES {
        let manager = Manager::new(lws("demo", 2));
        manager.see_ready(&leader(0, 50), 100);
        manager.see_unready(&leader(0, 50), 200);
        manager.see_failure(&leader(0, 50), "NodeLost", 260);
        manager.see_failure(&leader(0, 50), "NodeLost", 261);
        // This group was already starting, so it replaces none.
        manager.see_ready(&leader(1, 230), 270);
        manager.see_failure(&leader(0, 262), "Error", 280);
        assert_eq!(manager.timed("recovery"), (0.0, 0.0));
        manager.see_ready(&leader(0, 281), 500);
        // A rollout replaces the group later.
        manager.see_ready(&leader(0, 900), 950);
        assert_eq!(manager.timed("recovery"), (1.0, 300.0));
    }
}

#[test]
fn scale_up_is_no_recovery_from_a_failure_before_a_scale_down() {
    for leader in IDENTITIES {
        let manager = Manager::new(lws("demo", 2));
        manager.see_ready(&leader(1, 50), 100);
        manager.see_failure(&leader(1, 50), "Error", 200);
        manager.metrics.observe_scale(&decode_lws(lws("demo", 1)));
        manager.metrics.observe_scale(&manager.lws);
        manager.see_ready(&leader(1, 900), 950);
        assert_eq!(manager.timed("recovery"), (0.0, 0.0));
    }
}

#[test]
fn later_rollout_is_no_recovery_from_the_failure_of_a_surge_group() {
    for leader in IDENTITIES {
        let mut surging = lws("demo", 1);
        surging["status"]["replicas"] = json!(2);
        for set in [
            surging,
            with_condition(lws("demo", 1), "SurgeEviction", "True"),
        ] {
            let manager = Manager::new(set);
            manager.see_ready(&leader(1, 50), 100);
            manager.see_failure(&leader(1, 50), "Error", 200);
            manager.see_ready(&leader(1, 900), 950);
            assert_eq!(manager.timed("recovery"), (0.0, 0.0));
        }
    }
}

#[test]
fn deleted_leader_is_one_recovery_with_or_without_a_grace_period() {
    for leader in IDENTITIES {
        for (is_graceful, seconds) in [(true, 60.0), (false, 30.0)] {
            let (manager, mut lost) = (Manager::new(lws("demo", 1)), leader(0, 50));
            manager.see_set(1, "a", &[&lost]);
            manager.see_ready(&lost, 100);
            if is_graceful {
                lost["metadata"]["deletionTimestamp"] = json!(at(230).to_string());
                manager.see_ready(&lost, 200);
            }
            manager.see_set(1, "a", &[]);
            manager.see_gone(&lost, 230);
            manager.see_set(1, "a", &[&leader(0, 231)]);
            manager.see_ready(&leader(0, 231), 260);
            assert_eq!(manager.timed("recovery"), (1.0, seconds));
            assert!(
                manager
                    .metrics
                    .state
                    .lock()
                    .outages
                    .values()
                    .all(Vec::is_empty)
            );
        }
    }
}

#[test]
fn ordinal_leader_that_is_replaced_between_two_reconciles_is_a_recovery() {
    let manager = Manager::new(lws("demo", 1));
    manager.see_set(1, "a", &[&ordinal(0, 50)]);
    manager.see_ready(&ordinal(0, 50), 100);
    manager.see_unready(&ordinal(0, 200), 200);
    manager.see_ready(&ordinal(0, 200), 260);
    assert_eq!(manager.timed("recovery"), (1.0, 60.0));
}

#[test]
fn reverted_rollout_or_scale_down_is_no_recovery_in_any_order_of_reconciles() {
    for leader in IDENTITIES {
        for (replicas, revision) in [(2, "b"), (1, "a")] {
            for noticed in ["before the change", "after the change", "after the revert"] {
                let manager = Manager::new(lws("demo", 2));
                let (kept, removed) = (leader(0, 40), leader(1, 50));
                let notice = |moment: &str| {
                    if moment == noticed {
                        manager.see_gone(&removed, 200);
                    }
                };
                manager.see_set(2, "a", &[&kept, &removed]);
                manager.see_ready(&removed, 100);
                notice("before the change");
                manager.see_set(replicas, revision, &[&kept, &removed]);
                notice("after the change");
                manager.see_set(2, "a", &[&kept]);
                notice("after the revert");
                manager.see_set(2, "a", &[&kept, &leader(1, 900)]);
                manager.see_ready(&leader(1, 900), 950);
                assert_eq!(
                    manager.timed("recovery"),
                    (0.0, 0.0),
                    "{revision} {noticed}"
                );
                let state = manager.metrics.state.lock();
                assert!(state.sets.values().all(|set| set.removable.is_empty()));
            }
        }
    }
}

#[test]
fn deletion_of_a_set_leaves_no_state() {
    let (manager, leader) = (Manager::new(lws("demo", 1)), ordinal(0, 50));
    manager.see_set(1, "a", &[&leader]);
    manager.see_ready(&leader, 100);
    manager
        .metrics
        .forget_set(Kind::LeaderWorkerSet, manager.lws.key());
    manager.see_gone(&leader, 200);
    let state = manager.metrics.state.lock();
    assert!(state.groups.is_empty() && state.sets.is_empty() && state.outages.is_empty());
}

#[test]
fn node_is_blamed_once_for_each_group_that_fails_on_it() {
    let manager = Manager::new(lws("demo", 1));
    for (created, reason) in [
        (110, "OOMKilled"),
        (110, "OOMKilled"),
        (120, "UnexpectedAdmissionError"),
        (130, "EvictionByEvictionAPI"),
        (140, "Deleted"),
        (150, "WorkloadEvictedDueToPreempted"),
    ] {
        manager.see_failure(&ordinal(0, created), reason, 200);
    }
    assert_eq!(manager.scrape(&["a", "b"], &[]), [r#"{node="a"} 2"#]);
    assert!(manager.scrape(&["b"], &[]).is_empty());
    // A new node has the name of the deleted one.
    assert!(manager.scrape(&["a"], &[]).is_empty());
}

#[test]
fn series_of_a_role_outlast_its_children_but_not_its_set() {
    let manager = Manager::new(child("demo", 1));
    let role = Role::of(&manager.lws);
    let counts = || {
        let name = "lws_group_load_duration_seconds_count";
        samples(&manager.registry.gather(), name)
    };
    let labels = r#"{kind="DisaggregatedSet",name="llm",namespace="ns",role="decode"}"#;
    manager.scrape(&[], std::slice::from_ref(&role));
    assert_eq!(counts(), [format!("{labels} 0")]);
    manager.see_ready(&ordinal(0, 110), 120);
    let metrics = &manager.metrics;
    metrics.forget_set(Kind::LeaderWorkerSet, manager.lws.key());
    assert_eq!(counts(), [format!("{labels} 1")]);
    metrics.forget_set(Kind::DisaggregatedSet, &role.set);
    assert!(counts().is_empty());
}

#[test]
fn refused_evictions_start_at_zero_and_disappear_with_their_set() {
    let manager = Manager::new(lws("demo", 1));
    let refused = || values(&manager.registry.gather(), "lws_evictions_refused_total");
    manager.scrape(&[], &[Role::of(&manager.lws)]);
    assert_eq!(refused(), [0.0]);
    manager.metrics.count_refused_eviction(&manager.lws);
    assert_eq!(refused(), [1.0]);
    manager.scrape(&[], &[]);
    assert!(refused().is_empty());
}
