//! A rollout on a full cluster, with a random subset of all policies and random incidents.
//!
//! Every run also checks the properties in [`crate::invariants::starts`]. To extend the scenario,
//! add a policy to [`role_policies`] or [`set_policies`], or a variant to [`Incident`]. See the
//! [notation](super#notation) for the fixtures, their arguments and the script actions.

use lws_api::names::ds_annotation;
use strum::VariantArray;

use super::prelude::*;
use crate::actors::eviction::EVICTION;
use crate::invariants::objects::starts_deletion;

/// The node pool of each node.
const POOLS: [(&str, &str); 3] = [
    ("node-a", "first"),
    ("node-b", "first"),
    ("node-c", "second"),
];
/// Pairs of `maxSurge` and `maxUnavailable`.
const LIMITS: [(i64, i64); 7] = [(0, 1), (1, 1), (1, 1), (2, 1), (3, 1), (2, 2), (2, 0)];
const AMPLE: NodeCapacity = [50; 3];

pub fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::random("random", [60, 3_000], |rng| random(rng, false)),
        Scenario::random("surge_evictions", [20, 1_000], |rng| random(rng, true)),
    ]
}

fn random(rng: &mut Rng, has_surge_evictions: bool) -> Case {
    let mut set = Set::random(rng);
    let has_quota = rng.random_bool(0.3);
    let mut free_pods = rng.choose(&[0, 0, 1]);
    if has_surge_evictions {
        set.role_policies["disruptionPolicy"] = json!({"waitForReplacementSeconds": 40});
        free_pods += rng.choose(&[0, 3, 6]);
    }
    let termination = rng.choose(&[0, 2, 20]);
    let mut case = on_full_cluster(&set, has_quota, free_pods).termination_seconds(termination);
    case.setup.max_unavailable_gate = rng.random_bool(0.5);
    if rng.random_bool(0.5) {
        case = case.faults(manager_faults(), 1_000 + rng.u64(..4_000));
    }

    if set.has_own_budget {
        case = case
            .with(|setup| setup.pdbs = true)
            .check(no_group_is_evicted_past_the_own_budget);
        case.setup.user_actions.insert(0, own_budget());
        case = case.then([DisruptPod(0, 1, PodFault::RequestEviction)]);
    }

    case = case.then([Wait(30)]);
    let mut incidents = Vec::new();
    if has_surge_evictions {
        case = case.then(start_surge_evictions(&mut set, rng));
        incidents.push(Incident::Eviction);
        if rng.random_bool(0.4) {
            let scaling = rng.choose(&[Incident::ScaleUp, Incident::ScaleDown]);
            case = case.then(scaling.script(&mut set, rng)).then([Wait(5)]);
            incidents.push(scaling);
        }
    }

    set.image = "v2";
    case = case.then([set.update()]);
    for _ in 0..rng.choose(&[0, 0, 1, 2, 3]) {
        let incident = rng.choose(Incident::VARIANTS);
        // A PodDisruptionBudget follows `replicas` only once the manager has seen the change.
        if incident == Incident::Eviction && incidents.contains(&Incident::ScaleUp) {
            continue;
        }
        case = case
            .then([Wait(rng.choose(&[0, 1, 5, 25, 60]))])
            .then(incident.script(&mut set, rng));
        incidents.push(incident);
    }

    // A scale-up adds groups of the old revision if it comes before the rollout, or while the
    // rollout waits for a surge eviction. The checks in `invariants::starts` would mistake those
    // groups for recoveries, so turn them off.
    if has_surge_evictions && incidents.contains(&Incident::ScaleUp) {
        case.setup.checks_starts = false;
    }

    // If a leader gets a node at once, the cluster looks as if it had free capacity for the workers
    // too.
    let seems_to_have_capacity =
        set.role_policies["startupPolicy"] == "LeaderReady" && (free_pods > 0 || termination <= 2);
    let may_block_groups =
        seems_to_have_capacity || incidents.iter().any(|it| it.may_block_groups());
    // A reclaim is expected only if the nodes are full, not if the quota is.
    let has_reclaims = set.role_policies["capacityPolicy"].is_object() && !has_quota;
    // Without surge, a rollout finishes if its end state fits and every role has a `maxUnavailable`
    // above 0. Under the same conditions, it must also finish with surge.
    let must_finish = set.roles.iter().all(|role| role.max_unavailable > 0)
        && !incidents.contains(&Incident::ScaleUp)
        && (has_reclaims || !may_block_groups);
    if !must_finish {
        case = case.then(if has_quota {
            // The manager retries a rejected pod indefinitely, so the cluster would not settle.
            [Wait(300), SetQuota(100)]
        } else {
            [Settle, SetCapacity(AMPLE)]
        });
    }
    let pods = set.pods_in("first") + set.pods_in("second");
    case.check(all_updated).check(serving_pods(pods as usize))
}

