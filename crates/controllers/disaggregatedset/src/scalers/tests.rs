use lws_api::names::ds_annotation;
use lws_fixtures::{annotated, terminating};
use serde_json::json;

use super::*;
use crate::children::DsChild;
use crate::tests::fixture::{built_child, child, ds, owned, patched_scaler, scaler};

fn sample_ds() -> Ds {
    ds(
        "pd",
        json!({"roles": [
            {"name": "a", "scaling": {"mode": "External"}},
            {"name": "b"},
            {"name": "c", "subRoles": [
                {"name": "s", "replicas": 2},
                {"name": "x", "scaling": {"mode": "External"}},
                {"name": "y", "scaling": {"mode": "External"}},
            ]},
        ]}),
    )
}

#[test]
fn foreign_and_terminating_scalers_count_as_missing() {
    let ds = sample_ds();
    let no_owner = json!({"metadata": {"ownerReferences": null}});
    let foreign = patched_scaler("pd", "a", "", no_owner);
    let leaving = patched_scaler("pd", "c", "x", terminating());
    let good = scaler("pd", "c", "y", 5);
    let scalers = Scalers::new(&ds, &[foreign, leaving, good]);
    let missing = scalers.missing(&ds);
    let missing: Vec<_> = missing
        .iter()
        .map(|(unit, name)| format!("{unit} {name}"))
        .collect();
    assert_eq!(missing, ["a pd-a", "c/x pd-c-x"]);
    assert_eq!(scalers.replicas(&ScalingUnit::new("c", Some("y"))), Some(5));
    assert!(scalers.obsolete().is_empty());
}

#[test]
fn scalers_of_static_or_removed_roles_are_obsolete() {
    let ds = sample_ds();
    let of_static = scaler("pd", "b", "", 5);
    let of_removed_role = scaler("pd", "gone", "", 5);
    let scalers = Scalers::new(&ds, &[of_static.clone(), of_removed_role.clone()]);
    assert_eq!(scalers.obsolete(), [of_static, of_removed_role]);
}

#[test]
fn second_scaler_of_a_role_is_neither_used_nor_obsolete() {
    let copy = patched_scaler("pd", "a", "", json!({"metadata": {"name": "pd-copy"}}));
    let scalers = Scalers::new(&sample_ds(), &[scaler("pd", "a", "", 2), copy]);
    assert_eq!(scalers.replicas(&ScalingUnit::new("a", None)), Some(2));
    assert!(scalers.obsolete().is_empty());
}

/// Builds a child with this `initial-replicas` annotation and `spec.replicas`.
fn sized(revision: &str, role: &str, initial: &str, replicas: i32) -> DsChild {
    let mut patch = annotated(ds_annotation::INITIAL_REPLICAS, initial);
    patch["spec"] = json!({"replicas": replicas});
    child("pd", 0, revision, role, patch)
}

fn initial(children: Vec<DsChild>, role: &str, sub_role: Option<&str>) -> u32 {
    let unit = ScalingUnit::new(role, sub_role);
    initial_replicas(&sample_ds(), &owned(children), "new", &unit, |_| None)
}

#[test]
fn new_scaler_preserves_the_size_of_its_role() {
    let old = |initial, replicas| sized("old", "a", initial, replicas);
    let new = |initial, replicas| sized("new", "a", initial, replicas);
    for (case, children, expected) in [
        ("no children", vec![], 1),
        ("only another role", vec![sized("new", "b", "9", 9)], 1),
        ("steady state", vec![new("5", 5)], 5),
        ("rollout", vec![old("5", 4), new("5", 2)], 5),
        ("invalid annotation", vec![old("5", 4), new("", 2)], 6),
        ("scaled to zero", vec![new("0", 0)], 0),
        ("removed and added again", vec![old("10", 0)], 10),
    ] {
        assert_eq!(initial(children, "a", None), expected, "{case}");
    }
}

#[test]
fn new_scaler_inherits_the_size_of_a_renamed_role() {
    for (running, size, expected) in [
        (&["was-a", "b", "c"][..], "6", 6),
        (&["was-a", "b", "c"], "0", 1),
        (&["b", "c"], "6", 1),
        (&["was-a", "was-b", "c"], "6", 6),
    ] {
        let children = running.iter().map(|role| sized("old", role, size, 0));
        let actual = initial(children.collect(), "a", None);
        assert_eq!(actual, expected, "{running:?} of size {size}");
    }
}

#[test]
fn new_scaler_inherits_from_the_removed_scaler_among_several_renames() {
    let ds = sample_ds();
    let counts = annotated(
        ds_annotation::SUBROLE_REPLICAS,
        r#"{"was-s":8,"was-x":4,"y":1}"#,
    );
    let children = owned(vec![
        sized("old", "was-a", "3", 3),
        sized("old", "was-b", "9", 9),
        child("pd", 0, "old", "c", counts),
    ]);
    // An autoscaler has raised both counts since the children were scaled.
    let found = [scaler("pd", "was-a", "", 4), scaler("pd", "c", "was-x", 5)];
    let scalers = Scalers::new(&ds, &found);
    let initial = |role, sub_role| {
        let unit = ScalingUnit::new(role, sub_role);
        initial_replicas(&ds, &children, "new", &unit, |unit| {
            scalers.last_replicas(unit)
        })
    };
    assert_eq!((initial("a", None), initial("c", Some("x"))), (4, 5));
}

