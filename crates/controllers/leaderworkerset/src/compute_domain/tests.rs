//! The leader `demo-0` of the set `demo` has the domain `d`, and so do the templates of [`child`].

use lws_api::names::{COMPUTE_DOMAIN_CLAIM, COMPUTE_DOMAIN_FINALIZER, annotation, ds_label, label};
use lws_cache::Cache;
use lws_fixtures::{
    Builder, CacheExt, StepExt, compute_domain, deletes_only_if_unchanged, demo, format_steps, key,
    leader, lws, with_domains, worker,
};
use lws_model::{ComputeDomain, DomainSupport, Lws, Pod};
use lws_plan::executor::{Executor, Request};
use lws_plan::{Plan, Step};
use serde_json::{Value, json};

use super::*;
use crate::awaited_domain::{AwaitedDomain, BLOCKED_REASONS};

const DELETION: [&str; 3] = [
    "verify ComputeDomain d",
    "verify ComputeDomain d",
    "delete ComputeDomain d",
];

fn unlisted_cache() -> Cache {
    let mut cache = Cache::default();
    cache.set_capabilities(with_domains(DomainSupport::Served));
    cache.put(demo());
    cache
}

fn cache() -> Cache {
    let mut cache = unlisted_cache();
    cache.relist(Vec::<ComputeDomain>::new());
    cache
}

fn domain() -> Builder<ComputeDomain> {
    compute_domain("d")
        .of_lws("demo")
        .label(label::COMPUTE_DOMAIN_OWNER, "demo-uid")
        .metadata(json!({"finalizers": [COMPUTE_DOMAIN_FINALIZER, "driver"]}))
}

fn gated_leader() -> Builder<Pod> {
    leader("demo", 0)
        .revision("r")
        .annotation(annotation::COMPUTE_DOMAIN_NAME, "d")
        .gated()
}

fn claims() -> Value {
    json!({"resourceClaims": [{"name": COMPUTE_DOMAIN_CLAIM, "resourceClaimTemplateName": "d"}]})
}

fn claiming_worker() -> Builder<Pod> {
    worker("demo", 0, 1).spec(claims())
}

fn child() -> Builder<Lws> {
    lws("pd-0-r-decode")
        .labels(json!({ds_label::NAME: "pd", ds_label::SLICE: "0", ds_label::REVISION: "r"}))
        .controlled_by("DisaggregatedSet", "pd", "pd-uid")
        .spec(json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": claims()}}}))
}

fn plan(cache: &Cache) -> Plan {
    match DomainSnapshot::observe(&key("d"), cache) {
        Some(snapshot) => snapshot.plan(),
        None => Plan::default(),
    }
}

fn steps(cache: &Cache) -> Vec<Step> {
    plan(cache).steps
}

/// Returns `None` if the leader may start, and otherwise the reason that is reported, if any.
fn wait(cache: &Cache, lws: &Lws, leader: Builder<Pod>) -> Option<Option<&'static str>> {
    let (_, awaited) = AwaitedDomain::of_leaders(lws, &[leader.shared()], cache).pop_first()?;
    Some(awaited.problem())
}

#[test]
fn leader_gets_a_protected_domain_without_an_owner_reference() {
    let mut cache = cache();
    assert!(cache.put(gated_leader()).domains.contains(&key("d")));
    let body = steps(&cache)[0].body();
    let labels = json!({
        label::NAME: "demo", label::GROUP_INDEX: "0", label::REVISION: "r",
        label::COMPUTE_DOMAIN_OWNER: "demo-uid",
    });
    let finalizers = [COMPUTE_DOMAIN_FINALIZER];
    assert_eq!(
        body["metadata"],
        json!({"name": "d", "namespace": "ns", "labels": labels, "finalizers": finalizers})
    );
    assert_eq!(
        body["spec"],
        json!({"numNodes": 0, "channel": {"resourceClaimTemplate": {"name": "d"}}})
    );
}

