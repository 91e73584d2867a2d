//! The grace period of unneeded PodGroups.

use jiff::{SignedDuration, Timestamp};
use lws_api::names::label;
use serde_json::json;

use super::{Cache, Change, key, leader, owner};
use crate::model::{PodGroup, Uid};

fn pod_group(uid: &str) -> PodGroup {
    let metadata = json!({"namespace": "ns", "name": "g", "uid": uid, "resourceVersion": "1",
        "labels": {label::NAME: "x"}, "ownerReferences": owner("LeaderWorkerSet", "x", "x-uid")});
    let object = json!({"metadata": metadata, "spec": {"schedulingPolicy": {"basic": {}}}});
    serde_json::from_value::<k8s_openapi::api::scheduling::v1beta1::PodGroup>(object)
        .unwrap()
        .into()
}

/// Marks the PodGroup as unneeded at each time, and returns the recorded start, in seconds.
fn since(cache: &mut Cache, seconds: &[i64]) -> Option<i64> {
    let uid = Uid::from("group");
    for second in seconds {
        let now = Timestamp::UNIX_EPOCH + SignedDuration::from_secs(*second);
        cache.mark_unneeded(&key("x"), std::slice::from_ref(&uid), now);
    }
    let since = cache.pod_groups().unneeded_since(&key("g"), &uid)?;
    Some(since.as_second())
}

#[test]
fn time_since_a_pod_group_is_unused_is_kept_unless_the_clock_is_set_back() {
    let mut cache = Cache::default();
    cache.apply_pod_groups(Change::Applied(pod_group("group")));
    assert_eq!(since(&mut cache, &[100, 110, 120]), Some(100));
    assert_eq!(since(&mut cache, &[40, 50]), Some(40));
}

#[test]
fn pod_group_stops_counting_as_unused_once_a_pod_names_it() {
    let mut cache = Cache::default();
    cache.apply_pod_groups(Change::Applied(pod_group("group")));
    assert_eq!(since(&mut cache, &[100]), Some(100));
    let member = json!({"podGroupName": "g"});
    let pod = leader("0", "leader", &[("/spec/schedulingGroup", member)]);
    cache.apply_pods(Change::Applied(pod));
    assert_eq!(since(&mut cache, &[110]), None);
}
