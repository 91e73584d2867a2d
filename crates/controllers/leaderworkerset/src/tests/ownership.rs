//! Adoption and deletion of orphans and PersistentVolumeClaims.
//!
//! The worker claim `data-demo-2-1` has template `data`, LeaderWorkerSet (LWS) `demo`, group 2 and
//! worker index 1.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default.

mod retention;

use std::sync::Arc;

use lws_api::names::{REPLACEMENT_GATE, annotation, ds_annotation, ds_label, label};
use lws_api::packed::Packed;
use lws_cache::Cache;
use lws_fixtures::{
    CacheExt, NOW, StepExt, assert_requires_current, cached_map, controlled_by, decode,
    default_lws, demo_with, deployment, disaggregated_set, leader, merged, replica_set,
};
use lws_model::{Kind, Lws, Pod, StatefulSet};
use lws_plan::ownership::{has_foreign_workload, is_named_after, is_worker_sts};
use lws_plan::{Intent, OnError, Reason, Step};
use lws_policies::claim_retention;
use lws_resources::service::{replica_service, shared_service};
use lws_resources::worker_sts::{WorkerSts, worker_sts};
use serde_json::{Value, json};

use super::fixture::{Replicas, leader_sts, reconcile, running};
use crate::ownership::claims;
use crate::{incomplete_owners, observe, plan};

const APPLY_SET: &str = "applyset.kubernetes.io/part-of";

fn lws_with_claim(storage: &str) -> Lws {
    patched_lws_with_claim(storage, json!({}))
}

fn patched_lws_with_claim(storage: &str, patch: Value) -> Lws {
    let claim = json!({"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": storage}}}});
    let lws = json!({
        "metadata": {"labels": {APPLY_SET: "a"}, "annotations": {"argocd.argoproj.io/tracking-id": "b"}},
        "spec": {"leaderWorkerTemplate": {
            "volumeClaimTemplates": [claim],
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete", "whenScaled": "Delete"},
        }},
    });
    demo_with(merged(lws, patch))
}

fn leader_of(index: &str, revision: &str) -> Pod {
    let name = format!("demo-{index}");
    leader("demo", index)
        .label(label::GROUP_KEY, "key")
        .revision(revision)
        .size(3)
        .hostname(&name)
        .subdomain(&name)
        .ready()
        .build()
}

fn workers(index: &str, revision: &str) -> Value {
    let lws = lws_with_claim("1Gi");
    worker_sts(&WorkerSts {
        lws: &lws,
        spec: &lws.spec,
        leader: &leader_of(index, revision),
        topology: None,
        pod_group: None,
    })
}

fn owned_by(object: Value, owners: Value) -> Value {
    merged(object, json!({"metadata": {"ownerReferences": owners}}))
}

fn owner(kind: &str, name: &str, controller: bool) -> Value {
    json!({"apiVersion": "v1", "kind": kind, "name": name, "uid": "other", "controller": controller})
}

/// Caches `lws` and a leader StatefulSet of two groups, of which only group 0 has a leader.
fn cache_with(lws: Lws) -> Cache {
    let mut cache = Cache::default();
    cache.put(lws.clone());
    cache.put(leader_sts(&lws, "r", Replicas(2).partition(0)));
    cache.put(leader_of("0", "r"));
    cache
}

/// Returns the write to `object` in the [`cache_with`] a claim template.
fn step_for(kind: Kind, object: &Value) -> Option<Step> {
    step_in(cache_with(lws_with_claim("1Gi")), kind, object)
}

/// Adds `object` to the cache, and returns the write to it.
fn step_in(mut cache: Cache, kind: Kind, object: &Value) -> Option<Step> {
    lws_fixtures::put_json(&mut cache, kind, object.clone());
    let steps = plan(&observe(default_lws().key(), &cache).unwrap(), NOW)
        .plan
        .steps;
    let step = steps.iter().find(|step| {
        let target = step.intent.target();
        target.kind == kind && object["metadata"]["name"] == *target.key.name
    })?;
    assert_eq!(steps[0].reason, Reason::OwnerCheck);
    Some(step.clone())
}

