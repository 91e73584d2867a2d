//! Each table starts from a ready group of three pods, changes one thing, and lists the predicates
//! that then hold.

use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::annotation;
use serde_json::{Value, json};

use super::*;
use crate::testing::{at, decode, pod_with_status};
use crate::{CompactMap, Phase, wire};

const REVISION: &str = "new";

struct Objects {
    leader: Pod,
    sts: Option<StatefulSet>,
    workers: Vec<Arc<Pod>>,
}

/// A description, a change to the ready group, and the expected result.
type Case<T> = (&'static str, fn(&mut Objects), T);

fn metadata(name: &str, owner_uid: &str) -> Value {
    json!({
        "namespace": "ns", "name": name, "uid": name, "generation": 1,
        "labels": {label::REVISION: REVISION, label::CONTROLLER_REVISION_HASH: "a"},
        "annotations": {annotation::SIZE: "3"},
        "ownerReferences": [
            {"apiVersion": "v1", "kind": "Pod", "name": "demo-0", "uid": owner_uid,
                "controller": true},
        ],
    })
}

fn ready_pod(name: &str, owner_uid: &str, since: i64) -> Pod {
    let conditions = ["Ready", "ContainersReady"].map(
        |kind| json!({"type": kind, "status": "True", "lastTransitionTime": at(since).to_string()}),
    );
    let status = json!({"phase": "Running", "conditions": conditions});
    let pod = json!({"metadata": metadata(name, owner_uid), "status": status});
    serde_json::from_value::<wire::WirePod>(pod).unwrap().into()
}

fn map(key: &str, value: &str) -> CompactMap {
    CompactMap::all(Some(&[(key.to_owned(), value.to_owned())].into()))
}

impl Objects {
    fn ready() -> Self {
        let status = json!({
            "observedGeneration": 1, "replicas": 2, "availableReplicas": 2,
            "currentRevision": "a", "updateRevision": "a",
        });
        let sts = json!({
            "metadata": metadata("workers", "demo-0"), "spec": {"replicas": 2}, "status": status,
        });
        let sts: wire::WireStatefulSet = serde_json::from_value(sts).unwrap();
        Self {
            leader: ready_pod("demo-0", "leaders", 10),
            sts: Some(sts.into()),
            workers: vec![
                ready_pod("demo-0-1", "workers", 20).into(),
                ready_pod("demo-0-2", "workers", 5).into(),
            ],
        }
    }

    fn after(change: fn(&mut Self)) -> Self {
        let mut objects = Self::ready();
        change(&mut objects);
        objects
    }

    fn view(&self) -> GroupView<'_> {
        GroupView::new(&self.leader, self.sts.as_ref())
    }

    fn group(&self) -> Group {
        Group::of_pods(
            &decode::<LeaderWorkerSet, _>(
                json!({"metadata": {}, "spec": {"leaderWorkerTemplate": {"workerTemplate": {}}}}),
            ),
            self.leader.clone().into(),
            self.workers.clone(),
        )
    }

    fn serves(&self, ignored: &IgnoredContainers) -> bool {
        Health::of_pods(&self.leader, self.group().pods(), ignored).is_serving()
    }

    fn sts(&mut self) -> &mut StatefulSet {
        self.sts.as_mut().unwrap()
    }

    fn worker(&mut self) -> &mut Pod {
        Arc::make_mut(&mut self.workers[0])
    }

    fn keep_only_the_leader(&mut self, size: &str) {
        self.leader.meta.annotations = map(annotation::SIZE, size);
        self.sts = None;
        self.workers.clear();
    }

    fn exhaust(&mut self) {
        self.leader.meta.annotations = map(annotation::RESTART_BUDGET_EXHAUSTED, "true");
    }
}

fn names_that_hold<const N: usize>(predicates: [(&str, bool); N]) -> Vec<&str> {
    let holding = predicates.into_iter().filter(|(_, holds)| *holds);
    holding.map(|(name, _)| name).collect()
}

