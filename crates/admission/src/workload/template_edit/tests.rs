use lws_api::names::{FIELD_MANAGER, PATCH_FIELD_MANAGER};

use super::*;

const OTHER: &str = "Reloader";

fn merged(mut object: Value, patch: &Value) -> Value {
    json_patch::merge(&mut object, patch);
    object
}

fn owned_by(kind: &str) -> Value {
    json!({"metadata": {"ownerReferences": [{"kind": kind, "name": "llm-0", "controller": true}]}})
}

fn template(image: &str) -> Value {
    json!({"spec": {"containers": [{"name": "c", "image": image}]}})
}

fn deployment(owner: &str) -> Value {
    let object = json!({
        "metadata": {"labels": {label::REVISION: "a"}, "annotations": {annotation::REPLICAS: "3"}},
        "spec": {"replicas": 3, "template": template("v1")},
    });
    merged(object, &owned_by(owner))
}

fn strategy(strategy: Value) -> Value {
    json!({"spec": {"updateStrategy": strategy}})
}

fn stateful_set(owner: &str) -> Value {
    let rolling = json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 0}});
    merged(deployment(owner), &strategy(rolling))
}

fn partition_at(partition: i64) -> Value {
    strategy(json!({"type": "RollingUpdate", "rollingUpdate": {"partition": partition}}))
}

fn max_unavailable(limit: Value) -> Value {
    let rolling = json!({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": limit}});
    json!({"spec": {"strategy": rolling}})
}

fn recreate() -> Value {
    json!({"spec": {"strategy": {"type": "Recreate", "rollingUpdate": null}}})
}

fn leader_deployment() -> Value {
    merged(deployment("LeaderWorkerSet"), &max_unavailable(json!(1)))
}

fn with_new_revision(workload: &Value) -> Value {
    let labels = json!({"metadata": {"labels": {label::REVISION: "b"}}});
    merged(edited(workload), &labels)
}

fn edited(workload: &Value) -> Value {
    let edit = json!({"spec": {"template": template("v2")}});
    merged(workload.clone(), &edit)
}

fn update<'a>(new: &'a Value, old: &'a Value, field_manager: &'a str) -> ObjectUpdate<'a> {
    ObjectUpdate {
        new,
        old,
        field_manager,
    }
}

/// Runs mutation and then validation, and returns the object that would be stored.
fn admit(mut new: Value, old: &Value, field_manager: &str) -> Result<Value, String> {
    let patch = update(&new, old, field_manager).mutate_workload();
    json_patch::patch(&mut new, &patch.unwrap_or_default()).unwrap();
    update(&new, old, field_manager).validate_workload()?;
    Ok(new)
}

#[test]
fn any_template_edit_of_a_worker_stateful_set_is_denied() {
    let old = stateful_set("Pod");
    for edit in [
        json!({"metadata": {"annotations": {annotation::RESTARTED_AT: "now"}}}),
        json!({"metadata": {"labels": {"a": "b"}}}),
        template("v2"),
    ] {
        let new = merged(old.clone(), &json!({"spec": {"template": edit}}));
        let denial = admit(new, &old, OTHER).unwrap_err();
        assert!(denial.contains("delete pod llm-0 "), "{denial}");
    }
    let labeled = merged(old.clone(), &json!({"metadata": {"labels": {"a": "b"}}}));
    let terminating = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
    for allowed in [labeled, merged(edited(&old), &terminating)] {
        assert_eq!(admit(allowed.clone(), &old, OTHER), Ok(allowed));
    }
}

#[test]
fn edit_by_another_client_raises_the_partition() {
    let old = stateful_set("LeaderWorkerSet");
    let on_delete = strategy(json!({"type": "OnDelete", "rollingUpdate": null}));
    let new_revision = json!({"metadata": {"labels": {label::REVISION: "b"}}});
    for (change, partition) in [
        (json!({}), Some(3)),
        (new_revision, Some(3)),
        (strategy(json!({"rollingUpdate": null})), Some(3)),
        (
            strategy(json!({"rollingUpdate": {"partition": 5}})),
            Some(5),
        ),
        (on_delete, None),
        (json!({"spec": {"template": template("v1")}}), Some(0)),
        (owned_by("Other"), Some(3)),
    ] {
        let stored = admit(merged(edited(&old), &change), &old, OTHER).unwrap();
        let found = raw(&stored, ROLLING_UPDATE)["partition"].as_i64();
        assert_eq!(found, partition, "{change}");
    }
}

