//! When the wait of an eviction starts again, within one set.

use lws_fixtures::{NOW, at};
use lws_model::state::replacements::{Cause, Milestone, Replacement, State};

use super::{cluster, decided, store, with_surge_eviction};

#[test]
fn wait_measures_the_time_without_progress() {
    use Milestone::{Available, Requested, Scheduled};
    use State::{Loading, Starting, WaitingForNodes, WaitingForRollout, WaitingForTurn};

    for (case, state, reached, surge_group, starts_again) in [
        ("lacks nodes", Starting, Requested, "unschedulable", false),
        ("gets nodes", WaitingForNodes, Requested, "loading", true),
        ("loads", Loading, Scheduled, "loading", false),
        ("is available", Loading, Scheduled, "ready", true),
        ("has crashed", Loading, Scheduled, "gated", false),
        ("loads after a crash", Starting, Scheduled, "loading", false),
        ("is ready again", Loading, Available, "ready", false),
        ("is drained", Loading, Scheduled, "drained-loading", true),
        (
            "stays on the node",
            Loading,
            Requested,
            "drained-loading",
            false,
        ),
        ("gets its turn", WaitingForTurn, Requested, "gated", true),
        ("follows a rollout", WaitingForRollout, Requested, "", true),
    ] {
        for set in [
            with_surge_eviction(1),
            with_surge_eviction(1).hash_identity(),
        ] {
            let set = set.build();
            let mut cache = cluster(&set, 1, &format!("ready@-50 {surge_group}"));
            let entry = Replacement {
                state,
                reached,
                ..Replacement::new("demo-0", Cause::Eviction, at(-50))
            };
            store(&mut cache, &set, 1, &[entry]);
            let next = &decided(&set, &cache, NOW).entries[0];
            assert_eq!(next.since, at(-50), "{case}");
            assert_eq!(next.progress_time == NOW, starts_again, "{case}");
        }
    }
}

#[test]
fn age_of_a_request_does_not_come_from_the_leader() {
    let set = with_surge_eviction(1).build();
    let mut cache = cluster(&set, 0, "ready@-150");
    store(&mut cache, &set, 0, &[]);
    assert_eq!(decided(&set, &cache, NOW).entries[0].since, NOW);
}

#[test]
fn two_drains_share_the_quota_for_one_surge_group() {
    let set = with_surge_eviction(2).build();
    for (groups, expected) in [
        ("loading ready@0 ready pending", None),
        ("ready ready@0 ready", Some("demo-2")),
    ] {
        let mut cache = cluster(&set, 2, groups);
        let eviction = Replacement {
            state: State::WaitingForQuota,
            ..Replacement::new("demo-1", Cause::Eviction, NOW)
        };
        let index = Replacement::new("demo-0", Cause::Recreation, NOW);
        store(&mut cache, &set, 2, &[index, eviction]);
        let entries = decided(&set, &cache, NOW).entries;
        let eviction = entries.iter().find(|it| it.group == "demo-1").unwrap();
        assert_eq!(eviction.replacement.as_deref(), expected, "{groups}");
    }
}
