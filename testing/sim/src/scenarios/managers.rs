//! Manager crashes, failovers, outages and upgrades.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use super::prelude::*;

/// The Lease duration plus 5 seconds.
const FAILOVER_SECONDS: i64 = 20;
/// The time that a standby may take to acquire a released Lease and react.
const HANDOVER_SECONDS: i64 = 3;

pub fn scenarios() -> Vec<Scenario> {
    let running = || Case::running(LwsSpec::default());
    let elected = || running().with(|setup| (setup.processes, setup.election) = (2, true));
    let lose_worker = || force_delete_pod("demo-0-1");
    vec![
        Case::running(LwsSpec::default().backoff(60, 60))
            .then([lose_worker(), Wait(5), CrashManager])
            .check(deletions_per_group([1, 0]))
            .named("crash_during_backoff"),
        running()
            .then([
                StallWatch(Kind::Pod, 60),
                lose_worker(),
                Wait(10),
                CrashManager,
            ])
            .check(deletions_per_group([1, 0]))
            .named("worker_deleted_while_no_manager_watches"),
        elected()
            .then([CrashManager, Wait(1), lose_worker()])
            .check(recreated_within(FAILOVER_SECONDS))
            .named("failover"),
        elected()
            .then([image("v2"), Wait(1), CrashManager])
            .check(deletions_per_group([1, 1]))
            .named("failover_during_rollout"),
        elected()
            .then([StopManager, Wait(1), lose_worker()])
            .check(recreated_within(HANDOVER_SECONDS))
            .named("standby_takes_over_after_a_shutdown"),
        elected()
            .then(
                ["v2", "v3", "v1", "v2"]
                    .map(|name| [image(name), StopManager])
                    .concat(),
            )
            .named("manager_shutdowns_during_rollouts"),
        elected()
            .then([image("v2"), Settle, delete_pod("demo-0")])
            .named("only_the_lease_holder_writes"),
        running()
            .then([RejectPods(120), delete_pod("demo-0")])
            .check(deletions_per_group([1, 0]))
            .named("webhook_outage"),
        running()
            .then([FailRequests(20), lose_worker()])
            .check(deletions_per_group([1, 0]))
            .named("requests_fail_during_recreation"),
        running()
            .then([CrashManager, add_unknown_fields(Kind::Service, "demo")])
            .then(
                ["demo", "demo-0", "demo-1"]
                    .map(|name| add_unknown_fields(Kind::StatefulSet, name)),
            )
            .then(["demo-0", "demo-1", "demo-0-1"].map(|name| add_unknown_fields(Kind::Pod, name)))
            .check(no_pod_deleted)
            .named("objects_written_by_another_version"),
    ]
}

fn recreated_within(seconds: i64) -> impl Check {
    move |world: &World| {
        deletions_per_group([1, 0])(world)?;
        let failure = commits(world, Kind::Pod).find(|commit| commit.by == "user");
        let reaction = commits(world, Kind::Pod)
            .find(|commit| is_by_manager(commit) && is_terminating(&commit.object));
        let (failure, reaction) = failure.zip(reaction).ok_or("no manager took over")?;
        let delay = reaction.at.duration_since(failure.at).as_secs();
        at_most("seconds until recreation", delay, seconds)
    }
}

/// Adds metadata and a field that this version does not know.
fn add_unknown_fields(kind: Kind, name: &str) -> UserAction {
    let extra = json!({"example.com/version": "0"});
    let patch =
        json!({"metadata": {"annotations": extra, "labels": extra}, "unknown": {"field": 1}});
    Patch(key(kind, name), patch)
}