#[test]
fn readiness_predicates_differ_in_what_they_check() {
    let all = &["ready", "deployment", "labels"];
    let cases: &[Case<&[&str]>] = &[
        ("unchanged", |_| {}, all),
        ("size 1", |group| group.keep_only_the_leader("1"), all),
        (
            "no workers yet",
            |group| group.keep_only_the_leader("3"),
            &["deployment"],
        ),
        (
            "unknown size",
            |group| group.keep_only_the_leader("x"),
            &["ready", "deployment", "labels"],
        ),
        ("unready leader", |group| group.leader.ready = false, &[]),
        (
            "leader that waits for its readiness gate",
            |group| {
                group.leader.has_group_gate = true;
                group.leader.ready = false;
            },
            &[],
        ),
        (
            "failed leader whose condition is outdated",
            |group| group.leader.phase = Phase::Failed,
            &["deployment"],
        ),
        (
            "terminating leader",
            |group| group.leader.meta.deletion_timestamp = Some(at(0)),
            &["ready"],
        ),
        (
            "unready worker",
            |group| {
                group.worker().ready = false;
                group.sts().status.available = 1;
            },
            &["deployment"],
        ),
        (
            "terminating worker",
            |group| group.worker().meta.deletion_timestamp = Some(at(0)),
            &["ready", "deployment"],
        ),
        (
            "StatefulSet of a previous leader",
            |group| group.leader.meta.uid = "recreated".into(),
            &["deployment", "labels"],
        ),
        (
            "StatefulSet in a rolling update",
            |group| group.sts().status.update_revision = "b".into(),
            &["deployment", "labels"],
        ),
        (
            "StatefulSet scaled down",
            |group| {
                group.workers.pop();
                group.sts().replicas = 1;
                group.sts().status.available = 1;
            },
            &["deployment"],
        ),
        (
            "StatefulSet scaled up",
            |group| group.sts().replicas = 3,
            &["deployment", "labels"],
        ),
    ];
    for (case, change, expected) in cases {
        let objects = Objects::after(*change);
        let group = objects.view();
        let holding = names_that_hold([
            ("ready", group.is_ready()),
            ("deployment", group.is_ready_in_deployment()),
            ("labels", objects.serves(&IgnoredContainers::default())),
        ]);
        assert_eq!(holding, *expected, "{case}");
    }
}

#[test]
fn group_is_available_once_all_its_pods_have_stayed_ready() {
    let cases: &[Case<Option<i64>>] = &[
        ("unchanged", |_| {}, Some(50)),
        ("size 1", |group| group.keep_only_the_leader("1"), Some(40)),
        ("unready worker", |group| group.worker().ready = false, None),
        ("missing worker", |group| group.workers.truncate(1), None),
    ];
    for (case, change, expected) in cases {
        let objects = Objects::after(*change);
        let time = objects.group().available_at(Some(30));
        assert_eq!(time, expected.map(at), "{case}");
    }
}

#[test]
fn group_is_updated_once_leader_and_worker_sts_are() {
    let leader_sts = Objects::ready().sts;
    let cases: &[Case<&[&str]>] = &[
        ("unchanged", |_| {}, &["leader", "group"]),
        (
            "size 1",
            |group| group.keep_only_the_leader("1"),
            &["leader", "group"],
        ),
        ("no StatefulSet", |group| group.sts = None, &["leader"]),
        (
            "old StatefulSet",
            |group| group.sts().meta.labels = map(label::REVISION, "old"),
            &["leader"],
        ),
        (
            "old leader",
            |group| group.leader.meta.labels = map(label::REVISION, "old"),
            &[],
        ),
    ];
    for (case, change, expected) in cases {
        let objects = Objects::after(*change);
        let (group, leader_sts) = (objects.view(), leader_sts.as_ref());
        let holding = names_that_hold([
            ("leader", group.has_updated_leader(REVISION, leader_sts)),
            ("group", group.is_updated(REVISION, leader_sts)),
        ]);
        assert_eq!(holding, *expected, "{case}");
    }
}

#[test]
fn restart_of_the_leader_sts_outdates_the_leader() {
    let restarted = Objects::after(|other| other.sts().status.update_revision = "b".into()).sts;
    let objects = Objects::ready();
    let group = objects.view();
    assert!(group.has_updated_leader(REVISION, None));
    assert!(!group.has_updated_leader(REVISION, restarted.as_ref()));
}

