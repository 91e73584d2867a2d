//! Inputs under default or recommended settings in which a model must keep serving, or must serve
//! again. Even seeds use Ordinal identity, and odd ones Hash.

use lws_api::names::ds_label;

use super::experiment::Incident::*;
use super::experiment::{
    Experiment, FOREVER, HANDOVER_SECONDS, Incident, LOAD_SECONDS, Outcome, PROGRESS_DEADLINE,
    UNSCHEDULABLE,
};
use super::prelude::{
    CRASHING, Case, Change, Kind, MISTYPED, Scenario, World, at_most, commits, ensure, equal,
    is_serving, is_terminating, json, label, objects, str_at,
};
use super::published::{DEFAULT, SURGE};
use crate::actors::is_leader;
use crate::actors::kubelet::{ImageFault, MISSING_ACCOUNT, UNREADY_WORKERS};
use crate::invariants::updated::IMAGE;

pub fn scenarios() -> Vec<Scenario> {
    let mut all = last_serving_group();
    all.extend(groups_that_serve_nothing());
    all.extend([
        scenario("rejected_template_blocks_no_scaling", rejected_template),
        scenario(
            "policies_leave_a_set_alone_whose_workers_never_pass_their_probe",
            unready_workers,
        ),
    ]);
    all
}

fn scenario(name: &str, case: impl Fn(u64) -> Case + Sync + 'static) -> Scenario {
    Scenario::seeded(name, [16, 32], move |seed| case(seed).seed(seed))
}

/// Returns a set with the default limits and no policy.
fn plain(seed: u64, replicas: &[i64], free_pods: i64, events: &[(u64, Incident)]) -> Experiment {
    Experiment {
        replicas: replicas.to_vec(),
        is_hash: seed % 2 == 1,
        policies: json!({}),
        free_pods,
        events: events.to_vec(),
        ..Experiment::default()
    }
}

/// Gives `experiment` the recommended limits and policies.
fn recommended(experiment: Experiment) -> Experiment {
    let Experiment {
        limits, policies, ..
    } = Experiment::readme();
    Experiment {
        limits,
        policies,
        ..experiment
    }
}