/// Returns an object with the labels of group `index` and revision `r`.
fn labeled(name: &str, index: &str) -> Value {
    let labels = json!({label::NAME: "demo", label::GROUP_INDEX: index, label::REVISION: "r"});
    json!({"metadata": {"name": name, "namespace": "ns", "labels": labels}})
}

fn lws_with_labeled_claim() -> Lws {
    let labels = json!({"backup": "daily", label::NAME: "forged"});
    let claim = json!({"metadata": {"name": "data", "labels": labels}});
    demo_with(json!({"spec": {"leaderWorkerTemplate": {"volumeClaimTemplates": [claim]}}}))
}

#[test]
fn claim_gets_the_labels_of_its_template_once() {
    let patch_of = |claim: &Value| {
        let cache = cache_with(lws_with_labeled_claim());
        step_in(cache, Kind::PersistentVolumeClaim, claim).map(|step| step.body())
    };
    for claim in [
        lws_fixtures::leader_claim("demo").json(),
        labeled("data-demo-0-1", "0"),
    ] {
        let patch = patch_of(&claim).unwrap();
        assert_eq!(patch["metadata"]["labels"], json!({"backup": "daily"}));
        assert_eq!(patch_of(&merged(claim, patch)), None);
    }
}

#[test]
fn claim_labels_stay_only_in_a_leader_stateful_set_that_has_them() {
    for labels in [json!(null), json!({"backup": "daily"})] {
        let mut snapshot = running(lws_with_labeled_claim(), Replicas(2).partition(0), "NN");
        let stored = Arc::make_mut(snapshot.leader_sts.as_mut().unwrap());
        let patch = json!({"metadata": {"labels": labels}});
        let mut templates = stored.unpack_claim_templates();
        json_patch::merge(&mut templates[0], &patch);
        stored.claim_templates = Some(Packed::new(&templates));
        let result = reconcile(&snapshot);
        let written = &result.body("StatefulSet")["spec"]["volumeClaimTemplates"][0];
        assert_eq!(written["metadata"]["labels"], labels);
        assert!(!result.events().concat().contains("ClaimTemplatesOutdated"));
    }
}

#[test]
fn adopts_or_deletes_only_orphans_of_this_lws() {
    let lws = lws_with_claim("1Gi");
    let (adopted, deleted) = (Some(Reason::OrphanAdopted), Some(Reason::OrphanObsolete));
    let service_of = |index| replica_service(&lws, &leader_of(index, "r"));
    for (kind, object, expected) in [
        (Kind::StatefulSet, workers("0", "r"), adopted),
        (Kind::StatefulSet, workers("0", "old"), deleted),
        (Kind::StatefulSet, workers("1", "r"), deleted),
        (Kind::Service, shared_service(&lws), adopted),
        (Kind::Service, service_of("0"), adopted),
        (Kind::Service, service_of("1"), deleted),
        (Kind::VolcanoPodGroup, labeled("demo-0-r", "0"), adopted),
        (Kind::VolcanoPodGroup, labeled("demo-1-r", "1"), deleted),
    ] {
        let orphan = owned_by(object, Value::Null);
        assert_eq!(
            step_for(kind, &orphan).map(|step| step.reason),
            expected,
            "{orphan}"
        );
        let other_selector = match kind {
            Kind::StatefulSet => json!({"spec": {"selector": {"matchLabels": {"app": "x"}}}}),
            Kind::Service => json!({"spec": {"selector": {"app": "x"}}}),
            _ => json!({"metadata": {"labels": {label::REVISION: null}}}),
        };
        for foreign in [
            other_selector,
            json!({"metadata": {"name": "demo-copy"}}),
            json!({"metadata": {"labels": {label::NAME: "other"}}}),
            json!({"metadata": {"ownerReferences": [owner("Job", "job", true)]}}),
            json!({"metadata": {"ownerReferences": [owner("Job", "job", false)]}}),
        ] {
            assert_eq!(step_for(kind, &merged(orphan.clone(), foreign)), None);
        }
    }
}

