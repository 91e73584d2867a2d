//! Claim retention, restores from a backup, and orphaning deletions.

use std::collections::BTreeSet;

use lws_sim::actors::controller;
use lws_sim::actors::user::{Deed, Wanted, delete_pod, image, key, scale};
use lws_sim::disaggregated::{Below, Ground, wanted as roles};
use lws_sim::faults::Faults;
use lws_sim::gang::Field;
use lws_sim::random::Random;
use lws_sim::runner::{Plan, conclude, run};
use lws_sim::seeds;
use lws_sim::store::{Cascade, Change, Key, Kind};
use lws_sim::world::{Setup, World};
use serde_json::{Value, json};

/// Runs each case under several seeds.
fn check<T: Sync>(
    name: &'static str,
    cases: &[T],
    setup: impl Fn(&T, u64) -> Setup + Sync,
    judge: impl Fn(&T, &World) -> Result<(), String> + Sync,
) {
    let seeds = lws_sim::level::runs(12, 100);
    let case = |seed: u64| &cases[usize::try_from(seed).unwrap() % cases.len()];
    let plan = Plan {
        name,
        runs: seeds * u64::try_from(cases.len()).unwrap(),
        ..Plan::default()
    };
    let outcome = run(
        plan,
        |seed| {
            (
                name,
                Setup {
                    seed,
                    ..setup(case(seed), seed)
                },
            )
        },
        |seed, world| judge(case(seed), world),
    );
    conclude(name, outcome);
}

fn demo() -> Key {
    key(Kind::LeaderWorkerSet, "demo")
}

/// Returns a setup that starts two groups of two pods.
fn start(spec: Value) -> Setup {
    let wanted = Wanted {
        size: 2,
        more: spec.clone(),
        ..Wanted::default()
    };
    Setup {
        hash: spec["groupIdentity"] == "Hash",
        gangs: spec.get("scheduling").map(|_| Field::default()),
        claims: spec["leaderWorkerTemplate"]["volumeClaimTemplates"].is_array(),
        deeds: vec![Deed::Apply(Box::new(wanted)), Deed::Settle],
        ..Setup::default()
    }
}

fn then(mut setup: Setup, deeds: impl IntoIterator<Item = Deed>) -> Setup {
    setup.deeds.extend(deeds);
    setup
}

/// Values of `whenDeleted` and `whenScaled`.
const POLICIES: [[&str; 2]; 4] = [
    ["Retain", "Retain"],
    ["Retain", "Delete"],
    ["Delete", "Retain"],
    ["Delete", "Delete"],
];

fn with_claims([deleted, scaled]: [&str; 2], storage: &str) -> Value {
    let spec =
        json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": storage}}});
    json!({"leaderWorkerTemplate": {
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": spec}],
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": deleted, "whenScaled": scaled},
    }})
}

fn has(world: &World, kind: Kind, expected: usize) -> Result<(), String> {
    match world.store.list(kind).count() {
        count if count == expected => Ok(()),
        count => Err(format!(
            "{count} objects of kind {kind:?}, expected {expected}"
        )),
    }
}

#[test]
fn claims_are_deleted_only_by_policy_under_faults() {
    let setup = |policy: &[&str; 2], seed| Setup {
        faults: Faults::some(&mut Random::new(seed)),
        fault_steps: 800,
        ..start(with_claims(*policy, "1Gi"))
    };
    check("claim-faults", &POLICIES, setup, |_, _| Ok(()));
}

#[test]
fn claims_follow_the_policy_from_takeover_to_deletion() {
    let setup = |policy: &[&str; 2], _| {
        let inherited =
            json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}});
        let deeds = [
            // A group fails while its StatefulSet, as an earlier controller left it, owns a claim.
            Deed::FailUs(30),
            Deed::Patch(key(Kind::StatefulSet, "demo-0"), inherited),
            Deed::Patch(
                key(Kind::PersistentVolumeClaim, "data-demo-0-1"),
                json!({"metadata": {"ownerReferences": null}}),
            ),
            Deed::Wait(5),
            delete_pod("demo-0-1"),
            Deed::Settle,
            image("v2"),
            Deed::Settle,
            scale(1),
            Deed::Settle,
            Deed::Delete(demo(), Cascade::Background, None),
        ];
        then(start(with_claims(*policy, "1Gi")), deeds)
    };
    check("claim-lifecycle", &POLICIES, setup, |policy, world| {
        let remaining = match policy {
            ["Delete", _] => 0,
            [_, "Delete"] => 2,
            _ => 4,
        };
        has(world, Kind::PersistentVolumeClaim, remaining)
    });
}

#[test]
fn set_with_a_stored_claim_template_change_scales() {
    let setup = |policy: &[&str; 2], _| {
        let unvalidated = Deed::Patch(demo(), json!({"spec": with_claims(*policy, "2Gi")}));
        then(start(with_claims(*policy, "1Gi")), [unvalidated, scale(3)])
    };
    check("claim-change", &POLICIES[..1], setup, |_, world| {
        has(world, Kind::Pod, 6)
    });
}

