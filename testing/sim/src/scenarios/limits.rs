//! Checks that rollouts respect `maxUnavailable` on full clusters and with permanently unready
//! groups. The checks read only the pods and share no code with the controllers.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::collections::BTreeMap;

use lws_api::names::ds_label;

use super::prelude::*;
use crate::actors::kubelet::is_condition_true;

/// Pairs of maxSurge and maxUnavailable.
const LIMITS: [(i64, i64); 6] = [(0, 1), (0, 1), (0, 2), (1, 0), (1, 0), (1, 1)];

/// The replicas, `maxSurge` and `maxUnavailable` of a pool of groups: a role, a sub-role or a
/// LeaderWorkerSet.
#[derive(Clone, Copy)]
struct Pool {
    replicas: i64,
    surge: i64,
    unavailable: i64,
}

impl Pool {
    fn random(rng: &mut Rng, sizes: &[i64]) -> Self {
        let (surge, unavailable) = rng.choose(&LIMITS);
        Self {
            replicas: rng.choose(sizes),
            surge,
            unavailable,
        }
    }

    fn with_surge(rng: &mut Rng, sizes: &[i64]) -> Self {
        Self {
            replicas: rng.choose(sizes),
            surge: rng.choose(&[1, 1, 2, 3]),
            unavailable: rng.choose(&[1, 1, 2]),
        }
    }

    fn min_available(&self) -> i64 {
        self.replicas - self.unavailable
    }
}

/// A test case, with the pools that it rolls out and their number of pods per group (`size`).
struct Rollout {
    pools: Vec<Pool>,
    size: i64,
    case: Case,
}

impl Rollout {
    fn leader_worker_set(rng: &mut Rng) -> Self {
        let pool = Pool::random(rng, &[1, 2, 3]);
        let size = rng.choose(&[1, 2, 3]);
        let spec = LwsSpec::new(pool.replicas, size).limits(pool.surge, pool.unavailable);
        let is_hash = rng.random_bool(0.5);
        let case = Case::lws(if is_hash { spec.hash() } else { spec })
            .with(|setup| setup.max_unavailable_gate = rng.random_bool(0.7))
            .then([UntilAvailable]);
        Self {
            pools: vec![pool],
            size,
            case,
        }
    }

    /// Builds a DisaggregatedSet with the roles `a` and `b`. In a third of the runs, the real
    /// controllers run its LeaderWorkerSets instead of a simplified model.
    fn disaggregated_set(rng: &mut Rng, pools: [Pool; 2]) -> Self {
        let (children, size, identity) = match rng.u64(..6) {
            0 => (ChildMode::Real, 2, "Ordinal"),
            1 => (ChildMode::Real, 2, "Hash"),
            _ => (ChildMode::Modeled, 1, "Ordinal"),
        };
        Self::ds_with(pools, children, size, identity)
    }

    fn ds_with(pools: [Pool; 2], children: ChildMode, size: i64, identity: &str) -> Self {
        let roles = ["a", "b"].into_iter().zip(pools);
        let roles = roles
            .map(|(name, pool)| Role::new(name, pool.replicas, (pool.surge, pool.unavailable)));
        let mut manifest = DsSpec::new(roles.collect::<Vec<_>>()).manifest();
        for role in manifest["spec"]["roles"].as_array_mut().unwrap() {
            role["spec"]["leaderWorkerTemplate"]["size"] = json!(size);
            role["spec"]["groupIdentity"] = json!(identity);
        }
        let case = Case::ds(manifest)
            .with_ds(|ds| ds.children = children)
            .with(|setup| setup.hash_identity = identity == "Hash")
            .then([UntilAvailable]);
        Self {
            pools: pools.into(),
            size,
            case,
        }
    }

    fn random_roles(rng: &mut Rng) -> Self {
        let pools = [Pool::random(rng, &[1, 2, 4]), Pool::random(rng, &[2, 3, 4])];
        Self::disaggregated_set(rng, pools)
    }