#[test]
fn service_of_another_tool_is_neither_adopted_nor_deleted() {
    let lws = lws_with_claim("1Gi");
    let service_of = |index| replica_service(&lws, &leader_of(index, "r"));
    let ours = json!({"metadata": {"managedFields": [{"manager": "lws"}]}});
    for service in [shared_service(&lws), service_of("0"), service_of("1")] {
        for difference in [
            json!({"metadata": {"labels": {"app.kubernetes.io/managed-by": "Helm"}}}),
            json!({"spec": {"ports": [{"port": 80}]}}),
            json!({"spec": {"publishNotReadyAddresses": false}}),
        ] {
            let similar = merged(owned_by(service.clone(), Value::Null), difference);
            assert_eq!(step_for(Kind::Service, &similar), None, "{similar}");
            let edited = merged(similar, ours.clone());
            assert!(step_for(Kind::Service, &edited).is_some(), "{edited}");
        }
    }
}

#[test]
fn deletes_only_orphaned_workers_that_cannot_join_a_leader() {
    let deleted = Some(Reason::OrphanObsolete);
    for (name, index, labels, expected) in [
        ("demo-0-2", "0", json!({}), None),
        ("demo-0-2", "0", json!({label::REVISION: "old"}), deleted),
        ("demo-0-2", "0", json!({label::GROUP_KEY: "other"}), deleted),
        ("demo-1-2", "1", json!({}), deleted),
        // These pods do not belong to the LWS.
        ("demo-1-2", "1", json!({label::REVISION: null}), None),
        ("demo-1-2", "1", json!({label::GROUP_KEY: null}), None),
        ("copy-1-2", "1", json!({}), None),
        ("demo-1-2", "1", json!({label::WORKER_INDEX: "0"}), None),
    ] {
        let worker = json!({
            "metadata": {"labels": {label::WORKER_INDEX: "1", label::GROUP_KEY: "key"}},
            "spec": {"containers": []},
        });
        let pod = merged(labeled(name, index), worker);
        let pod = merged(pod, json!({"metadata": {"labels": labels}}));
        let step = step_for(Kind::Pod, &pod);
        if let Some(step) = &step {
            assert_eq!(step.on_success[0].reason, "OrphanDeleted");
        }
        assert_eq!(step.map(|step| step.reason), expected, "{pod}");
    }
}

#[test]
fn leader_without_a_worker_stateful_set_is_reported_as_lacking_one() {
    let mut snapshot = running(default_lws(), Replicas(2).partition(0), "NN");
    snapshot.stateful_sets.remove("demo-1");
    let mut cache = Cache::default();
    cache.put(&snapshot.stateful_sets["demo-0"]);
    let owners = incomplete_owners(&snapshot, &cache);
    let missing = |index: usize| owners.get(&snapshot.leaders[index].meta.uid).copied();
    assert_eq!([0, 1].map(missing), [None, Some(Kind::StatefulSet)]);
}

#[test]
fn leader_whose_workers_wait_for_it_is_not_reported_as_lacking_them() {
    for (gate, topology, node, expected) in [
        (Some(REPLACEMENT_GATE), "", "", None),
        (None, "rack", "", None),
        (None, "rack", "n", Some(Kind::StatefulSet)),
    ] {
        let mut snapshot = running(default_lws(), Replicas(2).partition(0), "n");
        snapshot.stateful_sets.clear();
        let pod = Arc::make_mut(&mut snapshot.leaders[0]);
        pod.gates = gate.into_iter().map(Into::into).collect();
        pod.node = node.into();
        pod.meta.annotations =
            cached_map(json!({annotation::SIZE: "3", annotation::EXCLUSIVE_TOPOLOGY: topology}));
        let mut owners = incomplete_owners(&snapshot, &Cache::default());
        let missing = owners.remove(&snapshot.leaders[0].meta.uid);
        assert_eq!(missing, expected, "{gate:?} {topology:?} {node:?}");
    }
}

