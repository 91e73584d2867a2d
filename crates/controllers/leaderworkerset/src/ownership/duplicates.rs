//! Finds workloads that run a second copy of the pods of a LeaderWorkerSet (LWS).
//!
//! Upstream v0.10 does not support `groupIdentity: Hash`. If it manages such a set, it adds a
//! leader StatefulSet beside the Deployment, and a second worker StatefulSet to each leader. If its
//! CRD has also pruned the field, the set becomes Ordinal, and the Deployment is the duplicate.

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::label;
use lws_model::numbers::{count, unsigned};
use lws_model::{GroupView, Kind, Lws, Meta, Pod, StatefulSet};
use lws_plan::{Intent, OnError, Reason, Step};

use crate::snapshot::LwsSnapshot;

/// A workload that the set controls and no longer needs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Duplicate<'a> {
    /// A leader StatefulSet in a Hash set, or a leader Deployment in an Ordinal set.
    Leaders(Kind, &'a Meta),
    /// The StatefulSet with the [duplicate](GroupView::is_duplicate) workers of one leader.
    Workers(&'a Meta),
}

impl Duplicate<'_> {
    /// Builds the deletion of the duplicate, which fails if the object has changed since it was
    /// read.
    pub(super) fn step(self, lws: &Lws) -> Step {
        let intent = match self {
            Self::Leaders(kind, meta) => Intent::delete_unchanged(kind, meta),
            Self::Workers(meta) => Intent::delete_unchanged(Kind::StatefulSet, meta),
        };
        let cause = "it runs pods of the set a second time";
        Step::new(Reason::WorkloadDuplicated, intent)
            .report_deletion(lws, "DuplicateDeleted", cause)
            .on_error(OnError::Continue)
    }
}

/// Returns the duplicates that can be deleted now.
pub(super) fn find(snapshot: &LwsSnapshot) -> Vec<Duplicate<'_>> {
    // An unsupported `groupIdentity` is read as Ordinal, so either workload may be the right one.
    // Delete nothing.
    // Test: `deployment_is_the_duplicate_of_a_set_that_lost_its_identity`.
    if snapshot.lws.unsupported.blocks_rollout() {
        return Vec::new();
    }
    let workers = own_leaders(snapshot).filter_map(|leader| workers(snapshot, leader));
    leaders(snapshot).into_iter().chain(workers).collect()
}

fn leaders(snapshot: &LwsSnapshot) -> Option<Duplicate<'_>> {
    let lws = &*snapshot.lws;
    let (kind, meta, selector, ready_leaders) = match lws.spec.group_identity() {
        GroupIdentity::Hash => {
            let sts = snapshot.leader_sts.as_deref()?;
            (
                Kind::StatefulSet,
                &sts.meta,
                &sts.selector,
                sts.status.available,
            )
        }
        GroupIdentity::Ordinal => {
            let found = snapshot.deployment.as_deref()?;
            (
                Kind::Deployment,
                &found.meta,
                &found.selector,
                found.status.ready,
            )
        }
    };
    // Check that the workload selects leader pods, because another program can give its own
    // workload the same name and owner.
    // Test: `only_live_workloads_of_the_set_are_deleted`.
    let runs_leaders = selector.as_ref()?.get(label::WORKER_INDEX) == Some("0");
    if !meta.is_controlled_by(&lws.meta.uid) || !runs_leaders || meta.is_terminating() {
        return None;
    }
    // Keep a duplicate workload with ready leaders until `replicas` groups of the correct workload
    // are ready. Services select the duplicate's pods too, which may be the only ones that serve.
    // Test: `duplicates_stay_while_the_set_needs_them`.
    let ready = own_leaders(snapshot).filter(|leader| is_ready(snapshot, leader));
    if ready_leaders > 0 && count(ready) < unsigned(lws.spec.replicas()) {
        return None;
    }
    Some(Duplicate::Leaders(kind, meta))
}

