//! The order in which the groups of several namespaces get nodes.

use jiff::Timestamp;
use lws_api::names::{annotation, label};
use lws_cache::Cache;
use lws_fixtures::{
    Builder, CacheExt, NOW, at, leader, node, service, step_reasons, worker, worker_sts,
};
use lws_model::Lws;
use lws_model::state::replacements::{Cause, Milestone, Replacement, State};
use serde_json::{Value, json};

use super::super::{Replacements, release};
use super::{decided, scheduled, store, with_surge_eviction};

/// A set of one group, in a namespace of its own, with one more group that wants nodes.
#[derive(Clone)]
struct Tenant {
    /// The entry of group 0, or `None` if the set simply lacks that group.
    entry: Option<Replacement>,
    /// A letter for each pod of the group that wants nodes: `g`ated, `u`nschedulable, `b`ound,
    /// `e`victed, or `-` if the scheduler has not tried it.
    pods: &'static str,
    priority: i32,
    has_served: bool,
    /// The resource limits of each pod.
    limits: Value,
}

/// Returns a tenant whose surge group was requested at this `second`.
fn replacing(second: i64, pods: &'static str) -> Tenant {
    let state = match pods {
        _ if pods.contains('u') => State::WaitingForNodes,
        _ if pods.contains(['g', '-']) => State::Starting,
        _ => State::Loading,
    };
    let entry = Replacement {
        replacement: Some("demo-1".to_owned()),
        state,
        fits: state == State::WaitingForNodes,
        ..Replacement::new("demo-0", Cause::Eviction, at(second))
    };
    Tenant {
        entry: Some(entry),
        ..lacking(pods)
    }
}

fn returning(pods: &'static str) -> Tenant {
    replacing(-90, pods).with(|entry| (entry.cause, entry.fits) = (Cause::Recreation, false))
}

fn lacking(pods: &'static str) -> Tenant {
    Tenant {
        entry: None,
        pods,
        priority: 0,
        has_served: true,
        limits: json!({}),
    }
}

impl Tenant {
    fn with(mut self, change: impl FnOnce(&mut Replacement)) -> Self {
        change(self.entry.as_mut().unwrap());
        self
    }

    fn too_large(self) -> Self {
        self.with(|entry| entry.fits = false)
    }

    fn add(&self, namespace: &str, cache: &mut Cache) -> Lws {
        let served = Vec::from_iter(self.has_served.then_some("v1"));
        let containers = json!([{"name": "c", "resources": {"limits": self.limits}}]);
        let template = json!({"workerTemplate": {"spec": {"containers": containers}}});
        let set = with_surge_eviction(1)
            .spec(json!({"leaderWorkerTemplate": template}))
            .size(self.pods.len().try_into().unwrap())
            .namespace(namespace)
            .status(json!({"everAvailableRevisions": served}))
            .build();
        cache.put(set.clone());
        let entries = Vec::from_iter(self.entry.clone());
        store(cache, &set, entries.len().try_into().unwrap(), &entries);
        let serving = "r".repeat(self.pods.len());
        let groups = match entries.first().map(|it| it.cause) {
            Some(Cause::Eviction) => vec![&*serving, self.pods],
            Some(_) => vec![self.pods, &*serving],
            None => vec![self.pods],
        };
        for (index, pods) in groups.into_iter().enumerate() {
            self.add_group(namespace, index, pods, cache);
        }
        set
    }

    fn add_group(&self, namespace: &str, index: usize, pods: &str, cache: &mut Cache) {
        let size = u32::try_from(pods.len()).unwrap();
        cache.put(
            worker_sts("demo", index)
                .namespace(namespace)
                .replicas(size - 1),
        );
        for (rank, letter) in (0..).zip(pods.chars()) {
            let pod = match rank {
                0 if letter == 'r' && index == 0 => {
                    leader("demo", index).annotation(annotation::EVICTION_REQUESTED, at(-1))
                }
                0 => leader("demo", index),
                _ => worker("demo", index, rank),
            };
            let name = format!("{namespace}-{index}-{rank}");
            if "rb".contains(letter) {
                cache.put(
                    node(&name).status(json!({"allocatable": {"a.io/gpu": "8", "a.io/nic": "32"}})),
                );
            }
            let pod = match letter {
                'r' => pod.on_node(&name).ready(),
                'b' => pod.on_node(&name).condition(scheduled("True", "", -5)),
                'u' => pod.condition(scheduled("False", "Unschedulable", -5)),
                'g' => pod.gated(),
                'e' => pod.terminating(),
                _ => pod,
            };
            let pod = match rank {
                0 => pod.controlled_by("StatefulSet", "demo", "demo-sts"),
                _ => pod,
            };
            let pod = pod.namespace(namespace).size(size).revision("v1");
            cache.put(
                pod.created_at(at(-5))
                    .spec(json!({"priority": self.priority})),
            );
        }
    }
}

