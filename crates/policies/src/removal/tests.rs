use lws_fixtures::{default_lws, deletes_only_if_unchanged, leader, leader_sts, worker};
use lws_model::FailureKind;

use super::*;

/// Describes a step as the kind that it checks, or as the options of its deletion.
fn describe(step: &Step) -> String {
    match &step.intent {
        Intent::Delete { propagation, .. } if deletes_only_if_unchanged(step) => {
            format!("{propagation:?} if unchanged")
        }
        Intent::Delete { propagation, .. } => format!("{propagation:?}"),
        Intent::Evict { .. } => "Eviction".to_owned(),
        check => check.target().kind.name().to_owned(),
    }
}

#[test]
fn each_removal_checks_its_guards_before_it_deletes() {
    let (lws, sts, worker) = (
        default_lws(),
        leader_sts("demo").build(),
        worker("demo", 0, 1).build(),
    );
    let mut leader = leader("demo", 0).build();
    leader.claims = ["data".into()].into();
    let cause = || PodFailureCause {
        pod: "demo-0-1".into(),
        node: "node".into(),
        kind: FailureKind::Restarted,
        container: None,
        message: Box::default(),
    };
    let reclaiming = |unscheduled| Removal::Reclaim(unscheduled, ReclaimPurpose::OtherDomain);
    for (removal, expected) in [
        (Removal::PodFailed(cause()), "Foreground"),
        (Removal::WorkerReplaced(cause()), "Eviction"),
        (Removal::Exhausted(None), "Foreground"),
        (Removal::LeaderExited(cause()), "Foreground"),
        (
            Removal::NodeLost(cause(), NodeState::Deleted),
            "LeaderWorkerSet, Node, Foreground",
        ),
        (Removal::SplitGang, "Foreground"),
        (
            reclaiming(UnscheduledPart::Pod(&worker)),
            "LeaderWorkerSet, Pod, Foreground",
        ),
        (
            reclaiming(UnscheduledPart::WorkerOf(&sts)),
            "LeaderWorkerSet, StatefulSet, Foreground",
        ),
        (
            Removal::BlocksRollout(&sts),
            "StatefulSet, Background if unchanged",
        ),
        (
            Removal::ScaledDown(&sts),
            "StatefulSet, Background if unchanged",
        ),
        (Removal::QuotaNeeded, "Background if unchanged"),
        (
            Removal::Unreachable(&leader, NodeState::Deleted),
            "PersistentVolumeClaim, LeaderWorkerSet, Node, Background",
        ),
        (Removal::WorkerStsHeldByFinalizer, "Background if unchanged"),
    ] {
        let steps = Vec::from_iter(removal.steps(&lws, &[&leader]).iter().map(describe));
        assert_eq!(steps.join(", "), expected, "{removal:?}");
    }
}