#[test]
fn renamed_role_that_becomes_external_keeps_its_own_size() {
    let role = |name: &str, image: &str, mode: &str| {
        let pod = json!({"spec": {"containers": [{"name": "c", "image": image}]}});
        let template = json!({"size": 1, "workerTemplate": pod});
        let spec = json!({"replicas": 1, "leaderWorkerTemplate": template});
        json!({"name": name, "scaling": {"mode": mode}, "spec": spec})
    };
    let old = [role("a", "a:1", "External"), role("b", "b:1", "Static")];
    let new = [role("q", "z:2", "External"), role("p", "b:1", "External")];
    let [old, new] = [old, new].map(|roles| ds("pd", json!({"roles": roles})));
    let children = ["a", "b"].map(|role| built_child(&old, 0, "old", role));
    let children = owned(children.into());
    let scalers = Scalers::new(&new, &[scaler("pd", "a", "", 3)]);
    for (role, expected) in [("q", 3), ("p", 1)] {
        let unit = ScalingUnit::new(role, None);
        let actual = initial_replicas(&new, &children, "new", &unit, |unit| {
            scalers.last_replicas(unit)
        });
        assert_eq!(actual, expected, "{role}");
    }
}

#[test]
fn renamed_scaler_at_zero_stays_at_zero() {
    let ds = sample_ds();
    for (a, c, x) in [
        ("was-a", "c", "x"),
        ("a", "was-c", "x"),
        ("a", "c", "was-x"),
    ] {
        let counts = format!(r#"{{"s":2,"{x}":0,"y":1}}"#);
        let patch = annotated(ds_annotation::SUBROLE_REPLICAS, counts.as_str());
        let children = owned(vec![
            sized("old", a, "0", 0),
            sized("old", "b", "1", 1),
            child("pd", 0, "old", c, patch),
        ]);
        let scalers = Scalers::new(&ds, &[scaler("pd", a, "", 0), scaler("pd", c, x, 0)]);
        for unit in [
            ScalingUnit::new("a", None),
            ScalingUnit::new("c", Some("x")),
        ] {
            let actual = initial_replicas(&ds, &children, "new", &unit, |unit| {
                scalers.last_replicas(unit)
            });
            assert_eq!(actual, 0, "{unit} after {a} and {c}/{x}");
        }
    }
}

#[test]
fn second_rename_during_a_rollout_inherits_the_size() {
    let mut children = vec![sized("first", "first-a", "4", 2)];
    for role in ["second-a", "b", "c"] {
        let mut patch = annotated(ds_annotation::INITIAL_REPLICAS, "6");
        patch["metadata"]["creationTimestamp"] = json!("2100-01-01T00:00:00Z");
        children.push(child("pd", 0, "second", role, patch));
    }
    assert_eq!(initial(children, "a", None), 6);
}

#[test]
fn new_scaler_inherits_the_size_of_a_renamed_sub_role() {
    for (role, counts, expected) in [
        ("c", r#"{"s":2,"was-x":6,"y":0}"#, 6),
        ("c", r#"{"removed":0,"s":1,"was-x":6,"y":1}"#, 6),
        ("c", r#"{"s":1,"was-x":6,"x":0,"y":1}"#, 6),
        ("c", r#"{"s":1,"was-x":6,"was-y":1}"#, 6),
        ("was-c", r#"{"s":1,"x":6,"y":1}"#, 6),
    ] {
        let mut patch = annotated(ds_annotation::SUBROLE_REPLICAS, counts);
        patch["spec"] = json!({"replicas": 8});
        let mut children = Vec::from(["a", "b"].map(|role| sized("old", role, "1", 1)));
        children.push(child("pd", 0, "old", role, patch));
        let actual = initial(children, "c", Some("x"));
        assert_eq!(actual, expected, "{role} {counts}");
    }
}

#[test]
fn new_scalers_preserve_the_sizes_of_sub_roles() {
    assert_eq!(initial(vec![], "c", Some("x")), 1);
    assert_eq!(initial(vec![], "c", Some("y")), 1);
    assert_eq!(initial(vec![sized("new", "c", "2", 2)], "c", Some("x")), 1);
    let running = || vec![sized("new", "c", "7", 7)];
    assert_eq!(
        initial(running(), "c", Some("x")),
        4,
        "the first External sub-role gets the remainder"
    );
    assert_eq!(initial(running(), "c", Some("y")), 1);
    let current_counts = json!({"metadata": {"annotations": {ds_annotation::SUBROLE_REPLICAS: r#"{"s":2,"x":3}"#}},
            "spec": {"replicas": 5}});
    let both = || {
        vec![
            child("pd", 0, "new", "c", current_counts.clone()),
            child("pd", 0, "old", "c", current_counts.clone()),
        ]
    };
    assert_eq!(initial(both(), "c", Some("x")), 6);
    assert_eq!(initial(both(), "c", Some("y")), 1);
}

#[test]
fn removed_slices_do_not_add_to_the_size_of_a_new_scaler() {
    let groups = json!({"spec": {"replicas": 3}});
    let children = [0, 1].map(|slice| child("pd", slice, "new", "a", groups.clone()));
    assert_eq!(initial(children.to_vec(), "a", None), 3);
}