    /// Limits the nodes or the quota to exactly replicas plus maxSurge. Beside a role with
    /// `maxUnavailable: 0`, a role of one group must keep serving too, so without a surge group the
    /// rollout may wait. Its status must then name the remedy.
    fn on_full_cluster(mut self, rng: &mut Rng) -> Self {
        let must_serve = self.pools.iter().any(|pool| pool.unavailable == 0);
        if must_serve && self.pools.iter().any(|it| it.replicas + it.surge == 1) {
            self.case = self
                .case
                .with_ds(|ds| ds.may_stall = true)
                .check(finishes_or_names_the_limit);
        }
        let groups: i64 = self
            .pools
            .iter()
            .map(|pool| pool.replicas + pool.surge)
            .sum();
        let pods = usize::try_from(groups * self.size).unwrap();
        self.case.setup.capacity = rng.choose(&[Capacity::Nodes(pods), Capacity::Quota(pods)]);
        self
    }

    /// Builds a LeaderWorkerSet with surge whose budget also lets a group go.
    fn lws_with_surge(rng: &mut Rng, size: i64) -> Self {
        let pool = Pool::with_surge(rng, &[2, 3, 4]);
        let spec = LwsSpec::new(pool.replicas, size);
        let spec = if rng.random_bool(0.2) {
            spec.limits("50%", pool.unavailable)
        } else {
            spec.limits(pool.surge, pool.unavailable)
        };
        let case = Case::lws(if rng.random_bool(0.5) {
            spec.hash()
        } else {
            spec
        })
        .with(|setup| setup.max_unavailable_gate = rng.random_bool(0.5))
        .termination_seconds(2)
        .then([UntilAvailable])
        .check(all_updated);
        Self {
            pools: vec![pool],
            size,
            case,
        }
    }

    /// Builds a DisaggregatedSet whose LeaderWorkerSets are run by the real controllers.
    fn ds_with_real_children(rng: &mut Rng, pools: [Pool; 2], size: i64) -> Self {
        let identity = rng.choose(&["Ordinal", "Hash"]);
        let mut rollout = Self::ds_with(pools, ChildMode::Real, size, identity);
        rollout.case = rollout.case.check(all_updated);
        rollout
    }

    /// Limits the nodes or the quota to groups of `size` pods without surge, with too little free
    /// capacity for another group. Half of the runs have faults.
    fn without_free_capacity(mut self, rng: &mut Rng, size: i64) -> Self {
        let groups: i64 = self.pools.iter().map(|pool| pool.replicas).sum();
        let free_pods = rng.choose(&[0, 0, self.size - 1]);
        let pods = usize::try_from(groups * size + free_pods).unwrap();
        self.case.setup.capacity = rng.choose(&[Capacity::Nodes(pods), Capacity::Quota(pods)]);
        if rng.random_bool(0.5) {
            self = self.with_faults();
            self.case.setup.fault_steps = 4_000;
            // A manager that takes over with a stale cache can start one group too many. Only
            // `capacityPolicy` resolves that; see "Full cluster" in the known limits.
            self.case.setup.faults.stale_lists = 0.0;
        }
        self
    }

    /// Returns the manifest of the DisaggregatedSet.
    fn manifest(&mut self) -> &mut Value {
        let Create(_, manifest) = &mut self.case.setup.user_actions[0] else {
            panic!("the case has no DisaggregatedSet");
        };
        manifest
    }

    /// Turns the two roles into sub-roles of one role.
    fn into_sub_roles(mut self) -> Self {
        let Create(_, manifest) = &mut self.case.setup.user_actions[0] else {
            panic!("the case has no DisaggregatedSet");
        };
        let mut role = manifest["spec"]["roles"][0].take();
        let sub_role = |(name, pool): (&str, &Pool)| {
            json!({
                "name": name, "replicas": pool.replicas,
                "maxSurge": pool.surge, "maxUnavailable": pool.unavailable,
            })
        };
        role["subRoles"] = ["a", "b"]
            .into_iter()
            .zip(&self.pools)
            .map(sub_role)
            .collect();
        manifest["spec"]["roles"] = json!([role]);
        self
    }

