//! Tests the sets whose running pods hide that their successors could not start.

use super::*;
use crate::Note;
use crate::PredictedOutcome::{DownUntilClaimExists, MayBeDown};

#[test]
fn pod_on_a_closed_node_needs_another_node_after_a_restart() {
    for closed in [
        "unschedulable: true",
        "taints: [{key: old, effect: NoSchedule}]",
    ] {
        for (free, expected) in [(0, DownUntilCapacity), (1, down(LOAD))] {
            let mut fixture = Fixture::lws("").with_nodes(free, "");
            fixture.nodes()[1]["spec"] = yaml(closed);
            let outcomes = fixture.forecast().outcomes;
            assert_eq!(
                [&outcomes.crash, &outcomes.rollout],
                [&expected; 2],
                "{closed}"
            );
            assert_eq!(outcomes.drain, DownUntilCapacity, "{closed}");
        }
    }
}

#[test]
fn no_pod_can_start_while_its_claim_is_being_deleted() {
    let pod = in_pod("volumes: [{persistentVolumeClaim: {claimName: model}}]");
    let mut fixture = Fixture::lws(&format!("{WAIT}, {pod}")).with_nodes(2, "");
    let claim = json!({"name": "model", "namespace": "ns", "deletionTimestamp": at(0).to_string()});
    fixture.cluster.claims = vec![json!({"metadata": claim})];
    let found = fixture.forecast().outcomes;
    for outcome in [found.drain, found.rollout, found.crash, found.lost_node] {
        assert_eq!(outcome, DownUntilClaimExists);
    }
    assert_eq!(fixture.capacity(), "terminatingClaim");
    assert!(fixture.remedies().is_empty());
}

#[test]
fn tolerations_decide_when_a_lost_node_is_given_up() {
    let short = "{key: node.kubernetes.io/unreachable, operator: Exists, tolerationSeconds: 5}";
    for (toleration, policy, expected) in [
        ("{key: other}", "", down(LOAD + NOTICE + 300)),
        (short, "", down(LOAD + NOTICE + 5)),
        (short, "failurePolicy: {}", down(LOAD + NOTICE + 5)),
        ("{operator: Exists}", "", DownUntilNodeReturns),
        (
            "{operator: Exists}",
            "failurePolicy: {}",
            down(LOAD + NOTICE + 30),
        ),
    ] {
        let pod = in_pod(&format!("tolerations: [{toleration}]"));
        let fixture = Fixture::lws(&format!("groupIdentity: Hash, {pod}, {policy}"));
        let found = fixture.with_nodes(1, "").forecast().outcomes.lost_node;
        assert_eq!(found, expected, "{toleration} {policy}");
    }
}

#[test]
fn template_that_names_group_0_gets_no_second_group() {
    for (argument, names_group) in [
        ("--master=llm-0.llm:80", true),
        ("ping llm-0-1", true),
        ("--master=my-llm-0.llm", false),
        ("--model=llm-05", false),
    ] {
        let container = format!("{{name: c, readinessProbe: {{}}, args: ['{argument}']}}");
        let pod = in_pod(&format!("containers: [{container}]"));
        let found = Fixture::lws(&pod).with_nodes(2, "").forecast();
        assert_eq!(found.notes.contains(&Note::TemplateNamesGroup), names_group);
        let advice = json!(found.remedies).to_string();
        for word in ["maxSurge", "waitForReplacementSeconds", "addGroup"] {
            assert_eq!(advice.contains(word), !names_group, "{argument}: {advice}");
        }
        let surging = Fixture::lws(&format!("{pod}, {WAIT}, {SURGE}")).with_nodes(2, "");
        let found = surging.forecast().outcomes;
        let expected = if names_group {
            [MayBeDown, Blocked]
        } else {
            [Serves, Serves]
        };
        assert_eq!([found.drain, found.rollout], expected);
    }
}

#[test]
fn template_that_selects_one_node_is_not_told_to_add_nodes() {
    let pod = in_pod("nodeSelector: {kubernetes.io/hostname: node-0}");
    let remedies = Fixture::lws(&pod).with_nodes(4, "").remedies().join(" ");
    assert!(remedies.contains("allowOtherNodes") && !remedies.contains("addCapacity"));
}

#[test]
fn set_without_restarts_gets_no_advice_that_needs_them() {
    let fixture = Fixture::lws("leaderWorkerTemplate: {restartPolicy: None}").with_nodes(2, "");
    let remedies = fixture.forecast().remedies;
    assert!(!json!(remedies).to_string().contains("failurePolicy"));
    assert!(remedies.contains(&Remedy::LeaveLostNodes { hash_helps: false }));
}