#[test]
fn child_gets_the_domain_of_its_slice_and_keeps_it_without_pods() {
    let mut cache = cache();
    assert!(cache.put(child()).domains.contains(&key("d")));
    let labels = steps(&cache)[0].body()["metadata"]["labels"].take();
    assert_eq!(labels[label::COMPUTE_DOMAIN_OWNER], "pd-uid");
    cache.put(compute_domain("d").labels(labels));
    assert_eq!(steps(&cache), []);
    assert!(cache.delete(child()).domains.contains(&key("d")));
    assert_eq!(format_steps(&steps(&cache)), DELETION);
}

#[test]
fn nothing_is_created_for_a_group_or_set_that_is_going_away() {
    let changes: [fn(&mut Cache); 6] = [
        |cache| drop(cache.put(gated_leader().terminating())),
        |cache| drop(cache.put(gated_leader().name("impostor"))),
        |cache| drop(cache.put(claiming_worker())),
        |cache| drop(cache.put(child().terminating())),
        |cache| drop((cache.put(gated_leader()), cache.put(demo().terminating()))),
        |cache| drop((cache.put(gated_leader()), cache.delete(demo()))),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let mut cache = cache();
        change(&mut cache);
        assert_eq!(steps(&cache), [], "{index}");
    }
}

#[test]
fn set_that_is_cached_after_its_leader_triggers_the_domain() {
    let mut cache = cache();
    cache.delete(demo());
    cache.put(gated_leader());
    assert!(cache.put(demo()).domains.contains(&key("d")));
}

#[test]
fn domain_outlives_its_set_until_the_last_pod_is_gone() {
    for pod in [
        gated_leader(),
        claiming_worker().terminating(),
        claiming_worker().phase("Failed"),
    ] {
        let mut cache = cache();
        cache.put(domain());
        cache.put(pod.clone());
        cache.delete(demo());
        assert_eq!(steps(&cache), [], "{pod:?}");
        assert!(cache.delete(pod).domains.contains(&key("d")));
        assert_eq!(format_steps(&steps(&cache)), DELETION);
        assert!(cache.all_keys().domains.contains(&key("d")));
    }
}

#[test]
fn domain_is_kept_if_the_api_server_has_a_pod_that_the_cache_lacks() {
    let mut cache = cache();
    cache.put(domain());
    assert!(plan(&cache).requeue_after.is_some());
    assert!(deletes_only_if_unchanged(&steps(&cache)[2]));
    let list = |items: Value, next: &str| json!({"metadata": {"continue": next}, "items": items});
    let (empty, claiming) = (list(json!([]), ""), list(json!([{"spec": claims()}]), ""));
    let unrelated = |next: &str| list(json!([{"spec": {}}]), next);
    // The pages of the pods with the label of the domain, and then of those without one.
    for (pages, is_deleted) in [
        (vec![empty.clone(), unrelated("")], true),
        (vec![empty.clone(), unrelated("a"), empty.clone()], true),
        (vec![unrelated("")], false),
        (vec![list(json!([]), "a"), unrelated("")], false),
        (vec![empty.clone(), claiming.clone()], false),
        (vec![empty.clone(), unrelated("a"), claiming.clone()], false),
    ] {
        let mut executor = Executor::new(steps(&cache));
        let mut token = "";
        for response in &pages {
            let Some(Request::ListDomainPods { page, .. }) = executor.next_request() else {
                panic!("{pages:?}");
            };
            assert_eq!(page, token);
            token = response["metadata"]["continue"].as_str().unwrap();
            executor.handle_response(Ok(response.clone()));
        }
        match executor.next_request() {
            Some(request) => assert!(is_deleted && request.is_write(), "{pages:?}"),
            None => assert!(!is_deleted, "{pages:?}"),
        }
    }
}