/// Returns one setup for each combination of kinds of children. Each has four pods.
fn variants() -> Vec<Setup> {
    let unique = json!({"subdomainPolicy": "UniquePerReplica"});
    let gang = json!({"schedulingPolicy": {"gang": {}}});
    let specs = [
        with_claims(["Delete", "Delete"], "1Gi"),
        json!({"networkConfig": unique, "leaderWorkerTemplate": {"maxGroupRestarts": 0}}),
        json!({"groupIdentity": "Hash"}),
        json!({"groupIdentity": "Hash", "networkConfig": unique}),
        json!({"scheduling": {}}),
        json!({"scheduling": gang}),
        json!({"scheduling": {"replica": {"worker": gang}}}),
    ];
    let set = roles::Wanted::of([
        roles::Role {
            external: true,
            ..roles::Role::new("a", 1, (1, 0))
        },
        roles::Role {
            sub_roles: vec![("x", 1), ("y", 2)],
            ..roles::Role::new("b", 3, (1, 0))
        },
    ]);
    let disaggregated = Setup {
        deeds: vec![Deed::Create(roles::key(), set.manifest()), Deed::Settle],
        ground: Some(Ground {
            below: Below::Real,
            ..Ground::default()
        }),
        ..Setup::default()
    };
    specs
        .map(start)
        .into_iter()
        .chain([disaggregated])
        .collect()
}

fn root(setup: &Setup) -> Key {
    setup.ground.map_or_else(demo, |_| roles::key())
}

/// Checks that four pods are ready with `image`, and that only the root has no controller.
fn converged(world: &World, image: &str) -> Result<(), String> {
    for (key, object) in world
        .store
        .all()
        .filter(|(key, _)| &*key.namespace == "default")
    {
        // Kubernetes never removes the history of a StatefulSet that does not exist.
        let is_history = object.pointer("/data/spec/template").is_some();
        if controller(object).is_none() && *key != root(world.setup()) && !is_history {
            return Err(format!("{key} has no controller"));
        }
        let serves =
            lws_sim::actors::is_ready(object) && object["spec"]["containers"][0]["image"] == image;
        if key.kind == Kind::Pod && !serves {
            return Err(format!("{key} is not ready with {image}"));
        }
    }
    has(world, Kind::Pod, 4)
}

/// Returns the deeds that create the objects of `backup` again, in a random order of kinds.
fn restore(backup: &World, random: &mut Random) -> Vec<Deed> {
    let namespaced = backup
        .store
        .all()
        .filter(|(key, _)| &*key.namespace == "default");
    let mut kinds = Vec::from_iter(namespaced.map(|(key, _)| key.kind).collect::<BTreeSet<_>>());
    kinds.sort_by_cached_key(|_| random.draw());
    let keeps_nodes = backup.setup().gangs.is_none() && random.chance(500);
    let mut deeds = Vec::new();
    for kind in kinds {
        for (key, object) in backup.store.list(kind) {
            let mut object = (**object).clone();
            let metadata = json!({"uid": null, "ownerReferences": null, "managedFields": null});
            json_patch::merge(&mut object, &json!({"metadata": metadata, "status": null}));
            if kind == Kind::Pod && !keeps_nodes {
                json_patch::merge(&mut object, &json!({"spec": {"nodeName": null}}));
            }
            deeds.push(Deed::Create(key.clone(), object));
        }
        deeds.push(Deed::Wait(random.below(3)));
    }
    deeds
}

#[test]
fn restore_without_owner_references_converges() {
    let setup = |original: &Setup, seed| {
        let (backup, _) = seeds::run(original);
        let update = match original.ground {
            Some(_) => Deed::Change(Box::new(roles::Change::Images("v2"))),
            None => image("v2"),
        };
        let deeds = [
            Deed::Delete(root(original), Cascade::Background, None),
            Deed::Settle,
        ]
        .into_iter()
        .chain(restore(&backup, &mut Random::new(seed)))
        .chain([Deed::Settle, update]);
        then(original.clone(), deeds)
    };
    check("restore", &variants(), setup, |_, world| {
        converged(world, "v2")
    });
}

#[test]
fn reapplied_set_adopts_its_orphans_without_a_restart() {
    let setup = |original: &Setup, _| {
        let delete = Deed::Delete(root(original), Cascade::Orphan, None);
        then(
            original.clone(),
            [delete, Deed::Wait(60), original.deeds[0].clone()],
        )
    };
    check("reapply", &variants(), setup, |_, world| {
        let mut log = world.store.log().iter();
        match log
            .find(|commit| commit.change == Change::Deleted && commit.key != root(world.setup()))
        {
            Some(commit) => Err(format!("{} was deleted", commit.key)),
            None => converged(world, "v1"),
        }
    });
}