fn workers<'a>(snapshot: &'a LwsSnapshot, leader: &Pod) -> Option<Duplicate<'a>> {
    let (name, hostname) = (&*leader.key().name, leader.hostname_or_name());
    if name == hostname {
        return None;
    }
    let duplicate = worker_sts(snapshot, leader, name)?;
    // Keep the duplicate workers until the group's real workers are ready, because the leader may
    // be serving with the duplicates.
    // Test: `duplicates_stay_while_the_set_needs_them`.
    if !worker_sts(snapshot, leader, hostname)?.is_ready() {
        return None;
    }
    Some(Duplicate::Workers(&duplicate.meta))
}

fn own_leaders(snapshot: &LwsSnapshot) -> impl Iterator<Item = &Pod> {
    let leaders = snapshot.leaders.iter().map(|leader| &**leader);
    leaders.filter(|leader| snapshot.owns_leader(leader) && !leader.meta.is_terminating())
}

fn is_ready(snapshot: &LwsSnapshot, leader: &Pod) -> bool {
    let sts = worker_sts(snapshot, leader, leader.hostname_or_name())
        .or_else(|| worker_sts(snapshot, leader, &leader.key().name));
    GroupView::new(leader, sts).is_ready()
}

/// Returns the StatefulSet `name`, if `leader` controls it and it is not being deleted.
fn worker_sts<'a>(snapshot: &'a LwsSnapshot, leader: &Pod, name: &str) -> Option<&'a StatefulSet> {
    let sts: &StatefulSet = snapshot.stateful_sets.get(name)?;
    Some(sts)
        .filter(|sts| sts.meta.is_controlled_by(&leader.meta.uid) && !sts.meta.is_terminating())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lws_cache::Cache;
    use lws_fixtures::{
        Builder, CacheExt, NOW, deletes_only_if_unchanged, demo, deployment, format_steps, key,
        leader, leader_sts, replica_set, stateful_set, worker,
    };
    use lws_model::unsupported::Unsupported;
    use serde_json::{Value, json};

    use super::*;
    use crate::{observe, plan};

    const LEADER: &str = "demo-rs-aaaaa";
    const GROUP: &str = "c6da7bcc";
    const LEADERS: &str = "delete StatefulSet demo";
    const WORKERS: &str = "delete StatefulSet demo-rs-aaaaa";

    /// A description, a change to [`duplicated`], and the deletions that follow.
    type Case = (&'static str, fn(&mut Cache), &'static [&'static str]);

    fn runs_leaders() -> Value {
        json!({"selector": {"matchLabels": {label::WORKER_INDEX: "0"}}})
    }

    fn added_leaders() -> Builder<StatefulSet> {
        leader_sts("demo").spec(runs_leaders()).available(1)
    }

    fn hash_leader() -> Builder<Pod> {
        leader("demo", GROUP)
            .name(LEADER)
            .uid(LEADER)
            .hash_identity()
            .size(2)
            .hostname("demo-c6da7bcc")
            .controlled_by("ReplicaSet", "demo-rs", "rs")
            .ready()
    }

    fn workers_named(name: &str) -> Builder<StatefulSet> {
        let sts = stateful_set(name).of_lws("demo").replicas(1);
        sts.controlled_by("Pod", LEADER, LEADER)
    }

    /// Returns a Hash set with one ready group of two pods, and all that upstream adds to it.
    fn duplicated() -> Cache {
        let mut cache = Cache::default();
        cache.put(demo().hash_identity().replicas(1).size(2));
        cache.put(deployment("demo").spec(runs_leaders()).ready(1));
        cache.put(replica_set("demo", "demo-rs").uid("rs"));
        cache.put(workers_named("demo-c6da7bcc"));
        cache.put(hash_leader());
        cache.put(worker("demo", GROUP, 1).size(2).ready());

        cache.put(workers_named(LEADER));
        cache.put(added_leaders());
        cache.put(lws_fixtures::worker_sts("demo", 0).replicas(1));
        let added = leader("demo", 0).size(2).ready();
        cache.put(added.controlled_by("StatefulSet", "demo", "demo-sts"));
        cache.put(worker("demo", 0, 1).size(2).ready());
        cache
    }

    fn observed(cache: &Cache) -> LwsSnapshot {
        observe(&key("demo"), cache).unwrap()
    }

    fn deletions(snapshot: &LwsSnapshot) -> Vec<String> {
        let mut steps = plan(snapshot, NOW).plan.steps;
        steps.retain(|step| step.reason == Reason::WorkloadDuplicated);
        assert!(steps.iter().all(deletes_only_if_unchanged));
        for step in &steps {
            assert_eq!(step.on_success[0].reason, "DuplicateDeleted");
        }
        format_steps(&steps)
    }

    fn check(cases: &[Case]) {
        for (case, change, expected) in cases {
            let mut cache = duplicated();
            change(&mut cache);
            assert_eq!(deletions(&observed(&cache)), *expected, "{case}");
        }
    }

    #[test]
    fn duplicates_stay_while_the_set_needs_them() {
        check(&[
            ("all is ready", |_| {}, &[LEADERS, WORKERS]),
            (
                "unready leader",
                |cache| {
                    cache.put(hash_leader().unready());
                },
                &[WORKERS],
            ),
            (
                "terminating leader",
                |cache| {
                    cache.put(hash_leader().terminating());
                },
                &[],
            ),
            (
                "unready worker",
                |cache| {
                    cache.put(worker("demo", GROUP, 1).size(2).unready());
                },
                &[],
            ),
            (
                "missing group",
                |cache| {
                    cache.put(demo().hash_identity().replicas(2).size(2));
                },
                &[WORKERS],
            ),
            (
                "no group serves",
                |cache| {
                    cache.put(hash_leader().unready());
                    cache.put(added_leaders().available(0));
                },
                &[LEADERS, WORKERS],
            ),
            (
                "terminating workers",
                |cache| {
                    cache.put(workers_named("demo-c6da7bcc").terminating());
                },
                &[],
            ),
        ]);
    }

    #[test]
    fn only_live_workloads_of_the_set_are_deleted() {
        check(&[
            (
                "leaders of another set",
                |cache| {
                    cache.put(added_leaders().controller_uid("other"));
                },
                &[WORKERS],
            ),
            (
                "no leaders",
                |cache| {
                    cache.put(leader_sts("demo"));
                },
                &[WORKERS],
            ),
            (
                "terminating leaders",
                |cache| {
                    cache.put(added_leaders().terminating());
                },
                &[WORKERS],
            ),
            (
                "workers of another pod",
                |cache| {
                    cache.put(workers_named(LEADER).controller_uid("other"));
                },
                &[LEADERS],
            ),
            (
                "terminating workers",
                |cache| {
                    cache.put(workers_named(LEADER).terminating());
                },
                &[LEADERS],
            ),
            (
                "leader of another set",
                |cache| {
                    cache.put(hash_leader().controller_uid("other"));
                },
                &[],
            ),
        ]);
    }

    #[test]
    fn deployment_is_the_duplicate_of_a_set_that_lost_its_identity() {
        let mut cache = duplicated();
        cache.put(demo().replicas(1).size(2));
        let mut snapshot = observed(&cache);
        assert_eq!(deletions(&snapshot), ["delete Deployment demo"]);

        let unknown = Unsupported::find(&json!({"groupIdentity": "Future"}), &json!({}));
        Arc::make_mut(&mut snapshot.lws).unsupported = unknown;
        assert!(find(&snapshot).is_empty());

        cache.put(worker("demo", 0, 1).size(2).unready());
        assert!(find(&observed(&cache)).is_empty());
    }

    #[test]
    fn groups_of_a_duplicate_block_no_leader() {
        let mut cache = duplicated();
        cache.put(hash_leader().unready().gated());
        let pods = observed(&cache).pods;
        assert_eq!(pods.len(), 2);
        assert!(
            pods.iter()
                .all(|pod| pod.meta.label(label::GROUP_INDEX) == GROUP)
        );
    }
}
