//! Known bugs in what is done for sets with Hash identity.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::names::label;
use lws_core::group::GroupSnapshot;
use lws_core::intent::{Intent, Step, Why};
use lws_core::leaderworkerset::Snapshot;
use lws_core::model::{Pairs, Phase, Pod};
use serde_json::json;

/// A bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Slip {
    /// Nobody says that a group is whole.
    NoGroupReady,
    /// Every group is said to be whole.
    SaysReady,
    /// A group that was whole is never said to be broken.
    NeverBroken,
    /// A group is said to be broken without a look at its workers.
    WithdrawsUnasked,
    /// No leader is let go.
    NoGateLift,
    /// Groups that end count for nothing (HASH-40 step C).
    EndingIgnored,
    /// Groups that run count for nothing (HASH-40 step B).
    RunningIgnored,
    /// All ReplicaSets of a revision share one cap (HASH-55).
    OneCap,
    /// A group begins with a budget of its own (HASH-65).
    NoHandOver,
    /// A leader that is over counts as live.
    OverIgnored,
    /// Deployment events wake nobody.
    DeafToDeployments,
    /// ReplicaSet events wake nobody.
    DeafToReplicaSets,
    /// All groups may be missing in a rollout.
    TooManyDown,
    /// There is one group too many.
    OneGroupMore,
    /// Workers come while their leader is held.
    HeldWithWorkers,
}

impl Slip {
    /// All of them.
    pub const ALL: [Self; 15] = [
        Self::NoGroupReady,
        Self::SaysReady,
        Self::NeverBroken,
        Self::WithdrawsUnasked,
        Self::NoGateLift,
        Self::EndingIgnored,
        Self::RunningIgnored,
        Self::OneCap,
        Self::NoHandOver,
        Self::OverIgnored,
        Self::DeafToDeployments,
        Self::DeafToReplicaSets,
        Self::TooManyDown,
        Self::OneGroupMore,
        Self::HeldWithWorkers,
    ];
}

/// The steps of a plan as the bug has them.
pub(super) fn spoil(slip: Slip, steps: &[Step]) -> Vec<Step> {
    let kept = steps.iter().filter(|step| !is_left_out(slip, step));
    let spoilt = kept.cloned().map(|mut step| {
        spoil_step(slip, &mut step);
        step
    });
    spoilt.collect()
}

fn is_left_out(slip: Slip, step: &Step) -> bool {
    match slip {
        Slip::NoGroupReady => step.why == Why::GroupReadyDiffers,
        Slip::NeverBroken => {
            matches!(&step.intent, Intent::SetCondition { condition, .. } if condition["status"] == "False")
        }
        Slip::WithdrawsUnasked => step.why == Why::WorkersUnready,
        Slip::NoGateLift => step.why == Why::GateLifted,
        Slip::NoHandOver => step.why == Why::CountHandedOver,
        _ => false,
    }
}

fn spoil_step(slip: Slip, step: &mut Step) {
    let is_of_leaders = matches!(step.why, Why::LeaderSetMissing | Why::LeaderSetDiffers);
    match &mut step.intent {
        Intent::SetCondition { condition, .. } if slip == Slip::SaysReady => {
            condition["status"] = json!("True");
        }
        Intent::Apply { body, .. } | Intent::Create { body, .. } if is_of_leaders => {
            let mut new = (**body).clone();
            let wanted = new["spec"]["replicas"].as_i64().unwrap_or(0);
            if slip == Slip::TooManyDown {
                new["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"] = json!("100%");
            }
            if slip == Slip::OneGroupMore {
                new["spec"]["replicas"] = json!(wanted + 1);
            }
            *body = Arc::new(new);
        }
        _ => {}
    }
}

/// What a group is decided from, as the bug sees it.
pub(super) fn blur(slip: Slip, seen: &mut GroupSnapshot) {
    let Some(leader) = &mut seen.leader else {
        return;
    };
    match slip {
        Slip::OverIgnored => Arc::make_mut(leader).phase = Phase::Running,
        Slip::HeldWithWorkers => Arc::make_mut(leader).gates = Box::default(),
        _ => {}
    }
}

/// What a set is decided from, as the bug sees it.
pub(super) fn blur_set(slip: Slip, seen: &mut Snapshot) {
    let index = |pod: &Pod| pod.meta.label(label::GROUP_INDEX).to_owned();
    let groups = |seen: &Snapshot, holds: fn(&Pod) -> bool| -> BTreeSet<String> {
        let leaders = seen.pods.iter().filter(|pod| pod.is_leader() && holds(pod));
        leaders.map(|leader| index(leader)).collect()
    };
    match slip {
        Slip::EndingIgnored => {
            let live = groups(seen, |leader| !leader.meta.is_terminating());
            seen.pods.retain(|pod| live.contains(&index(pod)));
        }
        Slip::RunningIgnored => {
            let running = groups(seen, |leader| {
                !leader.meta.is_terminating() && !leader.is_gated()
            });
            seen.pods.retain(|pod| !running.contains(&index(pod)));
        }
        Slip::OneCap => seen
            .pods
            .iter_mut()
            .for_each(|pod| share_template(Arc::make_mut(pod))),
        _ => {}
    }
}

fn share_template(pod: &mut Pod) {
    let labels = pod.meta.labels.iter();
    let mut all: BTreeMap<String, String> = labels
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    all.insert(label::POD_TEMPLATE_HASH.to_owned(), "one".to_owned());
    pod.meta.labels = Pairs::all(Some(&all));
}
