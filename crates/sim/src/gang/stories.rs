//! What users of gangs have asked for, and what else has a story (C30, issue 7).

use lws_api::names::label as labels;
use serde_json::{Value, json};

use super::read::is_leader;
use super::{Field, Places};
use crate::actors::scheduler::{group_of, least, node_of};
use crate::actors::user::{Deed, Wanted, delete_pod, force_delete_pod, image, key, scale};
use crate::actors::{is_ready, label, namespace, uid};
use crate::faults::Faults;
use crate::planted::Defect;
use crate::store::{Cascade, Change, Key, Kind, is_terminating, text};
use crate::world::{Setup, World};

/// Seeds of a story; the odd ones have lagging watches.
pub const SEEDS: u64 = 8;

/// Something that happened to somebody.
pub struct Story {
    /// What.
    pub name: &'static str,
    /// How it is told.
    pub setup: fn() -> Setup,
    /// What must have come of it beside the properties.
    pub judge: fn(&World) -> Result<(), String>,
    /// The bug that it is about.
    pub guard: Option<Defect>,
}

impl Story {
    /// One telling.
    pub fn under(&self, seed: u64) -> Setup {
        let setup = (self.setup)();
        let lag = Faults {
            lag: 20,
            cut: 5,
            coalesce: 300,
            ..Faults::default()
        };
        let is_calm = seed.is_multiple_of(2);
        Setup {
            seed,
            faults: if is_calm { Faults::default() } else { lag },
            fault_steps: if is_calm { 0 } else { 1500 },
            ..setup
        }
    }
}

fn of(scheduling: Value) -> Wanted {
    Wanted {
        more: json!({"scheduling": scheduling}),
        ..Wanted::default()
    }
}

fn groups() -> Wanted {
    of(json!({}))
}

fn whole() -> Wanted {
    of(json!({"schedulingPolicy": {"gang": {}}}))
}

fn told(wanted: Wanted, places: Places, deeds: impl IntoIterator<Item = Deed>) -> Setup {
    let first = [Deed::Apply(Box::new(wanted)), Deed::Settle];
    Setup {
        deeds: first.into_iter().chain(deeds).collect(),
        gangs: Some(Field {
            places,
            ..Field::default()
        }),
        ..Setup::default()
    }
}

fn story(wanted: Wanted, deeds: impl IntoIterator<Item = Deed>) -> Setup {
    told(wanted, Field::AMPLE, deeds)
}

fn well(_: &World) -> Result<(), String> {
    Ok(())
}

fn ends(world: &World, pod: &str) -> u32 {
    world.facts.pod_ends.get(pod).copied().unwrap_or(0)
}

fn check(holds: bool, text: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(text()) }
}

/// Pods of the set that are Ready.
fn ready(world: &World, wanted: usize) -> Result<(), String> {
    let pods = world.store.list(Kind::Pod);
    let ready = pods.filter(|(_, pod)| is_ready(pod)).count();
    check(ready == wanted, || {
        format!("{ready} pods are ready instead of {wanted}")
    })
}

/// Counts of the PodGroups.
fn counts(world: &World, wanted: &[i64]) -> Result<(), String> {
    let groups = world.store.list(Kind::PodGroup);
    let mut counts: Vec<i64> = groups.filter_map(|(_, group)| least(group)).collect();
    counts.sort_unstable();
    check(counts == wanted, || {
        format!("PodGroups of {counts:?} instead of {wanted:?}")
    })
}

/// Pods that were bound before the nodes got other places.
fn bound_before_places_changed(world: &World) -> usize {
    let log = world.store.log();
    let changes = log
        .iter()
        .filter(|commit| commit.key.kind == Kind::Node && commit.change == Change::Modified);
    let last = changes.map(|commit| commit.version).max().unwrap_or(0);
    let binds = log.iter().filter(|commit| {
        let before = commit.before.as_deref();
        commit.version < last
            && commit.key.kind == Kind::Pod
            && before.is_some_and(|pod| node_of(pod).is_none())
            && node_of(&commit.object).is_some()
    });
    binds.count()
}

/// All stories.
pub fn all() -> Vec<Story> {
    let mut all = places();
    all.extend(groups_that_change());
    all.extend(hands());
    all.extend(deaths());
    all
}

