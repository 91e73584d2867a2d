use std::collections::BTreeMap;

use lws_api::names::{annotation, ds_annotation, label};
use serde_json::json;

use super::*;
use crate::{Level, Pod, wire};

/// Builds a pod of revision `r` whose container `app` has restarted twice.
fn pod(uid: &str, annotations: impl IntoIterator<Item = Annotation>) -> Pod {
    let annotations: BTreeMap<_, _> = annotations.into_iter().collect();
    let object = json!({
        "metadata": {"uid": uid, "labels": {label::REVISION: "r"}, "annotations": annotations},
        "status": {"containerStatuses": [{"name": "app", "restartCount": 2}]},
    });
    Pod::from(serde_json::from_value::<wire::WirePod>(object).unwrap())
}

#[test]
fn was_ready_annotation_applies_only_to_its_leader() {
    let entry = encode_was_ready(&pod("a", []).meta);
    assert_eq!(entry, (annotation::GROUP_WAS_READY, "a".to_owned()));
    assert!(was_ready(&pod("a", [entry.clone()]).meta));
    assert!(!was_ready(&pod("restored", [entry]).meta));
}

#[test]
fn ignored_restarts_apply_only_to_their_pod() {
    let entry = IgnoredRestarts::encode(&pod("ab", []));
    assert_eq!(entry, (annotation::IGNORED_RESTARTS, "ab,app=2".to_owned()));
    for (uid, is_ignored) in [("ab", true), ("a", false), ("abc", false)] {
        let pod = pod(uid, [entry.clone()]);
        let ignored = IgnoredRestarts::read(&pod.meta);
        assert_eq!(ignored.contains(&pod.restarts[0]), is_ignored, "{uid}");
    }
}

#[test]
fn worker_record_applies_only_to_its_leader() {
    let (first, second) = (pod("1", []), pod("2", []));
    let entries = WorkerRecord::encode(&pod("a", []).meta, &[&second, &first], true);
    let expected = format!("r|sha256:{}:2:started", sha256_hex("1,2"));
    assert_eq!(entries[0], (annotation::WORKER_UIDS, expected));

    let leader = pod("a", entries.clone());
    let record = WorkerRecord::read(&leader.meta).unwrap();
    assert_eq!((record.count, record.started), (2, true));
    assert!(record.matches(&[&first, &second]));
    assert!(!record.matches(&[&first]));
    assert!(WorkerRecord::read(&pod("restored", entries).meta).is_none());
}

#[test]
fn initial_replicas_must_be_a_valid_replica_count() {
    for (value, expected) in [
        ("0", Some(0)),
        ("3", Some(3)),
        ("-1", None),
        ("2147483648", None),
        ("", None),
    ] {
        let child = pod("a", [(ds_annotation::INITIAL_REPLICAS, value.to_owned())]);
        assert_eq!(initial_replicas(&child.meta), expected, "{value}");
    }
}

#[test]
fn scheduling_level_distinguishes_missing_from_unknown_values() {
    let with = |value: &str| {
        let key = annotation::WORKLOAD_AWARE_SCHEDULING;
        BTreeMap::from([(key.to_owned(), value.to_owned())])
    };
    assert_eq!(scheduling_level(&BTreeMap::new()), None);
    assert_eq!(scheduling_level(&with("")), None);
    assert_eq!(scheduling_level(&with("role")), Some(Ok(Level::Role)));
    assert_eq!(scheduling_level(&with("other")), Some(Err("other")));
}

#[test]
fn empty_leader_name_is_visible_only_as_raw_text() {
    let annotations = BTreeMap::from([(annotation::LEADER_NAME.to_owned(), String::new())]);
    assert_eq!(leader_name(&annotations), None);
    assert_eq!(raw_leader_name(&annotations), Some(""));
}
