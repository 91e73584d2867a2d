//! Upgrades the manager in the middle of a drain and of a rollout. `e2e/golden/in-progress.jsonl`
//! holds the objects as the older manager left them.
//!
//! A group has 2 pods, which stay Pending until the test lets them load. Fixtures and terms are
//! defined in [`lws_e2e`].

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lws_api::names::{annotation, ds_label, label};
use lws_e2e::fixtures::capacity::{NEW, OLD};
use lws_e2e::fixtures::documents::read;
use lws_e2e::fixtures::drains::{add_nodes, drain, group};
use lws_e2e::fixtures::starts::{Start, run_kubelets};
use lws_e2e::fixtures::takeover::{NAMESPACE, restore};
use lws_e2e::{
    DsBuilder, Kind, LwsBuilder, NamespaceState, Object, TestContext, on_own_cluster_in,
};
use lws_testenv::MANUAL_STATUS;
use serde_json::{Value, json};

const RECORDING: &str = "e2e/golden/in-progress.jsonl";
const POOL: &str = "gpu";
/// The node that is being drained. The pool's other node has room for all pods.
const OLD_NODE: &str = "gpu-old";

/// The state of a set at the time of the upgrade.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// An eviction waits for a surge group that is loading.
    SurgeGroupLoads,
    /// The surge group serves, and the drain has yet to retry the eviction.
    SurgeGroupServes,
    /// The group was evicted and loads again, so only the surge group serves.
    IndexReloads,
    /// The first groups of a new revision serve, and the next ones are loading.
    Rollout,
}

#[derive(Clone, Copy)]
enum Groups {
    Ordinal(usize),
    Hash(usize),
    /// A DisaggregatedSet with Ordinal identity.
    Roles {
        prefill: usize,
        decode: usize,
    },
}

struct Set {
    name: &'static str,
    stage: Stage,
    groups: Groups,
}

const ONE_PER_ROLE: Groups = Groups::Roles {
    prefill: 1,
    decode: 1,
};
const TWO_DECODE_GROUPS: Groups = Groups::Roles {
    prefill: 1,
    decode: 2,
};

#[rustfmt::skip]
const SETS: [Set; 9] = [
    Set { name: "loading-ordinal", stage: Stage::SurgeGroupLoads, groups: Groups::Ordinal(1) },
    Set { name: "loading-hash", stage: Stage::SurgeGroupLoads, groups: Groups::Hash(1) },
    Set { name: "loading-roles", stage: Stage::SurgeGroupLoads, groups: ONE_PER_ROLE },
    Set { name: "serving-hash", stage: Stage::SurgeGroupServes, groups: Groups::Hash(1) },
    Set { name: "evicted-ordinal", stage: Stage::IndexReloads, groups: Groups::Ordinal(1) },
    Set { name: "evicted-roles", stage: Stage::IndexReloads, groups: ONE_PER_ROLE },
    Set { name: "rollout-ordinal", stage: Stage::Rollout, groups: Groups::Ordinal(1) },
    Set { name: "rollout-hash", stage: Stage::Rollout, groups: Groups::Hash(2) },
    Set { name: "rollout-roles", stage: Stage::Rollout, groups: TWO_DECODE_GROUPS },
];

impl Set {
    fn of(pod: &Object) -> &'static Self {
        let name = pod.label(ds_label::NAME).or(pod.label(label::NAME));
        let set = SETS.iter().find(|set| Some(set.name) == name);
        set.expect("every pod belongs to a set")
    }

    /// Returns the name and the desired groups of each role. A LeaderWorkerSet's role has no name.
    fn roles(&self) -> Vec<(Option<&'static str>, usize)> {
        match self.groups {
            Groups::Ordinal(groups) | Groups::Hash(groups) => vec![(None, groups)],
            Groups::Roles { prefill, decode } => {
                vec![(Some("prefill"), prefill), (Some("decode"), decode)]
            }
        }
    }

    fn manifest(&self, image: &str) -> Value {
        let lws = |groups: usize| {
            LwsBuilder::new(self.name, groups as i64, 2)
                .group(group(2, POOL, POOL))
                .group(json!({"leaderTemplate": null}))
                .spec(json!({
                    "failurePolicy": {"startupDeadlineSeconds": 3600},
                    "disruptionPolicy": {"waitForReplacementSeconds": 720},
                    "capacityPolicy": {},
                }))
                .surge_one_at_a_time()
                .manual_readiness()
                .image(image)
        };
        match self.groups {
            Groups::Ordinal(groups) => lws(groups).json(),
            Groups::Hash(groups) => lws(groups).identity("Hash").json(),
            Groups::Roles { prefill, decode } => DsBuilder::new(self.name, &[])
                .role("prefill", json!({"spec": lws(prefill).json()["spec"]}))
                .role("decode", json!({"spec": lws(decode).json()["spec"]}))
                .into(),
        }
    }

    fn is_available(&self, state: &NamespaceState) -> bool {
        state.is_available(self.name) || state.is_ds_available(self.name)
    }
}

