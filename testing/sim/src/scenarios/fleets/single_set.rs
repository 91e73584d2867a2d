//! Drains of one model that is not at rest, in a pool with free nodes. None may cost downtime.
//!
//! Any 4 successive seeds cover a LeaderWorkerSet and two roles, each with both identities. Later
//! seeds change the timing.

use lws_api::names::ds_label;

use super::model::{Model, ROLES};
use super::outcome::{
    Outcome, every_drain_ended, leaders_of_serving_groups, serving_groups_of_role,
};
use super::pool::{self, LOAD_SECONDS, add_nodes};
use crate::actors::kubelet::{MISSING_ACCOUNT, is_condition_true};
use crate::apiserver::Store;
use crate::invariants::updated::IMAGE;
use crate::scenarios::experiment::FOREVER;
use crate::scenarios::prelude::*;

const SIZE: usize = 2;
/// The time for which a run goes on after its last event.
const REST_SECONDS: u64 = 3600;

pub fn scenarios() -> Vec<Scenario> {
    vec![
        scripted("drain_of_the_surge_group_of_a_rollout", |set| {
            // The surge group is available after 450 seconds, and the old group then terminates.
            let delay = set.choose([600, 480]);
            set.rolling_out(delay).then(set.drain_surge_group())
        }),
        scripted("drain_after_a_rejected_template", |set| {
            let rejected = Model {
                pod_fields: json!({"serviceAccountName": MISSING_ACCOUNT}),
                ..set.model.clone()
            };
            set.running(2 * set.model.pods())
                .then([rejected.roll_out(), Wait(set.choose([2, 60]))])
                .then([set.drain_original_node()])
                .check(template_was_rejected)
                .check(surge_group_was_added_at_once)
        }),
        scripted("drain_after_an_edit_during_a_pause", |set| {
            set.running(2 * set.model.pods())
                .then([set.model.pause(), Wait(10), set.model.roll_out()])
                .then([Wait(60), set.drain_original_node()])
        }),
        scripted("drain_of_the_old_group_of_a_paused_rollout", |set| {
            set.rolling_out(100)
                .then([set.model.pause(), Wait(set.choose([20, 600]))])
                .then(set.add_free_nodes())
                .then([set.drain_original_node()])
        }),
        scripted("drain_of_the_surge_group_of_a_paused_rollout", |set| {
            set.rolling_out(set.choose([600, 480]))
                .then([set.model.pause(), Wait(20)])
                .then(set.drain_surge_group())
        }),
        scripted("drain_of_pods_that_tolerate_the_cordon", |mut set| {
            set.model.pod_fields = json!({"tolerations": [{"operator": "Exists"}]});
            // An evicted index can return only to its own nodes, one of which is then deleted.
            let node = set.original_node();
            set.running(SIZE)
                .then([Drain(node), Wait(1500), DeleteNode(node)])
                .then(set.add_free_nodes())
        }),
        scripted("drain_of_a_serving_replacement", |set| {
            // The evicted index lacks a node, so it has not returned at the second drain.
            set.running(SIZE)
                .then([set.drain_original_node(), Wait(set.choose([700, 1500]))])
                .then(set.drain_surge_group())
        }),
        scripted("drain_of_a_loading_replacement", |set| {
            set.running(SIZE)
                .then([set.drain_original_node(), Wait(set.choose([340, 100]))])
                .then(set.drain_surge_group())
        }),
        Scenario::seeded(
            "lost_node_in_a_rollout_of_roles",
            [4, 24],
            lost_node_in_a_rollout,
        ),
    ]
}

fn scripted(name: &'static str, script: impl Fn(Set) -> Case + Sync + 'static) -> Scenario {
    Scenario::seeded(name, [8, 48], move |seed| {
        let replicas: &[i64] = if seed % 4 < 2 { &[1] } else { &[1, 1] };
        let model = Model {
            is_hash: seed % 2 == 1,
            ..Model::new("a", replicas, SIZE as i64)
        };
        let case = script(Set {
            model: model.clone(),
            seed,
        });
        without_downtime(case, name, model, seed).check(every_drain_ended)
    })
}

/// Ends a script, and checks that the model was never down and has all its groups in the end.
fn without_downtime(case: Case, name: &'static str, model: Model, seed: u64) -> Case {
    let case = case.seed(seed).then([Wait(REST_SECONDS), Stop]);
    case.check(move |world: &World| {
        let outcome = Outcome::of(world, std::slice::from_ref(&model));
        println!("{name}, seed {seed}: {outcome}");
        outcome.no_model_was_down()?;
        model.roles().try_for_each(|(role, replicas)| {
            let serving = serving_groups_of_role(world, &model, role);
            let message = format!("only {serving} of {replicas} {role} groups serve");
            ensure(serving >= replicas, message)
        })
    })
}

