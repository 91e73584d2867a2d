//! Generators of random cases.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use super::prelude::*;

/// Adds faults, and draws their duration and the cluster configuration.
pub fn add_faults(faults: Faults, case: Case, rng: &mut Rng) -> Case {
    let is_ds = case.setup.ds.is_some();
    let min_steps = if is_ds { 500 } else { 300 };
    case.faults(faults, min_steps + rng.below(1200))
        .with(|setup| {
            setup.processes = 1 + usize::from(rng.chance(400));
            setup.max_unavailable_gate = rng.chance(700);
            setup.election = !is_ds && setup.processes > 1 && rng.chance(500);
        })
}

/// Returns faults that crash the manager and fail its requests, but do not delay its watches.
pub fn unreliable_manager() -> Faults {
    Faults {
        crash: 2,
        error: 20,
        lost_response: 15,
        coalesce: 300,
        ..Faults::default()
    }
}

/// Deletes an object after a random delay, and creates it again in half of the cases.
fn delete_and_recreate(key: Key, manifest: Value, rng: &mut Rng) -> Vec<UserAction> {
    let cascade = rng.choose(&[Cascade::Background, Cascade::Foreground]);
    let mut actions = vec![Wait(rng.below(20)), Delete(key.clone(), cascade, None)];
    if rng.chance(500) {
        actions.extend([Wait(rng.below(5)), Create(key, manifest)]);
    }
    actions
}

/// Generates a LeaderWorkerSet with at most one non-default feature.
pub fn lws_spec(hash: bool, rng: &mut Rng) -> LwsSpec {
    let base = LwsSpec::default();
    let spec = match rng.below(12) {
        0 => base,
        1 if hash => LwsSpec::new(3, 2).budget("25%", "25%"),
        1 => LwsSpec::new(3, 2),
        2 => base.budget(1, 0),
        3 if hash => base.with(json!({"groupReplacementPolicy": "Immediate"})),
        3 => LwsSpec::new(3, 2).partition(1),
        4 => base.max_restarts(if hash { 1 } else { 2 }),
        5 if hash => base.backoff(20, 60),
        5 => base.backoff(2, 8),
        6 => base.template(json!({"restartPolicy": "RecreateGroupAfterStart"})),
        7 => base.with(json!({"startupPolicy": "LeaderReady"})),
        8 => base.with(json!({"podTerminationPolicy": "Parallel"})),
        9 => base.with(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}})),
        10 => LwsSpec::new(2, 1),
        _ => base.template(json!({"restartPolicy": "None"})),
    };
    if hash { spec.hash() } else { spec }
}

/// Generates a LeaderWorkerSet and a subset of all faults, including random edits and deletions.
pub fn lws(hash: bool, rng: &mut Rng) -> Case {
    let spec = lws_spec(hash, rng);
    let mut faults = Faults::random_subset(rng);
    let has = |field| spec.0["leaderWorkerTemplate"].get(field).is_some();
    if hash && (has("maxGroupRestarts") || has("restartBackoff")) {
        // Restart counts are handed over only if groups fail repeatedly.
        faults.pod_failure = 50;
    }
    add_faults(faults, Case::lws(spec), rng)
}

/// Adds an autoscaler with a changing load, and node outages, to [`lws`].
pub fn autoscaled(hash: bool, rng: &mut Rng) -> Case {
    lws(hash, rng)
        .then([SetLoad(3)])
        .with(|setup| setup.faults.node_outage = 3)
}

/// Rolls out a new image after `delay` seconds, without pod failures or further edits.
pub fn rollout(spec: LwsSpec, delay: u64, rng: &mut Rng) -> Case {
    let case = Case::lws(spec).then([Wait(delay), image("v2")]);
    add_faults(Faults::control_plane(), case, rng)
}