    /// Makes one random pod permanently unready.
    fn with_broken_group(self, rng: &mut Rng) -> Self {
        let groups: i64 = self.pools.iter().map(|pool| pool.replicas).sum();
        let mut index = |count: i64| usize::try_from(rng.u64(..count.unsigned_abs())).unwrap();
        let broken = DisruptPod(index(groups), index(self.size), PodFault::StayUnready);
        self.then([broken, Wait(30)])
    }

    fn with_faults(mut self) -> Self {
        self.case.setup.faults = Faults::control_plane();
        self.case.setup.fault_steps = 1_500;
        self
    }

    fn then(mut self, user_actions: impl IntoIterator<Item = UserAction>) -> Self {
        self.case.setup.user_actions.extend(user_actions);
        self
    }

    /// Checks that after the user's first edit, each pool keeps `replicas - maxUnavailable` ready
    /// groups, or as many as it had at that edit.
    fn check_max_unavailable(&self, world: &World) -> Result<(), String> {
        let mut pods = BTreeMap::new();
        let mut minimums: Option<Vec<i64>> = None;
        for commit in world.store.log() {
            let object = &*commit.object;
            if commit.key.kind != Kind::Pod {
                if commit.by == "user" && commit.before.is_some() && minimums.is_none() {
                    let pools = self.pools.iter().zip(self.serving(&pods));
                    minimums = Some(
                        pools
                            .map(|(pool, groups)| pool.min_available().min(groups))
                            .collect(),
                    );
                }
            } else if commit.change != Change::Deleted && is_serving(object) {
                pods.insert(uid(object), object);
            } else if pods.remove(uid(object)).is_some()
                && let Some(minimums) = &minimums
            {
                let serving = self.serving(&pods);
                if serving
                    .iter()
                    .zip(minimums)
                    .any(|(groups, minimum)| groups < minimum)
                {
                    return Err(format!(
                        "{serving:?} of {minimums:?} groups serve without {} at version {}",
                        commit.key, commit.version
                    ));
                }
            }
        }
        minimums.map(drop).ok_or("the spec was never edited".into())
    }

    /// Counts the groups of each pool whose pods are all ready. A group counts only if its revision
    /// also has a ready group of the other role, unless the limits accept an outage for lack of
    /// capacity.
    fn serving(&self, ready_pods: &BTreeMap<&str, &Value>) -> Vec<i64> {
        let mut members: BTreeMap<_, i64> = BTreeMap::new();
        let mut revisions = BTreeMap::new();
        for pod in ready_pods.values() {
            let group =
                [labels::NAME, labels::GROUP_INDEX, labels::REVISION].map(|key| label(pod, key));
            let ready = members.entry(group).or_default();
            *ready += 1;
            if annotation(pod, annotations::SIZE) == ready.to_string() {
                let is_second = |key| matches!(label(pod, key), "b" | "renamed");
                let pool = usize::from(is_second(ds_label::ROLE) || is_second(ds_label::SUBROLE));
                let revision = revisions.entry(label(pod, ds_label::REVISION));
                revision.or_insert_with(|| vec![0; self.pools.len()])[pool] += 1;
            }
        }
        let allows_outage = self.case.setup.capacity != Capacity::Unlimited
            && self.pools.iter().any(|pool| pool.min_available() <= 0)
            && self.pools.iter().all(|pool| pool.unavailable > 0);
        revisions.retain(|_, groups| allows_outage || !groups.contains(&0));
        let sum = |pool: usize| revisions.values().map(|groups| groups[pool]).sum();
        (0..self.pools.len()).map(sum).collect()
    }
}

fn finishes_or_names_the_limit(world: &World) -> Result<(), String> {
    let ds = world.store.get(&ds_user::key()).ok_or("the set is gone")?;
    let conditions = ds["status"]["conditions"].to_string();
    ensure(
        is_condition_true(ds, "Available") || conditions.contains("maxUnavailable"),
        format!("the rollout waits without a remedy: {conditions}"),
    )
}