/// A model with one group per role, and the seed of its run.
struct Set {
    model: Model,
    seed: u64,
}

impl Set {
    fn choose<T: Copy>(&self, values: [T; 2]) -> T {
        values[self.seed as usize / 4 % 2]
    }

    /// Installs the model, and adds spare nodes.
    fn running(&self, spare_nodes: usize) -> Case {
        let pods = self.model.pods();
        pool::running(std::slice::from_ref(&self.model), LOAD_SECONDS)
            .then(add_nodes(pods..pods + spare_nodes))
    }

    /// Starts a rollout whose surge groups fill the spare nodes, and waits.
    fn rolling_out(&self, seconds: u64) -> Case {
        self.running(self.model.pods())
            .then([self.model.roll_out(), Wait(seconds)])
    }

    /// Returns the node on which a leader started, or that of its worker.
    fn original_node(&self) -> &'static str {
        pool::names(0..SIZE)[(self.seed + self.seed / 4 + self.seed / 8) as usize % SIZE]
    }

    fn drain_original_node(&self) -> UserAction {
        Drain(self.original_node())
    }

    /// Adds nodes for two more copies of the model.
    fn add_free_nodes(&self) -> impl Iterator<Item = UserAction> + use<> {
        let pods = self.model.pods();
        add_nodes(3 * pods..5 * pods)
    }

    /// Adds free nodes, and drains one of the earlier spare nodes, which a surge group has filled.
    fn drain_surge_group(&self) -> impl Iterator<Item = UserAction> + use<> {
        let drain = Drain(pool::names(self.model.pods()..self.model.pods() + 1)[0]);
        self.add_free_nodes().chain([drain])
    }
}

fn template_was_rejected(world: &World) -> Result<(), String> {
    let mut writes = world.store.log().iter();
    let has_stalled = writes.any(|commit| is_condition_true(&commit.object, "Stalled"));
    ensure(has_stalled, "the dry run has not rejected the template")
}

fn surge_group_was_added_at_once(world: &World) -> Result<(), String> {
    let first = |key: &str| {
        let mut writes = world.store.log().iter();
        let write = writes.find(|it| it.object["metadata"]["annotations"].get(key).is_some());
        write.map(|it| it.at).ok_or(format!("no object has {key}"))
    };
    let delay = first(annotations::SURGE_EVICTION_REPLICAS)?
        .duration_since(first(annotations::EVICTION_REQUESTED)?);
    at_most("seconds until the surge group", delay.as_secs(), 5)
}

/// Rolls out one prefill group and three decode groups, with spare nodes for two groups. Once two
/// new decode groups serve, a node of the new prefill group is lost. The seed selects the identity,
/// the lost pod and the size of the groups.
fn lost_node_in_a_rollout(seed: u64) -> Case {
    let size = SIZE - seed as usize / 4 % 2;
    let model = Model {
        is_hash: seed % 2 == 1,
        ..Model::new("a", &[1, 3], size as i64)
    };
    let nodes = model.pods() + 2 * size;
    let is_new_prefill: fn(&Value) -> bool = if size == 1 || seed % 4 < 2 {
        |pod| is_new(pod, ROLES[0]) && is_leader(pod)
    } else {
        |pod| is_new(pod, ROLES[0]) && !is_leader(pod)
    };
    let two_new_decode_groups_serve = |store: &Store| {
        let leaders = leaders_of_serving_groups(store.list(Kind::Pod).map(|(_, pod)| &**pod));
        leaders.iter().filter(|pod| is_new(pod, ROLES[1])).count() >= 2
    };
    let case = pool::running(std::slice::from_ref(&model), LOAD_SECONDS)
        .then(add_nodes(model.pods()..nodes))
        .then([model.roll_out(), Until(two_new_decode_groups_serve)])
        // Let the rollout remove the second old decode group.
        .then([Wait(120)])
        .then([OnNodeOf(pool::names(0..nodes), is_new_prefill, |node| {
            LoseNode(node, FOREVER)
        })])
        .check(|world: &World| {
            let is_lost = commits(world, Kind::Node).any(|it| it.by == "node-controller");
            ensure(is_lost, "no node was lost")
        });
    without_downtime(case, "lost_node_in_a_rollout_of_roles", model, seed)
}

fn is_new(pod: &Value, role: &str) -> bool {
    label(pod, ds_label::ROLE) == role && str_at(pod, IMAGE) == Some("v2")
}