/// Caches `own` and the `others`, and returns the set of `own`.
fn fleet(own: &Tenant, others: &[Tenant]) -> (Lws, Cache) {
    let mut cache = Cache::default();
    for (position, other) in others.iter().enumerate() {
        other.add(&format!("other-{position}"), &mut cache);
    }
    (own.add("own", &mut cache), cache)
}

fn next(own: &Tenant, others: &[Tenant], now: Timestamp) -> Replacements {
    let (set, cache) = fleet(own, others);
    decided(&set, &cache, now)
}

fn waits(own: &Tenant, other: Tenant) -> bool {
    !next(own, &[other], NOW).gated.is_empty()
}

fn releases(own: &Tenant, other: Tenant) -> bool {
    next(own, &[other], NOW).entries[0].release_time == Some(NOW)
}

#[test]
fn extra_groups_start_in_the_order_of_their_urgency() {
    let in_turn = |second| replacing(second, "g-").with(|it| it.state = State::WaitingForTurn);
    let released = |empty_nodes| {
        returning("g-")
            .with(|it| (it.state, it.empty_nodes) = (State::WaitingForNodes, empty_nodes))
    };
    for (case, other, replacement_waits, index_waits) in [
        ("older, starting", replacing(-14, "--"), true, true),
        (
            "older, not started in time",
            replacing(-15, "--"),
            false,
            true,
        ),
        ("older, waiting", in_turn(-50), true, true),
        ("older, taking nodes", replacing(-50, "bu"), true, true),
        ("older, evicted", replacing(-50, "eu"), true, true),
        ("older, no node is free", replacing(-50, "uu"), false, true),
        ("older, loading", replacing(-50, "bb"), false, false),
        ("older, timed out", replacing(-100, "bu"), false, false),
        ("younger, starting", replacing(-1, "--"), false, true),
        ("younger, waiting", in_turn(-1), false, true),
        ("lacking", lacking("bu"), false, true),
        ("restarting", lacking("g-"), false, true),
        ("lacking, loading", lacking("bb"), false, false),
        ("returning", returning("bu"), false, true),
        ("returning, loading", returning("bb"), false, false),
        ("returning, released", released(None), false, true),
        ("returning, does not fit", released(Some(1)), false, false),
    ] {
        assert_eq!(
            waits(&replacing(-10, "g-"), other.clone()),
            replacement_waits,
            "{case}"
        );
        assert_eq!(waits(&returning("g-"), other), index_waits, "{case}");
    }
}

#[test]
fn extra_group_releases_its_nodes_to_a_more_urgent_group_that_fits() {
    let released = |second| replacing(-10, "bu").with(|it| it.release_time = Some(at(second)));
    for (case, own, other, expected) in [
        ("older", replacing(-10, "bu"), replacing(-50, "uu"), true),
        ("younger", replacing(-10, "bu"), replacing(-1, "bu"), false),
        (
            "scheduled",
            replacing(-10, "bb"),
            replacing(-50, "uu"),
            false,
        ),
        ("lacking", replacing(-10, "bu"), lacking("bu"), true),
        (
            "lacking, too large",
            replacing(-10, "bu"),
            lacking("buu"),
            false,
        ),
        (
            "an index waits",
            replacing(-10, "bu"),
            returning("bu"),
            false,
        ),
        ("loading index", returning("bb"), replacing(-1, "uu"), true),
        (
            "loading index, and an older index",
            returning("bb"),
            returning("uu").with(|it| it.fits = true),
            false,
        ),
        ("released before", released(-20), replacing(-50, "bu"), true),
    ] {
        assert_eq!(releases(&own, other), expected, "{case}");
    }
    // The other group has not taken the nodes after the last release.
    let later = next(&released(-4), &[replacing(-50, "uu")], at(20));
    assert_eq!(later.entries[0].release_time, Some(at(-4)));
    assert_eq!(later.releases, []);
}