/// Too few places, and more of them.
fn places() -> Vec<Story> {
    vec![
        Story {
            name: "whole_set_gang_reschedules_a_group_while_another_is_exhausted",
            setup: || {
                let mut set = whole();
                set.more["leaderWorkerTemplate"] = json!({"maxGroupRestarts": 0});
                story(
                    set,
                    [
                        force_delete_pod("demo-1-1"),
                        Deed::Settle,
                        delete_pod("demo-0"),
                    ],
                )
            },
            judge: |world| {
                let pods = world.store.list(Kind::Pod);
                let serving = pods
                    .filter(|(_, pod)| is_ready(pod) && !is_terminating(pod))
                    .count();
                check(serving == 3, || {
                    format!("{serving} pods serve instead of 3")
                })
            },
            guard: None,
        },
        Story {
            name: "one_of_two_groups_fits_and_the_other_waits_as_a_whole",
            setup: || told(groups(), [2, 2, 1], [Deed::Places([2, 2, 2])]),
            judge: |world| {
                let before = bound_before_places_changed(world);
                check(before == 3, || format!("{before} pods were bound at first"))
                    .and(ready(world, 6))
            },
            guard: Some(Defect::WorkersAlone),
        },
        Story {
            name: "the_whole_set_waits_until_it_is_smaller",
            setup: || told(whole(), [2, 2, 1], [scale(1)]),
            judge: |world| ready(world, 3).and(counts(world, &[3])),
            guard: Some(Defect::CountsStay),
        },
        Story {
            name: "workers_wait_for_each_other_and_leaders_do_not",
            setup: || {
                let mut wanted =
                    of(json!({"replica": {"worker": {"schedulingPolicy": {"gang": {}}}}}));
                wanted.more["startupPolicy"] = json!("LeaderReady");
                wanted.replicas = 1;
                told(wanted, [1, 1, 0], [Deed::Places([1, 1, 1])])
            },
            judge: |world| {
                let before = bound_before_places_changed(world);
                check(before == 1, || format!("{before} pods were bound at first"))
                    .and(ready(world, 3))
            },
            guard: None,
        },
        Story {
            name: "groups_in_one_rack_each",
            setup: || {
                let rack = json!({"topology": [{"key": "rack"}]});
                let wanted = of(json!({"replica": {"schedulingConstraints": rack}}));
                told(wanted, [3, 2, 2], [Deed::Places([3, 2, 3])])
            },
            judge: |world| {
                let before = bound_before_places_changed(world);
                check(before == 3, || format!("{before} pods were bound at first"))
                    .and(ready(world, 6))
            },
            guard: None,
        },
        Story {
            name: "a_rollout_without_places_for_its_surge",
            setup: || {
                let wanted = Wanted {
                    surge: 1,
                    ..groups()
                };
                told(wanted, [2, 2, 2], [image("v2")])
            },
            judge: |world| rolled(world, 6),
            guard: None,
        },
    ]
}

/// Every pod runs the new image and is ready.
fn rolled(world: &World, wanted: usize) -> Result<(), String> {
    let pods = world.store.list(Kind::Pod);
    let new = pods
        .filter(|(_, pod)| text(pod, "/spec/containers/0/image") == Some("v2") && is_ready(pod));
    let new = new.count();
    check(new == wanted, || {
        format!("{new} pods of the new template are ready instead of {wanted}")
    })
}

/// Groups come, go and change.
fn groups_that_change() -> Vec<Story> {
    vec![
        Story {
            name: "the_count_follows_the_size",
            setup: || {
                let wanted = Wanted {
                    size: 2,
                    ..groups()
                };
                let size = Deed::Edit(json!({"leaderWorkerTemplate": {"size": 3}}));
                story(wanted, [size])
            },
            judge: |world| counts(world, &[3, 3]).and(ready(world, 6)),
            guard: Some(Defect::CountsStay),
        },
        Story {
            name: "a_group_is_recreated_in_a_pod_group_of_its_own",
            setup: || Setup {
                ending: 20,
                ..story(groups(), [force_delete_pod("demo-0")])
            },
            judge: |world| {
                let ended = [ends(world, "demo-0"), ends(world, "demo-1")];
                let names = world.gangs.names.len();
                check(ended == [1, 0] && names == 3, || {
                    format!("{ended:?} ends, {names} PodGroups")
                })
                .and(counts(world, &[3, 3]))
            },
            guard: Some(Defect::GateIgnored),
        },
        Story {
            name: "pod_groups_go_with_their_groups",
            setup: || {
                story(
                    groups(),
                    [scale(1), Deed::Settle, scale(0), Deed::Settle, scale(2)],
                )
            },
            judge: |world| counts(world, &[3, 3]),
            guard: Some(Defect::KeepsPodGroups),
        },
        Story {
            name: "the_pod_group_of_a_whole_set_goes_and_comes",
            setup: || story(whole(), [scale(0), Deed::Settle, scale(3)]),
            judge: |world| counts(world, &[9]).and(ready(world, 9)),
            guard: Some(Defect::KeepsPodGroups),
        },
        Story {
            name: "a_whole_set_shrinks_its_groups_and_grows_them",
            setup: || {
                let size = |n: i64| Deed::Edit(json!({"leaderWorkerTemplate": {"size": n}}));
                let mut wanted = whole();
                wanted.surge = 1;
                story(wanted, [size(2), Deed::Settle, size(4)])
            },
            judge: |world| counts(world, &[8]).and(ready(world, 8)),
            guard: None,
        },
        Story {
            name: "the_leader_of_ours_dies_while_groups_are_made",
            setup: || {
                let mut setup = story(groups(), []);
                setup.deeds.insert(1, Deed::Kill);
                setup.deeds.extend([image("v2"), Deed::Wait(1), Deed::Kill]);
                Setup {
                    processes: 2,
                    ..setup
                }
            },
            judge: |world| rolled(world, 6),
            guard: None,
        },
    ]
}