/// Generates a gang-scheduled LeaderWorkerSet on nodes with limited capacity.
pub fn gang(rng: &mut Rng) -> Case {
    let variant = rng.choose(&[
        "per_group",
        "per_role",
        "per_lws",
        "basic",
        "rack",
        "leader_only",
        "full_cluster",
        "deleted",
        "rollout",
        "max_restarts",
    ]);
    let replicas = rng.between(1, 3);
    let size = if variant == "leader_only" {
        1
    } else {
        rng.between(2, 3)
    };
    let surge = i64::from(rng.chance(300));
    let scheduling = scheduling(variant, size, rng);
    let mut spec = LwsSpec::new(replicas, size)
        .budget(surge, 1 - surge * i64::from(rng.chance(500)))
        .partition(rng.chance(100).into())
        .with(json!({"scheduling": scheduling}));
    if allows_leader_ready(&scheduling) && rng.chance(300) {
        spec = spec.with(json!({"startupPolicy": "LeaderReady"}));
    }
    if rng.chance(200) {
        spec = spec.with(json!({"podTerminationPolicy": "Parallel"}));
    }
    if rng.chance(150) {
        spec = spec.with(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    }
    if variant == "max_restarts" {
        spec = spec.max_restarts(2);
    } else if rng.chance(300) {
        let policy = rng.choose(&["None", "RecreateGroupAfterStart"]);
        spec = spec.template(json!({"restartPolicy": policy}));
    }
    let mut faults = Faults::random_subset(rng);
    let mut case = Case::lws(spec.clone());
    match variant {
        "full_cluster" => faults.edit = 0,
        "deleted" => case = case.then(delete_and_recreate(demo(), spec.manifest(), rng)),
        "rollout" => {
            case = case.then([Wait(rng.below(10)), image("v2")]);
            if rng.chance(500) {
                case = case.then([Wait(rng.below(5)), scale(rng.between(0, 3))]);
            }
        }
        _ => {}
    }
    case.setup.gangs = Some(GangConfig {
        capacity: if rng.chance(500) {
            GangConfig::AMPLE
        } else {
            [(); 3].map(|()| rng.between(0, 6))
        },
        final_capacity: Some(match (variant, rng.below(10)) {
            ("full_cluster", _) | (_, 0) => spread(rng.between(0, replicas * size - 1), rng),
            (_, 1 | 2) if variant != "rack" => spread((replicas + surge) * size, rng),
            _ => GangConfig::AMPLE,
        }),
        capacity_changes: rng.chance(500),
        external_edits: rng.chance(500),
    });
    if rng.chance(300) {
        case.setup.termination_seconds = rng.below(30);
    }
    add_faults(faults, case, rng)
}

/// Generates `spec.scheduling` for groups of `size` pods.
fn scheduling(variant: &str, size: i64, rng: &mut Rng) -> Value {
    let gang = json!({"schedulingPolicy": {"gang": {}}});
    let groups = [
        json!({}),
        json!({"replica": {}}),
        json!({"replica": gang}),
        json!({"replica": {"disruptionMode": {"all": {}}}}),
    ];
    let with_min_count = json!({"schedulingPolicy": {"gang": {"minCount": size - 1}}});
    let roles = [
        json!({"replica": {"worker": gang}}),
        json!({"replica": {"worker": with_min_count}}),
        json!({"replica": {"leader": gang, "worker": gang}}),
        json!({"replica": {"leader": {}}}),
    ];
    let sets = [
        gang,
        json!({"schedulingPolicy": {"gang": {}}, "disruptionMode": {"all": {}}}),
    ];
    let basics = [
        json!({"replica": {"schedulingPolicy": {"basic": {}}}}),
        json!({"schedulingPolicy": {"basic": {}}}),
    ];
    let rack = json!({"topology": [{"key": "rack"}]});
    let racks = [
        json!({"replica": {"schedulingConstraints": rack}}),
        json!({"replica": {"worker": {"schedulingPolicy": {"gang": {}}, "schedulingConstraints": rack}}}),
        json!({"schedulingPolicy": {"gang": {}}, "schedulingConstraints": rack}),
    ];
    let list: &[Value] = match variant {
        "per_group" | "leader_only" => &groups,
        "per_role" => &roles,
        "per_lws" => &sets,
        "basic" => &basics,
        "rack" => &racks,
        _ => match rng.below(5) {
            0 | 1 => &groups,
            2 => &roles,
            3 => &sets,
            _ => &basics,
        },
    };
    rng.choose(list)
}

/// Returns whether leaders can be scheduled without their workers, as `LeaderReady` requires.
fn allows_leader_ready(scheduling: &Value) -> bool {
    let has_basic = |block: &Value| block["schedulingPolicy"].get("basic").is_some();
    let replica = &scheduling["replica"];
    replica.get("leader").is_some()
        || replica.get("worker").is_some()
        || has_basic(scheduling)
        || has_basic(replica)
}

/// Distributes capacity for `pods` pods over the nodes.
fn spread(pods: i64, rng: &mut Rng) -> NodeCapacity {
    let mut capacity = [0; 3];
    for _ in 0..pods {
        capacity[rng.choose(&[0, 1, 2])] += 1;
    }
    capacity
}

fn role(name: &'static str, max_replicas: i64, rng: &mut Rng) -> Role {
    Role {
        budget: ds_user::budget(rng),
        ..Role::new(name, rng.between(1, max_replicas), (0, 1))
    }
}

/// Generates a DisaggregatedSet, a rollout, further edits and a subset of all faults.
pub fn ds(rng: &mut Rng) -> Case {
    let variant = rng.choose(&[
        "two_roles",
        "three_roles",
        "slices",
        "external",
        "immediate",
        "sub-roles",
        "full_cluster",
        "deleted",
    ]);
    let mut spec = DsSpec::new([role("a", 4, rng), role("b", 4, rng)]);
    match variant {
        "three_roles" => spec.roles.push(role("d", 3, rng)),
        "slices" => spec.slices = 2,
        "external" => {
            for role in &mut spec.roles {
                role.external = rng.chance(700);
            }
        }
        "immediate" => spec.policy = "Immediate",
        "sub-roles" => {
            // The sub-roles stand for short and long prompts.
            spec.roles[0].sub_roles = vec![("s", rng.between(1, 2)), ("l", rng.between(1, 2))]
        }
        _ => {}
    }
    let mut faults = Faults::random_subset(rng);
    let mut case = Case::ds(spec.manifest()).then([Wait(2), images("v2")]);
    match variant {
        "full_cluster" => {
            let groups: i64 = spec.roles.iter().map(|role| role.replicas).sum();
            case.setup.capacity = Capacity::Nodes((groups + rng.between(0, 1)) as usize);
            case = case.with_ds(|ds| ds.may_stall = true);
            (faults.tampering, faults.edit) = (0, 0);
        }
        "deleted" => case = case.then(delete_and_recreate(ds_user::key(), spec.manifest(), rng)),
        _ => {
            for _ in 0..rng.below(3) {
                case = case.then([Wait(rng.below(30)), EditDs(DsEdit::random(rng))]);
            }
        }
    }
    add_faults(faults, case, rng)
}

/// Generates a DisaggregatedSet rollout in which only the controller removes groups.
pub fn ds_rollout(rng: &mut Rng) -> Case {
    let mut spec = DsSpec::new([role("a", 4, rng), role("b", 4, rng)]);
    if rng.chance(300) {
        spec.roles.push(role("d", 3, rng));
    }
    spec.slices = 1 + i64::from(rng.chance(200));
    let faults = Faults {
        reject_pods: 0,
        ..Faults::control_plane()
    };
    let case = Case::ds(spec.manifest())
        .with_ds(|ds| ds.strict_budgets = true)
        .then([Wait(30), images("v2")]);
    add_faults(faults, case, rng).with(|setup| setup.fault_steps += 650)
}

/// Generates a DisaggregatedSet rollout whose children are run by the real controllers.
pub fn ds_full_stack(rng: &mut Rng) -> Case {
    let mut manifest = DsSpec::new([role("a", 2, rng), Role::new("b", 1, (1, 0))]).manifest();
    manifest["spec"]["roles"][1]["spec"]["leaderWorkerTemplate"]["size"] = json!(rng.between(1, 2));
    let faults = Faults {
        tampering: 0,
        pod_failure: 0,
        edit: 0,
        reject_pods: 0,
        ..Faults::random_subset(rng)
    };
    let case = Case::ds_with_real_children(manifest).then([Wait(5), images("v2")]);
    add_faults(faults, case, rng)
}
