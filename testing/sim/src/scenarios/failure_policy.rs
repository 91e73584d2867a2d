//! The grace period, rules and deadlines of `failurePolicy`, for both identities.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use lws_api::names::GROUP_READY;

use super::crashes;
use super::prelude::*;
use crate::invariants::objects::starts_deletion;

pub fn scenarios() -> Vec<Scenario> {
    let identities = [
        ("ordinal", LwsSpec::new(1, 3)),
        ("hash", LwsSpec::new(1, 3).hash()),
    ];
    identities
        .iter()
        .flat_map(|(identity, spec)| for_identity(identity, spec))
        .chain([unready_slices()])
        .collect()
}

/// Makes the only group of each of three slices unready. An invariant checks the pace.
fn unready_slices() -> Scenario {
    let mut spec = DsSpec::uniform(&[1], (1, 0));
    spec.slices = 3;
    let mut manifest = spec.manifest();
    manifest["spec"]["roles"][0]["spec"]["failurePolicy"] = json!({"unreadyDeadlineSeconds": 30});
    Case::ds_with_real_children(manifest)
        .then([Settle])
        .then((0..3).map(|group| DisruptPod(group, 0, PodFault::StayUnready)))
        .check(|world| equal("group deletions", world.deleted_leaders().len(), 3))
        .check(grace_periods(2))
        .named("slices_share_one_queue")
}

fn for_identity(identity: &str, spec: &LwsSpec) -> Vec<Scenario> {
    let name = |name: &str| format!("{identity}_{name}");
    let with = |policy: Value| spec.clone().with(json!({"failurePolicy": policy}));
    let on_crash = |action: &str| {
        let rule = json!({"action": action, "containerNames": ["main"]});
        with(json!({"crashGracePeriodSeconds": 2, "rules": [rule]}))
    };
    let crash = || DisruptPod(0, 1, PodFault::Event(Event::Restart));
    let crashed = |spec| {
        Case::running(spec)
            .termination_seconds(2)
            .then([crash()])
            .check(grace_periods(2))
            .check(failures(&["Error"]))
    };
    let deadlines = json!({"startupDeadlineSeconds": 900, "unreadyDeadlineSeconds": 60});
    let ignoring_log = json!({
        "unreadyDeadlineSeconds": 60,
        "rules": [{"action": "Ignore", "containerNames": ["log"]}],
    });
    let gates = json!([{"conditionType": GROUP_READY}]);
    let gated = json!({"workerTemplate": {"spec": {"readinessGates": gates}}});
    vec![
        Case::running(with(ignoring_log).template(gated))
            .then([
                DisruptPod(0, 1, PodFault::SidecarDown),
                Wait(100),
                CrashManager,
                Wait(100),
                DisruptPod(0, 1, PodFault::SidecarUp),
            ])
            .check(no_pod_deleted)
            .check(keeps_serving(1, 1))
            .named(&name("ignored_sidecar_is_down")),
        Case::running(with(json!({"unreadyDeadlineSeconds": 60})).with(json!({"replicas": 4})))
            .then((0..4).map(|group| DisruptPod(group, 1, PodFault::StayUnready)))
            .then([Wait(90), CrashManager])
            .check(failures(&["UnreadyDeadlineExceeded"; 4]))
            .named(&name("unready_groups_are_queued")),
        Case::lws(
            spec.clone()
                .with(json!({"replicas": 3}))
                .image(BROKEN)
                .max_restarts(0),
        )
        .then([Wait(1000), Edit(json!({"failurePolicy": deadlines}))])
        .then([Wait(90), CrashManager])
        .check(failures(&["StartupDeadlineExceeded"; 3]))
        .named(&name("groups_that_never_start_are_queued")),
        crashes::case_at_every_request(
            &name("crash"),
            crashed(on_crash("RecreateGroup").max_restarts(1)).check(serving_pods(3)),
        ),
        crashes::case_at_every_request(
            &name("fail_group"),
            crashed(on_crash("FailGroup")).check(serving_pods(0)),
        ),
        crashed(on_crash("RecreateGroupAndIgnoreMaxRestarts").max_restarts(0))
            .check(serving_pods(3))
            .named(&name("restart_is_not_counted")),
        Case::running(on_crash("RecreateGroup"))
            .then([
                DisruptPod(0, 1, PodFault::Delete),
                Settle,
                image("v2"),
                Settle,
                scale(0),
            ])
            .check(grace_periods(30))
            .named(&name("full_grace_period")),
        Case::running(on_crash("Ignore"))
            .repeat(5, &[crash(), Settle])
            .then([Edit(json!({"failurePolicy": null})), CrashManager])
            .check(no_pod_deleted)
            .named(&name("ignored")),
        Case::lws(with(deadlines.clone()).image(BROKEN).max_restarts(1))
            .then([Wait(500), CrashManager])
            .check(failures(&["StartupDeadlineExceeded"; 2]))
            .check(grace_periods(2))
            .named(&name("startup_deadline")),
        Case::running(spec.clone())
            .then([Edit(json!({"failurePolicy": deadlines})), Settle])
            .then([
                DisruptPod(0, 2, PodFault::StayUnready),
                Wait(30),
                CrashManager,
            ])
            .check(failures(&["UnreadyDeadlineExceeded"]))
            .check(grace_periods(2))
            .named(&name("unready_deadline")),
        Case::running(with(deadlines))
            .then([DisruptPod(0, 1, PodFault::Event(Event::Flap)), Settle])
            .check(no_pod_deleted)
            .named(&name("briefly_unready")),
        Case::running(spec.clone())
            .then([
                crash(),
                Settle,
                CrashManager,
                Settle,
                DisruptPod(0, 1, PodFault::Delete),
            ])
            .check(failures(&["Deleted", "Error"]))
            .named(&name("no_policy")),
    ]
}

/// Checks the grace period of the first deletion of every bound pod.
pub(super) fn grace_periods(expected: i64) -> impl Check {
    move |world: &World| {
        commits(world, Kind::Pod)
            .filter(|commit| starts_deletion(commit))
            .map(|commit| &*commit.object)
            .filter(|pod| is_terminating(pod) && pod["spec"]["nodeName"].is_string())
            .try_for_each(|pod| {
                equal(
                    uid(pod),
                    number(pod, "/metadata/deletionGracePeriodSeconds"),
                    expected,
                )
            })
    }
}

/// Checks that the status lists these reasons, and that each caused one group deletion.
fn failures(expected: &'static [&'static str]) -> impl Check {
    move |world: &World| {
        let lists = objects(world, Kind::LeaderWorkerSet)
            .filter_map(|lws| lws["status"]["recentFailures"].as_array());
        let reasons: Vec<_> = lists
            .flatten()
            .filter_map(|entry| entry["reason"].as_str())
            .collect();
        equal(
            "group deletions",
            world.group_deletions(),
            expected.len() as u64,
        )?;
        equal("recent failures", reasons, expected)
    }
}
