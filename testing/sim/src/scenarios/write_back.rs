//! A client with upstream's Go types writes a set back, and its owner applies the manifest again.
//! The specs are equivalent, so nothing restarts.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use super::ds::{apply_spec, with_first_role};
use super::prelude::*;
use crate::go_client::add_zero_values;

pub fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::random("lws_keeps_its_pods", [12, 120], |rng| {
            let mut spec = LwsSpec::new(2, 2).with(random_fields(rng));
            if rng.random_bool(0.5) {
                spec = spec.hash();
            }
            let apply = Edit(spec.0.clone());
            alternate(Case::running(spec), WriteBack(demo()), apply, rng)
        }),
        Scenario::random("ds_keeps_its_pods", [12, 120], |rng| {
            let mut fields = random_fields(rng);
            fields["groupIdentity"] = json!(rng.choose(&["Ordinal", "Hash"]));
            let manifest = with_first_role(&DsSpec::uniform(&[2, 1], (1, 0)), fields);
            let case = Case::ds_with_real_children(manifest.clone()).then([Settle]);
            alternate(case, WriteBack(ds_user::key()), apply_spec(manifest), rng)
        }),
        Scenario::random("lws_rollout_replaces_each_group_once", [4, 40], |rng| {
            let pause = Wait(1 + rng.u64(..4));
            Case::running(LwsSpec::new(2, 2))
                .then([Edit(with_zero_value("v2")), pause, WriteBack(demo())])
                .check(deletions_per_group([1, 1]))
        }),
        Scenario::random("ds_rollout_keeps_its_target", [4, 40], |rng| {
            let spec = DsSpec::uniform(&[2, 1], (1, 0));
            let update = apply_spec(with_first_role(&spec, with_zero_value("v2")));
            let pause = Wait(2 + rng.u64(..4));
            Case::ds_with_real_children(spec.manifest())
                .then([Settle, update, pause, WriteBack(ds_user::key())])
                .check(|world: &World| {
                    let created = commits(world, Kind::LeaderWorkerSet)
                        .filter(|commit| commit.before.is_none());
                    equal("children of two roles in two revisions", created.count(), 4)
                })
        }),
    ]
}

/// Performs both writes several times, while the manager crashes and its watches lag.
fn alternate(mut case: Case, write_back: UserAction, apply: UserAction, rng: &mut Rng) -> Case {
    for write in [&write_back, &apply, &write_back, &apply, &write_back] {
        let pause = match rng.u64(..4) {
            0 => CrashManager,
            1 => StallWatch(Kind::LeaderWorkerSet, 5),
            2 => Wait(1),
            _ => Settle,
        };
        case = case.then([write.clone(), pause]);
    }
    case.with(|setup| setup.pdbs = true).check(no_pod_deleted)
}

/// Returns spec fields with a template that has this image and a value that Go omits.
fn with_zero_value(image: &str) -> Value {
    let pod = json!({"hostNetwork": false, "containers": [{"name": "main", "image": image}]});
    json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": pod}}})
}

/// Returns spec fields with random extensions, and a template that Go would write differently.
fn random_fields(rng: &mut Rng) -> Value {
    let limits = json!({"cpu": "1000m", "memory": "1024Mi"});
    let mut template = json!({"metadata": {}, "spec": {"containers": [{
        "name": "main", "image": "v1", "env": [{"name": "E"}], "resources": {"limits": limits},
    }]}});
    add_zero_values("PodTemplateSpec", &mut template, rng);
    let mut fields = json!({"leaderWorkerTemplate": {"size": 2, "workerTemplate": template}});
    for (name, value) in [
        ("capacityPolicy", json!({"schedulingDeadlineSeconds": 60})),
        ("disruptionPolicy", json!({"maxUnavailable": 1})),
        ("failurePolicy", json!({"crashGracePeriodSeconds": 1})),
        ("minReadySeconds", json!(1)),
        ("progressDeadlineSeconds", json!(600)),
        ("revisionHistoryLimit", json!(2)),
    ] {
        if rng.random_bool(0.6) {
            fields[name] = value;
        }
    }
    fields
}
