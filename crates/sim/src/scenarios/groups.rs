//! Replacing, recreating and releasing single groups.

use std::collections::BTreeSet;

use serde_json::json;

use super::{Scenario, ended, namespace_ends, nothing_is_left, story};
use crate::actors::scheduler::node_of;
use crate::actors::user::{Deed, Wanted, delete_pod, force_delete_pod, image, key};
use crate::actors::{is_ready, uid};
use crate::planted::Bug;
use crate::store::{Cascade, Change, Kind, is_terminating};
use crate::world::{Setup, World};

pub(super) fn all() -> Vec<Scenario> {
    vec![
        Scenario {
            name: "new_leader_waits_for_the_old_workers",
            setup: || Setup {
                ending: 20,
                ..story(
                    Wanted::default(),
                    [delete_pod("demo-0"), Deed::Settle, image("v2")],
                )
            },
            judge: leader_never_runs_with_old_workers,
            guard: Some(Bug::NamesNotChecked),
            lags: true,
        },
        Scenario {
            name: "worker_deleted_while_no_manager_watches",
            setup: || {
                let deeds = [
                    Deed::Hold(Kind::Pod, 60),
                    force_delete_pod("demo-0-1"),
                    Deed::Wait(10),
                    Deed::Kill,
                ];
                story(Wanted::default(), deeds)
            },
            judge: |world| ended(world, &[("demo-0", 1), ("demo-1", 0)]),
            guard: Some(Bug::NoWorkerRecord),
            lags: false,
        },
        Scenario {
            name: "namespace_deletion_that_exhausts_hash_groups_finishes",
            setup: || {
                let template = json!({"maxGroupRestarts": 0});
                let spec = json!({"groupIdentity": "Hash", "leaderWorkerTemplate": template});
                Setup {
                    hash: true,
                    ..namespace_ends(spec)
                }
            },
            judge: nothing_is_left,
            guard: None,
            lags: true,
        },
        Scenario {
            name: "exhausted_group_does_not_block_foreground_deletion_of_the_leaders",
            setup: || {
                let set = Wanted {
                    more: json!({"leaderWorkerTemplate": {"maxGroupRestarts": 0}}),
                    ..Wanted::default()
                };
                let delete =
                    Deed::Delete(key(Kind::StatefulSet, "demo"), Cascade::Foreground, None);
                story(set, [delete_pod("demo-0-1"), Deed::Settle, delete])
            },
            judge: |world| match world.store.get(&key(Kind::Pod, "demo-1")) {
                Some(leader) if is_ready(leader) && !is_terminating(leader) => Ok(()),
                _ => Err("the healthy group was not recreated".to_owned()),
            },
            guard: None,
            lags: true,
        },
    ]
}

/// Checks that no leader of group 0 is on a node while a worker older than itself exists.
fn leader_never_runs_with_old_workers(world: &World) -> Result<(), String> {
    let (mut workers, mut older) = (BTreeSet::new(), BTreeSet::new());
    let log = world.store.log().iter();
    for commit in log.filter(|c| c.key.kind == Kind::Pod && c.key.name.starts_with("demo-0")) {
        let pod = &commit.object;
        match (&*commit.key.name, commit.change) {
            ("demo-0", Change::Added) => older.clone_from(&workers),
            ("demo-0", _) if node_of(pod).is_some() && !older.is_disjoint(&workers) => {
                return Err(format!("{} runs with one of {older:?}", uid(pod)));
            }
            ("demo-0", _) => {}
            (_, Change::Deleted) => {
                workers.remove(uid(pod));
            }
            _ => {
                workers.insert(uid(pod));
            }
        }
    }
    Ok(())
}