fn last_serving_group() -> Vec<Scenario> {
    let keeps_serving = |name, experiment: fn(u64) -> Experiment| {
        scenario(name, move |seed| down_for_at_most(0, experiment(seed)))
    };
    vec![
        keeps_serving("mistyped_selector_of_roles", |seed| {
            let free_pods = [8, 2, 0, 4][seed as usize / 2 % 4];
            plain(seed, &[1, 3], free_pods, &[(10, Rollout(UNSCHEDULABLE))])
        }),
        keeps_serving("scale_up_with_a_new_image", |seed| {
            let replicas: &[i64] = if seed % 4 < 2 { &[1] } else { &[1, 1] };
            plain(seed, replicas, 8, &[(10, ScaledRollout(2, "v2"))])
        }),
        keeps_serving("scale_up_with_a_mistyped_selector", |seed| {
            plain(seed, &[1], 4, &[(10, ScaledRollout(2, UNSCHEDULABLE))])
        }),
        scenario("mistyped_selector_while_the_old_group_restarts", |seed| {
            let events = [(10, CrashOn(0)), (30, Rollout(UNSCHEDULABLE))];
            down_for_at_most(
                LOAD_SECONDS + 30,
                recommended(plain(seed, &[1], 0, &events)),
            )
        }),
        scenario("scale_up_with_a_new_image_on_a_full_pool", |seed| {
            let experiment = plain(seed, &[1], 0, &[(10, ScaledRollout(2, "v2"))]);
            down_for_at_most(LOAD_SECONDS + 30, experiment)
        }),
        keeps_serving("scale_down_while_the_first_group_reloads", |seed| {
            let replicas: &[i64] = if seed % 4 < 2 { &[2] } else { &[2, 1] };
            plain(seed, replicas, 0, &[(10, CrashOn(0)), (30, Scale(1))])
        }),
        keeps_serving("scale_down_during_a_surge_eviction", |seed| {
            let replicas: &[i64] = if seed % 4 < 2 { &[2] } else { &[2, 1] };
            let events = [(10, Drain(2, None)), (10, CrashOn(0)), (30, Scale(1))];
            recommended(plain(seed, replicas, 4, &events))
        }),
        keeps_serving("scale_down_during_a_rollout_of_roles", |seed| {
            let image = ["v2", UNSCHEDULABLE][seed as usize / 2 % 2];
            let delay = [10, LOAD_SECONDS, 2 * PROGRESS_DEADLINE][seed as usize / 4 % 3];
            let delay = if image == "v2" { 10 } else { delay };
            let events = [(10, Rollout(image)), (delay, CrashOn(0)), (30, Scale(1))];
            recommended(plain(seed, &[2, 1], 4, &events))
        }),
        keeps_serving("slices_of_one_group_per_role", |seed| Experiment {
            slices: 2 + seed as i64 / 2 % 2,
            ..plain(seed, &[1, 1], 0, &[(10, Rollout("v2"))])
        }),
        scenario("fewer_slices_while_the_first_reloads", |seed| {
            fewer_slices(seed, &[(10, CrashOn(0))], 90, 0)
        }),
        scenario("fewer_slices_right_after_a_failure", |seed| {
            fewer_slices(seed, &[(10, DeletedLeader)], seed / 8 % 2, 0)
        }),
        scenario("fewer_slices_during_a_rollout", |seed| {
            let events = [(10, CrashOn(0)), (10, Rollout("v2"))];
            fewer_slices(seed, &events, 4 + 40 * (seed / 8 % 2), 0)
        }),
        scenario("fewer_slices_free_the_nodes_of_the_first", |seed| {
            let seconds_down = LOAD_SECONDS + HANDOVER_SECONDS;
            fewer_slices(seed, &[(10, DeletedNode(0))], 90, seconds_down)
        }),
        scenario(
            "fewer_slices_while_the_first_cannot_start",
            slice_that_cannot_start,
        ),
    ]
}

/// On a full pool, `events` stop the first slice. After `delay` seconds, the user lowers `slices`
/// to 1.
fn fewer_slices(seed: u64, events: &[(u64, Incident)], delay: u64, seconds_down: u64) -> Case {
    let mut experiment = plain(seed, &[1, 1], 0, events);
    let lower = MergePatch(json!({"spec": {"slices": 1}}));
    experiment.events.push((delay, lower));
    experiment.slices = 2 + seed as i64 / 2 % 2;
    if seed % 8 >= 4 {
        experiment = recommended(experiment);
    }
    experiment.with_policies().check(move |world: &World| {
        let down = Outcome::of(world, &experiment).down_seconds;
        at_most("seconds down", down, seconds_down)?;
        let mut sets = objects(world, Kind::LeaderWorkerSet);
        let is_removed = sets.all(|it| label(it, ds_label::SLICE) == "0");
        ensure(is_removed, "a removed slice stays")
    })
}

/// The first slice fails at every start, so the second stays for good, and the status says so.
fn slice_that_cannot_start(seed: u64) -> Case {
    let events = [
        (0, Image("v1", Some(ImageFault::Unpullable))),
        (10, CrashOn(0)),
        (90, MergePatch(json!({"spec": {"slices": 1}}))),
    ];
    let mut experiment = plain(seed, &[1, 1], 0, &events);
    experiment.slices = 2;
    experiment.with_policies().check(move |world: &World| {
        equal(
            "seconds down",
            Outcome::of(world, &experiment).down_seconds,
            0,
        )?;
        let set = world.store.get(&experiment.key());
        let status = set.map(|it| it["status"].to_string()).unwrap_or_default();
        ensure(
            status.contains("Slice 1 stays until another serves"),
            status,
        )
    })
}