#[test]
fn template_change_that_escaped_mutation_is_denied_if_it_exposes_leaders() {
    for field_manager in [OTHER, FIELD_MANAGER] {
        for (old, is_denied) in [
            (stateful_set("LeaderWorkerSet"), true),
            (deployment("LeaderWorkerSet"), false),
        ] {
            let verdict = update(&edited(&old), &old, field_manager).validate_workload();
            assert_eq!(verdict.is_err(), is_denied, "{field_manager} {old}");
        }
    }
}

#[test]
fn controller_changes_a_template_only_if_it_intends_to() {
    let new_revision = json!({"metadata": {"labels": {label::REVISION: "b"}}});
    let restored = json!({"metadata": {"annotations": {annotation::TEMPLATE_RESTORED: "1/2"}}});
    let leaders = deployment("LeaderWorkerSet");
    let partitioned = merged(stateful_set("LeaderWorkerSet"), &partition_at(3));
    for (old, change, image) in [
        (stateful_set("LeaderWorkerSet"), json!({}), "v1"),
        (stateful_set("Pod"), json!({}), "v1"),
        (leaders.clone(), json!({}), "v1"),
        (merged(leaders.clone(), &restored), json!({}), "v1"),
        (partitioned, new_revision, "v2"),
        (leaders, restored, "v2"),
    ] {
        for field_manager in [FIELD_MANAGER, PATCH_FIELD_MANAGER] {
            let stored = admit(merged(edited(&old), &change), &old, field_manager).unwrap();
            assert_eq!(raw(&stored, TEMPLATE), &template(image), "{old} {change}");
            assert_eq!(raw(&stored, ROLLING_UPDATE), raw(&old, ROLLING_UPDATE));
        }
    }
}

#[test]
fn only_the_controller_may_edit_workers_under_on_delete() {
    let on_delete = strategy(json!({"type": "OnDelete", "rollingUpdate": null}));
    for (owner, field_manager, image) in [
        ("Pod", PATCH_FIELD_MANAGER, Some("v2")),
        ("Pod", OTHER, None),
        ("LeaderWorkerSet", PATCH_FIELD_MANAGER, Some("v1")),
    ] {
        let old = stateful_set(owner);
        let stored = admit(merged(edited(&old), &on_delete), &old, field_manager).ok();
        let found = stored.map(|stored| raw(&stored, TEMPLATE).clone());
        assert_eq!(found, image.map(template), "{owner} {field_manager}");
    }
}

#[test]
fn another_client_cannot_change_the_strategy_of_a_leader_deployment() {
    let old = leader_deployment();
    let orphaned = merged(old.clone(), &json!({"metadata": {"ownerReferences": null}}));
    for change in [max_unavailable(json!("100%")), recreate()] {
        for rest in [old.clone(), edited(&old), edited(&orphaned)] {
            let new = merged(rest.clone(), &change);
            assert_eq!(admit(new, &old, OTHER), Ok(rest), "{change}");
        }
        let escaped = merged(edited(&old), &change);
        let denial = update(&escaped, &old, OTHER).validate_workload();
        assert!(denial.unwrap_err().contains("spec.strategy"), "{change}");
        let foreign = merged(old.clone(), &owned_by("Other"));
        let new = merged(edited(&foreign), &change);
        assert_eq!(admit(new.clone(), &foreign, OTHER), Ok(new));
    }
}

#[test]
fn template_is_never_stored_with_the_recreate_strategy() {
    let rolling = leader_deployment();
    let forced = merged(rolling.clone(), &recreate());
    let empty = merged(forced.clone(), &json!({"spec": {"replicas": 0}}));
    for (old, new, field_manager, is_denied) in [
        (&rolling, with_new_revision(&forced), FIELD_MANAGER, true),
        (&forced, with_new_revision(&forced), FIELD_MANAGER, true),
        (&forced, edited(&forced), OTHER, true),
        (&forced, edited(&rolling), OTHER, true),
        (&forced, rolling.clone(), OTHER, false),
        (&forced, with_new_revision(&rolling), FIELD_MANAGER, false),
        (&empty, with_new_revision(&forced), FIELD_MANAGER, false),
    ] {
        let expected = if is_denied { None } else { Some(new.clone()) };
        assert_eq!(admit(new, old, field_manager).ok(), expected, "{old}");
    }
}

#[test]
fn controller_scales_and_sets_limits_but_never_switches_to_recreate() {
    let old = leader_deployment();
    let scaled = merged(old.clone(), &json!({"spec": {"replicas": 8}}));
    let loosened = merged(scaled.clone(), &max_unavailable(json!(5)));
    for (new, stored) in [
        (merged(scaled.clone(), &recreate()), &scaled),
        (merged(edited(&scaled), &recreate()), &scaled),
        (loosened.clone(), &loosened),
        (with_new_revision(&loosened), &with_new_revision(&loosened)),
    ] {
        assert_eq!(admit(new, &old, FIELD_MANAGER).as_ref(), Ok(stored));
    }
}