fn scenario(name: &str, seeds: u64, generate: fn(&mut Rng) -> Rollout) -> Scenario {
    Scenario::random(name, [seeds, seeds * 20], move |rng| {
        let rollout = generate(rng);
        rollout
            .case
            .clone()
            .check(move |world| rollout.check_max_unavailable(world))
    })
}

/// Changes the image, the replicas and the size of a LeaderWorkerSet in one edit.
fn reshape(replicas: i64, size: i64) -> UserAction {
    let patch = LwsSpec(json!({"replicas": replicas})).template(json!({"size": size}));
    Edit(patch.image("v2").0)
}

/// The suite `full_cluster`: a rollout whose end state fits finishes if its budget lets a group go.
pub fn full_cluster_scenarios() -> Vec<Scenario> {
    vec![
        scenario("lws_surge", 24, |rng| {
            let size = rng.choose(&[2, 3]);
            Rollout::lws_with_surge(rng, size)
                .without_free_capacity(rng, size)
                .then([image("v2")])
        }),
        scenario("lws_more_and_smaller_groups", 12, |rng| {
            let rollout = Rollout::lws_with_surge(rng, 4).without_free_capacity(rng, 4);
            let replicas = 2 * rollout.pools[0].replicas;
            rollout.then([reshape(replicas, 2)])
        }),
        scenario("lws_larger_groups", 12, |rng| {
            let rollout = Rollout::lws_with_surge(rng, 2).without_free_capacity(rng, 3);
            let replicas = rollout.pools[0].replicas;
            rollout.then([reshape(replicas, 3)])
        }),
        scenario("lws_with_enough_capacity", 4, |rng| {
            let mut rollout = Rollout::lws_with_surge(rng, 3);
            let pool = rollout.pools[0];
            let pods = usize::try_from(3 * (pool.replicas + pool.surge.max(2))).unwrap();
            rollout.case.setup.capacity =
                rng.choose(&[Capacity::Nodes(pods), Capacity::Quota(pods)]);
            rollout.then([image("v2")])
        }),
        // After ten minutes, the workload controllers would wait for as long again.
        Scenario::random("quota_is_raised", [4, 40], |rng| {
            let spec = LwsSpec::new(2, 2);
            Case::lws(if rng.random_bool(0.5) {
                spec.hash()
            } else {
                spec
            })
            .with(|setup| setup.capacity = Capacity::Quota(rng.choose(&[0, 1, 3])))
            .then([Wait(700), SetQuota(4)])
            .check(serving_pods(4))
            .check(|world| {
                let pods = commits(world, Kind::Pod).filter(|pod| pod.change == Change::Added);
                let start = world.store.log()[0].at;
                let last = pods.map(|pod| pod.at.duration_since(start).as_secs()).max();
                at_most("seconds until the last pod exists", last, Some(780))
            })
        }),
        scenario("ds_surge", 16, |rng| {
            let pools = [(); 2].map(|()| Pool::with_surge(rng, &[2, 3]));
            let size = rng.choose(&[1, 2, 3]);
            Rollout::ds_with_real_children(rng, pools, size)
                .without_free_capacity(rng, size)
                .then([images("v2")])
        }),
        scenario("ds_role_of_one_group", 12, |rng| {
            let pools = [1, rng.choose(&[2, 3])].map(|replicas| Pool {
                replicas,
                surge: rng.choose(&[0, 0, 1]),
                unavailable: 1,
            });
            let mut rollout = Rollout::ds_with_real_children(rng, pools, 2);
            if rng.random_bool(0.3) {
                rollout = rollout.into_sub_roles();
            }
            rollout.without_free_capacity(rng, 2).then([images("v2")])
        }),
        scenario("ds_sub_roles_surge", 6, |rng| {
            let pools = [(); 2].map(|()| Pool::with_surge(rng, &[2]));
            Rollout::ds_with_real_children(rng, pools, 2)
                .into_sub_roles()
                .without_free_capacity(rng, 2)
                .then([images("v2")])
        }),
        scenario("ds_slices_surge", 4, |rng| {
            let pools = [(); 2].map(|()| Pool::with_surge(rng, &[2]));
            let mut rollout = Rollout::ds_with_real_children(rng, pools, 2);
            rollout.manifest()["spec"]["slices"] = json!(2);
            rollout.without_free_capacity(rng, 4).then([images("v2")])
        }),
        scenario("ds_more_and_smaller_groups", 8, |rng| {
            let pools = [(); 2].map(|()| Pool {
                surge: rng.choose(&[0, 1]),
                ..Pool::with_surge(rng, &[1, 2])
            });
            let mut rollout = Rollout::ds_with_real_children(rng, pools, 4);
            let mut roles = rollout.manifest()["spec"]["roles"].clone();
            for role in roles.as_array_mut().unwrap() {
                let patch = LwsSpec(json!({"replicas": 2 * number(role, "/spec/replicas")}));
                let patch = patch.template(json!({"size": 2})).image("v2");
                json_patch::merge(&mut role["spec"], &patch.0);
            }
            let edit = AdmittedPatch(ds_user::key(), json!({"spec": {"roles": roles}}));
            rollout.without_free_capacity(rng, 4).then([edit])
        }),
    ]
}