#[test]
fn release_is_stored_first_and_keeps_the_successor_gated() {
    let other = || [replacing(-50, "uu")];
    assert_eq!(next(&replacing(-10, "bu"), &other(), NOW).releases, []);
    let stored = |pods| replacing(-10, pods).with(|it| it.release_time = Some(NOW));
    assert_eq!(next(&stored("bu"), &other(), NOW).releases.len(), 1);
    assert_eq!(next(&stored("g-"), &other(), at(14)).gated.len(), 1);
    assert_eq!(next(&stored("g-"), &other(), at(15)).gated.len(), 0);
}

#[test]
fn extra_group_is_deleted_with_a_short_grace_period() {
    use lws_plan::{Intent, Reason};

    let own = returning("bb").with(|it| it.release_time = Some(NOW));
    let (set, cache) = fleet(&own, &[]);
    let steps = release(&set, &decided(&set, &cache, NOW).releases[0]);
    assert_eq!(step_reasons(&steps), [Reason::GroupReclaimed; 3]);
    let deletions = steps.iter().filter_map(|step| match &step.intent {
        Intent::Delete {
            target,
            grace_period_seconds,
            ..
        } => Some((&*target.key.name, *grace_period_seconds)),
        _ => None,
    });
    assert_eq!(
        Vec::from_iter(deletions),
        [("demo-0-1", Some(2)), ("demo-0", Some(2))]
    );
}

#[test]
fn replacement_that_does_not_fit_delays_no_other() {
    let large = || replacing(-50, "bbuu").too_large();
    assert!(!waits(&replacing(-10, "g-"), large()));
    assert!(!releases(&replacing(-10, "bu"), large()));
    assert!(!releases(&returning("bb"), large()));
    assert!(releases(&large(), replacing(-10, "uu")));

    let fits = |own: Tenant, other| next(&own.too_large(), &[other], NOW).entries[0].fits;
    assert!(fits(replacing(-10, "uu"), large()));
    assert!(fits(large(), replacing(-10, "bb")));
    assert!(!fits(large(), replacing(-10, "bu")));
    // The nodes of a group that its set needs are not spare.
    assert!(!fits(large(), lacking("bbu")));
}

#[test]
fn device_that_only_one_set_requests_does_not_decide_what_fits() {
    let (gpus, with_nics) = (
        json!({"a.io/gpu": 8}),
        json!({"a.io/gpu": 8, "a.io/nic": 32}),
    );
    for (own, other) in [(&gpus, &with_nics), (&with_nics, &gpus)] {
        let with = |limits: &Value, tenant| Tenant {
            limits: limits.clone(),
            ..tenant
        };
        let own = with(own, returning("bb"));
        assert!(releases(&own, with(other, lacking("uu"))), "{other}");
        assert!(!releases(&own, with(other, lacking("uuu"))), "{other}");
    }
}

#[test]
fn replacement_yields_to_no_group_of_a_lower_priority() {
    let urgent = |pods| Tenant {
        priority: 1,
        ..replacing(-10, pods)
    };
    assert!(!waits(&urgent("g-"), replacing(-50, "bu")));
    assert!(!releases(&urgent("bu"), replacing(-50, "bu")));
    assert!(!releases(&urgent("bu"), lacking("bu")));
}

#[test]
fn only_a_group_that_has_served_outranks_a_replacement() {
    let new = Tenant {
        has_served: false,
        ..lacking("bu")
    };
    assert!(!releases(&replacing(-10, "bu"), new));
}

#[test]
fn wait_starts_again_only_for_replacements_that_are_ahead() {
    let loading = |second| {
        replacing(second, "bb")
            .with(|it| (it.progress_time, it.reached) = (NOW, Milestone::Scheduled))
    };
    let own = replacing(-150, "uu").with(|it| it.progress_time = at(-90));
    for (case, other, starts_again) in [
        ("older", loading(-200), true),
        ("has overtaken", loading(-51), true),
        ("requested after the first wait", loading(-50), false),
        ("younger and waiting", replacing(-60, "uu"), false),
        (
            "returning",
            loading(-200).with(|it| it.cause = Cause::Recreation),
            false,
        ),
    ] {
        let progress = next(&own, &[other], NOW).entries[0].progress_time;
        assert_eq!(progress, if starts_again { NOW } else { at(-90) }, "{case}");
    }
}

