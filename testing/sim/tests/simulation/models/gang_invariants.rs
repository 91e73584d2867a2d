//! How the gang invariants read `spec.scheduling`.

use lws_sim::invariants::gang::read::{Level, level, templates, total_min_count};
use serde_json::{Value, json};

#[test]
fn scheduling_determines_level_and_templates() {
    let interpret = |scheduling: Value| {
        let lws = json!({"spec": {"scheduling": scheduling}});
        let gangs = templates(&lws, 3, 6);
        (level(&lws), gangs)
    };
    assert_eq!(
        interpret(json!({})),
        (Some(Level::Group), vec![("replica", Some(3))])
    );
    assert_eq!(
        interpret(json!({"replica": {"schedulingPolicy": {"basic": {}}}})),
        (Some(Level::Group), vec![("replica", None)])
    );
    assert_eq!(
        interpret(json!({"schedulingConstraints": {}})),
        (Some(Level::Lws), vec![("lws", None)])
    );
    assert_eq!(
        interpret(json!({"replica": {"worker": {"schedulingPolicy": {"gang": {}}}}})),
        (
            Some(Level::Role),
            vec![("leader", None), ("worker", Some(2))]
        )
    );
    assert_eq!(level(&json!({"spec": {}})), None);
}

#[test]
fn total_min_count_uses_the_smallest_groups() {
    // Replicas, desired group size, sizes of the existing groups, expected minCount.
    let table: [(i64, i64, &[i64], i64); 9] = [
        (2, 3, &[], 6),
        (3, 3, &[3, 3], 9),
        (2, 3, &[2, 2], 4),
        (2, 3, &[2], 4),
        (2, 3, &[3, 2], 5),
        (2, 3, &[2, 3, 2], 4),
        (3, 4, &[4, 2, 3], 9),
        (2, 2, &[2, 3], 4),
        (0, 3, &[3], 1),
    ];
    for (replicas, size, groups, guaranteed) in table {
        let lws = json!({"spec": {"replicas": replicas, "leaderWorkerTemplate": {"size": size}}});
        assert_eq!(
            total_min_count(&lws, groups),
            guaranteed,
            "{replicas} × {size}, {groups:?}"
        );
    }
}
