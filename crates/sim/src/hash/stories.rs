//! What users and their clusters do to sets with Hash identity, and what must have come of it.

use std::collections::BTreeSet;

use lws_api::names::{annotation as names, label as labels};
use serde_json::{Value, json};

use super::{identified, place_exclusively};
use crate::actors::kubelet::{BROKEN, Event};
use crate::actors::user::{Blow, Deed, Wanted, image, key, scale};
use crate::actors::{annotation, is_ready, label, uid};
use crate::faults::Faults;
use crate::planted::Slip;
use crate::scenarios::autoscaler::scaled;
use crate::store::{Cascade, Change, Kind, is_terminating, text};
use crate::world::{Setup, World};

/// Seeds of a story; the odd ones have bad watches.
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
    pub guard: Option<Slip>,
}

impl Story {
    /// One telling.
    pub fn under(&self, seed: u64) -> Setup {
        let lags = seed % 2 == 1;
        let lag = Faults {
            lag: 20,
            cut: 5,
            coalesce: 300,
            slow: true,
            ..Faults::default()
        };
        Setup {
            seed,
            faults: if lags { lag } else { Faults::default() },
            fault_steps: if lags { 1500 } else { 0 },
            ..(self.setup)()
        }
    }
}

fn story(wanted: Wanted, deeds: impl IntoIterator<Item = Deed>) -> Setup {
    let first = [Deed::Apply(Box::new(identified(wanted))), Deed::Settle];
    Setup {
        deeds: first.into_iter().chain(deeds).collect(),
        hash: true,
        ..Setup::default()
    }
}

/// Groups of `size`, and what may be missing and beyond in a rollout.
fn groups(replicas: i64, size: i64, (unavailable, surge): (i64, i64)) -> Wanted {
    Wanted {
        replicas,
        size,
        unavailable,
        surge,
        ..Wanted::default()
    }
}

fn template(more: &Value) -> Wanted {
    Wanted {
        more: json!({"leaderWorkerTemplate": more}),
        ..Wanted::default()
    }
}

fn deployment(patch: Value) -> Deed {
    Deed::Patch(key(Kind::Deployment, "demo"), patch)
}

/// All of them.
pub fn all() -> Vec<Story> {
    let mut all = of_rollouts();
    all.extend(of_failures());
    all.extend(of_people());
    all
}

