//! Rollout budgets from the user's side, judged from pods alone and without the planners.
//!
//! Every run must also converge, which the runner checks when the cluster comes to rest.

use std::collections::BTreeMap;

use lws_api::names::{annotation as annotations, ds_label, label as labels};
use lws_sim::actors::user::{self, Blow, Deed};
use lws_sim::actors::{annotation, is_ready, label, uid};
use lws_sim::capacity::Capacity;
use lws_sim::disaggregated::wanted::{self, Change, Role, Wanted};
use lws_sim::disaggregated::{Below, Ground};
use lws_sim::faults::Faults;
use lws_sim::hash;
use lws_sim::random::Random;
use lws_sim::runner::{Plan, conclude, run};
use lws_sim::store::{self, Kind, is_terminating};
use lws_sim::world::{Setup, World};
use serde_json::{Value, json};

/// Pairs of maxSurge and maxUnavailable.
const BUDGETS: [(i64, i64); 6] = [(0, 1), (0, 1), (0, 2), (1, 0), (1, 0), (1, 1)];

/// The size and budget of a role or LeaderWorkerSet.
#[derive(Clone, Copy)]
struct Pool {
    replicas: i64,
    surge: i64,
    unavailable: i64,
}

impl Pool {
    fn draw(random: &mut Random, sizes: &[i64]) -> Self {
        let (surge, unavailable) = *random.pick(&BUDGETS).unwrap();
        Self {
            replicas: *random.pick(sizes).unwrap(),
            surge,
            unavailable,
        }
    }

    fn floor(&self) -> i64 {
        self.replicas - self.unavailable
    }
}

struct Case {
    pools: Vec<Pool>,
    size: i64,
    setup: Setup,
}

impl Case {
    fn leader_worker_set(random: &mut Random) -> Self {
        let pool = Pool::draw(random, &[1, 2, 3]);
        let size = *random.pick(&[1, 2, 3]).unwrap();
        let Pool {
            replicas,
            surge,
            unavailable,
        } = pool;
        let set = user::Wanted {
            replicas,
            size,
            surge,
            unavailable,
            ..user::Wanted::default()
        };
        let hash = random.chance(500);
        let set = if hash { hash::identified(set) } else { set };
        let setup = Setup {
            deeds: vec![Deed::Apply(Box::new(set)), Deed::UntilAvailable],
            hash,
            gate: random.chance(700),
            ..Setup::default()
        };
        Self {
            pools: vec![pool],
            size,
            setup,
        }
    }

    /// Builds a set with the roles `a` and `b`. Some run the real controllers below the children.
    fn disaggregated_set(random: &mut Random, pools: [Pool; 2]) -> Self {
        let roles = ["a", "b"].into_iter().zip(pools);
        let roles =
            roles.map(|(name, of)| Role::new(name, of.replicas, (of.surge, of.unavailable)));
        let mut manifest = Wanted::of(roles.collect::<Vec<_>>()).manifest();
        let (below, size, identity) = match random.below(6) {
            0 => (Below::Real, 2, "Ordinal"),
            1 => (Below::Real, 2, "Hash"),
            _ => (Below::Acted, 1, "Ordinal"),
        };
        for role in manifest["spec"]["roles"].as_array_mut().unwrap() {
            role["spec"]["leaderWorkerTemplate"]["size"] = json!(size);
            role["spec"]["groupIdentity"] = json!(identity);
        }
        let setup = Setup {
            deeds: vec![Deed::Create(wanted::key(), manifest), Deed::UntilAvailable],
            ground: Some(Ground {
                below,
                ..Ground::default()
            }),
            hash: identity == "Hash",
            ..Setup::default()
        };
        Self {
            pools: pools.into(),
            size,
            setup,
        }
    }

    fn random_roles(random: &mut Random) -> Self {
        let pools = [
            Pool::draw(random, &[1, 2, 4]),
            Pool::draw(random, &[2, 3, 4]),
        ];
        Self::disaggregated_set(random, pools)
    }

    /// Limits the nodes or the quota to exactly replicas plus maxSurge.
    fn on_full_cluster(mut self, random: &mut Random) -> Self {
        let groups: i64 = self.pools.iter().map(|of| of.replicas + of.surge).sum();
        let pods = usize::try_from(groups * self.size).unwrap();
        self.setup.capacity = *random
            .pick(&[Capacity::Nodes(pods), Capacity::Quota(pods)])
            .unwrap();
        self
    }