#[test]
fn replica_set_with_too_few_leaders_is_reported_as_lacking_pods() {
    for (replicas, expected) in [(0, None), (1, Some(Kind::Pod))] {
        let (lws, mut cache) = (default_lws(), Cache::default());
        cache.put(lws.clone());
        cache.put(deployment("demo").orphaned());
        cache.put(replica_set("demo", "demo-r").replicas(replicas));
        let snapshot = observe(lws.key(), &cache).unwrap();
        let uid = snapshot.replica_sets.keys().next().expect("a ReplicaSet");
        assert_eq!(incomplete_owners(&snapshot, &cache).remove(uid), expected);
    }
}

#[test]
fn adopts_and_deletes_only_claims_that_this_lws_used() {
    let delete_when_scaled = |claim, uid| {
        merged(
            claim,
            json!({"metadata": {"annotations": {annotation::DELETE_WHEN_SCALED: uid}}}),
        )
    };
    let scaled_down = || labeled("data-demo-2-1", "2");
    for (claim, expected) in [
        (
            delete_when_scaled(scaled_down(), "demo-uid"),
            Some(Reason::ClaimScaledDown),
        ),
        (delete_when_scaled(scaled_down(), "earlier-lws-uid"), None),
        (scaled_down(), None),
        (labeled("data-demo-1-1", "1"), Some(Reason::ClaimDiffers)),
        (
            owned_by(scaled_down(), json!([owner("StatefulSet", "demo-2", true)])),
            Some(Reason::ClaimDiffers),
        ),
        (
            delete_when_scaled(labeled("data-demo-1-1", "1"), "demo-uid"),
            Some(Reason::ClaimDiffers),
        ),
        (
            delete_when_scaled(labeled("copy-of-data-demo-2-1", "2"), "demo-uid"),
            None,
        ),
        (labeled("data-demo-2-1", "3"), None),
        (
            owned_by(scaled_down(), json!([owner("StatefulSet", "db", true)])),
            None,
        ),
        // The garbage collector is about to delete the claim of an earlier LWS with this name.
        (
            owned_by(
                scaled_down(),
                json!([owner("LeaderWorkerSet", "demo", true)]),
            ),
            None,
        ),
    ] {
        let step = step_for(Kind::PersistentVolumeClaim, &claim);
        assert_eq!(step.map(|step| step.reason), expected, "{claim}");
    }
}

#[test]
fn claim_beyond_the_replicas_is_adopted_only_if_a_stateful_set_has_just_created_it() {
    for (creator, is_adopted) in [("kube-controller-manager", true), ("velero", false)] {
        let created = json!({"metadata": {"managedFields": [{"manager": creator}]}});
        let claim = merged(labeled("data-demo-2-1", "2"), created);
        let cache = cache_with(lws_with_claim("1Gi"));
        let step = step_in(cache, Kind::PersistentVolumeClaim, &claim);
        assert_eq!(step.is_some(), is_adopted, "{creator}");
    }
}

#[test]
fn only_claims_of_desired_groups_are_marked_for_deletion_on_scale_down() {
    for (index, expected) in [("1", json!("demo-uid")), ("2", Value::Null)] {
        let sts = owner("StatefulSet", &format!("demo-{index}"), true);
        let claim = owned_by(
            labeled(&format!("data-demo-{index}-1"), index),
            json!([sts]),
        );
        let patch = step_for(Kind::PersistentVolumeClaim, &claim)
            .unwrap()
            .body();
        let annotations = &patch["metadata"]["annotations"];
        assert_eq!(annotations[annotation::DELETE_WHEN_SCALED], expected);
    }
}