#[test]
fn only_the_controller_lowers_the_partition() {
    let on_delete = strategy(json!({"type": "OnDelete", "rollingUpdate": null}));
    let dropped = strategy(json!({"rollingUpdate": null}));
    for (before, change, field_manager, is_undone) in [
        (partition_at(2), partition_at(0), OTHER, true),
        (partition_at(2), dropped, OTHER, true),
        (on_delete.clone(), partition_at(0), OTHER, true),
        (partition_at(2), partition_at(3), OTHER, false),
        (partition_at(2), on_delete.clone(), OTHER, false),
        (partition_at(2), partition_at(0), FIELD_MANAGER, false),
        (on_delete, partition_at(0), FIELD_MANAGER, false),
    ] {
        let old = merged(stateful_set("LeaderWorkerSet"), &before);
        let new = merged(old.clone(), &change);
        let expected = if is_undone { old.clone() } else { new.clone() };
        assert_eq!(admit(new, &old, field_manager), Ok(expected), "{change}");
    }
}

#[test]
fn only_on_delete_is_safer_than_a_partition() {
    let old = stateful_set("LeaderWorkerSet");
    for (kind, is_kept) in [("OnDelete", true), ("Recreate", false), ("Future", false)] {
        let new = merged(
            old.clone(),
            &strategy(json!({"type": kind, "rollingUpdate": null})),
        );
        for client in [OTHER, FIELD_MANAGER] {
            let expected = if is_kept { &new } else { &old };
            assert_eq!(
                admit(new.clone(), &old, client).as_ref(),
                Ok(expected),
                "{kind}"
            );
        }
        assert_eq!(admit(edited(&new), &old, OTHER).is_ok(), is_kept, "{kind}");
    }
}

#[test]
fn new_revision_is_denied_if_it_exposes_a_desired_leader() {
    let old = stateful_set("LeaderWorkerSet");
    let on_delete = strategy(json!({"type": "OnDelete", "rollingUpdate": null}));
    for (desired, change, is_denied) in [
        ("3", partition_at(3), false),
        ("2", partition_at(2), false),
        ("5", partition_at(3), false),
        ("0", partition_at(0), false),
        ("3", on_delete, false),
        ("3", partition_at(2), true),
        ("3", strategy(json!({"rollingUpdate": null})), true),
    ] {
        let scaled = json!({"metadata": {"annotations": {annotation::REPLICAS: desired}}});
        let new = merged(merged(with_new_revision(&old), &scaled), &change);
        let verdict = admit(new, &old, FIELD_MANAGER);
        assert_eq!(verdict.is_err(), is_denied, "{desired} {change}");
    }
    let unlabeled = merged(old.clone(), &json!({"metadata": {"labels": null}}));
    let new = with_new_revision(&old);
    assert_eq!(admit(new.clone(), &unlabeled, FIELD_MANAGER), Ok(new));
}

#[test]
fn removing_the_owner_does_not_exempt_an_edit_of_workers() {
    let old = stateful_set("Pod");
    let orphaned = json!({"metadata": {"ownerReferences": null}});
    let new = merged(edited(&old), &orphaned);
    assert!(admit(new.clone(), &old, OTHER).is_err());
    assert_eq!(update(&new, &old, "").validate_workload(), Ok(()));
}

#[test]
fn only_the_controller_removes_the_group_readiness_gate() {
    let pod = json!({"spec": {"readinessGates": [{"conditionType": GROUP_READY}]}});
    let ungated = leader_deployment();
    let old = merged(ungated.clone(), &json!({"spec": {"template": pod}}));
    let denial = admit(ungated.clone(), &old, OTHER).unwrap_err();
    assert!(denial.contains("readiness gate"), "{denial}");
    for (new, field_manager) in [
        (edited(&old), OTHER),
        (with_new_revision(&ungated), FIELD_MANAGER),
    ] {
        assert_eq!(admit(new.clone(), &old, field_manager), Ok(new));
    }
}

fn lws(templates: Value) -> Value {
    let object = json!({"spec": {"replicas": 3, "leaderWorkerTemplate": templates}});
    merged(object, &owned_by("DisaggregatedSet"))
}

#[test]
fn controller_never_changes_the_templates_of_a_set() {
    let ds = |image| json!({"spec": {"roles": [lws(json!({"workerTemplate": template(image)}))]}});
    let both = json!({"workerTemplate": template("v2"), "leaderTemplate": template("v2")});
    for (old, new) in [
        (lws(json!({"workerTemplate": template("v1")})), lws(both)),
        (ds("v1"), ds("v2")),
    ] {
        for (field_manager, expected) in [(FIELD_MANAGER, &old), (OTHER, &new)] {
            let mut stored = new.clone();
            let patch = update(&new, &old, field_manager).mutate_set();
            json_patch::patch(&mut stored, &patch).unwrap();
            assert_eq!(&stored, expected);
        }
    }
}

