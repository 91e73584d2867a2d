//! Tests that serving groups come first, also when a fault occurs during a surge eviction or an
//! unfinished rollout.
//!
//! The sets have the annotation for clusters with free capacity, with shorter times. Each node fits
//! one pod, and a group has two. A model serves while some revision has a ready group of every
//! role. Fixtures and terms are defined in [`lws_e2e`].

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lws_api::names::{annotation, ds_label, label};
use lws_e2e::fixtures::capacity::{NEW, OLD, is_new, pod, wait_for_bound_pods, wait_for_only};
use lws_e2e::fixtures::starts::{Start, has_failed, has_failing_revision, run_kubelets};
use lws_e2e::{
    DsBuilder, Kind, LwsBuilder, NamespaceState, Object, TestContext, on_shared_cluster,
};
use lws_forecast::OVERRIDES_WITH_CAPACITY;
use lws_testenv::{DELETE_AFTER, START_AFTER};
use serde_json::{Value, json};
use tokio::time::sleep;

/// The seconds that a pod loads, and that a drain waits for a replacement.
const LOAD: u64 = 4;
const WAIT: u64 = 30;
/// Covers a load, the delay until lws notices a fault (the wait for a replacement, or a minute),
/// and a reclaim.
const RECOVERY: Duration = Duration::from_secs(120);

/// The names of the roles and their groups. A single role stands for a LeaderWorkerSet.
type Roles = &'static [(&'static str, usize)];
const ONE_GROUP: Roles = &[("", 1)];
const TWO_ROLES: Roles = &[("prefill", 1), ("decode", 1)];
const BOTH: &[Roles] = &[ONE_GROUP, TWO_ROLES];

#[derive(Clone, Copy, Debug)]
enum Fault {
    Crash,
    /// The node stays away.
    Drain,
    DrainAndReturn,
    LostNode,
    DeletedNode,
}

struct Model<'a> {
    ctx: &'a TestContext,
    identity: &'static str,
    roles: Vec<(&'static str, usize)>,
    overrides: Value,
    load: u64,
    /// How pods start from now on: the old ones of the first role, and all new ones.
    old: &'a Cell<Start>,
    new: &'a Cell<Start>,
}