#[test]
fn child_has_no_retention_policy_while_its_parent_is_terminating_or_replaced() {
    let parent = owner("DisaggregatedSet", "llm", true);
    let lws = demo_with(json!({"metadata": {"ownerReferences": [parent]}}));
    for (metadata, has_policy) in [
        (json!({"uid": parent["uid"]}), true),
        (json!({"uid": "recreated"}), false),
        (
            json!({"uid": parent["uid"], "deletionTimestamp": "2026-01-01T00:00:00Z"}),
            false,
        ),
    ] {
        let ds = disaggregated_set("llm")
            .patch(json!({"metadata": metadata}))
            .build();
        let mut cache = Cache::default();
        cache.put(ds);
        cache.put(lws.clone());
        let retention = observe(lws.key(), &cache).unwrap().retention;
        assert_eq!(retention.is_some(), has_policy, "{metadata}");
    }
}

#[test]
fn takes_a_claim_from_its_stateful_set_and_keeps_other_owners() {
    let backup = owner("Backup", "daily", false);
    let claim = owned_by(
        labeled("data-demo-0-1", "0"),
        json!([owner("StatefulSet", "demo-0", true), backup]),
    );
    let step = step_for(Kind::PersistentVolumeClaim, &claim).unwrap();
    // Until the patch succeeds, replacing the group would delete the claim.
    assert_eq!(step.on_error, OnError::SkipToStatus);
    let patch = step.body();
    let owners = patch["metadata"]["ownerReferences"].as_array().unwrap();
    assert_eq!(
        (owners.len(), &owners[0], &owners[1]["uid"]),
        (2, &backup, &json!("demo-uid"))
    );
}

#[test]
fn deployment_tool_metadata_is_not_inherited_and_is_removed_from_existing_workers() {
    let built = workers("0", "r");
    assert_eq!(built["metadata"]["annotations"], json!({"note": "a"}));
    assert_eq!(built["metadata"]["labels"].get(APPLY_SET), None);
    assert_eq!(step_for(Kind::StatefulSet, &built), None);
    let old = merged(
        built,
        json!({"metadata": {"labels": {APPLY_SET: "a", "kapp.k14s.io/app": "not copied"}}}),
    );
    let patch = step_for(Kind::StatefulSet, &old).unwrap().body();
    assert_eq!(patch["metadata"]["labels"], json!({APPLY_SET: null}));
    let foreign = owned_by(old, json!([owner("Job", "job", true)]));
    assert_eq!(step_for(Kind::StatefulSet, &foreign), None);
}

#[test]
fn rollout_waits_for_the_repair_of_a_live_worker_stateful_set_that_deletes_claims() {
    let policy =
        json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}});
    let deleting = merged(workers("0", "r"), policy);
    let tracked = merged(
        workers("0", "r"),
        json!({"metadata": {"labels": {APPLY_SET: "a"}}}),
    );
    let terminating = merged(deleting.clone(), lws_fixtures::terminating());
    for (case, sts, expected) in [
        ("deletes claims", deleting, Some(OnError::SkipToStatus)),
        ("only a label", tracked, Some(OnError::Continue)),
        ("terminating", terminating, None),
    ] {
        let step = step_for(Kind::StatefulSet, &sts);
        assert_eq!(step.map(|step| step.on_error), expected, "{case}");
    }
}

#[test]
fn leaders_keep_their_claim_templates_with_a_warning() {
    let mut snapshot = running(lws_with_claim("1Gi"), Replicas(2).partition(0), "");
    snapshot.lws = lws_with_claim("2Gi").into();
    let result = reconcile(&snapshot);
    let claim = &result.body("StatefulSet")["spec"]["volumeClaimTemplates"][0];
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "1Gi");
    assert!(result.events().concat().contains("--cascade=orphan"));
}

#[test]
fn dry_run_has_no_volume_for_a_claim_template_that_leaders_lack() {
    for (stored, has_volume) in [(lws_with_claim("1Gi"), true), (default_lws(), false)] {
        let mut snapshot = running(stored, Replicas(2).partition(0), "");
        snapshot.lws = lws_with_claim("2Gi").into();
        let steps = plan(&snapshot, NOW).plan.steps;
        let pod = steps.iter().find_map(|step| match &step.intent {
            Intent::DryRun { target, body, .. } if target.kind == Kind::Pod => Some(body),
            _ => None,
        });
        assert_eq!(
            pod.unwrap()["spec"]["volumes"][0]["name"] == "data",
            has_volume
        );
    }
}

