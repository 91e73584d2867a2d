use lws_api::names::FIELD_MANAGER;
use lws_model::Kind;

use super::*;
use crate::set::{self, MutatedSet};

const KINDS: [Kind; 2] = [Kind::LeaderWorkerSet, Kind::DisaggregatedSet];
const EARLIER: Option<&str> = Some("2026-01-01T11:00:00Z");
const NOON: Option<&str> = Some("2026-01-01T12:00:00Z");
const LATER: Option<&str> = Some("2026-01-01T13:00:00Z");

fn template(image: &str, time: Option<&str>) -> Value {
    let mut template = json!({"spec": {"containers": [{"name": "c", "image": image}]}});
    if let Some(time) = time {
        template["metadata"] = json!({"annotations": {RESTARTED_AT: time}});
    }
    template
}

/// Builds a `leaderWorkerTemplate` with both templates.
fn group(image: &str, time: Option<&str>) -> Value {
    json!({"leaderTemplate": template(image, time), "workerTemplate": template(image, time)})
}

fn with_roles(groups: &[(&str, &Value)]) -> Value {
    let roles: Vec<Value> = groups
        .iter()
        .map(|(name, group)| json!({"name": name, "spec": {"leaderWorkerTemplate": group}}))
        .collect();
    json!({"metadata": {"name": "llm"}, "spec": {"roles": roles}})
}

/// Builds a set with this `leaderWorkerTemplate`, in its spec or in both its roles.
fn manifest(kind: Kind, group: &Value) -> Value {
    if kind == Kind::DisaggregatedSet {
        return with_roles(&[("a", group), ("b", group)]);
    }
    json!({"metadata": {"name": "llm"}, "spec": {"leaderWorkerTemplate": group}})
}

/// Mutates an update, and checks that a reinvocation changes nothing.
fn update(kind: Kind, sent: &Value, stored: &Value) -> MutatedSet {
    let mutate = |new: &Value| set::mutate(kind, new, Some(stored), "client").unwrap();
    let mutated = mutate(sent);
    assert_eq!(mutate(&mutated.object).object, mutated.object);
    mutated
}

fn assert_same_templates(actual: &Value, expected: &Value) {
    let [actual, expected] = [actual, expected].map(|set| templates(set).collect::<Vec<_>>());
    assert_eq!(actual, expected);
}

#[test]
fn omitted_time_stays_and_a_new_one_applies_whether_or_not_the_templates_change() {
    let other_zone = Some("2026-01-01T14:00:00+02:00");
    for (stored, sent, expected) in [
        (None, None, None),
        (None, NOON, NOON),
        (None, Some(""), Some("")),
        (NOON, None, NOON),
        (NOON, Some(""), NOON),
        (NOON, NOON, NOON),
        (NOON, other_zone, NOON),
        (NOON, LATER, LATER),
        // Other values have no order, so each new one is a restart.
        (Some("2"), None, Some("2")),
        (Some("2"), Some("1"), Some("1")),
        (NOON, Some("1"), Some("1")),
    ] {
        for kind in KINDS {
            for image in ["v1", "v2"] {
                let old = manifest(kind, &group("v1", stored));
                let mutated = update(kind, &manifest(kind, &group(image, sent)), &old);
                assert_same_templates(&mutated.object, &manifest(kind, &group(image, expected)));
                assert!(mutated.warnings.is_empty(), "{stored:?} to {sent:?}");
            }
        }
    }
}

#[test]
fn revert_of_a_change_returns_to_the_restarted_revision() {
    let (ds, good) = (Kind::DisaggregatedSet, group("v1", None));
    let mut changes = vec![
        (ds, with_roles(&[("a", &good)])),
        (ds, with_roles(&[("c", &good), ("d", &good)])),
    ];
    for kind in KINDS {
        let without_leader = json!({"workerTemplate": template("v1", None)});
        changes.push((kind, manifest(kind, &without_leader)));
        changes.push((kind, manifest(kind, &group("bad", None))));
    }
    for (kind, change) in changes {
        let restarted = manifest(kind, &group("v1", NOON));
        let changed = update(kind, &change, &restarted).object;
        assert_eq!(templates(&changed).count(), templates(&change).count());
        let reverted = update(kind, &manifest(kind, &good), &changed).object;
        assert_same_templates(&reverted, &restarted);
    }
}

