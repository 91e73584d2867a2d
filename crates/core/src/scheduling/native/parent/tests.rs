use k8s_openapi::api::scheduling::v1beta1 as api;
use lws_api::names::label;
use lws_api::scheduling::Scheduling;
use serde_json::{Value, json};

use super::*;
use crate::cache::Change;
use crate::model::fixture::leader;
use crate::model::{Ds, Policy};
use crate::resources::tests::demo_with;
use crate::scheduling::native::desired::{of_group, of_set};

fn owner(api_version: &str, kind: &str, name: &str, uid: &str) -> Value {
    json!([{"apiVersion": api_version, "kind": kind, "name": name, "uid": uid, "controller": true}])
}

/// Builds a LeaderWorkerSet with this owner that selects the template `decode`.
fn set(owner: Value) -> Lws {
    demo_with(json!({
        "metadata": {"ownerReferences": owner, "annotations": {annotation::GROUP_TEMPLATE_NAME: "decode"}},
        "spec": {"scheduling": {}},
    }))
}

fn of_roles() -> Value {
    owner(
        "disaggregatedset.x-k8s.io/v1",
        "DisaggregatedSet",
        "pd",
        "ds",
    )
}

fn workload(name: &str, owner: &Value, patch: Value) -> Workload {
    let of = &owner[0];
    let group = of["apiVersion"].as_str().unwrap().split_once('/');
    let mut object = json!({
        "metadata": {"name": name, "namespace": "ns", "uid": name, "ownerReferences": owner},
        "spec": {
            "controllerRef": {"apiGroup": group.map(|(group, _)| group), "kind": of["kind"], "name": of["name"]},
            "podGroupTemplates": [
                {"name": "decode", "schedulingPolicy": {"gang": {"minCount": 7}}, "priorityClassName": "high"},
                {"name": "prefill", "schedulingPolicy": {"basic": {}}},
            ],
        },
    });
    json_patch::merge(&mut object, &patch);
    serde_json::from_value::<api::Workload>(object)
        .unwrap()
        .into()
}

fn roles(owner: Value) -> Ds {
    let object = json!({"metadata": {"name": "pd", "namespace": "ns", "uid": "ds", "ownerReferences": owner}, "spec": {"roles": []}});
    serde_json::from_value::<lws_api::disaggregatedset::DisaggregatedSet>(object)
        .unwrap()
        .into()
}

fn cache(workloads: Vec<Workload>, sets: Vec<Ds>) -> Cache {
    let mut cache = Cache::default();
    cache.apply_workloads(Change::relisted(workloads));
    cache.apply_disaggregated_sets(Change::relisted(sets));
    cache
}

#[test]
fn nearest_ancestor_with_a_workload_is_used() {
    let job = owner("batch/v1", "Job", "train", "job");
    let name = |lws: &Lws, cache: &Cache| {
        let found = find(lws, cache).expect("a parent template is selected");
        found
            .map(|workload| workload.key().name.to_string())
            .map_err(|fault| {
                assert_eq!(fault.reason, Reason::ParentNotReady);
                fault.message
            })
    };
    let of_set = workload("w", &of_roles(), json!({}));
    let of_job = workload("j", &job, json!({}));
    let both = vec![of_set.clone(), of_job.clone()];
    let above = || vec![roles(job.clone())];
    let here = |workloads, sets| name(&set(of_roles()), &cache(workloads, sets));
    assert_eq!(here(both, above()), Ok("w".into()));
    assert_eq!(here(vec![of_job.clone()], above()), Ok("j".into()));
    let two = vec![of_set.clone(), workload("w2", &of_roles(), json!({}))];
    assert_eq!(
        here(two, above()),
        Err("multiple parent Workloads of DisaggregatedSet pd".into())
    );
    let other = json!({"spec": {"controllerRef": {"name": "other"}}});
    assert_eq!(
        here(
            vec![workload("w", &of_roles(), other)],
            vec![roles(json!([]))]
        ),
        Err("no owner of the LeaderWorkerSet has a Workload".into())
    );
    assert_eq!(
        here(vec![], vec![]),
        Err("DisaggregatedSet pd does not exist".into())
    );
    let mut successor = roles(job.clone());
    successor.meta.uid = "another".into();
    assert_eq!(
        here(vec![of_job], vec![successor]),
        Err("DisaggregatedSet pd does not exist".into())
    );
    assert_eq!(
        here(vec![], above()),
        Err("Job train has no Workload, and its owner cannot be looked up".into())
    );
    let circle = vec![roles(of_roles())];
    assert_eq!(
        here(vec![], circle),
        Err("no owner of the LeaderWorkerSet has a Workload".into())
    );
    assert_eq!(
        name(&set(json!([])), &cache(vec![of_set], vec![])),
        Err("no owner of the LeaderWorkerSet has a Workload".into())
    );
    assert_eq!(find(&demo_with(json!({})), &Cache::default()), None);
}

#[test]
fn pod_groups_copy_the_parent_template() {
    let (lws, of) = (set(of_roles()), workload("w", &of_roles(), json!({})));
    let parent = Ok(Arc::new(of));
    let source = Source::of(&lws, &[], Some(&parent)).unwrap().unwrap();
    let group = |level: &str| of_set(&lws, source, level_of(level), &[]).unwrap();
    let own = workload_name(&lws);
    let whole = group("lws");
    assert_eq!(whole.name, format!("{own}-lws"));
    assert_eq!(whole.made_from, ("w".to_owned(), "decode".to_owned()));
    assert_eq!(whole.terms.policy, Policy::Gang { min_count: 7 });
    assert_eq!(whole.workload, None);

    let labels = json!({label::NAME: "demo", label::WORKER_INDEX: "0", label::GROUP_INDEX: "0", label::REVISION: "r"});
    let mut pod = leader("demo-0", labels, true);
    pod.scheduling_group = format!("{own}.x7k2p-0-r").into();
    let scheduling = |value| serde_json::from_value::<Scheduling>(value).unwrap();
    let of_one = |value| of_group(&lws, &scheduling(value), source, &pod, 3);
    let [one] = &*of_one(json!({})).unwrap() else {
        panic!("expected one PodGroup")
    };
    assert_eq!(one.name, &*pod.scheduling_group);
    assert_eq!(one.terms.policy, Policy::Gang { min_count: 7 });
    assert_eq!(one.terms.priority_class, "high");
    assert_eq!(one.workload, None);
    assert!(one.labels.contains(&(label::GROUP_INDEX, "0".to_owned())));
    assert_eq!(
        of_one(json!({"schedulingPolicy": {"gang": {}}})),
        Ok(vec![])
    );
    let roles = of_one(json!({"replica": {"leader": {}}}));
    assert_eq!(roles.unwrap_err().reason, Reason::Invalid);
}

fn level_of(level: &str) -> crate::model::Level {
    crate::model::Level::of_mode(level).unwrap()
}

#[test]
fn missing_parent_template_is_reported() {
    let lws = set(of_roles());
    let none = json!({"spec": {"podGroupTemplates": []}});
    let parent = Ok(Arc::new(workload("w", &of_roles(), none)));
    let fault = Source::of(&lws, &[], Some(&parent)).unwrap_err();
    assert_eq!(
        fault,
        not_ready("Workload w has no template decode".to_owned())
    );
}
