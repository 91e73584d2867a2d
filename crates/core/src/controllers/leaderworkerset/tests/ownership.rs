//! Adoption and deletion of orphans and PersistentVolumeClaims.
//!
//! The worker claim `data-demo-2-1` has template `data`, LeaderWorkerSet (LWS) `demo`, group 2 and
//! worker index 1.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default.

use std::sync::Arc;

use lws_api::names::{REPLACEMENT_GATE, annotation, label};
use serde_json::{Value, json};

use super::fixture::{
    NOW, Replicas, body, cached_map, default_lws, demo_with, leader, leader_sts, merged, reconcile,
    running, service, stateful_set,
};
use crate::cache::{Cache, Change};
use crate::controllers::leaderworkerset::{incomplete_owners, observe, plan};
use crate::model::fixture::ds_with;
use crate::model::{Kind, Lws, Pod, VolcanoGroup, VolumeClaim, wire};
use crate::plan::{Intent, OnError, Reason, Step};
use crate::resources::service::{replica_service, shared_service};
use crate::resources::worker_sts::{WorkerSts, worker_sts};

const APPLY_SET: &str = "applyset.kubernetes.io/part-of";

fn lws_with_claim(storage: &str) -> Lws {
    let claim = json!({"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": storage}}}});
    demo_with(json!({
        "metadata": {"labels": {APPLY_SET: "a"}, "annotations": {"argocd.argoproj.io/tracking-id": "b"}},
        "spec": {"leaderWorkerTemplate": {
            "volumeClaimTemplates": [claim],
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete", "whenScaled": "Delete"},
        }},
    }))
}

fn leader_of(index: &str, revision: &str) -> Pod {
    let labels = json!({
        label::NAME: "demo", label::WORKER_INDEX: "0", label::GROUP_INDEX: index,
        label::GROUP_KEY: "key", label::REVISION: revision,
    });
    let name = format!("demo-{index}");
    Pod {
        hostname: name.as_str().into(),
        subdomain: name.as_str().into(),
        ..leader(&name, labels, true)
    }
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

/// Returns the write to `object` in an LWS of two groups, of which only group 0 has a leader.
fn step_for(kind: Kind, object: &Value) -> Option<Step> {
    let (lws, mut cache) = (lws_with_claim("1Gi"), Cache::default());
    cache.apply_leader_worker_sets(Change::Applied(lws.clone()));
    cache.apply_stateful_sets(Change::Applied(leader_sts(
        &lws,
        "r",
        Replicas(2).partition(0),
    )));
    cache.apply_pods(Change::Applied(leader_of("0", "r")));
    let meta = serde_json::from_value(object["metadata"].clone()).unwrap();
    match kind {
        Kind::StatefulSet => {
            cache.apply_stateful_sets(Change::Applied(stateful_set(object.clone())))
        }
        Kind::Service => cache.apply_services(Change::Applied(service(object.clone()))),
        Kind::VolcanoPodGroup => {
            cache.apply_volcano_groups(Change::Applied(VolcanoGroup::new(&meta)))
        }
        Kind::Pod => {
            let pod: wire::Pod = serde_json::from_value(object.clone()).unwrap();
            cache.apply_pods(Change::Applied(pod.into()))
        }
        _ => cache.apply_claims(Change::Applied(VolumeClaim::new(&meta))),
    };
    let steps = plan(&observe(lws.key(), &cache).unwrap(), NOW).plan.steps;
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
    ] {
        let worker = json!({
            "metadata": {"labels": {label::WORKER_INDEX: "1", label::GROUP_KEY: "key"}},
            "spec": {"containers": []},
        });
        let pod = merged(labeled(name, index), worker);
        let pod = merged(pod, json!({"metadata": {"labels": labels}}));
        let step = step_for(Kind::Pod, &pod);
        assert_eq!(step.map(|step| step.reason), expected, "{pod}");
    }
}

#[test]
fn leader_without_a_worker_stateful_set_is_reported_as_lacking_one() {
    let mut snapshot = running(default_lws(), Replicas(2).partition(0), "NN");
    snapshot.stateful_sets.remove("demo-1");
    let mut cache = Cache::default();
    cache.apply_stateful_sets(Change::Applied((*snapshot.stateful_sets["demo-0"]).clone()));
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
        cache.apply_leader_worker_sets(Change::Applied(lws.clone()));
        let owner = owner("Deployment", "demo", true);
        let object = json!({"metadata": {"name": "demo", "namespace": "ns", "uid": owner["uid"]}});
        let deployment: wire::Deployment = serde_json::from_value(object).unwrap();
        cache.apply_deployments(Change::Applied(deployment.into()));
        let object = owned_by(labeled("demo-r", "0"), json!([owner]));
        let patch = json!({"metadata": {"uid": "demo-r-uid"}, "spec": {"replicas": replicas}});
        let object = merged(object, patch);
        let replica_set: wire::ReplicaSet = serde_json::from_value(object).unwrap();
        cache.apply_replica_sets(Change::Applied(replica_set.into()));
        let snapshot = observe(lws.key(), &cache).unwrap();
        let uid = snapshot.replica_sets.first().expect("a ReplicaSet");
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
fn only_claims_of_desired_groups_are_marked_for_deletion_on_scale_down() {
    for (index, expected) in [("1", json!("demo-uid")), ("2", Value::Null)] {
        let sts = owner("StatefulSet", &format!("demo-{index}"), true);
        let claim = owned_by(
            labeled(&format!("data-demo-{index}-1"), index),
            json!([sts]),
        );
        let patch = body(
            &step_for(Kind::PersistentVolumeClaim, &claim)
                .unwrap()
                .intent,
        );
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
        let ds = ds_with("llm", json!({"roles": []}), json!({"metadata": metadata}));
        let mut cache = Cache::default();
        cache.apply_disaggregated_sets(Change::Applied(ds));
        cache.apply_leader_worker_sets(Change::Applied(lws.clone()));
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
    let patch = body(&step.intent);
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
    let patch = body(&step_for(Kind::StatefulSet, &old).unwrap().intent);
    assert_eq!(patch["metadata"]["labels"], json!({APPLY_SET: null}));
    let foreign = owned_by(old, json!([owner("Job", "job", true)]));
    assert_eq!(step_for(Kind::StatefulSet, &foreign), None);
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
