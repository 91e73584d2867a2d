//! When the old revision of a DisaggregatedSet has priority over the new one. The old revision was
//! applied at second 0 and serves. The new one was applied at second 100.

use lws_api::names::{ds_annotation, ds_label};
use lws_cache::Cache;
use lws_fixtures::*;
use lws_model::Lws;
use serde_json::{Value, json};

use crate::capacity::{NonServingGroup, has_unusable_role, unusable_roles};

/// Caches the set `llm` and its children. Each patch applies to the names that start with its key.
fn cluster(patches: &[(&str, Value)]) -> Cache {
    let patch = |name: &str| {
        let matching = patches.iter().filter(|it| name.starts_with(it.0));
        matching.fold(json!({}), |all, it| merged(all, it.1.clone()))
    };
    let mut cache = Cache::default();
    cache.put(disaggregated_set("llm").patch(patch("llm")));
    for name in ["old-prefill", "old-decode", "new-prefill", "new-decode"] {
        let (revision, role) = name.split_once('-').unwrap();
        let child = lws(name)
            .replicas(1)
            .label(ds_label::NAME, "llm")
            .label(ds_label::SLICE, 0)
            .label(ds_label::REVISION, revision)
            .label(ds_label::ROLE, role)
            .controlled_by("DisaggregatedSet", "llm", "llm-uid");
        let child = match revision {
            "old" => child
                .patch(created(0))
                .patch(was_available())
                .patch(ready(1)),
            _ => child.patch(created(100)),
        };
        cache.put(child.patch(patch(name)));
    }
    cache
}

fn new_prefill(cache: &Cache) -> &Lws {
    cache.lws(&key("new-prefill")).unwrap()
}

fn created(second: i64) -> Value {
    json!({"metadata": {"creationTimestamp": at(second).to_string()}})
}

fn was_available() -> Value {
    json!({"status": {"everAvailableRevisions": ["v1"]}})
}

fn ready(groups: i32) -> Value {
    json!({"status": {"readyReplicas": groups}})
}

fn failing(since: i64) -> Value {
    json!({"status": {"failingRevisions": [{"revision": "v1", "time": at(since).to_string()}]}})
}

fn reports(kind: &str, status: &str, reason: &str, since: i64) -> Value {
    json!({"status": {"conditions": [{
        "type": kind, "status": status, "reason": reason, "message": "",
        "lastTransitionTime": at(since).to_string(),
    }]}})
}

fn over_quota() -> Value {
    reports("QuotaExceeded", "True", "r", 150)
}

#[test]
fn role_is_unusable_only_if_it_has_no_ready_group_and_is_not_just_loading() {
    let stalled = reports("Stalled", "True", "ProgressDeadlineExceeded", 900);
    let at_0 = json!({"spec": {"replicas": 0}});
    for (case, decode, set, expected) in [
        ("loads", json!({}), json!({}), false),
        ("fails", failing(150), json!({}), true),
        ("serves", merged(failing(150), ready(1)), json!({}), false),
        ("at 0", merged(failing(150), at_0), json!({}), false),
        ("refused", over_quota(), json!({}), true),
        ("stalled", json!({}), stalled.clone(), true),
        (
            "stalled, has been available",
            was_available(),
            stalled,
            false,
        ),
    ] {
        let prefill = ("new-prefill", merged(was_available(), ready(1)));
        let cache = cluster(&[prefill, ("new-decode", decode), ("llm", set)]);
        let has_unusable = has_unusable_role(new_prefill(&cache), &cache);
        assert_eq!(has_unusable, expected, "{case}");
    }
    let mut cache = cluster(&[]);
    let queued = leader("new-decode", 0).size(1).phase("Pending");
    cache.put(queued.scheduling_gates(&["kueue.x-k8s.io/admission"]));
    assert!(!has_unusable_role(new_prefill(&cache), &cache));
}

#[test]
fn unusable_role_counts_only_beside_an_intact_earlier_revision_of_its_slice() {
    let elsewhere = json!({"metadata": {"labels": {ds_label::SLICE: "1"}}});
    let at_0 = json!({"spec": {"replicas": 0}});
    let retired = annotated(ds_annotation::INITIAL_REPLICAS, "1");
    let retired = merged(retired, at_0.clone());
    let not_yet_scheduled = json!({"status": {"everAvailableRevisions": []}});
    for (case, children, patch, expected) in [
        ("intact", "old", json!({}), true),
        ("in another slice", "old", elsewhere, false),
        ("not older", "old", created(100), false),
        ("without replicas", "old", at_0.clone(), false),
        ("role is retired", "old-decode", retired, false),
        ("role is not required", "old-decode", at_0, true),
        (
            "role has never been available",
            "old-decode",
            not_yet_scheduled,
            false,
        ),
        ("role failed before", "old-decode", failing(100), false),
        ("role fails later", "old-decode", failing(101), true),
    ] {
        let cache = cluster(&[("new-decode", failing(150)), (children, patch)]);
        let has_unusable = has_unusable_role(new_prefill(&cache), &cache);
        assert_eq!(has_unusable, expected, "{case}");
    }
}

#[test]
fn loading_group_cannot_serve_only_if_another_role_is_unusable() {
    for (failing_role, expected) in [("new-prefill", false), ("new-decode", true)] {
        let cache = cluster(&[(failing_role, failing(150))]);
        let (set, pod) = (new_prefill(&cache), leader("new-prefill", 0).size(1));
        let pod = pod.controlled_by("StatefulSet", "new-prefill", "sts");
        let pod = pod.revision("v1").on_node("a").unready().shared();
        let group =
            NonServingGroup::if_unable_to_serve(&pod, set, &unusable_roles(set, &cache), &cache);
        assert_eq!(group.is_some(), expected, "{failing_role}");
    }
}