/// The Workload of the first set of the name, by NAT-34.
fn workload() -> Key {
    let printed = "(types.UID)uid-LeaderWorkerSet-demo-1";
    let hash = printed.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    let digits = hash.to_string();
    let letter = |digit: u8| char::from(b"456789bcdf"[usize::from(digit - b'0')]);
    let suffix: String = digits.bytes().map(letter).collect();
    key(Kind::Workload, &format!("demo-{suffix}"))
}

fn delete(key: Key, cascade: Cascade) -> Deed {
    Deed::Delete(key, cascade, None)
}

/// A Workload of somebody else under the name of ours, and later its end.
fn foreign_workload() -> Setup {
    let template = json!({"name": "theirs", "schedulingPolicy": {"basic": {}}});
    let controller = json!({"apiGroup": "batch", "kind": "Job", "name": "job"});
    let spec = json!({"controllerRef": controller, "podGroupTemplates": [template]});
    Setup {
        deeds: vec![
            Deed::Create(workload(), json!({"spec": spec})),
            Deed::Apply(Box::new(groups())),
            Deed::Wait(300),
            delete(workload(), Cascade::Background),
        ],
        gangs: Some(Field::default()),
        ..Setup::default()
    }
}

/// The same of the PodGroup of a whole set.
fn foreign_pod_group() -> Setup {
    let name = format!("{}-lws", workload().name);
    let theirs = key(Kind::PodGroup, &name);
    let metadata = json!({"labels": {labels::NAME: "demo"}});
    let made_from = json!({"workloadName": &*workload().name, "templateName": "lws"});
    let policy = json!({"gang": {"minCount": 6}});
    let body = json!({"metadata": metadata, "spec": {"workloadRef": made_from, "schedulingPolicy": policy}});
    Setup {
        deeds: vec![
            Deed::Create(theirs.clone(), body),
            Deed::Apply(Box::new(whole())),
            Deed::Wait(300),
            delete(theirs, Cascade::Background),
        ],
        gangs: Some(Field::default()),
        ..Setup::default()
    }
}

/// Nobody but its maker touched what was there first, and no pod came before it was gone.
fn left_alone(world: &World, kind: Kind) -> Result<(), String> {
    let log = || world.store.log().iter();
    let first = log().find(|commit| commit.key.kind == kind);
    let Some(first) = first.map(|commit| uid(&commit.object)) else {
        return Err("it was never there".to_owned());
    };
    let touched = log().find(|commit| uid(&commit.object) == first && commit.by.starts_with("lws"));
    if let Some(touched) = touched {
        return Err(format!("{} was touched by us", touched.key));
    }
    let gone =
        log().find(|commit| uid(&commit.object) == first && commit.change == Change::Deleted);
    let gone = gone.map_or(u64::MAX, |commit| commit.version);
    let early = log().any(|commit| commit.key.kind == Kind::Pod && commit.version < gone);
    check(!early, || "pods came before it was gone".to_owned()).and(ready(world, 6))
}