#[test]
fn foreign_domain_is_never_changed() {
    for foreign in [
        domain().without_label(label::COMPUTE_DOMAIN_OWNER),
        domain().without_label(label::NAME),
        domain()
            .metadata(json!({"finalizers": ["driver"]}))
            .terminating(),
    ] {
        let mut cache = cache();
        cache.put(foreign.clone());
        assert_eq!(steps(&cache), [], "{foreign:?}");
    }
}

#[test]
fn domain_whose_name_cannot_be_a_label_value_is_not_deleted() {
    for (length, is_deleted) in [(63, true), (64, false)] {
        let (mut cache, name) = (cache(), "d".repeat(length));
        cache.put(domain().name(&name));
        let snapshot = DomainSnapshot::observe(&key(&name), &cache);
        let has_steps = snapshot.is_some_and(|it| !it.plan().steps.is_empty());
        assert_eq!(has_steps, is_deleted, "{length}");
    }
}

#[test]
fn deleted_domain_is_finalized_once_no_pod_runs_in_it() {
    let mut cache = cache();
    cache.put(domain().terminating());
    cache.put(gated_leader());
    cache.put(claiming_worker().on_node("n").terminating());
    assert_eq!(steps(&cache), []);
    let triggers = cache.put(claiming_worker().on_node("n").phase("Failed"));
    assert!(triggers.domains.contains(&key("d")));
    let finalized = json!({"metadata": {"finalizers": ["driver"]}});
    assert_eq!(steps(&cache)[0].body(), finalized);
}

#[test]
fn leader_waits_for_a_live_domain_of_its_own_set() {
    let set = demo().build();
    let [foreign, unavailable] = BLOCKED_REASONS.map(|reason| Some(Some(reason)));
    assert_eq!(wait(&unlisted_cache(), &set, gated_leader()), unavailable);
    assert_eq!(wait(&Cache::default(), &set, gated_leader()), None);
    assert_eq!(wait(&cache(), &set, gated_leader()), Some(None));
    assert_eq!(wait(&cache(), &set, leader("demo", 0).gated()), None);
    for (stored, expected) in [
        (domain(), None),
        (domain().terminating(), unavailable),
        (domain().label(label::COMPUTE_DOMAIN_OWNER, "a"), foreign),
        (compute_domain("d"), foreign),
    ] {
        let mut cache = cache();
        cache.put(gated_leader());
        let triggers = cache.put(stored);
        assert!(triggers.lws.contains(&key("demo")));
        assert_eq!(wait(&cache, &set, gated_leader()), expected);
    }
}

#[test]
fn leader_waits_without_the_feature_gate_while_domains_are_maintained() {
    let mut cache = cache();
    cache.set_capabilities(with_domains(DomainSupport::Disabled));
    assert_eq!(wait(&cache, &demo().build(), gated_leader()), Some(None));
}

#[test]
fn leader_reports_an_api_that_was_removed() {
    let mut cache = cache();
    cache.set_capabilities(with_domains(DomainSupport::Unserved));
    assert_eq!(
        wait(&cache, &demo().build(), gated_leader()),
        Some(Some("ComputeDomainUnavailable"))
    );
}

#[test]
fn leader_without_gpus_waits_for_the_domain_of_its_slice() {
    let mut cache = cache();
    let leader = leader("pd-0-r-decode", 0).gated();
    cache.put(child());
    cache.put(leader.clone());
    assert_eq!(wait(&cache, &child().build(), leader.clone()), Some(None));
    let triggers = cache.put(domain().label(label::COMPUTE_DOMAIN_OWNER, "pd-uid"));
    assert!(triggers.lws.contains(&key("pd-0-r-decode")));
    assert_eq!(wait(&cache, &child().build(), leader), None);
}

#[test]
fn first_list_triggers_the_domains_that_are_missing() {
    let mut cache = unlisted_cache();
    cache.put(gated_leader());
    assert_eq!(steps(&cache), []);
    let triggers = cache.relist(Vec::<ComputeDomain>::new());
    assert_eq!(Vec::from_iter(triggers.domains), [key("d")]);
}