#[test]
fn orphaned_workers_join_only_a_started_leader_that_they_were_created_for() {
    let (adopted, deleted) = (Some(Reason::OrphanAdopted), Some(Reason::OrphanObsolete));
    let started = leader_of("0", "r");
    let gated = Pod {
        gates: [REPLACEMENT_GATE.into()].into(),
        ..started.clone()
    };
    let mut terminating = started.clone();
    terminating.meta.deletion_timestamp = Some(NOW);
    let mut worker = started.clone();
    worker.meta.labels = cached_map(json!({
        label::NAME: "demo", label::WORKER_INDEX: "1", label::GROUP_INDEX: "0",
        label::GROUP_KEY: "key", label::REVISION: "r",
    }));
    for (case, leader, annotations, expected) in [
        (
            "same address",
            &started,
            json!({annotation::LEADER_ADDRESS: "demo-0.demo-0.ns"}),
            adopted,
        ),
        (
            "other address",
            &started,
            json!({annotation::LEADER_ADDRESS: "demo-0.demo-0.old"}),
            deleted,
        ),
        (
            "other gang",
            &started,
            json!({annotation::WORKLOAD_NAME: "old"}),
            deleted,
        ),
        ("gated", &gated, json!({}), deleted),
        ("terminating", &terminating, json!({}), None),
        ("not a leader", &worker, json!({}), deleted),
    ] {
        let mut cache = cache_with(lws_with_claim("1Gi"));
        cache.put(leader.clone());
        let patch = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}});
        let orphan = merged(owned_by(workers("0", "r"), Value::Null), patch);
        let step = step_in(cache, Kind::StatefulSet, &orphan);
        assert_eq!(step.map(|step| step.reason), expected, "{case}");
    }
}

#[test]
fn orphan_is_adopted_by_a_leader_of_another_name_only_with_hash_identity() {
    for (identity, expected) in [
        ("Hash", Reason::OrphanAdopted),
        ("Ordinal", Reason::OrphanObsolete),
    ] {
        let lws = demo_with(json!({"spec": {"groupIdentity": identity}}));
        let mut leader = leader_of("abc", "r");
        let orphan = owned_by(replica_service(&lws, &leader), Value::Null);
        leader.meta.key = lws.key().sibling("demo-5");
        leader.meta.annotations = cached_map(json!({annotation::GROUP_IDENTITY: identity}));
        let mut cache = cache_with(lws);
        cache.put(leader);
        let step = step_in(cache, Kind::Service, &orphan);
        assert_eq!(step.map(|step| step.reason), Some(expected), "{identity}");
    }
}

#[test]
fn orphan_is_adopted_by_a_hash_leader_that_was_restored_before_its_replica_set() {
    let lws = demo_with(json!({"spec": {"groupIdentity": "Hash"}}));
    let mut leader = leader_of("abc", "r");
    let orphan = owned_by(replica_service(&lws, &leader), Value::Null);
    leader.meta.annotations = cached_map(json!({annotation::GROUP_IDENTITY: "Hash"}));
    let mut cache = cache_with(lws);
    cache.put(replica_set("demo", "demo-other").label(label::POD_TEMPLATE_HASH, "other"));
    cache.put(leader);
    assert_eq!(cache.leaders_of(default_lws().key()).count(), 0);
    let step = step_in(cache, Kind::Service, &orphan);
    assert_eq!(step.map(|step| step.reason), Some(Reason::OrphanAdopted));
}

#[test]
fn orphan_is_kept_while_the_leader_workload_is_foreign() {
    let orphan = owned_by(workers("1", "r"), Value::Null);
    assert!(step_for(Kind::StatefulSet, &orphan).is_some());
    let mut cache = cache_with(lws_with_claim("1Gi"));
    cache.put(lws_fixtures::leader_sts("demo").controlled_by("Database", "db", "db-uid"));
    assert_eq!(step_in(cache, Kind::StatefulSet, &orphan), None);
}