    /// Turns the two roles into sub-roles of one role.
    fn into_sub_roles(mut self) -> Self {
        let Deed::Create(_, manifest) = &mut self.setup.deeds[0] else {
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

    fn with_broken_group(self, random: &mut Random) -> Self {
        let groups: i64 = self.pools.iter().map(|pool| pool.replicas).sum();
        let mut index = |count: i64| usize::try_from(random.below(count.unsigned_abs())).unwrap();
        let broken = Deed::Group(index(groups), index(self.size), Blow::Hold);
        self.then([broken, Deed::Wait(30)])
    }

    fn with_faults(mut self) -> Self {
        self.setup.faults = Faults::view();
        self.setup.fault_steps = 1_500;
        self
    }

    fn then(mut self, deeds: impl IntoIterator<Item = Deed>) -> Self {
        self.setup.deeds.extend(deeds);
        self
    }

    /// Checks that after the user's first edit, whole ready groups never fall below the budget, or
    /// below their number at that edit.
    fn keeps_budget(&self, world: &World) -> Result<(), String> {
        let mut pods = BTreeMap::new();
        let mut floors: Option<Vec<i64>> = None;
        for commit in world.store.log() {
            let object = &*commit.object;
            if commit.key.kind != Kind::Pod {
                if commit.by == "user" && commit.before.is_some() && floors.is_none() {
                    let pools = self.pools.iter().zip(self.serving(&pods));
                    floors = Some(
                        pools
                            .map(|(pool, groups)| pool.floor().min(groups))
                            .collect(),
                    );
                }
            } else if commit.change != store::Change::Deleted
                && is_ready(object)
                && !is_terminating(object)
            {
                pods.insert(uid(object), object);
            } else if pods.remove(uid(object)).is_some()
                && let Some(floors) = &floors
            {
                let serving = self.serving(&pods);
                if serving
                    .iter()
                    .zip(floors)
                    .any(|(groups, floor)| groups < floor)
                {
                    return Err(format!(
                        "{serving:?} of {floors:?} groups serve without {} at version {}",
                        commit.key, commit.version
                    ));
                }
            }
        }
        floors.map(drop).ok_or("the set was never edited".into())
    }

    /// Counts whole ready groups per pool. They serve only together with the other role of their
    /// revision, unless a budget allows a role to go down completely.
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
        let allows_outage = self.pools.iter().any(|pool| pool.floor() <= 0);
        revisions.retain(|_, groups| allows_outage || !groups.contains(&0));
        let sum = |pool: usize| revisions.values().map(|groups| groups[pool]).sum();
        (0..self.pools.len()).map(sum).collect()
    }
}

fn check(name: &'static str, runs: u64, draw: fn(&mut Random) -> Case) {
    let plan = Plan {
        name,
        runs: lws_sim::level::runs(runs, runs * 20),
        ..Plan::default()
    };
    let case = |seed: u64| draw(&mut Random::new(seed.wrapping_mul(104_729)));
    let setup = |seed| {
        (
            name,
            Setup {
                seed,
                ..case(seed).setup
            },
        )
    };
    conclude(
        name,
        run(plan, setup, |seed, world| case(seed).keeps_budget(world)),
    );
}

fn images(image: &'static str) -> Deed {
    Deed::Change(Box::new(Change::Images(image)))
}

#[test]
fn leader_worker_set_rolls_out_on_a_full_cluster() {
    check("full-lws", 30, |random| {
        Case::leader_worker_set(random)
            .on_full_cluster(random)
            .with_faults()
            .then([user::image("v2")])
    });
}

#[test]
fn disaggregated_set_rolls_out_on_a_full_cluster() {
    check("full-roles", 30, |random| {
        Case::random_roles(random)
            .on_full_cluster(random)
            .with_faults()
            .then([images("v2")])
    });
}

#[test]
fn renamed_role_keeps_serving_on_a_full_cluster() {
    check("full-rename", 21, |random| {
        let rename = Deed::Change(Box::new(Change::Rename(1, "renamed")));
        Case::random_roles(random)
            .on_full_cluster(random)
            .with_faults()
            .then([rename])
    });
}

#[test]
fn third_image_or_rollback_needs_no_more_than_max_surge() {
    check("full-interrupted", 21, |random| {
        let pool = Pool {
            replicas: 4,
            surge: 1,
            unavailable: 0,
        };
        let midway = Deed::Rows(*random.pick(&[4, 5, 6, 7, 8]).unwrap());
        let next = images(random.pick(&["v1", "v3"]).unwrap());
        Case::disaggregated_set(random, [pool; 2])
            .on_full_cluster(random)
            .then([images("v2"), midway, next])
    });
}

#[test]
fn disaggregated_set_converges_with_any_one_old_group_broken() {
    check("broken-old-group", 30, |random| {
        Case::random_roles(random)
            .with_broken_group(random)
            .then([images("v2")])
    });
}

#[test]
fn broken_group_on_full_nodes_does_not_make_an_allowed_outage_permanent() {
    check("full-broken", 12, |random| {
        let decode = *random.pick(&[2, 3]).unwrap();
        let pools = [1, decode].map(|replicas| Pool {
            replicas,
            surge: 0,
            unavailable: 1,
        });
        let mut case = Case::disaggregated_set(random, pools);
        case.setup.capacity = Capacity::Nodes(((1 + decode) * case.size).try_into().unwrap());
        // The broken group uses up the budget, so the fallback has to remove one more.
        case.pools[1].unavailable += 1;
        let broken = Deed::Group(*random.pick(&[0, 1, 2]).unwrap(), 0, Blow::Hold);
        case.then([broken, Deed::Wait(30), images("v2")])
    });
}

#[test]
fn sub_roles_keep_their_own_budgets_on_a_full_cluster() {
    check("full-sub-roles", 21, |random| {
        Case::random_roles(random)
            .into_sub_roles()
            .on_full_cluster(random)
            .then([images("v2")])
    });
}

#[test]
fn sub_roles_converge_with_any_one_old_group_broken() {
    check("broken-sub-role", 21, |random| {
        Case::random_roles(random)
            .into_sub_roles()
            .with_broken_group(random)
            .then([images("v2")])
    });
}