/// What others do.
fn hands() -> Vec<Story> {
    vec![
        Story {
            name: "a_workload_of_somebody_else_is_left_alone",
            setup: foreign_workload,
            judge: |world| left_alone(world, Kind::Workload),
            guard: None,
        },
        Story {
            name: "a_pod_group_of_somebody_else_is_left_alone",
            setup: foreign_pod_group,
            judge: |world| left_alone(world, Kind::PodGroup),
            guard: Some(Defect::AdoptsAnything),
        },
        Story {
            name: "a_workload_that_was_deleted_comes_back_and_nothing_restarts",
            setup: || story(groups(), [delete(workload(), Cascade::Background)]),
            judge: |world| {
                let all = world.pod_ends();
                check(all == 0, || format!("{all} pods ended")).and(ready(world, 6))
            },
            guard: None,
        },
        Story {
            name: "a_count_that_somebody_changed_is_put_right",
            setup: || {
                let name = format!("{}-lws", workload().name);
                let count = json!({"spec": {"schedulingPolicy": {"gang": {"minCount": 2}}}});
                story(whole(), [Deed::Patch(key(Kind::PodGroup, &name), count)])
            },
            judge: |world| counts(world, &[6]),
            guard: Some(Defect::DeafToPodGroups),
        },
        Story {
            name: "a_set_waits_for_the_end_of_its_pod_group",
            setup: || {
                let name = format!("{}-lws", workload().name);
                let group = key(Kind::PodGroup, &name);
                let deeds = [
                    delete(group, Cascade::Background),
                    Deed::Settle,
                    scale(0),
                    Deed::Settle,
                    scale(2),
                ];
                story(whole(), deeds)
            },
            judge: well,
            guard: Some(Defect::EndIgnored),
        },
    ]
}

/// Sets that end.
fn deaths() -> Vec<Story> {
    let nothing = |world: &World| {
        let mut inside = world
            .store
            .all()
            .filter(|(key, _)| !key.namespace.is_empty());
        match inside.next() {
            None => Ok(()),
            Some((key, _)) => Err(format!("L-5: {key} is left")),
        }
    };
    vec![
        Story {
            name: "a_set_ends_with_all_its_gangs",
            setup: || {
                let set = key(Kind::LeaderWorkerSet, "demo");
                story(groups(), [delete(set, Cascade::Background)])
            },
            judge: nothing,
            guard: None,
        },
        Story {
            name: "a_set_is_waited_for_while_its_containers_end",
            setup: || {
                let set = key(Kind::LeaderWorkerSet, "demo");
                let setup = story(groups(), [delete(set, Cascade::Foreground)]);
                Setup {
                    ending: 20,
                    ..setup
                }
            },
            judge: nothing,
            guard: None,
        },
        Story {
            name: "a_set_is_made_anew_while_the_pods_of_its_namesake_end",
            setup: || {
                let set = || key(Kind::LeaderWorkerSet, "demo");
                let again = [
                    delete(set(), Cascade::Background),
                    Deed::Create(set(), groups().manifest()),
                ];
                Setup {
                    ending: 20,
                    ..story(groups(), again)
                }
            },
            judge: |world| {
                let leaders = world
                    .store
                    .list(Kind::Pod)
                    .filter(|(_, pod)| is_leader(pod));
                let groups = leaders.filter_map(|(_, pod)| group_of(pod));
                let old = groups
                    .filter(|name| name.starts_with(&*workload().name))
                    .count();
                check(old == 0, || format!("{old} leaders joined old PodGroups"))
                    .and(ready(world, 6))
            },
            guard: None,
        },
        Story {
            name: "a_namespace_ends_with_gangs_in_it",
            setup: || {
                let namespace = Key::new(Kind::Namespace, "", "default");
                let body = json!({"metadata": {"finalizers": [namespace::FINALIZER]}});
                let deeds = [
                    Deed::Create(namespace.clone(), body),
                    delete_pod("demo-0-1"),
                    Deed::Wait(2),
                    delete(namespace, Cascade::Background),
                ];
                story(groups(), deeds)
            },
            judge: nothing,
            guard: None,
        },
        Story {
            name: "a_group_ends_while_its_pod_group_is_held",
            setup: || story(groups(), [delete_pod("demo-0"), Deed::Settle, scale(1)]),
            judge: |world| {
                let groups = world.store.list(Kind::PodGroup);
                let ending = groups.filter(|(_, group)| is_terminating(group)).count();
                let other = world
                    .store
                    .list(Kind::PodGroup)
                    .find(|(_, group)| label(group, labels::GROUP_INDEX) != "0");
                check(ending == 0 && other.is_none(), || {
                    format!("{ending} PodGroups end, and {other:?} is left")
                })
            },
            guard: None,
        },
    ]
}
