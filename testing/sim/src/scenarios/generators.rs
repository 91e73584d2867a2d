//! Generators of random cases.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use super::prelude::*;

/// Adds faults for a random number of steps, and chooses a random cluster configuration.
pub fn add_faults(faults: Faults, case: Case, rng: &mut Rng) -> Case {
    let is_ds = case.setup.ds.is_some();
    let min_steps = if is_ds { 500 } else { 300 };
    case.faults(faults, min_steps + rng.u64(..1200))
        .with(|setup| {
            setup.processes = 1 + usize::from(rng.random_bool(0.4));
            setup.max_unavailable_gate = rng.random_bool(0.7);
            setup.election = !is_ds && setup.processes > 1 && rng.random_bool(0.5);
        })
}

/// Returns faults that crash the manager and fail its requests, but do not delay its watches.
pub fn unreliable_manager() -> Faults {
    Faults {
        crash: 0.002,
        error: 0.02,
        lost_response: 0.015,
        coalesce: 0.3,
        ..Faults::default()
    }
}

/// Deletes an object after a random delay, and creates it again in half of the cases.
fn delete_and_recreate(key: Key, manifest: Value, rng: &mut Rng) -> Vec<UserAction> {
    let cascade = rng.choose(&[Cascade::Background, Cascade::Foreground]);
    let mut actions = vec![Wait(rng.u64(..20)), Delete(key.clone(), cascade, None)];
    if rng.random_bool(0.5) {
        actions.extend([Wait(rng.u64(..5)), Create(key, manifest)]);
    }
    actions
}

/// Generates a LeaderWorkerSet with at most one non-default feature.
pub fn lws_spec(is_hash: bool, rng: &mut Rng) -> LwsSpec {
    let base = LwsSpec::default();
    let spec = match rng.u64(..12) {
        0 => base,
        1 if is_hash => LwsSpec::new(3, 2).limits("25%", "25%"),
        1 => LwsSpec::new(3, 2),
        2 => base.limits(1, 0),
        3 if is_hash => base.with(json!({"groupReplacementPolicy": "Immediate"})),
        3 => LwsSpec::new(3, 2).partition(1),
        4 => base.max_restarts(if is_hash { 1 } else { 2 }),
        5 if is_hash => base.backoff(20, 60),
        5 => base.backoff(2, 8),
        6 => base.template(json!({"restartPolicy": "RecreateGroupAfterStart"})),
        7 => base.with(json!({"startupPolicy": "LeaderReady"})),
        8 => base.with(json!({"podTerminationPolicy": "Parallel"})),
        9 => base.with(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}})),
        10 => LwsSpec::new(2, 1),
        _ => base.template(json!({"restartPolicy": "None"})),
    };
    if is_hash { spec.hash() } else { spec }
}

/// Generates a LeaderWorkerSet and a subset of all faults, including random edits and deletions.
pub fn lws(is_hash: bool, rng: &mut Rng) -> Case {
    let spec = lws_spec(is_hash, rng);
    let mut faults = Faults::random_subset(rng);
    let has = |field| spec.0["leaderWorkerTemplate"].get(field).is_some();
    if is_hash && (has("maxGroupRestarts") || has("restartBackoff")) {
        // A replacement group inherits a restart count only if groups fail repeatedly.
        faults.pod_failure = 0.05;
    }
    add_faults(faults, Case::lws(spec), rng)
}

