//! Lookup and comparison of the ControllerRevisions of a LeaderWorkerSet (LWS).

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::annotation;
use lws_fixtures::{controller_revision, decode, default_lws, demo_with};
use serde_json::json;

use super::*;
use crate::tests::fixture::key_of;

fn stored(key: &str, number: i64, owner: Option<&str>, data: &Value) -> Arc<Revision> {
    let revision = controller_revision(&format!("demo-{key}-{number}"), number)
        .uid(&format!("uid-{key}-{number}"))
        .of_lws("demo")
        .revision(key)
        .patch(json!({"data": data}));
    match owner {
        Some(uid) => revision
            .controlled_by("LeaderWorkerSet", "demo", uid)
            .shared(),
        None => revision.shared(),
    }
}

fn owned(key: &str, number: i64, spec: &LeaderWorkerSetSpec) -> Arc<Revision> {
    stored(key, number, Some("demo-uid"), &revision_data(spec))
}

/// Returns the current revision, assuming that the leader template matches the live spec.
fn current(live: &Lws, revisions: &[Arc<Revision>], workload_key: Option<&str>) -> CurrentRevision {
    super::current(live, revisions, workload_key, None, || true)
}

impl CurrentRevision {
    fn created(&self) -> Option<&NewRevision> {
        match &self.object {
            RevisionObject::New(new) => Some(new),
            RevisionObject::Existing(_) => None,
        }
    }
}

fn is_changed(stored_data: &Value, live: &Lws) -> bool {
    current(
        live,
        &[stored("key", 1, Some("demo-uid"), stored_data)],
        Some("key"),
    )
    .template_changed
}

#[test]
fn orphaned_stateful_set_revisions_are_ignored() {
    let live = default_lws();
    let owned_revision = owned("key", 1, &live.spec);
    let of_sts = stored("key", 2, None, &json!({"spec": {"template": {"spec": {}}}}));
    let found = current(&live, &[owned_revision.clone(), of_sts], Some("key"));
    assert!(!found.template_changed);
    assert_eq!(found.object, RevisionObject::Existing(owned_revision));
}