/// Returns whether a pod is meant to outlast the drain and the rollout: it is not on the drained
/// node, not of an old revision, and not part of an Ordinal surge group.
fn is_final(pod: &Object) -> bool {
    let set = Set::of(pod);
    let index = pod.label(label::GROUP_INDEX).and_then(|it| it.parse().ok());
    let is_surge = set.roles().into_iter().any(|(role, groups)| {
        !matches!(set.groups, Groups::Hash(_))
            && role == pod.label(ds_label::ROLE)
            && index >= Some(groups)
    });
    let is_outdated = set.stage == Stage::Rollout && pod.image() == OLD;
    pod.str_at("/spec/nodeName") != OLD_NODE && !is_outdated && !is_surge
}

fn pods(ctx: &TestContext, selects: impl Fn(&Object) -> bool) -> Vec<Object> {
    let state = ctx.state();
    let selected = state.all(Kind::Pod).filter(|pod| selects(pod));
    selected.cloned().collect()
}

/// Waits until nothing changes any more. The period is longer than the termination of a pod.
async fn settle(ctx: &TestContext) -> Result<()> {
    ctx.wait_for_idle(Duration::from_secs(3)).await
}

/// Lets the existing pods of the sets in these stages load. Later pods stay Pending.
async fn load(ctx: &TestContext, stages: &[Stage]) -> Result<()> {
    for pod in pods(ctx, |pod| stages.contains(&Set::of(pod).stage)) {
        if pod.annotation(MANUAL_STATUS).is_some() {
            ctx.annotate(Kind::Pod, pod.name(), json!({MANUAL_STATUS: null}))
                .await?;
        }
    }
    settle(ctx).await
}

/// Tries to evict the old leaders of the sets in these stages, and checks the responses.
async fn evict(ctx: &TestContext, stages: &[Stage], expected_code: u16) -> Result<()> {
    let leaders = pods(ctx, |pod| {
        let is_on_old_node = pod.str_at("/spec/nodeName") == OLD_NODE;
        pod.is_leader() && is_on_old_node && stages.contains(&Set::of(pod).stage)
    });
    for leader in leaders {
        let (name, code) = (leader.name(), ctx.evict(leader.name(), json!({})).await?);
        ensure!(code == expected_code, "evicting {name} returned {code}");
    }
    settle(ctx).await
}

async fn create_sets(ctx: &TestContext, stages: &[Stage]) -> Result<()> {
    let sets = || SETS.iter().filter(|set| stages.contains(&set.stage));
    for set in sets() {
        ctx.create(set.manifest(OLD)).await?;
    }
    let available = ctx.wait_for("the sets are available", |state| {
        sets().all(|set| set.is_available(state))
    });
    run_kubelets(ctx, |_| Start::Loads, available).await?;
    settle(ctx).await
}

/// Checks that the pods of every set are in the state that its [`Stage`] describes.
fn check_stages(ctx: &TestContext) -> Result<()> {
    for set in &SETS {
        let all = pods(ctx, |pod| Set::of(pod).name == set.name);
        let is_loading = all.iter().any(|pod| !pod.is_ready());
        let is_requested = |pod: &Object| pod.annotation(annotation::EVICTION_REQUESTED).is_some();
        let is_waiting = all.iter().any(is_requested);
        let has_new_revision = all.iter().any(|pod| pod.image() == NEW && pod.is_ready());
        let is_in_stage = match set.stage {
            Stage::SurgeGroupLoads => is_waiting && is_loading,
            Stage::SurgeGroupServes => is_waiting && !is_loading,
            Stage::IndexReloads => !is_waiting && is_loading,
            Stage::Rollout => has_new_revision && is_loading,
        };
        let is_terminating = all.iter().any(Object::is_terminating);
        ensure!(
            is_in_stage && !is_terminating,
            "{} is in another stage",
            set.name
        );
    }
    Ok(())
}