#[test]
fn earlier_time_alone_is_ignored_with_a_warning() {
    for kind in KINDS {
        let stored = manifest(kind, &group("v1", NOON));
        let mutated = update(kind, &manifest(kind, &group("v1", EARLIER)), &stored);
        assert_same_templates(&mutated.object, &stored);
        assert_eq!(mutated.warnings.len(), 1);
    }
    let roles = |time, names: [&str; 2]| {
        let groups = names.map(|name| group(name, time));
        with_roles(&[(names[0], &groups[0]), (names[1], &groups[1])])
    };
    let (stored, reordered) = (roles(NOON, ["a", "b"]), roles(EARLIER, ["b", "a"]));
    let mutated = update(Kind::DisaggregatedSet, &reordered, &stored);
    assert_eq!(mutated.object, roles(NOON, ["b", "a"]));
}

#[test]
fn revert_of_a_change_with_its_own_time_returns_to_the_earlier_revision() {
    let (stamped, bad) = (group("v1", NOON), group("bad", NOON));
    let mut bad_worker = stamped.clone();
    bad_worker["workerTemplate"] = template("bad", NOON);
    let ds = Kind::DisaggregatedSet;
    let mut changes = vec![
        (ds, with_roles(&[("a", &stamped), ("b", &bad)])),
        (
            ds,
            with_roles(&[("a", &stamped), ("b", &stamped), ("c", &bad)]),
        ),
    ];
    for kind in KINDS {
        changes.push((kind, manifest(kind, &bad)));
        changes.push((kind, manifest(kind, &bad_worker)));
    }
    for (kind, change) in changes {
        let good = manifest(kind, &group("v1", EARLIER));
        let changed = update(kind, &change, &good).object;
        let reverted = update(kind, &good, &changed);
        assert_same_templates(&reverted.object, &good);
        assert!(reverted.warnings.is_empty());
    }
}

#[test]
fn earlier_time_is_accepted_only_with_another_change_that_starts_a_rollout() {
    let group_patch = |patch: Value| json!({"spec": {"leaderWorkerTemplate": patch}});
    let metadata =
        |template: &str, metadata: Value| group_patch(json!({template: {"metadata": metadata}}));
    let checksum = json!({"annotations": {"checksum/config": "2"}});
    let subdomains = |policy: &str| json!({"spec": {"networkConfig": {"subdomainPolicy": policy}}});
    let exclusive = json!({"type": "ExclusiveTopology", "topology": "rack"});
    // The columns are the other change, to a LeaderWorkerSet or one role, and the resulting time.
    for (change, expected) in [
        (metadata("workerTemplate", checksum.clone()), EARLIER),
        (metadata("leaderTemplate", checksum), EARLIER),
        (
            metadata("workerTemplate", json!({"labels": {"version": "2"}})),
            EARLIER,
        ),
        (group_patch(json!({"size": 4})), EARLIER),
        (group_patch(json!({"leaderTemplate": null})), EARLIER),
        (subdomains("UniquePerReplica"), EARLIER),
        (json!({"spec": {"placementPolicy": exclusive}}), EARLIER),
        (json!({"spec": {"replicas": 4}}), NOON),
        (json!({"spec": {"failurePolicy": {}}}), NOON),
        (group_patch(json!({"maxGroupRestarts": 1})), NOON),
        (
            group_patch(json!({"restartPolicy": "RecreateGroupOnPodRestart"})),
            NOON,
        ),
        (metadata("workerTemplate", json!({"labels": {}})), NOON),
        (subdomains("Shared"), NOON),
    ] {
        for (kind, owner) in KINDS.into_iter().zip(["", "/spec/roles/1"]) {
            let mut stored = manifest(kind, &group("v1", NOON));
            json_patch::merge(stored.pointer_mut(owner).unwrap(), &change);
            let mutated = update(kind, &manifest(kind, &group("v1", EARLIER)), &stored);
            let expected = manifest(kind, &group("v1", expected));
            let [actual, expected] =
                [&mutated.object, &expected].map(|set| Vec::from_iter(templates(set).map(time)));
            assert_eq!(actual, expected, "{kind:?} {change}");
        }
    }
}