/// Runs a scenario for each set and variant, with both identities.
async fn play<Variant: Copy + Debug>(
    sets: &[Roles],
    variants: &[Variant],
    scenario: impl AsyncFn(Model<'_>, Variant) -> Result<()>,
) -> Result<()> {
    let mut cases = Vec::new();
    for &roles in sets {
        for &variant in variants {
            cases.extend(["Ordinal", "Hash"].map(|identity| (identity, roles, variant)));
        }
    }
    let recommended: Value = serde_saphyr::from_str(OVERRIDES_WITH_CAPACITY)?;
    let run = async |ctx: &TestContext, (identity, roles, variant): (_, Roles, _)| {
        let (old, new) = (&Cell::new(Start::Loads), &Cell::new(Start::Loads));
        let mut overrides = recommended.clone();
        let times = json!({
            "failurePolicy": {"nodeLost": {"afterSeconds": 5}},
            "disruptionPolicy": {"waitForReplacementSeconds": WAIT},
            "capacityPolicy": {"schedulingDeadlineSeconds": 5},
        });
        json_patch::merge(&mut overrides, &times);
        let start = |pod: &Object| match role_of(pod) {
            _ if is_new(pod) => new.get(),
            role if role == roles[0].0 => old.get(),
            _ => Start::Loads,
        };
        let model = Model {
            ctx,
            identity,
            roles: roles.to_vec(),
            overrides,
            load: LOAD,
            old,
            new,
        };
        run_kubelets(ctx, start, scenario(model, variant)).await
    };
    on_shared_cluster(async |ctx| ctx.for_every_case(cases.len(), cases, run).await).await
}

fn role_of(pod: &Object) -> &str {
    pod.label(ds_label::ROLE).unwrap_or_default()
}

/// Returns the leaders of the ready groups of a role that run `image`.
fn ready(state: &NamespaceState, role: &str, image: &str) -> Vec<Object> {
    let pods = state.serving_groups().into_iter().flatten();
    let leaders = pods.filter(|it| it.is_leader() && role_of(it) == role && it.image() == image);
    leaders.cloned().collect()
}

fn is_unschedulable(pod: &Object) -> bool {
    let scheduled = pod.condition_entry("PodScheduled");
    scheduled.is_some_and(|it| it["reason"] == "Unschedulable")
}

impl Model<'_> {
    fn kind(&self) -> Kind {
        match self.roles.len() {
            1 => Kind::Lws,
            _ => Kind::DisaggregatedSet,
        }
    }

    fn pods(&self) -> usize {
        self.roles.iter().map(|(_, groups)| 2 * groups).sum()
    }

    async fn apply(&self, image: &str) -> Result<()> {
        let times = json!({START_AFTER: format!("{}s", self.load), DELETE_AFTER: "1s"});
        let lws = |groups: usize| {
            LwsBuilder::new("llm", groups as i64, 2)
                .identity(self.identity)
                .pod(pod(self.ctx, image, 1))
                .pod(json!({"metadata": {"annotations": times}}))
                .pod(json!({"spec": {"terminationGracePeriodSeconds": 2}}))
                .manual_readiness()
                .json()
        };
        let add = |ds: DsBuilder, &(role, groups): &(&str, usize)| {
            ds.role(role, json!({"spec": lws(groups)["spec"]}))
        };
        let mut set = match &self.roles[..] {
            [(_, groups)] => lws(*groups),
            roles => roles.iter().fold(DsBuilder::new("llm", &[]), add).into(),
        };
        set["metadata"]["annotations"] = json!({annotation::OVERRIDES: self.overrides.to_string()});
        self.ctx.apply(set).await.map(drop)
    }

    /// Starts the old revision with `capacity` for more groups. Returns a leader of the first role.
    async fn start(&self, capacity: usize) -> Result<Object> {
        let ctx = self.ctx;
        ctx.add_gpu_nodes("a", self.pods() + 2 * capacity, 1)
            .await?;
        self.apply(OLD).await?;
        wait_for_only(ctx, OLD, self.pods()).await?;
        ctx.wait_for_steady_state().await?;
        self.old_leader(self.roles[0].0)
    }

    fn old_leader(&self, role: &str) -> Result<Object> {
        let leader = ready(&self.ctx.state(), role, OLD).pop();
        leader.context("no old group is ready")
    }

    /// Applies the new revision, and waits until one of its pods has `reached` a state.
    async fn roll_out(&self, start: Start, reached: fn(&Object) -> bool) -> Result<()> {
        self.new.set(start);
        self.apply(NEW).await?;
        self.wait_for_pod("the rollout has begun", |it| is_new(it) && reached(it))
            .await
    }

    /// Waits until a pod `matches`, and gives the controllers time to see it.
    async fn wait_for_pod(&self, text: &str, matches: impl Fn(&Object) -> bool) -> Result<()> {
        self.wait_for(text, |state| state.versions(Kind::Pod).any(&matches))
            .await?;
        sleep(Duration::from_secs(3)).await;
        Ok(())
    }

    async fn wait_for(&self, text: &str, holds: impl Fn(&NamespaceState) -> bool) -> Result<()> {
        self.ctx.wait_for_within(RECOVERY, text, holds).await
    }

    async fn wait_for_failing_revision(&self) -> Result<()> {
        self.wait_for("a revision is failing", has_failing_revision)
            .await
    }

    async fn inject(&self, fault: Fault, pod: &Object) -> Result<()> {
        match fault {
            Fault::Crash => self.ctx.restart_container(pod.name(), "c").await,
            Fault::Drain => self.ctx.drain_node_of(pod).await,
            Fault::DrainAndReturn => {
                self.ctx.drain_node_of(pod).await?;
                self.uncordon_node_of(pod).await
            }
            Fault::LostNode => self.ctx.lose_node_of(pod).await,
            Fault::DeletedNode => {
                let node = pod.str_at("/spec/nodeName");
                self.ctx.kubectl(&["delete", "node", node]).await.map(drop)
            }
        }
    }

    /// Counts the leaders of the first role that have crashed, and that lws has deleted.
    fn crashed_leaders(&self, state: &NamespaceState) -> usize {
        let crashed = state.versions(Kind::Pod).filter(|pod| {
            let is_first_role = role_of(pod) == self.roles[0].0;
            pod.is_leader() && is_first_role && has_failed(pod) && pod.is_terminating()
        });
        BTreeSet::from_iter(crashed.map(Object::uid)).len()
    }

    /// Causes `fault` at an old `leader`, and lets the next `starts` of its role fail. Later starts
    /// load.
    async fn fail_starts_after(&self, fault: Fault, leader: &Object, starts: usize) -> Result<()> {
        let before = self.crashed_leaders(&self.ctx.state());
        let expected = before + starts + usize::from(matches!(fault, Fault::Crash));
        self.old.set(Start::Crashes);
        self.inject(fault, leader).await?;
        let have_failed = |state: &NamespaceState| self.crashed_leaders(state) >= expected;
        self.wait_for("the starts have failed", have_failed).await?;
        self.old.set(Start::Loads);
        Ok(())
    }

    /// The name of the set for the plugin.
    fn name(&self) -> &'static str {
        match self.roles.len() {
            1 => "lws/llm",
            _ => "dset/llm",
        }
    }

    async fn uncordon_node_of(&self, pod: &Object) -> Result<()> {
        let node = pod.str_at("/spec/nodeName");
        self.ctx.kubectl(&["uncordon", node]).await.map(drop)
    }

    fn serves(&self, state: &NamespaceState, image: &str) -> bool {
        let mut roles = self.roles.iter();
        roles.all(|(role, _)| !ready(state, role, image).is_empty())
    }

    /// Waits until the LeaderWorkerSet is available and serves, and all its pods have `image`.
    async fn wait_until_available_with(&self, image: &str) -> Result<()> {
        self.wait_for("the set is available with only the image", |state| {
            let mut pods = state.all(Kind::Pod);
            pods.all(|pod| pod.image() == image)
                && self.serves(state, image)
                && state.is_available("llm")
        })
        .await
    }

    /// Checks that the old revision serves without the group of `member`, and keeps serving.
    async fn ensure_recovery(&self, member: &Object) -> Result<()> {
        self.wait_for("the old revision serves again", |state| {
            self.serves(state, OLD) && !state.serving_uids().contains(member.uid())
        })
        .await?;
        let since = self.ctx.history_position();
        sleep(Duration::from_secs(15)).await;
        self.ensure_no_gap(since)
    }

    fn ensure_no_gap(&self, since: usize) -> Result<()> {
        for &(role, _) in &self.roles {
            let selects = |pod: &Object| role_of(pod) == role && !is_new(pod);
            let fewest = self.ctx.state().fewest_whole_groups(since, selects);
            ensure!(fewest > 0, "the old revision was down (role {role:?})");
        }
        Ok(())
    }
}