/// Finishes the drain and the rollouts. Checks that no model goes down, and that no pod of `before`
/// is deleted too early or without need. `since` is the history position of `before`.
async fn finish(ctx: &TestContext, before: &[Object], since: usize) -> Result<()> {
    let deleted = || {
        let running = pods(ctx, |pod| !pod.is_terminating());
        let uids = BTreeSet::from_iter(running.iter().map(Object::uid));
        Vec::from_iter(before.iter().filter(|pod| !uids.contains(pod.uid())))
    };
    let names = |pods: &[&Object]| Vec::from_iter(pods.iter().map(|it| it.name().to_owned()));

    // No group has finished loading, so the drain must still wait and every pod must stay.
    evict(ctx, &[Stage::SurgeGroupLoads], 429).await?;
    let early = names(&deleted());
    ensure!(early.is_empty(), "deleted before any load ended: {early:?}");

    let roles = SETS.iter().flat_map(Set::roles);
    let desired_pods: usize = roles.map(|(_, groups)| 2 * groups).sum();
    run_kubelets(ctx, |_| Start::Loads, async {
        drain(ctx, OLD_NODE).await?;
        ctx.wait_for("the drain and the rollouts have ended", |state| {
            SETS.iter().all(|set| set.is_available(state))
                && state.all(Kind::Pod).count() == desired_pods
                && state.all(Kind::Pod).all(|it| is_final(it) && it.is_ready())
        })
        .await
    })
    .await?;

    let mut needed = deleted();
    needed.retain(|pod| is_final(pod));
    ensure!(
        needed.is_empty(),
        "deleted without need: {:?}",
        names(&needed)
    );
    for set in &SETS {
        for (role, groups) in set.roles() {
            let fewest = ctx.state().fewest_whole_groups(since, |pod| {
                Set::of(pod).name == set.name && pod.label(ds_label::ROLE) == role
            });
            ensure!(
                fewest >= groups,
                "{} {role:?} fell to {fewest} groups",
                set.name
            );
        }
    }
    Ok(())
}

/// Writes this release's objects to the file named by `LWS_RECORD`. Then continues without an
/// upgrade, to show that this release passes the same checks.
#[tokio::test]
#[ignore = "records golden objects; run by hand with LWS_RECORD=FILE"]
async fn record_golden_objects() -> Result<()> {
    use Stage::{IndexReloads, Rollout, SurgeGroupLoads, SurgeGroupServes};
    let path = std::env::var_os("LWS_RECORD").context("LWS_RECORD must name the output file")?;
    on_own_cluster_in(NAMESPACE, "record-in-progress", async |ctx| {
        let drained = [SurgeGroupLoads, SurgeGroupServes, IndexReloads];
        add_nodes(ctx, &[POOL], "old").await?;
        create_sets(ctx, &drained).await?;
        add_nodes(ctx, &[POOL], "new").await?;
        ctx.kubectl(&["cordon", OLD_NODE]).await?;
        create_sets(ctx, &[Rollout]).await?;

        for set in SETS.iter().filter(|set| set.stage == Rollout) {
            let kind = match set.groups {
                Groups::Ordinal(_) | Groups::Hash(_) => Kind::Lws,
                Groups::Roles { .. } => Kind::DisaggregatedSet,
            };
            let patch = json!({"spec": set.manifest(NEW)["spec"]});
            ctx.patch(kind, set.name, patch).await?;
        }
        evict(ctx, &drained, 429).await?;
        load(ctx, &[SurgeGroupServes, IndexReloads, Rollout]).await?;
        evict(ctx, &[IndexReloads], 201).await?;
        check_stages(ctx)?;
        fs::write(path, ctx.record_with_ages().await?)?;

        finish(ctx, &pods(ctx, |_| true), ctx.history_position()).await
    })
    .await
}

#[tokio::test]
async fn upgrade_during_a_drain_or_a_rollout_deletes_no_needed_group() -> Result<()> {
    on_own_cluster_in(NAMESPACE, "in-progress", async |ctx| {
        add_nodes(ctx, &[POOL], "old").await?;
        add_nodes(ctx, &[POOL], "new").await?;
        ctx.kubectl(&["cordon", OLD_NODE]).await?;
        restore(ctx, &read(RECORDING)).await?;
        check_stages(ctx)?;
        let (before, since) = (pods(ctx, |_| true), ctx.history_position());

        ctx.env().installation().add_webhooks()?;
        ctx.env().start_manager()?;
        settle(ctx).await?;
        finish(ctx, &before, since).await
    })
    .await
}