/// Adds an autoscaler with a changing load, and node outages, to [`lws`].
pub fn autoscaled(is_hash: bool, rng: &mut Rng) -> Case {
    lws(is_hash, rng)
        .then([SetLoad(3)])
        .with(|setup| setup.faults.node_outage = 0.003)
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
    let replicas = rng.i64(1..=3);
    let size = if variant == "leader_only" {
        1
    } else {
        rng.i64(2..=3)
    };
    let surge = i64::from(rng.random_bool(0.3));
    let scheduling = scheduling(variant, size, rng);
    let mut spec = LwsSpec::new(replicas, size)
        .limits(surge, 1 - surge * i64::from(rng.random_bool(0.5)))
        .partition(rng.random_bool(0.1).into())
        .with(json!({"scheduling": scheduling}));
    if allows_leader_ready(&scheduling) && rng.random_bool(0.3) {
        spec = spec.with(json!({"startupPolicy": "LeaderReady"}));
    }
    if rng.random_bool(0.2) {
        spec = spec.with(json!({"podTerminationPolicy": "Parallel"}));
    }
    if rng.random_bool(0.15) {
        spec = spec.with(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    }
    if variant == "max_restarts" {
        spec = spec.max_restarts(2);
    } else if rng.random_bool(0.3) {
        let policy = rng.choose(&["None", "RecreateGroupAfterStart"]);
        spec = spec.template(json!({"restartPolicy": policy}));
    }
    let mut faults = Faults::random_subset(rng);
    let mut case = Case::lws(spec.clone());
    match variant {
        "full_cluster" => faults.edit = 0.0,
        "deleted" => case = case.then(delete_and_recreate(demo(), spec.manifest(), rng)),
        "rollout" => {
            case = case.then([Wait(rng.u64(..10)), image("v2")]);
            if rng.random_bool(0.5) {
                case = case.then([Wait(rng.u64(..5)), scale(rng.i64(0..=3))]);
            }
        }
        _ => {}
    }
    case.setup.gangs = Some(GangConfig {
        capacity: if rng.random_bool(0.5) {
            GangConfig::AMPLE
        } else {
            [(); 3].map(|()| rng.i64(0..=6))
        },
        final_capacity: Some(match (variant, rng.u64(..10)) {
            ("full_cluster", _) | (_, 0) => spread(rng.i64(0..=replicas * size - 1), rng),
            (_, 1 | 2) if variant != "rack" => spread((replicas + surge) * size, rng),
            _ => GangConfig::AMPLE,
        }),
        capacity_changes: rng.random_bool(0.5),
        external_edits: rng.random_bool(0.5),
    });
    if rng.random_bool(0.3) {
        case.setup.termination_seconds = rng.u64(..30);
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
    let whole_lws = [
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
        "per_lws" => &whole_lws,
        "basic" => &basics,
        "rack" => &racks,
        _ => match rng.u64(..5) {
            0 | 1 => &groups,
            2 => &roles,
            3 => &whole_lws,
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
        limits: ds_user::random_limits(rng),
        ..Role::new(name, rng.i64(1..=max_replicas), (0, 1))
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
                role.external = rng.random_bool(0.7);
            }
        }
        "immediate" => spec.policy = "Immediate",
        "sub-roles" => {
            // The sub-roles `s` and `l` serve short and long prompts.
            spec.roles[0].sub_roles = vec![("s", rng.i64(1..=2)), ("l", rng.i64(1..=2))]
        }
        _ => {}
    }
    let mut faults = Faults::random_subset(rng);
    let mut case = Case::ds(spec.manifest()).then([Wait(2), images("v2")]);
    match variant {
        "full_cluster" => {
            let groups: i64 = spec.roles.iter().map(|role| role.replicas).sum();
            case.setup.capacity = Capacity::Nodes((groups + rng.i64(0..=1)) as usize);
            case = case.with_ds(|ds| ds.may_stall = true);
            (faults.tampering, faults.edit) = (0.0, 0.0);
        }
        "deleted" => case = case.then(delete_and_recreate(ds_user::key(), spec.manifest(), rng)),
        _ => {
            for _ in 0..rng.u64(..3) {
                case = case.then([Wait(rng.u64(..30)), EditDs(DsEdit::random(rng))]);
            }
        }
    }
    add_faults(faults, case, rng)
}

/// Generates a DisaggregatedSet rollout in which only the controller removes groups.
pub fn ds_rollout(rng: &mut Rng) -> Case {
    let mut spec = DsSpec::new([role("a", 4, rng), role("b", 4, rng)]);
    if rng.random_bool(0.3) {
        spec.roles.push(role("d", 3, rng));
    }
    spec.slices = 1 + i64::from(rng.random_bool(0.2));
    let faults = Faults {
        reject_pods: 0.0,
        ..Faults::control_plane()
    };
    let case = Case::ds(spec.manifest())
        .with_ds(|ds| ds.strict_limits = true)
        .then([Wait(30), images("v2")]);
    add_faults(faults, case, rng).with(|setup| setup.fault_steps += 650)
}

/// Generates a DisaggregatedSet with `scaleUpDuringRollout: Immediate`, and a rollout during which
/// its roles are scaled up and edited.
pub fn ds_immediate_scale_ups(rng: &mut Rng) -> Case {
    let mut spec = DsSpec::new([role("a", 3, rng), role("b", 3, rng)]);
    spec.policy = ds_user::policy(rng);
    let mut manifest = spec.manifest();
    manifest["spec"]["scalingPolicy"]["scaleUpDuringRollout"] = json!("Immediate");
    let mut case = Case::ds(manifest).then([Wait(2), images("v2")]);
    for _ in 0..2 {
        let scale_up = DsEdit::Replicas(rng.u64(..2), rng.i64(3..=6));
        case = case.then([Wait(rng.u64(..5)), EditDs(scale_up)]);
        case = case.then([Wait(rng.u64(..5)), EditDs(DsEdit::random(rng))]);
    }
    add_faults(Faults::random_subset(rng), case, rng)
}

/// Generates a DisaggregatedSet rollout whose children are run by the real controllers.
pub fn ds_with_real_children(rng: &mut Rng) -> Case {
    let mut manifest = DsSpec::new([role("a", 2, rng), Role::new("b", 1, (1, 0))]).manifest();
    manifest["spec"]["roles"][1]["spec"]["leaderWorkerTemplate"]["size"] = json!(rng.i64(1..=2));
    let faults = Faults {
        tampering: 0.0,
        pod_failure: 0.0,
        edit: 0.0,
        reject_pods: 0.0,
        ..Faults::random_subset(rng)
    };
    let case = Case::ds_with_real_children(manifest).then([Wait(5), images("v2")]);
    add_faults(faults, case, rng)
}