#[test]
fn deletion_predicates_depend_on_what_is_deleted() {
    let cases: &[Case<&[&str]>] = &[
        ("unchanged", |_| {}, &["active", "stable"]),
        (
            "size 1",
            |group| group.keep_only_the_leader("1"),
            &["active", "stable"],
        ),
        (
            "terminating leader",
            |group| group.leader.meta.deletion_timestamp = Some(at(0)),
            &["terminating", "recreating"],
        ),
        (
            "failed leader",
            |group| group.leader.phase = Phase::Failed,
            &["stable"],
        ),
        ("exhausted", Objects::exhaust, &["active"]),
        (
            "exhausted and terminating",
            |group| {
                group.exhaust();
                group.leader.meta.deletion_timestamp = Some(at(0));
            },
            &["terminating"],
        ),
        (
            "worker with the annotation of an exhausted leader",
            |group| {
                group.worker().meta.annotations = map(annotation::RESTART_BUDGET_EXHAUSTED, "true");
            },
            &["active", "stable"],
        ),
        (
            "terminating worker",
            |group| group.worker().meta.deletion_timestamp = Some(at(0)),
            &["active"],
        ),
        (
            "terminating StatefulSet",
            |group| group.sts().meta.deletion_timestamp = Some(at(0)),
            &["terminating", "active"],
        ),
        (
            "edited StatefulSet",
            |group| group.sts().meta.generation = 2,
            &["active"],
        ),
        ("no StatefulSet", |group| group.sts = None, &["active"]),
    ];
    for (case, change, expected) in cases {
        let objects = Objects::after(*change);
        let (group, workers) = (objects.view(), &objects.workers);
        let holding = names_that_hold([
            ("terminating", group.is_terminating()),
            ("recreating", group.is_recreating()),
            ("active", group.is_active()),
            (
                "stable",
                group.health_with(workers, true).is_serving() && group.is_observed(),
            ),
        ]);
        assert_eq!(holding, *expected, "{case}");
    }
}

#[test]
fn worker_is_named_by_its_ordinal_and_owned_through_the_sts() {
    // ordinal, owner, replicas of the StatefulSet, (has a worker's name, is owned)
    for (ordinal, owner, replicas, expected) in [
        (0, "workers", 2, (false, false)),
        (1, "workers", 2, (true, true)),
        (2, "workers", 1, (true, true)),
        (2, "previous", 2, (true, false)),
        (3, "workers", 2, (false, false)),
        (3, "workers", 3, (true, false)),
    ] {
        let mut objects = Objects::ready();
        objects.sts().replicas = replicas;
        let group = objects.view();
        let pod = ready_pod(&format!("demo-0-{ordinal}"), owner, 0);
        let found = (
            group.has_worker_name(&pod),
            group.owns_worker(ordinal, &pod),
        );
        assert_eq!(found, expected, "{ordinal} of {owner}, {replicas} replicas");
    }
}

#[test]
fn default_size_applies_only_without_a_valid_annotation() {
    for (annotated, default, lacks_sts) in [
        ("1", 3, false),
        ("3", 1, true),
        ("", 1, false),
        ("", 3, true),
    ] {
        let mut objects = Objects::ready();
        objects.keep_only_the_leader(annotated);
        let group = objects.view().with_default_size(default);
        assert_eq!(
            group.lacks_worker_sts(),
            lacks_sts,
            "{annotated:?}, {default}"
        );
    }
}

#[test]
fn ignored_container_of_a_worker_keeps_a_group_ready_but_that_of_the_leader_does_not() {
    let policy = json!({"rules": [{"action": "Ignore", "containerNames": ["log"]}]});
    let ignored = IgnoredContainers::of(Some(&serde_json::from_value(policy).unwrap()));
    let containers =
        ["c", "log"].map(|name| json!({"name": name, "restartCount": 0, "ready": name == "c"}));
    let status = json!({"containerStatuses": containers});
    let degraded = pod_with_status(status);
    let stop_log = |pod: &mut Pod| {
        pod.ready = false;
        pod.partial_readiness = degraded.partial_readiness.clone();
    };
    let mut objects = Objects::after(|_| {});
    stop_log(Arc::make_mut(&mut objects.workers[0]));
    assert!(objects.serves(&ignored));
    assert!(!objects.serves(&IgnoredContainers::default()));
    objects.leader.meta.labels = map(label::WORKER_INDEX, "0");
    stop_log(&mut objects.leader);
    assert!(!objects.serves(&ignored));
}