/// Asks for two evictions, and repeats them once: before or after their wait is over.
fn start_surge_evictions(set: &mut Set, rng: &mut Rng) -> Vec<UserAction> {
    let mut requests = Incident::Eviction.script(set, rng);
    requests.extend(Incident::Eviction.script(set, rng));
    let mut script = requests.clone();
    // Random faults may have ended by now.
    let kind = rng.choose(&[Kind::Pod, Kind::StatefulSet, Kind::Deployment]);
    script.push(rng.choose(&[Wait(0), CrashManager, StallWatch(kind, 5)]));
    script.push(Wait(rng.choose(&[3, 20, 45])));
    script.extend(requests);
    script.push(Wait(rng.choose(&[0, 1, 5, 25])));
    script
}

/// Creates the set on nodes, or under a quota, with capacity for its replicas and `free_pods` more
/// pods.
fn on_full_cluster(set: &Set, has_quota: bool, free_pods: i64) -> Case {
    let first = set.pods_in("first") + free_pods;
    let second = set.pods_in("second");
    let mut case = set.create();
    let setup = &mut case.setup;
    setup.checks_starts = true;
    if has_quota {
        setup.node_capacity = Some(AMPLE);
        setup.capacity = Capacity::Quota((first + second) as usize);
    } else {
        // A pool that no role selects has free capacity, which lws must not count.
        let second = if second == 0 { 3 } else { second };
        setup.node_capacity = Some([first / 2, first - first / 2, second]);
    }
    for (node, pool) in POOLS {
        let labels = json!({"metadata": {"labels": {"pool": pool}}});
        setup
            .user_actions
            .insert(0, Patch(Key::new(Kind::Node, "", node), labels));
    }
    case
}

/// Creates a PodDisruptionBudget of the user's own, which lets no worker be evicted.
fn own_budget() -> UserAction {
    let selector = json!({"matchExpressions": [
        {"key": labels::WORKER_INDEX, "operator": "NotIn", "values": ["0"]},
    ]});
    let spec = json!({"selector": selector, "minAvailable": 1000});
    Create(key(Kind::PodDisruptionBudget, "own"), json!({"spec": spec}))
}

/// Under [`own_budget`], clients ask only for workers. The eviction of a leader would remove them.
fn no_group_is_evicted_past_the_own_budget(world: &World) -> Result<(), String> {
    // A write with a reason is the manager's, which evicts a group that has already lost a worker.
    let mut evictions = commits(world, Kind::Pod).filter(|commit| {
        commit.by == EVICTION
            && starts_deletion(commit)
            && !world.reasons.contains_key(&commit.version)
    });
    evictions.try_for_each(|commit| {
        let is_protected =
            is_leader(&commit.object) || commit.before.as_deref().is_some_and(is_serving);
        ensure(!is_protected, format!("{} was evicted", commit.key))
    })
}

/// Returns crashes, failed requests and stale caches. Their effects end with the fault injection,
/// unlike those of a clock jump or of the backoff after an outage.
fn manager_faults() -> Faults {
    Faults {
        lag: 0.005,
        stale_lists: 0.3,
        disconnect: 0.003,
        conflict: 0.02,
        slow: true,
        ..super::generators::unreliable_manager()
    }
}

/// Returns the optional fields of a LeaderWorkerSet or a role.
fn role_policies() -> Vec<Value> {
    vec![
        json!({"failurePolicy": {"crashGracePeriodSeconds": 2}}),
        json!({"failurePolicy": {"unreadyDeadlineSeconds": 120}}),
        json!({"disruptionPolicy": {"maxUnavailable": 1}}),
        json!({"capacityPolicy": {"schedulingDeadlineSeconds": 30}}),
        json!({"capacityPolicy": {"schedulingDeadlineSeconds": 30, "avoidNodes": {"forSeconds": 600}}}),
        json!({"leaderWorkerTemplate": {"restartBackoff": {"baseSeconds": 2, "capSeconds": 8}}}),
        json!({"leaderWorkerTemplate": {"maxGroupRestarts": 100}}),
        json!({"startupPolicy": "LeaderReady"}),
    ]
}

/// Returns the optional fields of a LeaderWorkerSet or a DisaggregatedSet.
fn set_policies() -> Vec<Value> {
    vec![
        json!({"minReadySeconds": 15}),
        json!({"progressDeadlineSeconds": 600}),
    ]
}

/// Merges policies, each with the given probability.
fn random_subset(policies: Vec<Value>, probability: f64, rng: &mut Rng) -> Value {
    let mut fields = json!({});
    for policy in policies {
        if rng.random_bool(probability) {
            json_patch::merge(&mut fields, &policy);
        }
    }
    fields
}

/// Something that happens after the rollout has begun.
#[derive(Clone, Copy, PartialEq, Eq, VariantArray)]
enum Incident {
    Crash,
    NodePressure,
    Eviction,
    ScaleUp,
    ScaleDown,
    Pause,
}