#[test]
fn garbage_collector_keeps_the_template_of_a_child_that_it_orphans() {
    let orphaned = |object| merged(object, &json!({"metadata": {"ownerReferences": null}}));
    for (old, field_manager, image) in [
        (stateful_set("LeaderWorkerSet"), "", "v1"),
        (deployment("LeaderWorkerSet"), "", "v1"),
        (stateful_set("Pod"), "", "v1"),
        (deployment("LeaderWorkerSet"), OTHER, "v2"),
        (deployment("Other"), "", "v2"),
    ] {
        let stored = admit(orphaned(edited(&old)), &old, field_manager).unwrap();
        assert_eq!(raw(&stored, TEMPLATE), &template(image), "{old}");
    }
    let [old, edit] = ["v1", "v2"].map(|image| lws(json!({"workerTemplate": template(image)})));
    for (new, expected) in [(orphaned(edit.clone()), &old), (edit.clone(), &edit)] {
        let mut stored = new.clone();
        json_patch::patch(&mut stored, &update(&new, &old, "").mutate_set()).unwrap();
        assert_eq!(stored["spec"], expected["spec"]);
    }
}

#[test]
fn child_is_not_restarted_if_its_limits_miss_a_limit_of_its_set() {
    let (full_size, sub_roles) = (
        ds_annotation::INITIAL_REPLICAS,
        ds_annotation::SUBROLE_REPLICAS,
    );
    for (groups, annotations, denial) in [
        (3, json!({full_size: "3"}), None),
        (3, json!({}), None),
        (
            3,
            json!({full_size: "3", sub_roles: "{}"}),
            Some("sub-roles"),
        ),
        (2, json!({full_size: "3"}), Some("rollout in progress")),
        (0, json!({full_size: "3", sub_roles: "{}"}), None),
    ] {
        let annotations = merged(
            annotations,
            &json!({annotation::REPLICAS: groups.to_string()}),
        );
        let child = json!({
            "metadata": {"labels": {ds_label::NAME: "pd"}, "annotations": annotations},
            "spec": {"replicas": groups},
        });
        let with = |template| merged(lws(json!({"workerTemplate": template})), &child);
        let (old, new) = (with(template("v1")), with(template("v2")));
        let size = json!({"spec": {"leaderWorkerTemplate": {"size": 4}}});
        let mut verdicts = vec![
            update(&new, &old, OTHER).validate_lws(),
            update(&merged(old.clone(), &size), &old, OTHER).validate_lws(),
        ];
        for workload in [stateful_set, deployment] {
            let old = merged(workload("LeaderWorkerSet"), &child);
            verdicts.push(admit(edited(&old), &old, OTHER).map(drop));
        }
        for verdict in verdicts {
            match denial {
                Some(limits) => assert!(verdict.unwrap_err().contains(limits), "{child}"),
                None => assert_eq!(verdict, Ok(()), "{child}"),
            }
        }
        let equivalent = json!({"spec": {"hostNetwork": false}});
        let equivalent = with(merged(template("v1"), &equivalent));
        assert_eq!(update(&equivalent, &old, OTHER).validate_lws(), Ok(()));
        assert_eq!(update(&new, &old, FIELD_MANAGER).validate_lws(), Ok(()));
    }
}

#[test]
fn only_the_controller_writes_the_replacements() {
    let with = |workload: &Value, value: Option<&str>| {
        let annotations = json!({annotation::REPLACEMENTS: value});
        let patch = json!({"metadata": {"annotations": annotations}});
        merged(workload.clone(), &patch)
    };
    let labels = json!({"metadata": {"labels": {label::NAME: "llm"}}});
    for unlabeled in [stateful_set("LeaderWorkerSet"), leader_deployment()] {
        let managed = merged(unlabeled.clone(), &labels);
        for (old, stored, field_manager, expected) in [
            (&managed, Some("stored"), FIELD_MANAGER, Some("submitted")),
            (&managed, Some("stored"), OTHER, Some("stored")),
            (&managed, None, OTHER, None),
            (&unlabeled, Some("submitted"), OTHER, None),
        ] {
            let new = with(&managed, Some("submitted"));
            let admitted = admit(new, &with(old, stored), field_manager);
            assert_eq!(admitted, Ok(with(&managed, expected)), "{stored:?}");
        }
    }
}
