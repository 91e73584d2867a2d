//! Property tests with arbitrary sequences of pod events. A [tombstone](crate::Tombstone) is
//! the record of a deleted worker.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

/// The parameters of a pod, with enough variety to move it between all indexes.
#[derive(Clone, Debug, PartialEq)]
struct PodParams {
    /// An index into [`NAMES`].
    name: usize,
    uid: u8,
    version: u8,
    is_leader: bool,
    in_main_lws: bool,
    is_gated: bool,
    has_finalizer: bool,
    is_terminating: bool,
    is_in_backoff: bool,
    is_scheduled: bool,
}

#[derive(Clone, Debug)]
enum Event {
    Apply(PodParams),
    Delete(PodParams),
    Relist(Vec<PodParams>),
}

const NAMES: [&str; 6] = ["x-0", "x-0-1", "x-0-2", "x-1", "x-1-1", "stray"];

impl PodParams {
    fn pod(&self) -> Pod {
        let name = NAMES[self.name];
        let mut pod = member(name)
            .uid(&format!("{name}-{}", self.uid))
            .version(self.version + 1)
            .of_lws(if self.in_main_lws { "x" } else { "y" })
            .worker_index(if self.is_leader { 0 } else { 1 });
        if self.is_gated {
            pod = pod.gated();
        }
        if self.has_finalizer {
            pod = pod.retained();
        }
        if self.is_terminating {
            pod = pod.terminating();
        }
        if self.is_in_backoff {
            pod = pod.annotation(annotation::GROUP_RECREATE_PENDING, "true");
        }
        if self.is_scheduled {
            pod = pod.on_node("node1");
        }
        pod.build()
    }
}

prop_compose! {
    fn params()(
        name in 0..NAMES.len(), uid in 0..3u8, version in 0..4u8,
        is_leader in any::<bool>(), in_main_lws in any::<bool>(), is_gated in any::<bool>(),
        has_finalizer in any::<bool>(), is_terminating in any::<bool>(),
        is_in_backoff in any::<bool>(), is_scheduled in any::<bool>(),
    ) -> PodParams {
        PodParams {
            name, uid, version, is_leader, in_main_lws, is_gated, has_finalizer, is_terminating,
            is_in_backoff, is_scheduled,
        }
    }
}

fn event() -> impl Strategy<Value = Event> {
    let list = prop::collection::btree_map(0..NAMES.len(), params(), 0..NAMES.len());
    let list = list.prop_map(|list| {
        list.into_iter()
            .map(|(name, params)| PodParams { name, ..params })
            .collect::<Vec<_>>()
    });
    prop_oneof![
        4 => params().prop_map(Event::Apply),
        2 => params().prop_map(Event::Delete),
        1 => list.prop_map(Event::Relist),
    ]
}

fn apply_event(cache: &mut Cache, stored: &mut BTreeMap<ObjectKey, Pod>, event: Event) -> Triggers {
    match event {
        Event::Apply(params) => {
            stored.insert(params.pod().key().clone(), params.pod());
            cache.put(params.pod())
        }
        Event::Delete(params) => {
            let last = stored.remove(params.pod().key());
            cache.delete(last.unwrap_or_else(|| params.pod()))
        }
        Event::Relist(list) => {
            let pods: Vec<_> = list.iter().map(PodParams::pod).collect();
            *stored = pods
                .iter()
                .map(|pod| (pod.key().clone(), pod.clone()))
                .collect();
            cache.relist(pods)
        }
    }
}

proptest! {
    #[test]
    fn any_event_sequence_produces_the_same_cache_as_a_list(events in prop::collection::vec(event(), 0..30)) {
        let (mut cache, mut stored) = (Cache::default(), BTreeMap::new());
        for event in events {
            apply_event(&mut cache, &mut stored, event);
        }
        for group in cache.all_keys().groups {
            let uids: Vec<_> = cache.cached_group(&group).into_iter().flat_map(|group| group.tombstones())
                .map(|tombstone| tombstone.pod.meta.uid.clone()).collect();
            let leader = cache.pod(&group);
            let has_live_leader = leader.is_some_and(|leader| leader.is_leader() && !leader.meta.is_terminating());
            prop_assert!(uids.is_empty() || has_live_leader, "tombstones without a live leader in {group}");
            for uid in uids {
                cache.remove_tombstone(&group, &uid);
            }
        }
        let mut listed = Cache::default();
        listed.relist(stored.into_values());
        // Only the highest observed resourceVersion may depend on the history.
        listed.latest_versions.clone_from(&cache.latest_versions);
        prop_assert_eq!(cache, listed);
    }

    #[test]
    fn every_deleted_worker_of_a_live_leader_leaves_a_tombstone(events in prop::collection::vec(event(), 1..30)) {
        let (mut cache, mut stored) = (Cache::default(), BTreeMap::new());
        for event in events {
            let before = cache.clone();
            let triggers = apply_event(&mut cache, &mut stored, event);
            for pod in before.pods.objects.values().filter(|pod| !pod.is_leader()) {
                let still_exists = stored.get(pod.key()).is_some_and(|now| now.meta.uid == pod.meta.uid);
                let group = before.pods.groups.iter().find(|(_, group)| group.workers(&before).any(|p| p == pod));
                let (group, _) = group.expect("every worker has a group");
                let same_leader = |cache: &Cache| cache.pod(group)
                    .filter(|leader| leader.is_leader() && !leader.meta.is_terminating())
                    .map(|leader| leader.meta.uid.clone());
                let kept = same_leader(&before).is_some() && same_leader(&before) == same_leader(&cache);
                if still_exists || !kept {
                    continue;
                }
                let mut tombstones = cache.cached_group(group).into_iter().flat_map(|group| group.tombstones());
                prop_assert!(tombstones.any(|t| t.pod.key() == pod.key()), "no tombstone of {}", pod.key());
                prop_assert!(triggers.groups.contains(group));
            }
        }
    }
}
