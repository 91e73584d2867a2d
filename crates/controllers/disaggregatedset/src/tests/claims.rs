//! The deletion of an old revision's PersistentVolumeClaims after a rollout.

use std::sync::Arc;

use lws_api::names::{annotation, ds_label};
use lws_cache::Cache;
use lws_fixtures::{
    CacheExt, assert_requires_current, deletes_only_if_unchanged, format_steps, leader_claim,
    owner, terminating,
};
use lws_model::{Capabilities, Kind};
use lws_plan::{OnError, Reason, Step};
use serde_json::{Value, json};

use super::fixture::{child, nginx, patched};
use super::reconcile::{HASH, Ready, checked_steps, rolling};
use crate::DsSnapshot;
use crate::claims::DsClaims;

const DS: &str = "nginx-disagg";
const DS_UID: &str = "nginx-disagg-uid";
const OLD_CHILD: &str = "nginx-disagg-0-old-decode";
const OLD_CLAIM: &str = "data-nginx-disagg-0-old-decode-0";

/// A rollout of the role decode. By default, the rollout has finished, and every rule is `Delete`.
struct Rollout {
    /// `whenDeleted` and `whenScaled` in the spec of the DisaggregatedSet.
    spec_rules: [&'static str; 2],
    /// A merge patch for the old child.
    old_child: Value,
    /// A merge patch for the metadata of the old child's claim.
    old_claim: Value,
    groups: Ready,
    is_deletion_disabled: bool,
    /// A merge patch for the metadata of the claim that an earlier rollout has kept.
    kept_claim: Value,
    /// `status.record.servedRevisions`.
    served: Vec<&'static str>,
}

impl Default for Rollout {
    fn default() -> Self {
        Self {
            spec_rules: ["Delete", "Delete"],
            old_child: json!({}),
            old_claim: json!({}),
            groups: Ready { old: 0, new: 2 },
            is_deletion_disabled: false,
            kept_claim: json!({}),
            served: Vec::new(),
        }
    }
}

fn spec_with([when_deleted, when_scaled]: [&str; 2]) -> Value {
    let policy = json!({"whenDeleted": when_deleted, "whenScaled": when_scaled});
    json!({"leaderWorkerTemplate": {"persistentVolumeClaimRetentionPolicy": policy}})
}

impl Rollout {
    /// Also adds a claim of the target, and one whose child an earlier rollout has deleted.
    fn observe(self) -> DsSnapshot {
        let mut observed = rolling(
            &nginx(json!({}), json!({})),
            [Ready { old: 0, new: 1 }, self.groups],
        );
        let ds = Arc::make_mut(&mut observed.ds);
        ds.spec = nginx(json!({}), spec_with(self.spec_rules)).spec;
        ds.status.record.served_revisions = self.served.into_iter().map(String::from).collect();
        let mut capabilities = Capabilities::default();
        capabilities.disabled.claim_deletion = self.is_deletion_disabled;
        let mut cache = Cache::default();
        cache.set_capabilities(capabilities);
        for child in &mut observed.children.list {
            if child.role() == "decode" {
                *child = patched(child, json!({"spec": spec_with(["Delete", "Delete"])}));
            }
            if &**child.name() == OLD_CHILD {
                *child = patched(child, self.old_child.clone());
            }
            cache.put(&child.lws);
        }
        for (revision, patch) in [
            ("old", self.old_claim),
            (HASH, json!({})),
            ("gone", self.kept_claim),
        ] {
            let claim = leader_claim(&format!("{DS}-0-{revision}-decode"))
                .controlled_by("DisaggregatedSet", DS, DS_UID)
                .labels(json!({ds_label::NAME: DS, ds_label::ROLE: "decode"}))
                .label(ds_label::SLICE, 0)
                .label(ds_label::REVISION, revision)
                .annotation(annotation::DELETE_WHEN_REPLACED, DS_UID)
                .annotation(annotation::DELETE_WHEN_SCALED, DS_UID);
            cache.put(claim.metadata(patch));
        }
        observed.claims = DsClaims::observe(&observed.ds, &observed.children, &cache);
        observed
    }
}

fn without_annotation() -> Value {
    json!({"annotations": {annotation::DELETE_WHEN_REPLACED: null}})
}

fn claim_deletions(observed: &DsSnapshot) -> Vec<String> {
    let mut steps = format_steps(&checked_steps(observed));
    steps.retain(|step| step.starts_with("delete PersistentVolumeClaim"));
    steps
}

#[test]
fn finished_rollout_deletes_only_claims_that_every_rule_gives_up() {
    assert_eq!(
        claim_deletions(&Rollout::default().observe()),
        [format!("delete PersistentVolumeClaim {OLD_CLAIM}")]
    );
    type Change = fn(&mut Rollout);
    let reasons_to_keep: [(&str, Change); 15] = [
        ("user keeps the claim", |it| {
            it.old_claim = without_annotation()
        }),
        ("spec retains when deleted", |it| {
            it.spec_rules = ["Retain", "Delete"]
        }),
        ("spec retains when scaled", |it| {
            it.spec_rules = ["Delete", "Retain"]
        }),
        ("child retains when deleted", |it| {
            it.old_child = json!({"spec": spec_with(["Retain", "Delete"])})
        }),
        ("child retains when scaled", |it| {
            it.old_child = json!({"spec": spec_with(["Delete", "Retain"])})
        }),
        (
            "role was removed",
            |it| it.old_child = json!({"metadata": {"labels": {ds_label::ROLE: "removed"}}}),
        ),
        ("user deletes the child", |it| it.old_child = terminating()),
        ("old group remains", |it| {
            it.groups = Ready { old: 1, new: 2 }
        }),
        ("new group is missing", |it| {
            it.groups = Ready { old: 0, new: 1 }
        }),
        ("feature gate is off", |it| it.is_deletion_disabled = true),
        ("claim was orphaned", |it| {
            it.old_claim = json!({"ownerReferences": null})
        }),
        (
            "claim has another owner",
            |it| it.old_claim = json!({"ownerReferences": owner("DisaggregatedSet", DS, "other")}),
        ),
        (
            "StatefulSet owns the claim",
            |it| it.old_claim = json!({"ownerReferences": owner("StatefulSet", OLD_CHILD, "sts")}),
        ),
        ("claim is not from a template", |it| {
            it.old_claim = json!({"name": "unrelated"})
        }),
        ("claim is terminating", |it| {
            it.old_claim = terminating()["metadata"].take()
        }),
    ];
    for (reason, change) in reasons_to_keep {
        let mut rollout = Rollout::default();
        change(&mut rollout);
        assert_eq!(claim_deletions(&rollout.observe()), [""; 0], "{reason}");
    }
}

#[test]
fn claims_are_deleted_after_checks_of_the_cache_and_before_their_child() {
    let steps = checked_steps(&Rollout::default().observe());
    assert_requires_current(Kind::DisaggregatedSet, &steps, Reason::ClaimReplaced);
    let is_about_old_child = |step: &&Step| step.intent.target().key.name.contains(OLD_CHILD);
    let steps = Vec::from_iter(steps.iter().filter(is_about_old_child).cloned());
    assert_eq!(
        Vec::from_iter(steps.iter().map(|step| step.reason)),
        [
            Reason::OwnerCheck,
            Reason::ClaimReplaced,
            Reason::RevisionRetired
        ]
    );
    assert!(
        steps
            .iter()
            .all(|step| (step.batch, step.on_error) == (1, OnError::SkipBatch))
    );
    assert!(deletes_only_if_unchanged(&steps[1]));
}

#[test]
fn slice_with_too_many_revisions_loses_its_retired_children_but_no_claim() {
    let mut observed = Rollout::default().observe();
    for revision in 0..200 {
        let running = json!({"spec": {"replicas": 1}});
        let child = child(DS, 0, &revision.to_string(), "decode", running);
        observed.children.list.push(child);
    }
    let steps = format_steps(&checked_steps(&observed));
    assert!(steps.contains(&format!("delete LeaderWorkerSet {OLD_CHILD}")));
    assert_eq!(claim_deletions(&observed), [""; 0]);
}

/// The rollout from `old` is not finished, and `gone` has no child.
#[test]
fn only_the_target_and_the_latest_other_revision_that_served_keep_their_claims() {
    type Change = fn(&mut Rollout);
    let cases: [(&str, Change, &[&str]); 10] = [
        ("old served last", |_| {}, &["gone"]),
        (
            "the target has served",
            |it| it.served = vec![HASH, "old"],
            &["gone"],
        ),
        ("old never served", |it| it.served = vec!["gone"], &["old"]),
        (
            "nothing has served",
            |it| it.served = vec![""],
            &["gone", "old"],
        ),
        ("the history is unknown", |it| it.served = vec![HASH], &[]),
        (
            "old still has a group",
            |it| (it.served, it.groups.old) = (vec!["gone"], 1),
            &[],
        ),
        (
            "user keeps the claim",
            |it| it.kept_claim = without_annotation(),
            &[],
        ),
        (
            "claim was orphaned",
            |it| it.kept_claim = json!({"ownerReferences": null}),
            &[],
        ),
        (
            "feature gate is off",
            |it| it.is_deletion_disabled = true,
            &[],
        ),
        (
            "spec retains",
            |it| it.spec_rules = ["Retain", "Delete"],
            &[],
        ),
    ];
    for (case, change, revisions) in cases {
        let mut rollout = Rollout {
            spec_rules: ["Delete", "Retain"],
            groups: Ready { old: 0, new: 1 },
            served: vec!["old", "gone"],
            ..Rollout::default()
        };
        change(&mut rollout);
        let expected = revisions
            .iter()
            .map(|it| format!("delete PersistentVolumeClaim data-{DS}-0-{it}-decode-0"));
        assert_eq!(
            claim_deletions(&rollout.observe()),
            Vec::from_iter(expected),
            "{case}"
        );
    }
}

#[test]
fn obsolete_claim_without_the_annotation_is_reported() {
    for (kept_claim, is_reported) in [(without_annotation(), true), (json!({}), false)] {
        let rollout = Rollout {
            spec_rules: ["Delete", "Retain"],
            served: vec![HASH, "old"],
            kept_claim,
            ..Rollout::default()
        };
        let planned = crate::plan(&rollout.observe(), lws_fixtures::NOW);
        let mut events = planned.plan.events.iter();
        assert_eq!(events.any(|it| it.reason == "ClaimsKept"), is_reported);
    }
}