#[test]
fn orphan_is_kept_if_it_has_another_owner_or_could_take_claims_with_it() {
    let labels = json!({label::WORKER_INDEX: "1", label::GROUP_KEY: "key"});
    let pod = merged(
        labeled("demo-1-2", "1"),
        json!({"metadata": {"labels": labels}}),
    );
    let pod = owned_by(pod, json!([owner("Job", "job", false)]));
    assert_eq!(step_for(Kind::Pod, &pod), None);

    // The StatefulSet controller may still apply the retention policy of the previous generation.
    let orphan = owned_by(workers("1", "r"), Value::Null);
    let edited = merged(orphan, json!({"metadata": {"generation": 2}}));
    assert_eq!(step_for(Kind::StatefulSet, &edited), None);
}

#[test]
fn worker_stateful_set_is_named_after_its_group_or_its_leader() {
    for (name, leader, lws, expected) in [
        ("demo-0", "other", "demo", true),
        ("leader", "leader", "demo", true),
        ("leader", "other", "demo", false),
        ("demo-0", "demo-0", "other", false),
    ] {
        let labels = json!({label::NAME: lws});
        let template = json!({"metadata": {"annotations": {annotation::LEADER_NAME: leader}}});
        let patch = json!({
            "metadata": {"name": name, "labels": labels},
            "spec": {"selector": {"matchLabels": labels}, "template": template},
        });
        let sts = decode(merged(workers("0", "r"), patch));
        assert_eq!(
            is_worker_sts(&sts, default_lws().key()),
            expected,
            "{name} {leader} {lws}"
        );
    }
}

#[test]
fn object_of_an_lws_with_a_longer_name_is_not_named_after_this_one() {
    let names = ["demo-a", "demo2-a", "demo"];
    assert_eq!(
        names.map(|name| is_named_after(&default_lws(), name)),
        [true, false, false]
    );
}

/// Builds the claim of a worker of group `index`. `controller` is a kind and a UID, and
/// `deleted_by` the value of the `delete-when-scaled` annotation.
fn claim(index: &str, controller: Option<(&str, &str)>, deleted_by: Option<&str>) -> Value {
    let owner = controller.map_or(json!({}), |(kind, uid)| controlled_by(kind, "demo", uid));
    let metadata = merged(
        owner,
        json!({"annotations": {annotation::DELETE_WHEN_SCALED: deleted_by}}),
    );
    merged(
        labeled(&format!("data-demo-{index}-1"), index),
        json!({"metadata": metadata}),
    )
}

const THIS_LWS: Option<(&str, &str)> = Some(("LeaderWorkerSet", "demo-uid"));

fn retention(when_deleted: &str, when_scaled: &str) -> Value {
    let policy = json!({"whenDeleted": when_deleted, "whenScaled": when_scaled});
    json!({"spec": {"leaderWorkerTemplate": {"persistentVolumeClaimRetentionPolicy": policy}}})
}

#[test]
fn leader_workload_is_foreign_unless_this_lws_owns_it_or_will_adopt_or_replace_it() {
    let lws = default_lws();
    for (owner, expected) in [
        (Some(("LeaderWorkerSet", "demo-uid")), false),
        (Some(("LeaderWorkerSet", "earlier")), false),
        (None, false),
        (Some(("Database", "db")), true),
    ] {
        let mut sts = leader_sts(&lws, "r", Replicas(2).partition(0));
        sts.meta.controller_ref = owner.map(|(kind, uid)| {
            let mut reference = sts.meta.controller_ref.clone().unwrap();
            (reference.kind, reference.uid) = (kind.into(), uid.into());
            reference
        });
        assert_eq!(
            has_foreign_workload(&lws, Some(&sts), None),
            expected,
            "{owner:?}"
        );
    }
}