#[test]
fn replacement_that_never_loads_does_not_use_up_the_wait_of_another() {
    let hung = || [replacing(-50, "bb").with(|it| it.reached = Milestone::Scheduled)];
    let waiting = next(&replacing(-50, "uu"), &hung(), NOW).entries.remove(0);
    assert_eq!(waiting.state, State::WaitingForTurn);
    let own = replacing(-50, "uu").with(|it| *it = waiting);
    let after_timeout = next(&own, &hung(), at(50)).entries.remove(0);
    assert_eq!(
        (after_timeout.state, after_timeout.progress_time),
        (State::WaitingForNodes, at(50))
    );
}

#[test]
fn index_that_does_not_fit_holds_no_node_and_tries_again() {
    assert_eq!(
        next(&returning("bu"), &[], at(9)).entries[0].release_time,
        None
    );
    let released = next(&returning("bu"), &[], at(10)).entries.remove(0);
    assert_eq!(
        (released.release_time, released.empty_nodes),
        (Some(at(10)), Some(1))
    );

    let pending = next(&returning("uu"), &[], at(10)).entries.remove(0);
    assert_eq!(pending.release_time, Some(at(10)));

    for (empty_nodes, second, starts) in [(1, 109, false), (2, 30, true), (1, 110, true)] {
        let own = returning("g-").with(|it| *it = released.clone());
        let (set, mut cache) = fleet(&own, &[]);
        for number in 0..empty_nodes {
            cache.put(node(&format!("empty-{number}")));
        }
        let gated = decided(&set, &cache, at(second)).gated;
        assert_eq!(gated.is_empty(), starts, "{empty_nodes} nodes at {second}");
    }
}

#[test]
fn index_that_has_waited_for_its_turn_stays_pending_too() {
    let own = returning("uu").with(|entry| entry.progress_time = at(60));
    for (second, released) in [(74, None), (75, Some(at(75)))] {
        assert_eq!(
            next(&own, &[], at(second)).entries[0].release_time,
            released
        );
    }
}

#[test]
fn index_tries_again_on_the_nodes_that_another_return_has_freed() {
    // Index 0 does not fit, while index 2 is returning on two nodes.
    let own = returning("uu");
    let (set, mut cache) = fleet(&own, &[]);
    own.add_group("own", 2, "bb", &mut cache);
    let other = Replacement::new("demo-2", Cause::Recreation, at(-80));
    store(&mut cache, &set, 2, &[own.entry.clone().unwrap(), other]);
    let released = decided(&set, &cache, at(10)).entries.remove(0);
    assert_eq!(released.empty_nodes, Some(0));
}

#[test]
fn index_starts_at_once_unless_its_surge_group_can_stand_in() {
    let selecting = |labels: Value| {
        service("s")
            .namespace("own")
            .spec(json!({"selector": labels}))
    };
    let by_index = |set, index| json!({label::NAME: set, label::GROUP_INDEX: index});
    let cases: [(Builder<_>, bool); 7] = [
        (selecting(json!({label::NAME: "demo"})), false),
        (
            selecting(json!({"statefulset.kubernetes.io/pod-name": "demo-0"})),
            true,
        ),
        (selecting(by_index("demo", "0")), true),
        (selecting(by_index("demo", "1")), false),
        (selecting(by_index("other", "0")), false),
        (
            selecting(json!({"app": "redis", "apps.kubernetes.io/pod-index": "0"})),
            false,
        ),
        (
            selecting(by_index("demo", "0")).controlled_by("Pod", "demo-0", "uid"),
            false,
        ),
    ];
    for (service, starts) in cases {
        let (set, mut cache) = fleet(&returning("g-"), &[replacing(-1, "uu")]);
        cache.put(service.clone());
        assert_eq!(
            decided(&set, &cache, NOW).gated.is_empty(),
            starts,
            "{service:?}"
        );
    }
    let (set, mut cache) = fleet(&returning("g-"), &[replacing(-1, "uu")]);
    cache.put(worker("demo", 1, 1).namespace("own").size(2));
    assert_eq!(decided(&set, &cache, NOW), Replacements::default());
}
