//! Lookup and use of a parent Workload, which belongs to one of the LeaderWorkerSet's owners.

use lws_api::names::label;
use lws_api::scheduling::Scheduling;
use lws_fixtures::{CacheExt, demo_with, disaggregated_set, leader, owner};
use lws_model::{Ds, Level, PodGroupPolicy};
use serde_json::{Value, json};

use super::*;
use crate::native::desired::{group_pod_groups, lws_pod_group};

/// Builds a LeaderWorkerSet with this owner that selects the template `decode`.
fn build_lws(owner: Value) -> Lws {
    demo_with(json!({
        "metadata": {"ownerReferences": owner, "annotations": {annotation::GROUP_TEMPLATE_NAME: "decode"}},
        "spec": {"scheduling": {}},
    }))
}

fn ds_owner() -> Value {
    owner("DisaggregatedSet", "demo-ds", "ds")
}

fn workload(name: &str, owner: &Value, patch: Value) -> Workload {
    let item = &owner[0];
    let group = item["apiVersion"].as_str().unwrap().split_once('/');
    let spec = json!({
            "controllerRef": {"apiGroup": group.map(|(group, _)| group), "kind": item["kind"], "name": item["name"]},
            "podGroupTemplates": [
                {"name": "decode", "schedulingPolicy": {"gang": {"minCount": 7}}, "priorityClassName": "high"},
                {"name": "prefill", "schedulingPolicy": {"basic": {}}}],
    });
    lws_fixtures::workload(name)
        .uid(name)
        .owners(owner.clone())
        .spec(spec)
        .patch(patch)
        .build()
}

fn ds(owner: Value) -> Ds {
    disaggregated_set("demo-ds").uid("ds").owners(owner).build()
}

fn cache(workloads: Vec<Workload>, all_ds: Vec<Ds>) -> Cache {
    let mut cache = Cache::default();
    cache.relist(workloads);
    cache.relist(all_ds);
    cache
}

#[test]
fn nearest_ancestor_with_a_workload_is_used() {
    let job = owner("Job", "train", "job");
    let name = |lws: &Lws, cache: &Cache| {
        let found = find(lws, cache).expect("a parent template is selected");
        found
            .map(|workload| workload.key().name.to_string())
            .map_err(|error| {
                assert_eq!(error.reason, SchedulingReason::ParentNotReady);
                error.message
            })
    };
    let ds_workload = workload("w", &ds_owner(), json!({}));
    let job_workload = workload("j", &job, json!({}));
    let both = vec![ds_workload.clone(), job_workload.clone()];
    let owned_by_job = || vec![ds(job.clone())];
    let lookup = |workloads, all_ds| name(&build_lws(ds_owner()), &cache(workloads, all_ds));
    assert_eq!(lookup(both, owned_by_job()), Ok("w".into()));
    assert_eq!(
        lookup(vec![job_workload.clone()], owned_by_job()),
        Ok("j".into())
    );

    let two = vec![ds_workload.clone(), workload("w2", &ds_owner(), json!({}))];
    let other = json!({"spec": {"controllerRef": {"name": "other"}}});
    let mismatched = workload("w", &ds_owner(), other);
    let mut recreated = ds(job.clone());
    recreated.meta.uid = "another".into();
    let owns_itself = ds(ds_owner());
    let ambiguous = "multiple parent Workloads of DisaggregatedSet demo-ds";
    let no_workload = "no owner of the LeaderWorkerSet has a Workload";
    let no_owner = "DisaggregatedSet demo-ds does not exist";
    let uncached = "Job train has no Workload, and its owner cannot be looked up";
    for (workloads, all_ds, error) in [
        (two, owned_by_job(), ambiguous),
        (vec![mismatched], vec![ds(json!([]))], no_workload),
        (vec![], vec![], no_owner),
        (vec![job_workload], vec![recreated], no_owner),
        (vec![], owned_by_job(), uncached),
        (vec![], vec![owns_itself], no_workload),
    ] {
        assert_eq!(lookup(workloads, all_ds), Err(error.to_owned()));
    }
    let ownerless = name(&build_lws(json!([])), &cache(vec![ds_workload], vec![]));
    assert_eq!(ownerless, Err(no_workload.to_owned()));
    assert_eq!(find(&demo_with(json!({})), &Cache::default()), None);
}

#[test]
fn pod_groups_copy_the_parent_template() {
    let (lws, item) = (build_lws(ds_owner()), workload("w", &ds_owner(), json!({})));
    let parent = Ok(Arc::new(item));
    let source = WorkloadSource::resolve(&lws, &[], Some(&parent))
        .unwrap()
        .unwrap();
    let own = workload_name(&lws);
    let whole = lws_pod_group(&lws, source, Level::Set, &[]).unwrap();
    assert_eq!(whole.name, format!("{own}-lws"));
    assert_eq!(whole.workload_ref, ("w".to_owned(), "decode".to_owned()));
    assert_eq!(whole.settings.policy, PodGroupPolicy::Gang { min_count: 7 });
    assert_eq!(whole.workload, None);

    let pod = leader("demo", 0)
        .revision("r")
        .size(3)
        .in_pod_group(&format!("{own}.x7k2p-0-r"))
        .ready()
        .build();
    let scheduling = |value| serde_json::from_value::<Scheduling>(value).unwrap();
    let pod_groups_for = |value| group_pod_groups(&lws, &scheduling(value), source, &pod, 3);
    let [one] = &*pod_groups_for(json!({})).unwrap() else {
        panic!("expected one PodGroup")
    };
    assert_eq!(one.name, &*pod.scheduling_group);
    assert_eq!(one.settings.policy, PodGroupPolicy::Gang { min_count: 7 });
    assert_eq!(one.settings.priority_class, "high");
    assert_eq!(one.workload, None);
    assert!(one.labels.contains(&(label::GROUP_INDEX, "0".to_owned())));
    assert_eq!(
        pod_groups_for(json!({"schedulingPolicy": {"gang": {}}})),
        Ok(vec![])
    );
    let roles = pod_groups_for(json!({"replica": {"leader": {}}}));
    assert_eq!(roles.unwrap_err().reason, SchedulingReason::Invalid);
}

#[test]
fn missing_parent_template_is_reported() {
    let lws = build_lws(ds_owner());
    let none = json!({"spec": {"podGroupTemplates": []}});
    let parent = Ok(Arc::new(workload("w", &ds_owner(), none)));
    let error = WorkloadSource::resolve(&lws, &[], Some(&parent)).unwrap_err();
    assert_eq!(
        error,
        not_ready("Workload w has no template decode".to_owned())
    );
}