#[test]
fn earlier_time_is_accepted_with_a_change_to_the_metadata_of_a_role() {
    let kind = Kind::DisaggregatedSet;
    for (metadata, expected) in [
        (json!({"annotations": {"checksum/config": "2"}}), EARLIER),
        (json!({"labels": {"version": "2"}}), EARLIER),
        (json!({"labels": {}}), NOON),
    ] {
        let mut stored = manifest(kind, &group("v1", NOON));
        stored["spec"]["roles"][0]["metadata"] = metadata;
        let mutated = update(kind, &manifest(kind, &group("v1", EARLIER)), &stored);
        assert_same_templates(&mutated.object, &manifest(kind, &group("v1", expected)));
    }
}

#[test]
fn each_role_keeps_its_own_time() {
    let [none, noon, later] = [None, NOON, LATER].map(|time| group("v1", time));
    let stored = with_roles(&[("a", &noon), ("b", &none), ("c", &later)]);
    let sent = with_roles(&[("c", &none), ("new", &none), ("a", &none), ("b", &none)]);
    assert_eq!(
        update(Kind::DisaggregatedSet, &sent, &stored).object,
        with_roles(&[("c", &later), ("new", &none), ("a", &noon), ("b", &none)])
    );
}

#[test]
fn leader_template_with_nothing_but_the_time_is_removed() {
    for kind in KINDS {
        let stored = manifest(kind, &group("v1", NOON));
        let mut sent = group("v1", NOON);
        json_patch::merge(&mut sent, &json!({"leaderTemplate": {"spec": null}}));
        let expected = json!({"workerTemplate": template("v1", NOON)});
        let mutated = update(kind, &manifest(kind, &sent), &stored);
        assert_same_templates(&mutated.object, &manifest(kind, &expected));
    }
}

#[test]
fn only_the_undo_of_the_stored_version_sets_the_time_back() {
    for kind in KINDS {
        let mut stored = manifest(kind, &group("v1", NOON));
        stored["metadata"]["resourceVersion"] = json!("7");
        for time in [None, EARLIER] {
            for (version, expected) in [("7", time), ("6", NOON)] {
                let mut undo = manifest(kind, &group("v1", time));
                undo["metadata"]["annotations"] = json!({UNDONE_VERSION: version});
                let undone = update(kind, &undo, &stored).object;
                assert_same_templates(&undone, &manifest(kind, &group("v1", expected)));

                let applied = update(kind, &manifest(kind, &group("v2", None)), &undone);
                assert_same_templates(&applied.object, &manifest(kind, &group("v2", expected)));
            }
        }
    }
}

#[test]
fn controller_creates_a_child_and_keeps_its_templates_as_they_are() {
    let kind = Kind::LeaderWorkerSet;
    let mut mixed = group("v1", NOON);
    mixed["leaderTemplate"] = template("v1", None);
    let child = manifest(kind, &mixed);
    for stored in [None, Some(&child)] {
        let mutated = set::mutate(kind, &child, stored, FIELD_MANAGER).unwrap();
        assert_same_templates(&mutated.object, &child);
    }
}

#[test]
fn next_restart_is_later_than_the_last_one() {
    let now: Timestamp = "2026-01-01T12:00:00Z".parse().unwrap();
    for (stored, expected) in [
        (None, "2026-01-01T12:00:00Z"),
        (EARLIER, "2026-01-01T12:00:00Z"),
        (NOON, "2026-01-01T12:00:01Z"),
        (LATER, "2026-01-01T13:00:01Z"),
    ] {
        for kind in KINDS {
            let set = manifest(kind, &group("v1", stored));
            assert_eq!(next(&set, now).to_string(), expected);
        }
    }
}