/// Checks the downtime, and that a good last image serves in the end without a group too many.
fn down_for_at_most(seconds: u64, experiment: Experiment) -> Case {
    let case = experiment
        .with_policies()
        .with(|setup| setup.checks_last_group = true);
    case.check(move |world: &World| {
        at_most(
            "seconds down",
            Outcome::of(world, &experiment).down_seconds,
            seconds,
        )?;
        if experiment.final_image() == UNSCHEDULABLE {
            let set = world.store.get(&experiment.key());
            let status = set.map(|it| it["status"].to_string()).unwrap_or_default();
            let advises_outage = status.contains("maxUnavailable");
            return ensure(
                !advises_outage,
                format!("stopping old groups cannot help: {status}"),
            );
        }
        last_image_serves(world, &experiment)
    })
}

fn last_image_serves(world: &World, experiment: &Experiment) -> Result<(), String> {
    let serving = || objects(world, Kind::Pod).filter(|pod| is_leader(pod) && is_serving(pod));
    for (role, groups) in experiment.groups_after(u64::MAX) {
        let of_role = || serving().filter(|pod| label(pod, ds_label::ROLE) == role);
        let is_updated = of_role().all(|pod| str_at(pod, IMAGE) == Some(experiment.final_image()));
        ensure(is_updated, format!("role {role:?} runs an earlier image"))?;
        ensure(
            (1..=groups).contains(&(of_role().count() as i64)),
            format!("role {role:?} has {} of {groups} groups", of_role().count()),
        )?;
    }
    Ok(())
}

