//! The grace period of unneeded PodGroups.

use lws_fixtures::{Builder, at, key};
use lws_model::{PodGroup, Uid};

use super::{Cache, CacheExt, leader};

fn pod_group() -> Builder<PodGroup> {
    lws_fixtures::pod_group("g")
        .uid("group")
        .of_lws("x")
        .controlled_by("LeaderWorkerSet", "x", "x-uid")
}

/// Marks the PodGroup as unneeded at each time, and returns the recorded start, in seconds.
fn since(cache: &mut Cache, seconds: &[i64]) -> Option<i64> {
    let uid = Uid::from("group");
    for second in seconds {
        let now = at(*second);
        cache.mark_unneeded(&key("x"), std::slice::from_ref(&uid), now);
    }
    let since = cache.pod_groups().unneeded_since(&key("g"), &uid)?;
    Some(since.as_second())
}

#[test]
fn time_since_a_pod_group_is_unused_is_kept_unless_the_clock_is_set_back() {
    let mut cache = Cache::default();
    cache.put(pod_group());
    assert_eq!(since(&mut cache, &[100, 110, 120]), Some(100));
    assert_eq!(since(&mut cache, &[40, 50]), Some(40));
}

#[test]
fn pod_group_stops_counting_as_unused_once_a_pod_names_it() {
    let mut cache = Cache::default();
    cache.put(pod_group());
    assert_eq!(since(&mut cache, &[100]), Some(100));
    cache.put(leader(0).in_pod_group("g"));
    assert_eq!(since(&mut cache, &[110]), None);
}