fn of_rollouts() -> Vec<Story> {
    vec![
        Story {
            name: "rollout_by_surge_never_takes_a_group_away",
            setup: || story(groups(4, 2, (0, 1)), [image("v2")]),
            judge: |world| rolled(world, 4, 0),
            guard: Some(Slip::TooManyDown),
        },
        Story {
            name: "rollout_of_twenty_by_surge",
            setup: || story(groups(20, 1, (0, 1)), [image("v2")]),
            judge: |world| rolled(world, 20, 0),
            guard: None,
        },
        Story {
            name: "rollout_in_place_takes_one_at_a_time",
            setup: || story(groups(3, 3, (1, 0)), [image("v2")]),
            judge: |world| rolled(world, 3, 1),
            guard: None,
        },
        Story {
            name: "exclusive_placement_in_a_full_set_rolls_by_surge",
            setup: || story(groups(2, 2, (0, 1)), [place_exclusively(true)]),
            judge: |world| {
                ended(world, 2)?;
                let is_exclusive =
                    |pod: &Value| annotation(pod, names::EXCLUSIVE_TOPOLOGY) == "rack";
                all_pods(world, "placed exclusively", is_exclusive)
            },
            guard: None,
        },
        Story {
            name: "restart_of_the_deployment_in_a_full_set_rolls_by_surge",
            setup: || {
                let metadata = json!({"annotations": {"kubectl.kubernetes.io/restartedAt": "now"}});
                let patch = json!({"spec": {"template": {"metadata": metadata}}});
                story(
                    groups(2, 2, (0, 1)),
                    [Deed::Patch(key(Kind::Deployment, "demo"), patch)],
                )
            },
            judge: |world| ended(world, 2),
            guard: Some(Slip::OneCap),
        },
        Story {
            name: "exclusive_placement_and_a_new_template_and_back",
            setup: || {
                let deeds = [
                    place_exclusively(true),
                    image("v2"),
                    place_exclusively(false),
                ];
                story(groups(2, 2, (0, 1)), deeds)
            },
            judge: |world| all_pods(world, "of the new image", is_new),
            guard: None,
        },
        Story {
            name: "broken_template_stops_and_a_repaired_one_heals",
            setup: || {
                let deeds = [image(BROKEN), Deed::Wait(300), image("v2")];
                story(groups(3, 2, (1, 0)), deeds)
            },
            judge: |world| {
                at_least(world, 3, 2)?;
                all_pods(world, "of the new image", is_new)
            },
            guard: None,
        },
        Story {
            name: "failed_old_group_comes_back_while_a_rollout_is_stuck",
            setup: || {
                let failure = Deed::Group(0, 1, Blow::Delete);
                let deeds = [image(BROKEN), Deed::Wait(300), failure, Deed::Wait(300)];
                story(groups(3, 2, (1, 0)), deeds.into_iter().chain([image("v2")]))
            },
            judge: |world| match leaders_that_served(world, "v1") {
                4 => Ok(()),
                served => Err(format!("{served} groups of the first image served, not 4")),
            },
            guard: None,
        },
        Story {
            name: "new_template_in_the_middle_of_a_rollout_and_back",
            setup: || {
                let deeds = [
                    image("v3"),
                    Deed::Wait(2),
                    image("v2"),
                    Deed::Wait(2),
                    image("v3"),
                    Deed::Wait(1),
                    image("v2"),
                ];
                story(groups(3, 2, (1, 1)), deeds)
            },
            judge: |world| all_pods(world, "of the new image", is_new),
            guard: None,
        },
        Story {
            name: "replacements_wait_until_what_they_replace_has_ended",
            setup: || Setup {
                ending: 20,
                ..story(groups(3, 2, (1, 0)), [image("v2")])
            },
            judge: |world| {
                rolled(world, 3, 1)?;
                at_most_bound(world, 3)
            },
            guard: Some(Slip::EndingIgnored),
        },
        Story {
            name: "a_rollout_that_somebody_pauses_waits",
            setup: || {
                let pause = |paused: bool| deployment(json!({"spec": {"paused": paused}}));
                let deeds = [pause(true), image("v2"), Deed::Wait(300), pause(false)];
                story(groups(2, 2, (1, 0)), deeds)
            },
            judge: |world| rolled(world, 2, 1),
            guard: None,
        },
    ]
}

fn of_failures() -> Vec<Story> {
    vec![
        Story {
            name: "broken_group_goes_when_the_set_shrinks",
            setup: || {
                let deeds = [Deed::Group(1, 1, Blow::Hold), Deed::Wait(200), scale(2)];
                story(groups(3, 2, (1, 0)), deeds)
            },
            judge: |world| {
                ended(world, 1)?;
                let first = world.ended_leaders().into_iter().next();
                let end = world.store.log().iter().find(|c| {
                    Some(uid(&c.object)) == first
                        && (is_terminating(&c.object) || c.change == Change::Deleted)
                });
                match end.and_then(|c| c.before.as_ref()) {
                    Some(leader) if !is_ready(leader) => Ok(()),
                    leader => Err(format!("a group that served went: {leader:?}")),
                }
            },
            guard: Some(Slip::NeverBroken),
        },
        Story {
            name: "evicted_leader_is_replaced",
            setup: || story(Wanted::default(), [evict(0)]),
            judge: |world| ended(world, 1),
            guard: Some(Slip::OverIgnored),
        },
        Story {
            name: "evicted_leaders_of_single_pods_are_replaced",
            setup: || {
                let alone = Wanted {
                    size: 1,
                    ..template(&json!({"restartPolicy": "None"}))
                };
                story(alone, [evict(0), evict(1)])
            },
            judge: |world| ended(world, 2),
            guard: None,
        },
        Story {
            name: "failed_worker_ends_its_group_and_no_other",
            setup: || story(Wanted::default(), [Deed::Group(0, 1, Blow::Delete)]),
            judge: |world| ended(world, 1),
            guard: None,
        },
        Story {
            name: "worker_killed_and_back_before_we_look",
            setup: || story(Wanted::default(), [Deed::Group(1, 2, Blow::Kill)]),
            judge: |world| ended(world, 1),
            guard: None,
        },
        Story {
            name: "budget_belongs_to_the_place_of_a_group",
            setup: || strikes(3, 1),
            judge: |world| {
                ended(world, 2)?;
                let is_kept =
                    |pod: &Value| annotation(pod, names::RESTART_BUDGET_EXHAUSTED) == "true";
                if leaders(world).any(|pod| is_kept(pod) && is_terminating(pod)) {
                    Ok(())
                } else {
                    Err("no group is given up".to_owned())
                }
            },
            guard: Some(Slip::NoHandOver),
        },
        Story {
            name: "recovered_group_begins_anew",
            setup: || {
                let mut setup = strikes(2, 1);
                setup.deeds.push(Deed::Group(0, 0, Blow::Recover));
                setup
            },
            judge: |world| {
                ended(world, 2)?;
                all_pods(world, "live", |pod| !is_terminating(pod))
            },
            guard: None,
        },
    ]
}

