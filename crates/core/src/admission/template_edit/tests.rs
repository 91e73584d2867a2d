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
        (owned_by("Other"), Some(0)),
    ] {
        let stored = admit(merged(edited(&old), &change), &old, OTHER).unwrap();
        let found = raw(&stored, ROLLING_UPDATE)["partition"].as_i64();
        assert_eq!(found, partition, "{change}");
    }
}

#[test]
fn template_change_that_escaped_mutation_is_denied_if_it_releases_leaders() {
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
    for (old, change, image) in [
        (stateful_set("LeaderWorkerSet"), json!({}), "v1"),
        (stateful_set("Pod"), json!({}), "v1"),
        (leaders.clone(), json!({}), "v1"),
        (merged(leaders.clone(), &restored), json!({}), "v1"),
        (stateful_set("LeaderWorkerSet"), new_revision, "v2"),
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
fn child_is_not_restarted_if_its_limits_miss_a_budget_of_its_set() {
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
                Some(budget) => assert!(verdict.unwrap_err().contains(budget), "{child}"),
                None => assert_eq!(verdict, Ok(()), "{child}"),
            }
        }
        let equivalent = json!({"spec": {"hostNetwork": false}});
        let equivalent = with(merged(template("v1"), &equivalent));
        assert_eq!(update(&equivalent, &old, OTHER).validate_lws(), Ok(()));
        assert_eq!(update(&new, &old, FIELD_MANAGER).validate_lws(), Ok(()));
    }
}
