//! The owners, annotations and deletions of claims under each retention policy.

use super::*;

#[test]
fn deleted_claim_is_reported_with_its_cause() {
    let cache = cache_with(patched_lws_with_claim("1Gi", json!({})));
    let claim = claim("2", THIS_LWS, Some("demo-uid"));
    let step = step_in(cache, Kind::PersistentVolumeClaim, &claim).unwrap();
    assert_eq!(step.on_success[0].reason, "ClaimDeleted");
    assert!(step.on_success[0].note.ends_with("whenScaled is Delete"));
}

#[test]
fn claim_is_deleted_only_once_nothing_wants_or_runs_its_group() {
    let patched = |patch| cache_with(patched_lws_with_claim("1Gi", patch));
    let child = |full_size: &str| {
        patched(json!({"metadata": {
            "labels": {ds_label::NAME: "llm"}, "annotations": {ds_annotation::INITIAL_REPLICAS: full_size},
        }}))
    };
    let sts = |replicas| leader_sts(&lws_with_claim("1Gi"), "r", Replicas(replicas).partition(0));
    let [
        mut surging,
        mut without_sts,
        mut with_workers,
        mut with_leader,
    ] = [(); 4].map(|()| patched(json!({})));
    surging.put(sts(3));
    without_sts.delete(sts(2));
    with_workers.put(decode::<StatefulSet>(workers("2", "r")));
    with_leader.put(leader_of("2", "r"));
    let deleted = Some(Reason::ClaimScaledDown);
    for (case, cache, expected) in [
        ("scaled down", patched(json!({})), deleted),
        (
            "scaled up again",
            patched(json!({"spec": {"replicas": 3}})),
            None,
        ),
        ("the StatefulSet has more replicas", surging, None),
        ("the StatefulSet is missing", without_sts, None),
        ("the workers exist", with_workers, None),
        ("the leader exists", with_leader, None),
        ("the role was scaled down", child("2"), deleted),
        ("a rollout retires the child", child("3"), None),
    ] {
        let claim = claim("2", THIS_LWS, Some("demo-uid"));
        let step = step_in(cache, Kind::PersistentVolumeClaim, &claim);
        assert_eq!(step.map(|step| step.reason), expected, "{case}");
    }
    let terminating = json!({"metadata": {"deletionTimestamp": NOW.to_string()}});
    let claim = merged(claim("2", THIS_LWS, Some("demo-uid")), terminating);
    assert_eq!(step_for(Kind::PersistentVolumeClaim, &claim), None);
}

/// Returns the controller UID and the `delete-when-scaled` annotation that `step` writes.
fn written_owners(step: Step) -> Value {
    assert_eq!(
        (step.reason, step.on_error),
        (Reason::ClaimDiffers, OnError::Continue)
    );
    let metadata = &step.body()["metadata"];
    json!([
        metadata["ownerReferences"][0]["uid"],
        metadata["annotations"][annotation::DELETE_WHEN_SCALED]
    ])
}

#[test]
fn owner_and_annotation_of_a_claim_follow_the_retention_policy() {
    let uid = Some("demo-uid");
    for (when_deleted, when_scaled, claim, expected) in [
        ("Delete", "Delete", claim("1", THIS_LWS, uid), None),
        (
            "Delete",
            "Delete",
            claim("1", THIS_LWS, None),
            Some([uid, uid]),
        ),
        (
            "Retain",
            "Delete",
            claim("1", THIS_LWS, uid),
            Some([None, uid]),
        ),
        ("Retain", "Delete", claim("1", None, uid), None),
        (
            "Delete",
            "Retain",
            claim("1", THIS_LWS, uid),
            Some([uid, None]),
        ),
        ("Delete", "Retain", claim("2", None, uid), Some([uid, None])),
    ] {
        let cache = cache_with(patched_lws_with_claim(
            "1Gi",
            retention(when_deleted, when_scaled),
        ));
        let written = step_in(cache, Kind::PersistentVolumeClaim, &claim).map(written_owners);
        assert_eq!(
            written,
            expected.map(|uids| json!(uids)),
            "{when_deleted} {when_scaled} {claim}"
        );
    }
}

#[test]
fn claim_is_not_taken_from_a_leader_stateful_set_that_would_take_it_back() {
    let of_leaders = Some(("StatefulSet", "demo-workload-uid"));
    for (deletes_claims, controller, is_patched) in [
        (true, of_leaders, false),
        (false, of_leaders, true),
        (true, None, true),
    ] {
        let lws = lws_with_claim("1Gi");
        let mut sts = leader_sts(&lws, "r", Replicas(2).partition(0));
        sts.deletes_claims = deletes_claims;
        let mut cache = cache_with(lws);
        cache.put(sts);
        let step = step_in(
            cache,
            Kind::PersistentVolumeClaim,
            &claim("1", controller, None),
        );
        assert_eq!(
            step.is_some(),
            is_patched,
            "{deletes_claims} {controller:?}"
        );
    }
}

#[test]
fn claims_of_a_child_follow_the_policy_of_its_role() {
    let cache = |parent_kind: &str| {
        let metadata = merged(
            controlled_by(parent_kind, "llm", "llm-uid"),
            json!({"labels": {ds_label::ROLE: "b"}}),
        );
        let mut cache = cache_with(patched_lws_with_claim("1Gi", json!({"metadata": metadata})));
        let role = |name: &str, policy| merged(json!({"name": name}), retention(policy, policy));
        let roles = json!({"roles": [role("a", "Retain"), role("b", "Delete")]});
        cache.put(disaggregated_set("llm").spec(roles).build());
        cache
    };
    for (parent_kind, controller, expected) in [
        ("DisaggregatedSet", THIS_LWS, "llm-uid"),
        (
            "DisaggregatedSet",
            Some(("DisaggregatedSet", "llm-uid")),
            "llm-uid",
        ),
        ("Job", THIS_LWS, "demo-uid"),
    ] {
        let step = step_in(
            cache(parent_kind),
            Kind::PersistentVolumeClaim,
            &claim("1", controller, None),
        );
        assert_eq!(
            step.map(written_owners),
            Some(json!([expected, expected])),
            "{parent_kind} {controller:?}"
        );
    }
    let steps = |cache: &Cache| claims::plan(&observe(default_lws().key(), cache).unwrap());
    let mut child = cache("DisaggregatedSet");
    assert_eq!(steps(&child), []);
    lws_fixtures::put_json(
        &mut child,
        Kind::PersistentVolumeClaim,
        claim("1", THIS_LWS, None),
    );
    assert_requires_current(Kind::DisaggregatedSet, &steps(&child), Reason::ClaimDiffers);
}

#[test]
fn claim_without_an_owner_is_not_deleted_with_the_lws() {
    for (controller, expected) in [(THIS_LWS, true), (None, false)] {
        let claim = decode(claim("1", controller, None));
        let is_deleted = claim_retention::is_deleted_with(&lws_with_claim("1Gi"), &claim);
        assert_eq!(is_deleted, expected);
    }
}