fn evict(place: usize) -> Deed {
    Deed::Group(place, 0, Blow::Event(Event::Fail))
}

/// One group whose worker is deleted so many times.
fn strikes(times: usize, budget: u32) -> Setup {
    let strike = [Deed::Group(0, 1, Blow::Delete), Deed::Settle];
    let wanted = Wanted {
        replicas: 1,
        ..template(&json!({"maxGroupRestarts": budget}))
    };
    story(wanted, strike.into_iter().cycle().take(2 * times))
}

fn of_people() -> Vec<Story> {
    vec![
        Story {
            name: "orphaned_deployment_is_made_anew_and_nothing_restarts",
            setup: || {
                let orphaned = Deed::Delete(key(Kind::Deployment, "demo"), Cascade::Orphan, None);
                story(Wanted::default(), [orphaned])
            },
            judge: |world| ended(world, 0),
            guard: Some(Slip::DeafToDeployments),
        },
        Story {
            name: "deleted_deployment_is_made_anew",
            setup: || {
                let deleted =
                    Deed::Delete(key(Kind::Deployment, "demo"), Cascade::Foreground, None);
                story(Wanted::default(), [deleted])
            },
            judge: |world| ended(world, 2),
            guard: None,
        },
        Story {
            name: "worker_fails_before_the_new_owner_of_its_group_is_seen",
            setup: || {
                let deeds = [
                    Deed::Hold(Kind::ReplicaSet, 120),
                    Deed::Delete(key(Kind::Deployment, "demo"), Cascade::Orphan, None),
                    Deed::Wait(5),
                    Deed::Group(0, 1, Blow::Delete),
                ];
                story(Wanted::default(), deeds)
            },
            judge: |world| ended(world, 1),
            guard: Some(Slip::DeafToReplicaSets),
        },
        Story {
            name: "there_are_as_many_groups_as_there_is_work_for",
            setup: || {
                let deeds = [Deed::Work(3), Deed::Settle, Deed::Work(1)];
                story(groups(2, 2, (1, 0)), deeds)
            },
            judge: |world| scaled(world, &[2, 3, 1]),
            guard: None,
        },
        Story {
            name: "scaler_that_cannot_decide",
            setup: || {
                let steps = [4, 1, 3, 0, 2];
                let deeds = steps.into_iter().flat_map(|n| [scale(n), Deed::Wait(3)]);
                story(groups(2, 2, (1, 0)), deeds)
            },
            judge: |_| Ok(()),
            guard: Some(Slip::NoGateLift),
        },
        Story {
            name: "size_crosses_one",
            setup: || {
                let size = |n: i64| Deed::Edit(json!({"leaderWorkerTemplate": {"size": n}}));
                story(Wanted::default(), [size(1), Deed::Settle, size(2)])
            },
            judge: |_| Ok(()),
            guard: None,
        },
        Story {
            name: "scale_to_zero_and_back_and_delete",
            setup: || {
                let set = key(Kind::LeaderWorkerSet, "demo");
                let end = Deed::Delete(set, Cascade::Foreground, None);
                let deeds = [scale(0), Deed::Settle, scale(3), Deed::Settle, end];
                story(Wanted::default(), deeds)
            },
            judge: |world| match world.store.list(Kind::Pod).count() {
                0 => Ok(()),
                n => Err(format!("L-5: {n} pods are left")),
            },
            guard: None,
        },
        Story {
            name: "foreign_deployment_is_left_alone",
            setup: || {
                let labels = json!({"app": "theirs"});
                let body = json!({"metadata": {"labels": labels}, "spec": {"replicas": 0,
                    "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {}}}});
                let theirs = key(Kind::Deployment, "demo");
                let first = [Deed::Create(theirs.clone(), body)];
                let gone = [
                    Deed::Wait(60),
                    Deed::Delete(theirs, Cascade::Background, None),
                ];
                let apply = Deed::Apply(Box::new(identified(Wanted::default())));
                Setup {
                    deeds: first.into_iter().chain([apply]).chain(gone).collect(),
                    hash: true,
                    ..Setup::default()
                }
            },
            judge: |_| Ok(()),
            guard: None,
        },
    ]
}

fn leaders(world: &World) -> impl Iterator<Item = &std::sync::Arc<Value>> {
    let pods = world.store.list(Kind::Pod).map(|(_, pod)| pod);
    pods.filter(|pod| label(pod, labels::WORKER_INDEX) == "0")
}

/// How many leaders of this image were ever ready.
fn leaders_that_served(world: &World, image: &str) -> usize {
    let pods = world.store.log().iter().filter(|c| c.key.kind == Kind::Pod);
    let served = pods.map(|commit| &commit.object).filter(|pod| {
        label(pod, labels::WORKER_INDEX) == "0"
            && text(pod, "/spec/containers/0/image") == Some(image)
            && is_ready(pod)
    });
    served.map(|pod| uid(pod)).collect::<BTreeSet<_>>().len()
}

fn is_new(pod: &Value) -> bool {
    text(pod, "/spec/containers/0/image") == Some("v2")
}

fn all_pods(world: &World, what: &str, holds: fn(&Value) -> bool) -> Result<(), String> {
    let leaders = leaders(world).find(|pod| !holds(pod));
    match leaders {
        Some(pod) => Err(format!("{:?} is not {what}", text(pod, "/metadata/name"))),
        None => Ok(()),
    }
}

/// So many leaders ended.
fn ended(world: &World, times: usize) -> Result<(), String> {
    match world.ended_leaders() {
        ends if ends.len() == times => Ok(()),
        ends => Err(format!("{ends:?} ended, not {times}")),
    }
}

/// A rollout of so many groups ended each old one once, and never were more missing.
fn rolled(world: &World, groups: usize, missing: usize) -> Result<(), String> {
    ended(world, groups)?;
    all_pods(world, "of the new image", is_new)?;
    at_least(world, groups, groups - missing)
}

/// Once all `groups` served, so many always did.
pub fn at_least(world: &World, groups: usize, least: usize) -> Result<(), String> {
    let mut serving = BTreeSet::new();
    let mut were_all = false;
    for commit in world.store.log().iter().filter(|c| c.key.kind == Kind::Pod) {
        let pod = &commit.object;
        let serves = commit.change != Change::Deleted && is_ready(pod) && !is_terminating(pod);
        if label(pod, labels::WORKER_INDEX) != "0" {
            continue;
        }
        if serves {
            serving.insert(uid(pod));
        } else {
            serving.remove(uid(pod));
        }
        were_all |= serving.len() >= groups;
        if were_all && serving.len() < least {
            let text = format!(
                "only {} of {groups} groups served at version {}",
                serving.len(),
                commit.version
            );
            return Err(text);
        }
    }
    Ok(())
}

/// Never more groups than that had a pod on a node.
fn at_most_bound(world: &World, most: usize) -> Result<(), String> {
    let mut bound = std::collections::BTreeMap::new();
    for commit in world.store.log().iter().filter(|c| c.key.kind == Kind::Pod) {
        let pod = &commit.object;
        if commit.change == Change::Deleted {
            bound.remove(uid(pod));
        } else if text(pod, "/spec/nodeName").is_some() {
            bound.insert(uid(pod), label(pod, labels::GROUP_INDEX));
        }
        let groups: BTreeSet<&str> = bound.values().copied().collect();
        if groups.len() > most {
            return Err(format!(
                "pods of {} groups were on nodes at version {}",
                groups.len(),
                commit.version
            ));
        }
    }
    Ok(())
}
