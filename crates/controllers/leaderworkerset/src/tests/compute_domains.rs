//! The request for a ComputeDomain per group as a part of the revision.
//!
//! The fixture is [`demo`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods.

use std::sync::Arc;

use lws_api::names::GPU_RESOURCE;
use lws_api::names::annotation::{AUTO_COMPUTE_DOMAIN, COMPUTE_DOMAIN_PREFIX};
use lws_fixtures::{Builder, cached_map, demo};
use lws_model::{ComputeDomain, Lws};
use serde_json::{Value, json};

use super::fixture::{
    Replicas, change_leader_sts, key_of, leader_sts, reconcile, revision, two_ready_groups,
};
use crate::LwsSnapshot;
use crate::context::LwsContext;
use crate::template::history::{entries, undo_patch};
use crate::template::template_check::with_previous_template;

fn plain() -> Builder<Lws> {
    let containers = json!([{"name": "w", "resources": {"limits": {GPU_RESOURCE: "4"}}}]);
    let template = json!({"workerTemplate": {"spec": {"containers": containers}}});
    demo().spec(json!({"leaderWorkerTemplate": template}))
}

fn enabled() -> Builder<Lws> {
    plain().annotation(AUTO_COMPUTE_DOMAIN, "enabled")
}

fn edited(mut snapshot: LwsSnapshot, lws: Builder<Lws>) -> LwsSnapshot {
    snapshot.lws = lws.shared();
    snapshot
}

/// Returns the groups that a controller without support for the annotation has left.
fn dormant() -> LwsSnapshot {
    let mut snapshot = edited(two_ready_groups(plain().build()), enabled());
    let key = key_of(&plain().build());
    let sts = leader_sts(&snapshot.lws, &key, Replicas(2).partition(0));
    snapshot.leader_sts = Some(Arc::new(sts));
    snapshot
}

/// Returns whether a rollout starts, and the prefix in the desired leader template.
fn outcome(snapshot: &LwsSnapshot) -> (bool, Option<String>) {
    let context = LwsContext::new(snapshot).unwrap();
    let prefix = context.leader_template(None).domain_prefix;
    (context.revision.template_changed, prefix.map(str::to_owned))
}

fn own_prefix() -> Option<String> {
    Some(ComputeDomain::prefix("demo", "demo-uid"))
}

#[test]
fn enabling_and_disabling_roll_out_but_spelling_out_the_default_does_not() {
    let disabled = plain().annotation(AUTO_COMPUTE_DOMAIN, "disabled");
    for (running, desired, expected) in [
        (plain(), enabled(), (true, own_prefix())),
        (enabled(), disabled.clone(), (true, None)),
        (plain(), disabled, (false, None)),
    ] {
        let snapshot = edited(two_ready_groups(running.build()), desired);
        assert_eq!(outcome(&snapshot), expected);
    }
    let result = reconcile(&edited(two_ready_groups(plain().build()), enabled()));
    let written = result.leader_annotations()[COMPUTE_DOMAIN_PREFIX].take();
    assert_eq!(written, json!(own_prefix()));
}

#[test]
fn annotation_that_had_no_effect_waits_for_the_next_new_template() {
    assert_eq!(outcome(&dormant()), (false, None));
    let mut without_revision = dormant();
    without_revision.revisions.clear();
    assert_eq!(outcome(&without_revision), (false, None));
    let resized = edited(dormant(), enabled().size(4));
    assert_eq!(outcome(&resized), (true, own_prefix()));

    let mut rolled_back = resized;
    let earlier = plain().size(4).build();
    let stored = revision(&earlier, &key_of(&earlier), 0);
    rolled_back.revisions.push(stored);
    assert_eq!(outcome(&rolled_back), (true, None));
}

#[test]
fn adopted_leaders_keep_their_prefix() {
    let mut snapshot = two_ready_groups(enabled().build());
    change_leader_sts(&mut snapshot, |sts| {
        sts.template_annotations = cached_map(json!({COMPUTE_DOMAIN_PREFIX: "demo-other"}));
    });
    assert_eq!(outcome(&snapshot), (false, Some("demo-other".to_owned())));
}

#[test]
fn rejected_request_is_not_copied_to_the_running_revision() {
    let snapshot = edited(two_ready_groups(plain().build()), enabled());
    let previous = with_previous_template(&snapshot).unwrap();
    assert_eq!(outcome(&previous), (false, None));
    assert_eq!(previous.lws.meta.annotations.get(AUTO_COMPUTE_DOMAIN), None);
}

#[test]
fn undo_restores_the_annotation() {
    let sets = [plain().build(), enabled().build()];
    let revisions = [(&sets[0], 1), (&sets[1], 2)].map(|(set, n)| revision(set, &key_of(set), n));
    for (live, other, expected) in [(enabled(), 0, Value::Null), (plain(), 1, json!("enabled"))] {
        let mut object = live.clone().json();
        let live = live.build();
        let history = entries(&live, &revisions, &[]);
        assert!(!history[other].is_current && history[1 - other].is_current);
        json_patch::patch(&mut object, &undo_patch(&live, &history[other])).unwrap();
        let annotations = &object["metadata"]["annotations"];
        assert_eq!(annotations[AUTO_COMPUTE_DOMAIN], expected);
    }
}