impl Incident {
    fn script(self, set: &mut Set, rng: &mut Rng) -> Vec<UserAction> {
        let (group, worker) = (rng.u64(..4) as usize, rng.u64(..2) as usize);
        let index = rng.u64(..set.roles.len() as u64) as usize;
        let role = &mut set.roles[index];
        match self {
            Self::Crash => vec![DisruptPod(
                group,
                worker,
                PodFault::IfRunning(Event::Restart),
            )],
            Self::NodePressure => {
                vec![DisruptPod(group, worker, PodFault::IfRunning(Event::Evict))]
            }
            Self::Eviction if set.has_own_budget => {
                vec![DisruptPod(group, 1, PodFault::RequestEviction)]
            }
            Self::Eviction => vec![DisruptPod(group, worker, PodFault::RequestEviction)],
            Self::ScaleUp => {
                role.replicas += rng.i64(1..=2);
                vec![set.update()]
            }
            Self::ScaleDown => {
                role.replicas = (role.replicas - 1).max(1);
                vec![set.update()]
            }
            Self::Pause => vec![set.pause(true), Wait(90), set.pause(false)],
        }
    }

    /// Returns whether the incident can start groups outside the rollout's order. They can then
    /// split the free capacity so that all are partially scheduled, which only a reclaim resolves.
    fn may_block_groups(self) -> bool {
        match self {
            Self::Crash | Self::NodePressure | Self::Eviction | Self::ScaleUp => true,
            Self::ScaleDown | Self::Pause => false,
        }
    }
}

/// A LeaderWorkerSet if it has one role, and otherwise a DisaggregatedSet.
struct Set {
    roles: Vec<RoleShape>,
    identity: &'static str,
    image: &'static str,
    role_policies: Value,
    set_policies: Value,
    has_own_budget: bool,
}

#[derive(Clone, Copy)]
struct RoleShape {
    replicas: i64,
    size: i64,
    max_surge: i64,
    max_unavailable: i64,
    pool: &'static str,
}

impl RoleShape {
    fn random(rng: &mut Rng) -> Self {
        let (max_surge, max_unavailable) = rng.choose(&LIMITS);
        Self {
            replicas: rng.i64(2..=4),
            size: rng.choose(&[1, 2, 2, 3, 3]),
            max_surge,
            max_unavailable,
            pool: "first",
        }
    }
}

impl Set {
    fn random(rng: &mut Rng) -> Self {
        let mut roles = vec![RoleShape::random(rng)];
        if rng.random_bool(0.5) {
            let shape = if rng.random_bool(0.4) {
                roles[0]
            } else {
                RoleShape::random(rng)
            };
            let pool = rng.choose(&["first", "second"]);
            roles.push(RoleShape { pool, ..shape });
        }
        let probability = rng.choose(&[0.0, 0.3, 0.5, 0.9]);
        Self {
            roles,
            identity: rng.choose(&["Ordinal", "Hash"]),
            image: "v1",
            role_policies: random_subset(role_policies(), probability, rng),
            set_policies: random_subset(set_policies(), probability, rng),
            has_own_budget: rng.random_bool(0.3),
        }
    }

    fn is_disaggregated(&self) -> bool {
        self.roles.len() > 1
    }

    fn key(&self) -> Key {
        if self.is_disaggregated() {
            ds_user::key()
        } else {
            demo()
        }
    }

    fn pods_in(&self, pool: &str) -> i64 {
        let roles = self.roles.iter().filter(|role| role.pool == pool);
        roles.map(|role| role.replicas * role.size).sum()
    }

    fn role_spec(&self, role: &RoleShape) -> Value {
        let resources = json!({"limits": {"example.com/gpu": "1"}});
        let pod = json!({
            "nodeSelector": {"pool": role.pool},
            "containers": [{"name": "main", "image": self.image, "resources": resources}],
        });
        LwsSpec::new(role.replicas, role.size)
            .limits(role.max_surge, role.max_unavailable)
            .template(json!({"workerTemplate": {"spec": pod}}))
            .with(json!({"groupIdentity": self.identity}))
            .with(self.role_policies.clone())
            .0
    }

    fn spec(&self) -> Value {
        let mut spec = if self.is_disaggregated() {
            let roles = ["a", "b"].into_iter().zip(&self.roles);
            let roles =
                roles.map(|(name, role)| json!({"name": name, "spec": self.role_spec(role)}));
            json!({"roles": Vec::from_iter(roles)})
        } else {
            self.role_spec(&self.roles[0])
        };
        json_patch::merge(&mut spec, &self.set_policies);
        spec
    }

    /// Creates the set and waits until it serves.
    fn create(&self) -> Case {
        let case = if self.is_disaggregated() {
            let mut manifest = DsSpec::new([]).manifest();
            json_patch::merge(&mut manifest["spec"], &self.spec());
            Case::ds_with_real_children(manifest)
        } else {
            Case::lws(LwsSpec(self.spec()))
        };
        if self.role_policies["disruptionPolicy"].is_object() {
            case.with(|setup| setup.pdbs = true).then([UntilProtected])
        } else {
            case.then([UntilAvailable])
        }
    }

    fn update(&self) -> UserAction {
        AdmittedPatch(self.key(), json!({"spec": self.spec()}))
    }

    fn pause(&self, is_paused: bool) -> UserAction {
        let name = if self.is_disaggregated() {
            ds_annotation::PAUSED
        } else {
            annotations::PAUSED
        };
        let annotations = json!({name: is_paused.then_some("true")});
        Patch(
            self.key(),
            json!({"metadata": {"annotations": annotations}}),
        )
    }
}