pub fn scenarios() -> Vec<Scenario> {
    vec![
        scenario("lws_on_full_cluster", 30, |rng| {
            Rollout::leader_worker_set(rng)
                .on_full_cluster(rng)
                .with_faults()
                .then([image("v2")])
        }),
        scenario("ds_on_full_cluster", 30, |rng| {
            Rollout::random_roles(rng)
                .on_full_cluster(rng)
                .with_faults()
                .then([images("v2")])
        }),
        scenario("rename_on_full_cluster", 21, |rng| {
            let rename = EditDs(DsEdit::Rename(1, "renamed"));
            Rollout::random_roles(rng)
                .on_full_cluster(rng)
                .with_faults()
                .then([rename])
        }),
        scenario("second_update_or_rollback_on_full_cluster", 21, |rng| {
            let pool = Pool {
                replicas: 4,
                surge: 1,
                unavailable: 0,
            };
            let midway = UntilRolloutStep(rng.choose(&[4, 5, 6, 7, 8]));
            let next = images(rng.choose(&["v1", "v3"]));
            Rollout::disaggregated_set(rng, [pool; 2])
                .on_full_cluster(rng)
                .then([images("v2"), midway, next])
        }),
        scenario("broken_old_group", 30, |rng| {
            Rollout::random_roles(rng)
                .with_broken_group(rng)
                .then([images("v2")])
        }),
        scenario("broken_group_on_full_nodes", 12, |rng| {
            let replicas_of_b = rng.choose(&[2, 3]);
            let pools = [1, replicas_of_b].map(|replicas| Pool {
                replicas,
                surge: 0,
                unavailable: 1,
            });
            let mut rollout = Rollout::disaggregated_set(rng, pools);
            rollout.case.setup.capacity =
                Capacity::Nodes(((1 + replicas_of_b) * rollout.size).try_into().unwrap());
            // The broken group already counts against `maxUnavailable`, so the controller must take
            // down one more group to free a node.
            rollout.pools[1].unavailable += 1;
            let broken = DisruptPod(rng.choose(&[0, 1, 2]), 0, PodFault::StayUnready);
            rollout.then([broken, Wait(30), images("v2")])
        }),
        scenario("sub_roles_on_full_cluster", 21, |rng| {
            Rollout::random_roles(rng)
                .into_sub_roles()
                .on_full_cluster(rng)
                .then([images("v2")])
        }),
        scenario("broken_sub_role_group", 21, |rng| {
            Rollout::random_roles(rng)
                .into_sub_roles()
                .with_broken_group(rng)
                .then([images("v2")])
        }),
    ]
}