fn groups_that_serve_nothing() -> Vec<Scenario> {
    let recovers = |name, experiment: fn(u64) -> Experiment| {
        scenario(name, move |seed| {
            let experiment = experiment(seed);
            experiment.with_policies().check(move |world: &World| {
                last_image_serves(world, &experiment)?;
                let state = world
                    .store
                    .get(&experiment.key())
                    .map(|it| &it["status"]["state"]);
                equal("state", state, Some(&json!("Available")))?;
                let live = objects(world, Kind::Pod).filter(|pod| !is_terminating(pod));
                equal("pods", live.count() as i64, experiment.pods())
            })
        })
    };
    fn fails_at_every_start(seed: u64, fault: ImageFault) -> Experiment {
        let replicas: &[i64] = if seed % 4 < 2 { &[1] } else { &[1, 1] };
        let fix = (2 * LOAD_SECONDS + 17 * (seed % 32), Rollout("v2"));
        let events = [(0, Image("v1", Some(fault))), (10, CrashOn(0)), fix];
        recommended(plain(seed, replicas, 0, &events))
    }
    vec![
        recovers("fix_gets_the_capacity_of_a_failing_revision", |seed| {
            Experiment {
                has_quota: seed % 8 >= 4,
                ..fails_at_every_start(seed, fault(seed))
            }
        }),
        // All seeds use Ordinal identity, because only an index can be left without capacity.
        recovers("early_fix_takes_the_index_of_a_crashing_group", |seed| {
            let mut experiment = fails_at_every_start(0, ImageFault::Crashes);
            (experiment.load_seconds, experiment.warm_load_seconds) = (8, 8);
            // The fix comes in the first minute after the second failed start.
            experiment.events[2].0 = 24 + 2 * seed;
            experiment.has_quota = seed % 2 == 1;
            experiment
        }),
        recovers(
            "fix_gets_the_capacity_of_a_crashing_revision_without_policies",
            |seed| without_policies(seed, fails_at_every_start(seed, ImageFault::Crashes)),
        ),
        scenario("fix_waits_for_one_startup_deadline_of_a_hang", |seed| {
            const DEADLINE: u64 = 3 * LOAD_SECONDS;
            let mut experiment = fails_at_every_start(seed, ImageFault::Hangs);
            experiment.policies["failurePolicy"]["startupDeadlineSeconds"] = json!(DEADLINE);
            experiment.has_quota = seed % 8 >= 4;
            // A late fix finds the group in its second start.
            let deadline = experiment.events[2].0.next_multiple_of(DEADLINE);
            serves_after_at_most(deadline + seconds_to_take_over(&experiment), experiment)
        }),
        scenario("old_role_gets_its_nodes_back_without_policies", |seed| {
            let (replicas, image) = [([1, 1], "v2"), ([1, 2], MISTYPED)][seed as usize / 2 % 2];
            let events = [(10, Rollout(image)), (100 + 17 * seed, CrashOn(0))];
            let experiment = without_policies(seed, plain(seed, &replicas, 0, &events));
            experiment.with_policies().check(move |world: &World| {
                let down = Outcome::of(world, &experiment).down_seconds;
                at_most("seconds down", down, LOAD_SECONDS + HANDOVER_SECONDS)
            })
        }),
        scenario(
            "waiting_update_gets_the_capacity_of_a_revision_that_begins_to_fail",
            |seed| old_revision_fails_after(100 + 17 * seed, seed),
        ),
        scenario(
            "stalled_update_gets_the_capacity_of_a_revision_that_begins_to_fail",
            |seed| old_revision_fails_after(PROGRESS_DEADLINE + 100 + 17 * seed, seed),
        ),
        scenario(
            "old_revision_returns_after_a_long_outage_of_its_registry",
            |seed| {
                let replicas: &[i64] = if seed % 4 < 2 { &[1] } else { &[1, 1] };
                let outage = 3 * LOAD_SECONDS;
                let events = [
                    (10, Rollout(if seed % 16 < 8 { MISTYPED } else { CRASHING })),
                    (200, Image("v1", Some(ImageFault::Unpullable))),
                    (0, CrashOn(0)),
                    (outage, Image("v1", None)),
                ];
                let mut experiment = recommended(plain(seed, replicas, 0, &events));
                experiment.has_quota = seed % 8 >= 4;
                experiment.with_policies().check(move |world: &World| {
                    let down = Outcome::of(world, &experiment).down_seconds;
                    at_most("seconds down", down, outage + 2 * LOAD_SECONDS)
                })
            },
        ),
        scenario("old_revision_is_tried_again_if_the_fix_fails_too", |seed| {
            let mut experiment = fails_at_every_start(seed, ImageFault::Crashes);
            experiment.events[2].1 = Rollout(if seed % 8 < 4 { MISTYPED } else { CRASHING });
            experiment.events.push((LOAD_SECONDS, Image("v1", None)));
            experiment.with_policies().check(move |world: &World| {
                ensure(
                    !Outcome::of(world, &experiment).ends_down,
                    "the model stays down",
                )
            })
        }),
        recovers(
            "fix_gets_the_quota_of_a_first_revision_that_always_crashes",
            |seed| Experiment {
                has_quota: true,
                first_image: CRASHING,
                ..recommended(plain(
                    seed,
                    &[1],
                    0,
                    &[(2 * LOAD_SECONDS + 17 * seed, Rollout("v2"))],
                ))
            },
        ),
        recovers(
            "fix_gets_the_nodes_of_a_revision_that_never_served",
            |seed| {
                let events = [
                    (0, Image("v2", Some(ImageFault::CrashesTimes(u32::MAX)))),
                    (10, Rollout("v2")),
                    (3 * LOAD_SECONDS, Outage(2, FOREVER)),
                    (60 + 17 * seed, Rollout("v3")),
                ];
                // Without policies, an Ordinal group on a lost node does not return.
                Experiment {
                    is_hash: false,
                    limits: (1, 0),
                    ..plain(seed, &[1, 1], 4, &events)
                }
            },
        ),
    ]
}

/// Gives `experiment` no policy, and `maxUnavailable: 0`. For some seeds, it has a quota, or the
/// first of two roles keeps the default limits.
fn without_policies(seed: u64, experiment: Experiment) -> Experiment {
    let is_mixed = seed % 16 >= 8 && experiment.replicas.len() > 1;
    Experiment {
        policies: json!({}),
        limits: SURGE,
        per_role: Vec::from_iter(is_mixed.then_some((experiment.size, DEFAULT))),
        has_quota: seed % 8 >= 4,
        ..experiment
    }
}