/// The surge group takes the only free nodes. A load that exceeds the wait costs one outage.
#[tokio::test]
async fn surge_group_serves_for_as_long_as_the_drained_node_is_away() -> Result<()> {
    play(
        BOTH,
        &[(LOAD, WAIT), (15, 10)],
        async |mut model, (load, wait)| {
            model.load = load;
            model.overrides["disruptionPolicy"]["waitForReplacementSeconds"] = json!(wait);
            let leader = model.start(1).await?;
            let mut since = model.ctx.history_position();
            model.inject(Fault::Drain, &leader).await?;
            model.ensure_recovery(&leader).await?;
            if load > wait {
                since = model.ctx.history_position();
            }
            sleep(Duration::from_secs(2 * wait)).await;
            model.uncordon_node_of(&leader).await?;
            wait_for_only(model.ctx, OLD, model.pods()).await?;
            model.ensure_no_gap(since)
        },
    )
    .await
}

#[tokio::test]
async fn new_revision_that_lacks_capacity_for_one_role_releases_its_ready_groups() -> Result<()> {
    let faults = [Fault::Drain, Fault::LostNode];
    play(&[TWO_ROLES], &faults, async |model, fault| {
        model.start(1).await?;
        model.roll_out(Start::Loads, is_unschedulable).await?;
        model
            .wait_for("one new role is ready", |it| it.serving_groups().len() == 3)
            .await?;
        let lacks_decode = ready(&model.ctx.state(), "decode", NEW).is_empty();
        let leader = model.old_leader(if lacks_decode { "decode" } else { "prefill" })?;
        model.inject(fault, &leader).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

#[tokio::test]
async fn old_group_returns_while_a_bad_rollout_waits_on_a_full_pool() -> Result<()> {
    let variants = [
        (Start::LacksImage, Fault::Crash),
        (Start::LacksImage, Fault::DrainAndReturn),
        (Start::Hangs, Fault::Crash),
    ];
    play(BOTH, &variants, async |model, (start, fault)| {
        let leader = model.start(0).await?;
        model.roll_out(start, is_unschedulable).await?;
        model.inject(fault, &leader).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

/// The set has the annotation for full clusters, and so the default limits.
#[tokio::test]
async fn old_role_that_restarts_once_is_not_retired_for_a_revision_that_hangs() -> Result<()> {
    let roles: Roles = &[("prefill", 1), ("decode", 2)];
    play(&[roles], &[()], async |mut model, ()| {
        model.overrides = json!({
            "failurePolicy": model.overrides["failurePolicy"],
            "disruptionPolicy": {},
            "capacityPolicy": model.overrides["capacityPolicy"],
        });
        let leader = model.start(0).await?;
        model.roll_out(Start::Hangs, is_unschedulable).await?;
        // A rollout may release capacity after a minute.
        sleep(Duration::from_secs(65)).await;
        model.inject(Fault::Crash, &leader).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

#[tokio::test]
async fn drained_group_returns_beside_a_revision_that_hangs() -> Result<()> {
    let faults = [Fault::Drain, Fault::DrainAndReturn];
    play(BOTH, &faults, async |model, fault| {
        let leader = model.start(model.roles.len()).await?;
        model.roll_out(Start::Hangs, Object::is_leader).await?;
        wait_for_bound_pods(model.ctx, 2 * model.pods()).await?;
        model.inject(fault, &leader).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

#[tokio::test]
async fn drain_beside_a_mistyped_tag_costs_no_serving_time() -> Result<()> {
    play(BOTH, &[()], async |model, ()| {
        let leader = model.start(model.roles.len()).await?;
        let since = model.ctx.history_position();
        model.roll_out(Start::LacksImage, has_failed).await?;
        model.inject(Fault::Drain, &leader).await?;
        model.ensure_recovery(&leader).await?;
        sleep(Duration::from_secs(WAIT)).await;
        model.ensure_no_gap(since)
    })
    .await
}

/// The pool has free capacity for one more group of each role at the largest size.
#[tokio::test]
async fn old_revision_scales_beside_a_mistyped_tag() -> Result<()> {
    let sets: [Roles; 2] = [&[("", 4)], &[("decode", 4), ("prefill", 1)]];
    play(&sets, &[()], async |mut model, ()| {
        let leader = model.start(4 + model.roles.len()).await?;
        let since = model.ctx.history_position();
        model.roll_out(Start::LacksImage, has_failed).await?;
        for groups in [2, 4, 8] {
            model.roles[0].1 = groups;
            model.apply(NEW).await?;
            let holds = |it: &NamespaceState| ready(it, role_of(&leader), OLD).len() == groups;
            model
                .wait_for(&format!("{groups} groups serve"), holds)
                .await?;
        }
        model.ensure_no_gap(since)
    })
    .await
}

/// Nothing serves, so the corrected template gets the capacity although `maxUnavailable` is 0.
#[tokio::test]
async fn fix_of_a_failing_revision_serves_on_a_full_pool() -> Result<()> {
    let starts = [Start::LacksImage, Start::Crashes];
    play(BOTH, &starts, async |model, start| {
        let leader = model.start(0).await?;
        model.old.set(start);
        model.inject(Fault::Crash, &leader).await?;
        let fails_again = |pod: &Object| pod.uid() != leader.uid() && has_failed(pod);
        model.wait_for_pod("a start fails", fails_again).await?;
        model.apply(NEW).await?;
        if model.kind() == Kind::Lws {
            // If the old group is terminating, an Ordinal surge group gets its nodes and stays.
            return model.wait_until_available_with(NEW).await;
        }
        sleep(Duration::from_secs(80)).await;
        wait_for_only(model.ctx, NEW, model.pods()).await
    })
    .await
}

/// The quota fits one group of each role, so each revision could keep only a part of a group.
#[tokio::test]
async fn fix_of_a_crashing_revision_gets_its_quota() -> Result<()> {
    play(BOTH, &[()], async |model, ()| {
        model.ctx.create_gpu_quota(model.pods()).await?;
        let leader = model.start(model.roles.len()).await?;
        model.old.set(Start::Crashes);
        model.inject(Fault::Crash, &leader).await?;
        model.wait_for_failing_revision().await?;
        model.apply(NEW).await?;
        sleep(Duration::from_secs(80)).await;
        wait_for_only(model.ctx, NEW, model.pods()).await
    })
    .await
}

/// The second revision's prefill crashes, so its ready decode serves nothing. After a node is
/// lost, the pool fits exactly the old revision and the fix.
#[tokio::test]
async fn fix_gets_the_nodes_of_a_revision_that_never_served() -> Result<()> {
    play(&[TWO_ROLES], &[()], async |model, ()| {
        model.start(model.roles.len()).await?;
        model.ctx.add_gpu_nodes("b", 1, 1).await?;
        model.old.set(Start::Crashes);
        model.apply("nginx:crashing").await?;
        model.wait_for_failing_revision().await?;
        model
            .inject(Fault::LostNode, &model.old_leader("decode")?)
            .await?;
        model.apply(NEW).await?;
        model
            .wait_for("the fix serves", |it| model.serves(it, NEW))
            .await
    })
    .await
}

#[tokio::test]
async fn fix_gets_the_nodes_of_a_group_that_hangs() -> Result<()> {
    play(BOTH, &[()], async |model, ()| {
        let leader = model.start(0).await?;
        model.old.set(Start::Hangs);
        model.inject(Fault::Crash, &leader).await?;
        model.apply(NEW).await?;
        model
            .wait_for("the fix serves", |it| model.serves(it, NEW))
            .await
    })
    .await
}

/// The variant is the image that returns, after the new revision has failed too.
#[tokio::test]
async fn model_serves_once_either_missing_image_is_back() -> Result<()> {
    play(BOTH, &[OLD, NEW], async |model, image| {
        let leader = model.start(0).await?;
        model.old.set(Start::LacksImage);
        model.inject(Fault::Crash, &leader).await?;
        model.wait_for_failing_revision().await?;
        model.roll_out(Start::LacksImage, has_failed).await?;
        model
            .wait_for("the old revision is tried again", |state| {
                let mut pods = state.all(Kind::Pod);
                pods.any(|it| !is_new(it) && has_failed(it) && !it.is_terminating())
            })
            .await?;
        let start = if image == OLD { model.old } else { model.new };
        start.set(Start::Loads);
        // The old revision's turn lasts as long as the outage before it.
        let serves = |state: &NamespaceState| model.serves(state, image);
        model
            .ctx
            .wait_for_within(2 * RECOVERY, "the model serves", serves)
            .await
    })
    .await
}

/// A node of the old group is cordoned, so the pool fits only the surge group.
#[tokio::test]
async fn rollout_completes_although_an_old_node_cannot_be_reused() -> Result<()> {
    play(&[ONE_GROUP], &[()], async |model, ()| {
        let (ctx, leader) = (model.ctx, model.start(1).await?);
        let since = ctx.history_position();
        ctx.kubectl(&["cordon", leader.str_at("/spec/nodeName")])
            .await?;
        model.apply(NEW).await?;
        model.wait_until_available_with(NEW).await?;
        let status = ["rollout", "status", model.name(), "--timeout=30s"];
        let output = ctx.plugin(&status).await?;
        ensure!(output.success, "the rollout is not complete: {output:?}");
        model.uncordon_node_of(&leader).await?;
        wait_for_only(ctx, NEW, model.pods()).await?;
        let fewest = ctx.state().fewest_whole_groups(since, |_| true);
        ensure!(fewest > 0, "the model was down");
        Ok(())
    })
    .await
}

/// The variant has the numbers of failed starts before the rollout, and after the drain.
#[tokio::test]
async fn old_group_returns_beside_a_hang_although_some_of_its_starts_fail() -> Result<()> {
    play(BOTH, &[(1, 1), (0, 2)], async |model, (before, after)| {
        let mut leader = model.start(0).await?;
        if before > 0 {
            model
                .fail_starts_after(Fault::Crash, &leader, before)
                .await?;
            model.ensure_recovery(&leader).await?;
            leader = model.old_leader(model.roles[0].0)?;
        }
        model.roll_out(Start::Hangs, is_unschedulable).await?;
        model
            .fail_starts_after(Fault::DrainAndReturn, &leader, after)
            .await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

/// One of three groups has failed on a node that is gone, so two groups fit.
#[tokio::test]
async fn crashed_group_returns_beside_a_bad_rollout_after_old_failures() -> Result<()> {
    let sets: [Roles; 2] = [&[("", 3)], &[("decode", 3), ("prefill", 1)]];
    play(
        &sets,
        &[Start::LacksImage, Start::Hangs],
        async |model, start| {
            let (ctx, role) = (model.ctx, model.roles[0].0);
            let first = model.start(0).await?;
            model.fail_starts_after(Fault::Crash, &first, 2).await?;
            model.inject(Fault::DeletedNode, &first).await?;
            model
                .wait_for_pod("the group no longer fits", is_unschedulable)
                .await?;
            model.roll_out(start, is_unschedulable).await?;

            let (since, crashed) = (ctx.history_position(), model.old_leader(role)?);
            model.inject(Fault::Crash, &crashed).await?;
            model
                .wait_for("two groups serve again", |state| {
                    ready(state, role, OLD).len() == 2
                        && !state.serving_uids().contains(crashed.uid())
                })
                .await?;
            sleep(Duration::from_secs(15)).await;
            let state = ctx.state();
            ensure!(
                ready(&state, role, OLD).len() == 2,
                "a group was lost again"
            );
            let changes = state.history().iter().skip(since).map(|it| &it.object);
            let deleted = changes.filter(|it| it.is_leader() && it.is_terminating());
            let deleted = BTreeSet::from_iter(deleted.map(Object::uid)).len();
            ensure!(deleted <= 8, "{deleted} groups were deleted");
            Ok(())
        },
    )
    .await
}

/// The image `NEW` runs first, and is gone when the user returns to it. The variant is the free
/// capacity, in groups per role.
#[tokio::test]
async fn drained_group_returns_after_a_revert_to_a_deleted_tag() -> Result<()> {
    play(BOTH, &[0, 1], async |mut model, capacity| {
        let ctx = model.ctx;
        let nodes = model.pods() + 2 * capacity * model.roles.len();
        ctx.add_gpu_nodes("a", nodes, 1).await?;
        let recommended = model.overrides.clone();
        let in_place = json!({"maxSurge": 0, "maxUnavailable": 1});
        model.overrides["rolloutStrategy"]["rollingUpdateConfiguration"] = in_place;
        model.overrides["revisionHistoryLimit"] = json!(3);
        for image in [NEW, OLD] {
            model.apply(image).await?;
            wait_for_only(ctx, image, model.pods()).await?;
            ctx.wait_for_steady_state().await?;
        }
        model.overrides["rolloutStrategy"] = recommended["rolloutStrategy"].clone();
        let leader = model.old_leader(model.roles[0].0)?;
        let is_stuck = |pod: &Object| has_failed(pod) || is_unschedulable(pod);
        model.roll_out(Start::LacksImage, is_stuck).await?;
        sleep(Duration::from_secs(5)).await;
        model.inject(Fault::DrainAndReturn, &leader).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

/// Two new decode groups have replaced old ones, and depend on the only new prefill.
#[tokio::test]
async fn all_groups_serve_again_after_a_rollout_loses_its_only_new_prefill() -> Result<()> {
    let roles: Roles = &[("prefill", 1), ("decode", 3)];
    let faults = [Fault::DeletedNode, Fault::LostNode];
    play(&[roles], &faults, async |mut model, fault| {
        // The load outlasts the time that Kubernetes needs to notice the fault.
        model.load = 20;
        model.start(2).await?;
        let since = model.ctx.history_position();
        model.apply(NEW).await?;
        let is_half_done = |state: &NamespaceState| ready(state, "decode", NEW).len() == 2;
        model
            .wait_for("two new decodes serve", is_half_done)
            .await?;
        let prefill = ready(&model.ctx.state(), "prefill", NEW).pop();
        let prefill = prefill.context("the new prefill is not ready")?;
        model.inject(fault, &prefill).await?;

        let all_serve = |state: &NamespaceState| {
            let images = [OLD, NEW].into_iter().filter(|it| model.serves(state, it));
            let decodes: usize = images.map(|it| ready(state, "decode", it).len()).sum();
            decodes >= 3 && !state.serving_uids().contains(prefill.uid())
        };
        let text = "three decodes serve with another new prefill";
        model
            .ctx
            .wait_for_within(2 * RECOVERY, text, all_serve)
            .await?;
        if ready(&model.ctx.state(), "prefill", OLD).is_empty() {
            return Ok(()); // The rollout has finished.
        }
        model.ensure_no_gap(since)
    })
    .await
}

#[tokio::test]
async fn pause_does_not_end_the_wait_of_a_drain_beside_a_mistyped_tag() -> Result<()> {
    play(BOTH, &[()], async |mut model, ()| {
        model.load = 10;
        let leader = model.start(model.roles.len()).await?;
        let since = model.ctx.history_position();
        model.roll_out(Start::LacksImage, has_failed).await?;
        let pause = async {
            sleep(Duration::from_secs(3)).await;
            model.ctx.plugin(&["rollout", "pause", model.name()]).await
        };
        let ((), paused) = tokio::try_join!(model.inject(Fault::Drain, &leader), pause)?;
        ensure!(paused.success, "{}", paused.stderr);
        model.ensure_recovery(&leader).await?;
        model.ensure_no_gap(since)
    })
    .await
}

#[tokio::test]
async fn new_group_finishes_after_failed_starts_although_the_old_group_crashes() -> Result<()> {
    play(BOTH, &[()], async |mut model, ()| {
        model.load = 20;
        let (ctx, role) = (model.ctx, model.roles[0].0);
        let leader = model.start(model.roles.len() + 1).await?;
        model.roll_out(Start::Crashes, has_failed).await?;
        // lws acts on a failing revision only after a minute.
        sleep(Duration::from_secs(60)).await;
        let crashed = model.crashed_leaders(&ctx.state());
        let has_crashed = |state: &NamespaceState| model.crashed_leaders(state) > crashed;
        model.wait_for("another start fails", has_crashed).await?;
        model.new.set(Start::Loads);
        sleep(Duration::from_secs(12)).await;

        let is_loading = |pod: &&Object| is_new(pod) && pod.is_leader() && role_of(pod) == role;
        let loading = ctx.state().all(Kind::Pod).find(is_loading).cloned();
        let loading = loading.context("no new group is loading")?;
        model.inject(Fault::Crash, &leader).await?;
        let serves = |state: &NamespaceState| state.serving_uids().contains(loading.uid());
        model.wait_for("the same new group serves", serves).await
    })
    .await
}

#[tokio::test]
async fn mistyped_selector_does_not_replace_a_group_that_restarts() -> Result<()> {
    play(&[ONE_GROUP], &[()], async |mut model, ()| {
        model.load = 25;
        let leader = model.start(0).await?;
        model.inject(Fault::Crash, &leader).await?;
        let restarts = |pod: &Object| pod.is_leader() && pod.uid() != leader.uid();
        model.wait_for_pod("the group restarts", restarts).await?;
        sleep(Duration::from_secs(2)).await;
        let mut template = pod(model.ctx, NEW, 1);
        template["spec"]["nodeSelector"]["mistyped"] = json!("true");
        let patch = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": template}}});
        model.ctx.patch(Kind::Lws, "llm", patch).await?;
        let waits = |pod: &Object| is_new(pod) && is_unschedulable(pod);
        model.wait_for_pod("the new group waits", waits).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

/// The registry is away for longer than any minute of tolerance.
#[tokio::test]
async fn failing_old_role_is_not_reclaimed_for_an_earlier_bad_rollout() -> Result<()> {
    play(BOTH, &[()], async |model, ()| {
        let leader = model.start(0).await?;
        model.roll_out(Start::LacksImage, is_unschedulable).await?;
        model.old.set(Start::LacksImage);
        model.inject(Fault::Crash, &leader).await?;
        sleep(Duration::from_secs(130)).await;
        model.old.set(Start::Loads);
        model.ensure_recovery(&leader).await
    })
    .await
}

/// The wait for a replacement outlasts the test, so its end cannot be what frees the capacity.
#[tokio::test]
async fn surge_group_that_cannot_pull_its_image_does_not_delay_the_fix() -> Result<()> {
    play(BOTH, &[()], async |mut model, ()| {
        model.overrides["disruptionPolicy"]["waitForReplacementSeconds"] = json!(720);
        let leader = model.start(model.roles.len()).await?;
        model.old.set(Start::LacksImage);
        let drain = format!("drain {} --timeout=9s", leader.str_at("/spec/nodeName"));
        let outcome = model.ctx.kubectl_line(&drain).await;
        ensure!(outcome.is_err(), "the drain did not wait");
        model
            .wait_for_pod("the surge group fails", has_failed)
            .await?;
        model.apply(NEW).await?;
        model
            .wait_for("the fix serves", |it| model.serves(it, NEW))
            .await
    })
    .await
}

/// The variant is the worker index of the stuck pod. Its node stays Ready.
#[tokio::test]
async fn model_returns_beside_a_pod_that_cannot_be_killed() -> Result<()> {
    play(BOTH, &["0", "1"], async |model, index| {
        let ctx = model.ctx;
        let leader = model.start(model.roles.len()).await?;
        let in_group = |pod: &&Object| role_of(pod) == role_of(&leader);
        let mut pods = Vec::from_iter(ctx.state().all(Kind::Pod).filter(in_group).cloned());
        pods.sort_by_key(|pod| pod.label(label::WORKER_INDEX) == Some(index));
        let (crashed, stuck) = (&pods[0], &pods[1]);
        ctx.block_termination(&[stuck.name()]).await?;
        model.inject(Fault::Crash, crashed).await?;
        model.ensure_recovery(crashed).await?;

        let since = ctx.history_position();
        let names = [stuck.name(), stuck.str_at("/spec/nodeName")];
        ctx.wait_for("a condition names the pod and its node", |state| {
            let conditions = state.get(model.kind(), "llm").at("/status/conditions");
            let conditions = conditions.as_array().into_iter().flatten();
            let mut messages = conditions.filter_map(|it| it["message"].as_str());
            messages.any(|message| names.iter().all(|name| message.contains(name)))
        })
        .await?;
        let awaits_kubelet = |member: &Object| {
            ctx.state().all(Kind::Pod).any(|pod| {
                pod.uid() == member.uid() && pod["metadata"]["deletionGracePeriodSeconds"] != 0
            })
        };
        ensure!(awaits_kubelet(stuck), "the stuck pod was force-deleted");
        ensure!(!awaits_kubelet(crashed), "the other pod has not stopped");

        ctx.finish_termination(&[stuck.name()]).await?;
        wait_for_only(ctx, OLD, model.pods()).await?;
        model.ensure_no_gap(since)
    })
    .await
}
