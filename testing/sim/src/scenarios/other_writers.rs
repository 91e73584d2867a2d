//! Other programs write to the same objects: a mutating webhook rewrites the manager's requests,
//! and clients edit the children.
//!
//! The runs must converge, so these scenarios also show that there is no write loop.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use super::generators::unreliable_manager;
use super::prelude::*;
use super::rollouts::{random_spec, start};
use crate::actors::external_edits::ChildEdit;
use crate::actors::kubelet::is_condition_true;
use crate::apiserver::foreign_webhook::{ForeignWebhook, Rewrite};

const SEEDS: [u64; 2] = [24, 240];

pub fn scenarios() -> Vec<Scenario> {
    vec![
        beside_webhook("rollout", |case, _, rng| {
            case.faults(unreliable_manager(), rng.choose(&[0, 3000]))
                .then([image("v2")])
        }),
        beside_webhook("scaling_after_the_tag_moved", |case, webhook, _| {
            let moved = match webhook.rewrite {
                Rewrite::PinImage(_) => Rewrite::PinImage(2),
                other => other,
            };
            let moved = ForeignWebhook {
                rewrite: moved,
                ..webhook
            };
            let label = json!({"metadata": {"labels": {"team": "b"}}});
            case.then([SetWebhook(Some(moved)), scale(5), Wait(600), CrashManager])
                .then([Wait(600), scale(6), Patch(demo(), label)])
                .check(no_pod_deleted)
        }),
        beside_webhook("reload", |case, _, _| {
            case.then([EditChildren(ChildEdit::Reload)])
                .check(every_leader_was_reloaded)
        }),
        beside_webhook("set_image", |case, _, rng| {
            let crash = rng.random_bool(0.5).then_some(CrashManager);
            case.then([EditChildren(ChildEdit::SetImage)]).then(crash)
        }),
        beside_webhook("finalizers", |case, _, _| {
            case.then([EditChildren(ChildEdit::AddFinalizer), image("v2")])
                .then([Wait(300), EditChildren(ChildEdit::RemoveFinalizer)])
        }),
        Scenario::random("replica_set_edit", SEEDS, |rng| {
            let spec = limited(random_spec(rng).hash(), rng);
            start(spec, rng).then([EditChildren(ChildEdit::ReloadReplicaSets)])
        }),
        Scenario::random("webhook_installed_later", SEEDS, |rng| {
            let webhook = ForeignWebhook {
                rewrite: Rewrite::InjectSidecar,
                ..ForeignWebhook::random(rng)
            };
            let spec = limited(random_spec(rng), rng);
            let case = start(spec, rng).then([SetWebhook(Some(webhook)), scale(5)]);
            // A webhook that has the last word gets its sidecar, in a rollout within the limits.
            if webhook.has_last_word() {
                case
            } else {
                case.check(no_pod_deleted)
            }
        }),
        Scenario::random("overruled_scaling", SEEDS, |rng| {
            let webhook = ForeignWebhook {
                rewrite: Rewrite::KeepReplicas,
                ..ForeignWebhook::random(rng)
            };
            start(random_spec(rng), rng)
                .then([SetWebhook(Some(webhook)), scale(5), Wait(100)])
                .then([SetWebhook(None)])
                .check(failure_was_reported(Kind::LeaderWorkerSet))
                .check(no_pod_deleted)
        }),
        with_rewritten_children(Rewrite::Stamp, [EditDs(DsEdit::AllReplicas(3))])
            .check(no_pod_deleted)
            .named("ds_scaling"),
        with_rewritten_children(Rewrite::Stamp, [images("v2")])
            .check(all_updated)
            .named("ds_rollout"),
        with_rewritten_children(Rewrite::KeepReplicas, [EditDs(DsEdit::AllReplicas(3))])
            .then([Wait(60), SetWebhook(None)])
            .check(failure_was_reported(Kind::DisaggregatedSet))
            .named("ds_overruled_scaling"),
        sub_roles_are_not_restarted(),
    ]
}

/// Creates a scenario whose set runs beside a random webhook from the start. It checks that the
/// limits hold and that the last rollout finishes.
fn beside_webhook(name: &str, script: fn(Case, ForeignWebhook, &mut Rng) -> Case) -> Scenario {
    Scenario::random(name, SEEDS, move |rng| {
        let webhook = ForeignWebhook::random(rng);
        let pod = json!({"metadata": {"labels": {Rewrite::REMOVED_LABEL: "a"}}});
        let spec = limited(random_spec(rng), rng).template(json!({"workerTemplate": pod}));
        let mut case = start(spec, rng);
        case.setup.user_actions.insert(0, SetWebhook(Some(webhook)));
        script(case, webhook, rng)
    })
}

fn limited(spec: LwsSpec, rng: &mut Rng) -> LwsSpec {
    let (surge, unavailable) = rng.choose(&[(0, 1), (1, 0), (1, 1), (0, 2)]);
    spec.limits(surge, unavailable)
}

/// Creates a DisaggregatedSet, and runs `script` while a webhook rewrites updates of its children.
fn with_rewritten_children(rewrite: Rewrite, script: [UserAction; 1]) -> Case {
    let webhook = ForeignWebhook {
        rewrite,
        runs_after_ours: true,
        is_reinvoked: false,
        targets: &[Kind::LeaderWorkerSet],
    };
    Case::ds_with_real_children(DsSpec::uniform(&[2, 2], (1, 0)).manifest())
        .then([Settle, SetWebhook(Some(webhook))])
        .then(script)
}

fn sub_roles_are_not_restarted() -> Scenario {
    let mut spec = DsSpec::uniform(&[2], (0, 1));
    spec.roles[0].sub_roles = vec![("l", 1), ("s", 2)];
    Case::ds_with_real_children(spec.manifest())
        .then([Settle, EditChildren(ChildEdit::Reload)])
        .check(no_pod_deleted)
        .named("ds_sub_role_reload_is_denied")
}

fn every_leader_was_reloaded(world: &World) -> Result<(), String> {
    objects(world, Kind::Pod)
        .filter(|pod| is_leader(pod))
        .try_for_each(|pod| ensure(ChildEdit::is_reloaded(pod), format!("{} is old", uid(pod))))
}

/// Checks that the set had the condition `ReplicaFailure`, and no longer has it.
fn failure_was_reported(kind: Kind) -> impl Check {
    move |world: &World| {
        let has_failure = |set: &Value| is_condition_true(set, "ReplicaFailure");
        let was_reported = commits(world, kind).any(|commit| has_failure(&commit.object));
        ensure(was_reported, "the failure was never reported")?;
        ensure(
            !objects(world, kind).any(has_failure),
            "the failure remains",
        )
    }
}