#[test]
fn only_semantic_differences_change_the_template() {
    let live = default_lws();
    let data = revision_data(&live.spec);
    let other = demo_with(json!({"spec": {"leaderWorkerTemplate": {"size": 9}}}));
    assert!(!current(&live, &[owned("other", 1, &other.spec)], None).template_changed);
    assert!(!is_changed(&data, &live));

    let mut with_timestamp = data.clone();
    with_timestamp["spec"]["leaderWorkerTemplate"]["workerTemplate"]["metadata"]["creationTimestamp"] =
        Value::Null;
    with_timestamp["spec"]["leaderWorkerTemplate"]["leaderTemplate"]["metadata"] =
        json!({"creationTimestamp": null});
    assert!(!is_changed(&with_timestamp, &live));

    let mut other_name = data.clone();
    other_name["spec"]["leaderWorkerTemplate"]["workerTemplate"]["spec"]["containers"][0]["name"] =
        json!("b");
    assert!(is_changed(&other_name, &live));

    let shared = demo_with(json!({"spec": {"networkConfig": {"subdomainPolicy": "Shared"}}}));
    assert!(!is_changed(&data, &shared));
    let unique =
        demo_with(json!({"spec": {"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}}));
    assert!(is_changed(&data, &unique));

    let limits = json!({"maxGroupRestarts": 3, "restartBackoff": {"baseSeconds": 1}});
    let limited = demo_with(json!({"spec": {"leaderWorkerTemplate": limits}}));
    assert!(!is_changed(&data, &limited));
    assert_eq!(key_of(&limited), key_of(&live));

    let mut with_backoff = data.clone();
    with_backoff["spec"]["leaderWorkerTemplate"]["restartBackoff"] = json!({"baseSeconds": 99});
    assert!(!is_changed(&with_backoff, &live));
}

/// `golden.json` holds specs and the revisions that kubernetes-sigs/lws stores for them.
#[test]
fn upstream_revisions_match_their_spec() {
    let golden: Vec<Value> = serde_json::from_str(include_str!("golden.json")).unwrap();
    assert_eq!(golden.len(), 4);
    for item in golden {
        let live = decode::<Lws>(
            json!({"metadata": {"name": "demo", "uid": "demo-uid"}, "spec": item["spec"]}),
        );
        assert!(!is_changed(&item["revision"], &live), "{}", item["name"]);
        let mut other = item["spec"].clone();
        other["leaderWorkerTemplate"]["workerTemplate"]["spec"]["containers"][0]["image"] =
            json!("nginx:1.28");
        let other =
            decode::<Lws>(json!({"metadata": {"name": "demo", "uid": "demo-uid"}, "spec": other}));
        assert!(is_changed(&item["revision"], &other), "{}", item["name"]);
    }
}

#[test]
fn undecodable_revision_counts_as_changed() {
    let live = default_lws();
    for data in [
        json!(null),
        json!("x"),
        json!({"spec": {}}),
        json!({"spec": {"leaderWorkerTemplate": 7}}),
        json!({"spec": {"leaderWorkerTemplate": {"size": "x"}}}),
    ] {
        assert!(is_changed(&data, &live), "{data}");
    }
}

#[test]
fn restore_keeps_the_current_values_of_fields_outside_the_revision() {
    let old = demo_with(json!({"spec": {
        "replicas": 7,
        "networkConfig": {"subdomainPolicy": "UniquePerReplica"},
        "leaderWorkerTemplate": {"size": 2, "leaderTemplate": null},
    }}));
    let mut data = revision_data(&old.spec);
    data["spec"]["leaderWorkerTemplate"]["maxGroupRestarts"] = json!(1);
    let live = demo_with(
        json!({"spec": {"startupPolicy": "LeaderReady", "leaderWorkerTemplate": {"maxGroupRestarts": 5, "size": 4}}}),
    );
    let restored = restore(&live, &stored("key", 1, Some("demo-uid"), &data)).unwrap();
    assert_eq!(
        (restored.replicas, restored.startup_policy),
        (live.spec.replicas, live.spec.startup_policy)
    );
    assert_eq!(restored.network_config, old.spec.network_config);
    assert_eq!(restored.size(), 2);
    assert_eq!(restored.leader_worker_template.max_group_restarts, Some(5));
    assert_eq!(restored.leader_worker_template.leader_template, None);
}

#[test]
fn restore_requires_only_the_template() {
    let live =
        demo_with(json!({"spec": {"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}}));
    let mut data = revision_data(&live.spec);
    data["spec"]
        .as_object_mut()
        .unwrap()
        .remove("networkConfig");
    let restored = restore(&live, &stored("key", 1, Some("demo-uid"), &data)).unwrap();
    assert_eq!(restored.network_config, live.spec.network_config);
    let error = restore(&live, &stored("key", 1, Some("demo-uid"), &json!({}))).unwrap_err();
    assert_eq!(error.to_string(), "revision demo-key-1 stores no template");
}

#[test]
fn first_revision_has_number_one() {
    let live = default_lws();
    for workload_key in [None, Some("")] {
        let current = current(&live, &[], workload_key);
        let created = current.created().unwrap();
        assert_eq!(current.key, key_of(&live));
        assert_eq!(created.name, format!("demo-{}-1", current.key));
        assert_eq!(
            (created.number, created.reason),
            (1, RevisionReason::NewLws)
        );
        assert!(!current.template_changed);
    }
}

#[test]
fn missing_revision_is_recreated_under_the_same_key() {
    let live = default_lws();
    let current = current(&live, &[owned("other", 4, &live.spec)], Some("gone"));
    let created = current.created().unwrap().clone();
    assert_eq!(current.key, "gone");
    assert!(!current.template_changed);
    assert_eq!(created.name, format!("demo-{}-5", key_of(&live)));
    assert_eq!(created.number, 5);
    assert_eq!(created.reason, RevisionReason::Missing);
}

#[test]
fn missing_revision_with_a_different_template_starts_a_rollout() {
    let live = default_lws();
    let with_key = |key| super::current(&live, &[], Some(key), None, || false);
    let changed = with_key("unknown");
    assert_eq!(
        (changed.key.clone(), changed.template_changed),
        (key_of(&live), true)
    );
    assert_eq!(changed.created().unwrap().reason, RevisionReason::Changed);
    let key = key_of(&live);
    let same = with_key(&key);
    assert_eq!(
        (same.template_changed, same.created().unwrap().reason),
        (false, RevisionReason::Missing)
    );
}

#[test]
fn lookup_returns_the_newest_revision_that_is_not_foreign() {
    let spec = default_lws().spec;
    let data = revision_data(&spec);
    let list = [
        owned("a", 1, &spec),
        owned("a", 3, &spec),
        owned("a", 2, &spec),
        stored("b", 9, Some("predecessor"), &data),
        stored("c", 1, None, &data),
    ];
    let lws_uid = Uid::from("demo-uid");
    for (key, number) in [("a", Some(3)), ("b", None), ("c", Some(1)), ("", None)] {
        let found = by_key(&list, &lws_uid, key);
        assert_eq!(found.map(|revision| revision.number), number, "{key}");
    }
    let [first, second, third, ..] = &list;
    let names = [first, second, third].map(|revision| revision.meta.key.name.as_ref());
    let warning = format!("several revisions have key a: {}", names.join(", "));
    assert_eq!(ambiguous_keys(&list, &lws_uid), [warning]);
    assert_eq!(eligible(&list, &lws_uid).count(), 4);
}

#[test]
fn changed_template_gets_the_next_number() {
    let old = demo_with(json!({"spec": {"leaderWorkerTemplate": {"size": 2}}}));
    let live = default_lws();
    let current = current(&live, &[owned("old", 7, &old.spec)], Some("old"));
    let created = current.created().unwrap().clone();
    assert!(current.template_changed);
    assert_eq!(
        (current.key.clone(), created.number, created.reason),
        (key_of(&live), 8, RevisionReason::Changed)
    );
    assert_eq!(created.data, revision_data(&live.spec));
}

#[test]
fn rollback_reuses_the_earlier_revision() {
    let first = default_lws();
    let second = demo_with(json!({"spec": {"leaderWorkerTemplate": {"size": 2}}}));
    let list = [
        owned(&key_of(&first), 1, &first.spec),
        owned("second", 2, &second.spec),
    ];
    let rollback = current(&first, &list, Some("second"));
    assert_eq!(rollback.key, key_of(&first));
    assert!(rollback.template_changed);
    assert_eq!(rollback.object, RevisionObject::Existing(list[0].clone()));
}

#[test]
fn orphaned_revision_is_reused_while_the_leader_workload_is_missing() {
    let live = default_lws();
    let orphan = stored(&key_of(&live), 1, None, &revision_data(&live.spec));
    let current = current(&live, std::slice::from_ref(&orphan), None);
    assert_eq!(current.object, RevisionObject::Existing(orphan));
}

#[test]
fn revision_that_differs_or_will_not_be_adopted_is_not_reused() {
    let live = default_lws();
    let key = key_of(&live);
    let other =
        revision_data(&demo_with(json!({"spec": {"leaderWorkerTemplate": {"size": 2}}})).spec);
    let mut misnamed = stored(&key, 1, None, &revision_data(&live.spec));
    Arc::make_mut(&mut misnamed).meta.key.name = "unrelated".into();
    for unusable in [misnamed, stored(&key, 1, Some("demo-uid"), &other)] {
        let current = current(&live, &[unusable], None);
        assert_eq!(current.created().map(|new| new.number), Some(2));
    }
}

#[test]
fn revision_numbers_do_not_overflow() {
    let live = default_lws();
    let current = current(&live, &[owned("x", i64::MAX, &live.spec)], None);
    assert_eq!(current.created().map(|new| new.number), Some(i64::MAX));
}

#[test]
fn revision_without_recorded_placement_is_compared_by_its_leaders() {
    let key = annotation::EXCLUSIVE_TOPOLOGY;
    // The annotation in the user's pod template, on the running leaders, and on the LWS.
    for (in_template, running, desired, is_changed) in [
        ("", "rack", "rack", false),
        ("", "", "", false),
        ("rack", "rack", "", false),
        ("rack", "rack", "rack", false),
        ("", "rack", "zone", true),
        ("", "rack", "", true),
        ("", "", "rack", true),
    ] {
        let spec = json!({"leaderWorkerTemplate": {"leaderTemplate": {"metadata": {"annotations": {key: in_template}}}}});
        let old = [owned("old", 1, &demo_with(json!({"spec": spec})).spec)];
        let live = demo_with(json!({"metadata": {"annotations": {key: desired}}, "spec": spec}));
        let leader = CompactMap::all(Some(&[(key.to_owned(), running.to_owned())].into()));
        let found = super::current(&live, &old, Some("old"), Some(&leader), || true);
        let case = (in_template, running, desired);
        assert_eq!(found.template_changed, is_changed, "{case:?}");
    }
}

#[test]
fn placement_field_and_annotation_give_the_same_revision() {
    let field = |policy: Value| demo_with(json!({"spec": {"placementPolicy": policy}}));
    let exclusive = |key: &str| field(json!({"type": "ExclusiveTopology", "topology": key}));
    let annotated =
        demo_with(json!({"metadata": {"annotations": {annotation::EXCLUSIVE_TOPOLOGY: "rack"}}}));
    assert_eq!(key_of(&exclusive("rack")), key_of(&annotated));
    assert_ne!(key_of(&exclusive("zone")), key_of(&annotated));
    assert_eq!(
        key_of(&field(json!({"type": "None"}))),
        key_of(&default_lws())
    );
    let old = restore(&exclusive("zone"), &owned("old", 1, &annotated.spec)).unwrap();
    assert_eq!(old.group_topology(), Some("rack"));
}