/// Any 16 successive seeds combine these faults with the identities, the kinds of set and a quota.
fn fault(seed: u64) -> ImageFault {
    [ImageFault::Unpullable, ImageFault::Crashes][seed as usize / 8 % 2]
}

/// A good update waits for capacity. After `seconds`, the old group crashes and cannot start again.
fn old_revision_fails_after(seconds: u64, seed: u64) -> Case {
    let replicas: &[i64] = if seed % 4 < 2 { &[1] } else { &[1, 1] };
    let events = [
        (10, Rollout("v2")),
        (seconds, Image("v1", Some(fault(seed)))),
        (0, CrashOn(0)),
    ];
    let mut experiment = recommended(plain(seed, replicas, 0, &events));
    experiment.has_quota = seed % 8 >= 4;
    // A short deadline keeps the runs that wait for it cheap.
    if seconds > PROGRESS_DEADLINE {
        experiment.policies["progressDeadlineSeconds"] = json!(PROGRESS_DEADLINE);
    }
    // The old group first fails two starts, of half a load each.
    serves_after_at_most(LOAD_SECONDS + seconds_to_take_over(&experiment), experiment)
}

fn serves_after_at_most(seconds: u64, experiment: Experiment) -> Case {
    experiment.with_policies().check(move |world: &World| {
        let down = Outcome::of(world, &experiment).down_seconds;
        at_most("seconds down", down, seconds)?;
        last_image_serves(world, &experiment)
    })
}

/// Returns the time from the failure of the old revision until the new one serves. One load covers
/// the delays, and then each role loads in turn. Two roles can first split the free capacity until
/// their scheduling deadline.
fn seconds_to_take_over(experiment: &Experiment) -> u64 {
    let roles = experiment.replicas.len() as u64;
    (1 + roles) * LOAD_SECONDS + (roles - 1) * experiment.scheduling_deadline().unwrap()
}

/// The user applies a template that names a missing ServiceAccount, and more replicas with it.
fn rejected_template(seed: u64) -> Case {
    let replicas: &[i64] = if seed % 4 < 2 { &[1] } else { &[1, 1] };
    let experiment = plain(
        seed,
        replicas,
        4,
        &[(10, ScaledRollout(2, MISSING_ACCOUNT))],
    );
    experiment.with_policies().check(move |world: &World| {
        let serving = objects(world, Kind::Pod).filter(|pod| is_serving(pod));
        equal(
            "serving pods",
            serving.count() as i64,
            experiment.pods() + experiment.size,
        )?;
        let status = world
            .store
            .get(&experiment.key())
            .map(|set| set["status"].to_string());
        ensure(
            status.unwrap_or_default().contains("TemplateRejected"),
            "no rejection is reported",
        )
    })
}

/// Only the leaders of a set become ready. The user adds the policies, and a leader restarts.
fn unready_workers(seed: u64) -> Case {
    let mut experiment = Experiment {
        is_hash: false,
        first_image: UNREADY_WORKERS,
        min_rest: 2 * 3600,
        ..recommended(plain(
            seed,
            if seed.is_multiple_of(2) {
                &[1]
            } else {
                &[1, 1]
            },
            2,
            &[],
        ))
    };
    experiment.events = vec![(2 * 3600, AddPolicies), (60, DeletedLeader)];
    experiment.with_policies().check(move |world: &World| {
        let leaders = objects(world, Kind::Pod).filter(|pod| is_leader(pod) && is_serving(pod));
        equal("Ready leaders", leaders.count(), experiment.replicas.len())?;
        let created = commits(world, Kind::Pod)
            .filter(|it| it.change == Change::Added && is_leader(&it.object));
        equal(
            "created leaders",
            created.count(),
            experiment.replicas.len() + 1,
        )
    })
}
