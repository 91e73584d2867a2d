//! The headless Services of children that are deleted while their pods run.

use lws_api::names::label;
use lws_cache::Cache;
use lws_fixtures::{Builder, CacheExt, StepExt, format_steps, leader, terminating};
use lws_model::{Ds, Kind, Service};
use lws_plan::{OnError, Step};
use lws_resources::service::shared_service;
use serde_json::json;

use super::fixture::{built_child, nginx, patched};
use super::reconcile::{HASH, planned};
use crate::children::DsChild;
use crate::observe;

fn set() -> Ds {
    nginx(json!({}), json!({}))
}

fn service(child: &DsChild, kind: &str, owner: &str) -> Builder<Service> {
    Builder::from_json(shared_service(&child.lws))
        .uid("service-uid")
        .controlled_by(kind, owner, &format!("{owner}-uid"))
}

/// Returns the writes to the objects that are named like `child`.
fn writes(cache: &mut Cache, child: &DsChild) -> Vec<Step> {
    cache.put(set());
    let mut steps = planned(&observe(set().key(), cache).unwrap()).plan.steps;
    steps.retain(|step| step.intent.target().key.name == *child.name());
    steps
}

#[test]
fn set_takes_over_the_service_of_a_child_that_is_deleted_before_its_pods() {
    let child = built_child(&set(), 1, HASH, "decode");
    let name = &**child.name();
    for (owner, has_pod, is_taken) in [(name, true, true), (name, false, false), ("x", true, false)]
    {
        let mut cache = Cache::default();
        cache.put(&child.lws);
        cache.put(service(&child, "LeaderWorkerSet", owner));
        if has_pod {
            cache.put(leader(name, 0).terminating());
        }
        let steps = writes(&mut cache, &child);
        let deletion = format!("delete LeaderWorkerSet {name}");
        if !is_taken {
            assert_eq!(format_steps(&steps), [deletion], "{owner}");
            continue;
        }
        let patch = format!("patch Service {name}");
        assert_eq!(format_steps(&steps), [patch, deletion]);
        let owners = &steps[0].body()["metadata"]["ownerReferences"];
        assert_eq!(owners[0]["uid"], "nginx-disagg-uid");
        assert_eq!(steps[0].on_error, OnError::Tolerate);
    }
}

#[test]
fn service_is_deleted_once_its_child_and_its_pods_are_gone() {
    let child = built_child(&set(), 1, HASH, "decode");
    let name = &**child.name();
    for (case, owner, has_child, has_pod, is_deleted) in [
        ("unused", "nginx-disagg", false, false, true),
        ("pod", "nginx-disagg", false, true, false),
        ("child", "nginx-disagg", true, false, false),
        ("another owner", "nginx", false, false, false),
    ] {
        let mut cache = Cache::default();
        cache.put(service(&child, "DisaggregatedSet", owner));
        if has_child {
            cache.put(&child.lws);
        }
        if has_pod {
            cache.put(leader(name, 0).terminating());
        }
        let mut steps = writes(&mut cache, &child);
        steps.retain(|step| step.intent.target().kind == Kind::Service);
        let expected = Vec::from_iter(is_deleted.then(|| format!("delete Service {name}")));
        assert_eq!(format_steps(&steps), expected, "{case}");
    }
}

#[test]
fn service_without_the_label_of_a_child_is_not_deleted() {
    let child = built_child(&set(), 1, HASH, "decode");
    let mut cache = Cache::default();
    cache.put(service(&child, "DisaggregatedSet", "nginx-disagg").without_label(label::NAME));
    assert_eq!(writes(&mut cache, &child), []);
}

#[test]
fn child_that_is_needed_again_gets_its_service_back() {
    let child = built_child(&set(), 0, HASH, "decode");
    let mut cache = Cache::default();
    cache.put(&child.lws);
    let triggers = cache.put(service(&child, "DisaggregatedSet", "nginx-disagg"));
    assert!(triggers.ds.contains(set().key()) && triggers.lws.contains(child.lws.key()));
    let steps = writes(&mut cache, &child);
    let owners = &steps[0].body()["metadata"]["ownerReferences"];
    assert_eq!(owners[0]["uid"], child.lws.meta.uid.as_str());
}

#[test]
fn terminating_child_does_not_get_its_service_back() {
    let child = patched(&built_child(&set(), 0, HASH, "decode"), terminating());
    let mut cache = Cache::default();
    cache.put(&built_child(&set(), 0, HASH, "prefill").lws);
    cache.put(&child.lws);
    cache.put(service(&child, "DisaggregatedSet", "nginx-disagg"));
    let mut steps = writes(&mut cache, &child);
    steps.retain(|step| step.intent.target().kind == Kind::Service);
    assert_eq!(steps, []);
}
