//! Determines the revision that all slices roll out to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::names::ds_label;
use lws_model::{Ds, Revision, state};
use lws_resources::ds_revision;
use lws_resources::templates::ds_hash;
use lws_resources::templates::upstream_hash::upstream_hash;
use lws_status::conditions::{RECONCILING, STALLED, find_true};

use super::adoption::{self, is_legacy};
use crate::children::{DsChild, DsChildren, newest_first};

/// The revision that matches the current spec, to which all slices roll out.
///
/// A revision is identified by the content hash of its roles. A new revision gets the name that
/// upstream (the Go controller) would give it, so that upstream can take over again. If existing
/// children match the roles, their revision is *adopted* under its existing name. So no pod
/// restarts after a migration from upstream, or if a client rewrites the same roles without zero
/// values.
///
/// For example, upstream labeled the children `69150551`, and their roles have the content hash
/// `907fa611`. The first reconcile finds that the children match, and writes `907fa611` to their
/// `content-hash` annotation. The target then stays `69150551` until the roles change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TargetRevision {
    /// Value of the revision label, and part of the names of children.
    pub revision: String,
    /// The content hash of the current roles.
    pub hash: String,
    /// Whether existing children match the spec, but some have yet to be annotated with its content
    /// hash.
    pub needs_adoption: bool,
}

impl TargetRevision {
    /// Picks the revision that matches the spec, like [`Self::resolve_with_history`] but without
    /// reading ControllerRevisions.
    pub fn resolve(ds: &Ds, children: &DsChildren) -> Self {
        Self::resolve_with_history(ds, children, &[])
    }

    /// Picks the revision that matches the spec. In order of preference:
    ///
    /// 1. The revision whose children have the current content hash.
    /// 2. A running revision whose ControllerRevision, name or children match the roles.
    /// 3. A new revision.
    pub fn resolve_with_history(ds: &Ds, children: &DsChildren, history: &[Arc<Revision>]) -> Self {
        let hash = ds_hash::hash(&ds.spec.roles);
        if let Some(child) = child_with_hash(&hash, children) {
            return Self {
                revision: child.revision().to_owned(),
                needs_adoption: is_partially_adopted(child, children),
                hash,
            };
        }
        let upstream_name = upstream_hash(ds);
        let adopted = recorded_equivalent(ds, children, history)
            .or_else(|| created_by_upstream(upstream_name.as_deref()?, children))
            .or_else(|| adoptable(ds, children));
        let revision = match (adopted, upstream_name.as_deref()) {
            (Some(revision), _) => revision,
            (None, Some(name)) if !is_taken(name, ds, children, history) => name,
            (None, _) => hash.as_str(),
        };
        Self {
            revision: revision.to_owned(),
            needs_adoption: adopted.is_some(),
            hash,
        }
    }
}

/// Checks whether to add the `revision-hash-version` annotation, which selects the newer way to
/// hash revisions. A set from upstream (the Go controller) 0.10 or earlier gets it only once its
/// current revision is no longer named by the old hash.
pub(crate) fn needs_hash_version(ds: &Ds, children: &DsChildren, target: &TargetRevision) -> bool {
    if !is_legacy(ds) || target.needs_adoption {
        return false;
    }
    children.is_empty()
        || target.revision == target.hash
        || upstream_hash(ds).as_ref() == Some(&target.revision)
}

/// Returns `name` if upstream (the Go controller) created children with that revision label, and
/// none is adopted yet.
///
/// `name` is upstream's hash of the current roles, so it proves a match even if the children
/// differ. For example, a mutating webhook may have changed their templates.
fn created_by_upstream<'a>(name: &str, children: &'a DsChildren) -> Option<&'a str> {
    let named = || {
        children
            .list
            .iter()
            .filter(|child| child.revision() == name)
    };
    if named().any(|child| child.content_hash().is_some()) {
        return None;
    }
    named().next().map(DsChild::revision)
}

/// Checks whether a revision with different roles already uses `name`, in a child or a
/// ControllerRevision. Reusing the name would mix two revisions.
fn is_taken(name: &str, ds: &Ds, children: &DsChildren, history: &[Arc<Revision>]) -> bool {
    children.list.iter().any(|child| child.revision() == name)
        || history.iter().any(|object| {
            object.meta.is_controlled_by(&ds.meta.uid)
                && object.meta.label(ds_label::REVISION) == name
                && !records_current_roles(object, ds)
        })
}

fn records_current_roles(object: &Revision, ds: &Ds) -> bool {
    ds_revision::roles(&object.data.unpack())
        .is_ok_and(|roles| ds_hash::are_equivalent(&roles, &ds.spec.roles))
}

/// Finds the newest child whose `content-hash` annotation, or else its revision label, equals
/// `hash`.
fn child_with_hash<'a>(hash: &str, children: &'a DsChildren) -> Option<&'a DsChild> {
    let has_hash = |child: &&DsChild| child.content_hash().unwrap_or(child.revision()) == hash;
    children
        .list
        .iter()
        .filter(has_hash)
        .max_by_key(|child| (child.lws.meta.creation_timestamp, child.revision()))
}

/// Checks whether only some children of `child`'s revision have its `content-hash` annotation,
/// because an adoption was interrupted.
fn is_partially_adopted(child: &DsChild, children: &DsChildren) -> bool {
    child.content_hash().is_some()
        && children.list.iter().any(|other| {
            other.revision() == child.revision() && other.content_hash() != child.content_hash()
        })
}

/// Finds the newest running revision whose ControllerRevision stores roles equivalent to the spec.
///
/// Comparing the children is not enough. A mutating webhook may have changed their templates, and
/// some are missing while a revision is created or deleted.
fn recorded_equivalent<'a>(
    ds: &Ds,
    children: &'a DsChildren,
    history: &[Arc<Revision>],
) -> Option<&'a str> {
    // Skip children from upstream (the Go controller), because they may not match the roles in the
    // ControllerRevision.
    let own = children
        .list
        .iter()
        .filter(|child| child.content_hash().is_some());
    let running = newest_first(own);
    let mut equivalent = BTreeSet::new();
    for object in history {
        let label = object.meta.label(ds_label::REVISION);
        let hash = state::content_hash(&object.meta);
        // Match children by content hash as well as by label, because a rollback may have recreated
        // them under another revision name.
        let described: Vec<&str> = running
            .iter()
            .filter(|(revision, children)| {
                *revision == label
                    || Some(*revision) == hash
                    || children.iter().any(|child| child.content_hash() == hash)
            })
            .map(|(revision, _)| *revision)
            .collect();
        if object.meta.is_controlled_by(&ds.meta.uid)
            && !described.is_empty()
            && records_current_roles(object, ds)
        {
            equivalent.extend(described);
        }
    }
    running
        .into_iter()
        .map(|(revision, _)| revision)
        .find(|revision| equivalent.contains(revision))
}

/// Finds the existing revision whose children match the roles most closely. The newest one wins a
/// tie.
///
/// Several can match if the upstream Go controller was rolling out a change to only labels or
/// annotations.
fn adoptable<'a>(ds: &Ds, children: &'a DsChildren) -> Option<&'a str> {
    let is_edited = is_edited(ds, children);
    newest_first(&children.list)
        .into_iter()
        .filter_map(|(revision, children)| Some((revision, distance(ds, &children, is_edited)?)))
        .min_by_key(|(_, distance)| *distance)
        .map(|(revision, _)| revision)
}

/// Returns whether the user may have edited the spec since upstream (the Go controller) last
/// reconciled it.
fn is_edited(ds: &Ds, children: &DsChildren) -> bool {
    let status = &ds.status;
    // Upstream (the Go controller) never writes the `content-hash` annotation, `Reconciling` or
    // `Stalled`. Any of them shows that this controller has already reconciled the set.
    let has_reconciled_before = children
        .list
        .iter()
        .any(|child| child.content_hash().is_some())
        || find_true(&status.conditions, RECONCILING).is_some()
        || find_true(&status.conditions, STALLED).is_some();
    has_reconciled_before || (1..ds.meta.generation).contains(&status.observed_generation)
}

/// Counts the differences between a revision's children and the spec that need no rollout, such as
/// labels added by a webhook. Returns the highest count of any slice, or `None` unless each slice
/// has exactly one matching child per role.
fn distance(ds: &Ds, children: &[&DsChild], is_edited: bool) -> Option<usize> {
    let mut slices: BTreeMap<u32, Vec<&DsChild>> = BTreeMap::new();
    for child in children {
        slices.entry(child.slice).or_default().push(child);
    }
    let mut worst = 0;
    for children in slices.values() {
        if children.len() != ds.spec.roles.len() {
            return None;
        }
        let mut differences = 0;
        for role in &ds.spec.roles {
            let child = children.iter().find(|child| child.role() == role.name)?;
            differences += adoption::distance(ds, role, child, is_edited)?;
        }
        worst = worst.max(differences);
    }
    Some(worst)
}

#[cfg(test)]
mod tests {
    use lws_api::names::ds_annotation;
    use lws_fixtures::{annotated, decode};
    use lws_resources::ds_revision::DsRevision;
    use serde_json::{Value, json};

    use super::*;
    use crate::tests::fixture::{
        built_child, ds, nginx, owned, patched, snapshot, upstream_child, with_template,
    };

    /// Upstream's hash of `default_ds`.
    const NAME: &str = "69150551";
    /// A name that is no hash of any roles, like one from an earlier version of upstream.
    const OTHER_NAME: &str = "eeeeeeee";
    /// The content hash of `default_ds`.
    const HASH: &str = "907fa611";

    /// Returns the name of the target revision, and whether it needs adoption.
    fn target(ds: &Ds, children: Vec<DsChild>) -> (String, bool) {
        let target = TargetRevision::resolve(ds, &owned(children));
        (target.revision, target.needs_adoption)
    }

    /// Checks whether `ds` adopts the children that upstream created for `running`.
    fn adopts(ds: &Ds, running: &Ds) -> bool {
        target(ds, upstream_children(running, OTHER_NAME)).1
    }

    fn default_ds() -> Ds {
        nginx(json!({}), json!({}))
    }

    fn upstream_children(ds: &Ds, revision: &str) -> Vec<DsChild> {
        ["prefill", "decode"]
            .map(|role| upstream_child(ds, 0, revision, role))
            .to_vec()
    }

    /// Builds a ControllerRevision of `set` whose name and content hash are `hash`.
    fn recorded(set: &Ds, hash: &str, number: i64) -> Arc<Revision> {
        let revision = DsRevision {
            revision: hash,
            hash,
            number,
            change_cause: None,
            data: &ds_revision::data(&set.spec.roles),
        };
        Arc::new(decode(revision.build(set)))
    }

    #[test]
    fn new_revision_gets_upstreams_name_and_the_content_hash() {
        let target = TargetRevision::resolve(&default_ds(), &DsChildren::default());
        assert_eq!((&*target.revision, &*target.hash), (NAME, HASH));
    }

    #[test]
    fn children_that_are_named_after_the_content_hash_keep_their_name() {
        let ds = default_ds();
        let children = ["prefill", "decode"].map(|role| built_child(&ds, 0, HASH, role));
        assert_eq!(target(&ds, children.to_vec()), (HASH.to_owned(), false));
    }

    #[test]
    fn change_in_place_keeps_the_name_although_upstreams_hash_changes() {
        let children = ["prefill", "decode"].map(|role| built_child(&default_ds(), 0, NAME, role));
        let limited = with_template(json!({"maxGroupRestarts": 1}));
        assert_eq!(
            target(&limited, children.to_vec()),
            (NAME.to_owned(), false)
        );
    }

    #[test]
    fn revision_that_upstream_cannot_hash_is_named_after_the_content_hash() {
        let ds = with_pods(&json!({"spec": {"future": true}}));
        assert_eq!(target(&ds, vec![]), (ds_hash::hash(&ds.spec.roles), false));
    }

    #[test]
    fn name_of_other_children_is_not_used() {
        let other = with_template(json!({"size": 2}));
        let mut child = built_child(&other, 0, NAME, "prefill");
        set_content_hash(&mut child, "dddddddd");
        assert_eq!(target(&default_ds(), vec![child]), (HASH.to_owned(), false));
    }

    #[test]
    fn name_in_the_history_is_used_again_only_for_equivalent_roles() {
        for (spec, expected) in [
            (json!({"hostNetwork": false}), NAME),
            (json!({"hostNetwork": true}), HASH),
        ] {
            let history = [recorded(&with_pods(&json!({"spec": spec})), NAME, 1)];
            let children = DsChildren::default();
            let target = TargetRevision::resolve_with_history(&default_ds(), &children, &history);
            assert_eq!(target.revision, expected, "{spec}");
        }
    }

    #[test]
    fn upstream_children_with_the_name_of_the_roles_are_adopted_even_if_mutated_or_incomplete() {
        let injected = with_pods(&json!({"spec": {"schedulerName": "injected"}}));
        let child = upstream_child(&injected, 0, NAME, "prefill");
        assert_eq!(target(&default_ds(), vec![child]), (NAME.to_owned(), true));
    }

    #[test]
    fn recorded_roles_identify_children_that_a_rollback_created_under_a_new_name() {
        let old = with_pods(&json!({"spec": {"hostNetwork": false}}));
        let history = [recorded(&old, &ds_hash::hash(&old.spec.roles), 1)];
        let children = owned(vec![built_child(&old, 0, NAME, "prefill")]);
        let target = TargetRevision::resolve_with_history(&default_ds(), &children, &history);
        assert_eq!((&*target.revision, target.needs_adoption), (NAME, true));
    }

    #[test]
    fn changed_role_prevents_adoption() {
        let ds = default_ds();
        let changed = nginx(json!({"startupPolicy": "LeaderReady"}), json!({}));
        let (revision, needs_adoption) = target(&changed, upstream_children(&ds, OTHER_NAME));
        assert_eq!(
            (Some(revision), needs_adoption),
            (upstream_hash(&changed), false)
        );
    }

    #[test]
    fn upstream_rollout_continues_if_its_target_has_all_roles() {
        let (new, old) = (
            default_ds(),
            nginx(json!({"startupPolicy": "LeaderReady"}), json!({})),
        );
        let mut children = upstream_children(&old, "aaaaaaaa");
        children.extend(upstream_children(&new, "bbbbbbbb"));
        assert_eq!(
            target(&new, children.clone()),
            ("bbbbbbbb".to_owned(), true)
        );
        children.pop();
        assert_eq!(
            target(&new, children),
            (NAME.to_owned(), false),
            "the target lacks a role"
        );
    }

    #[test]
    fn adoption_requires_all_roles_in_each_slice_that_has_children() {
        let ds = default_ds();
        let mut children = upstream_children(&ds, OTHER_NAME);
        children.push(upstream_child(&ds, 1, OTHER_NAME, "prefill"));
        assert_eq!(target(&ds, children.clone()), (NAME.to_owned(), false));
        children.push(upstream_child(&ds, 1, OTHER_NAME, "decode"));
        assert_eq!(target(&ds, children), (OTHER_NAME.to_owned(), true));
    }

    #[test]
    fn one_child_with_a_content_hash_preserves_the_adopted_revision() {
        let ds = default_ds();
        let mut child = upstream_child(&ds, 0, OTHER_NAME, "prefill");
        set_content_hash(&mut child, HASH);
        assert_eq!(target(&ds, vec![child]), (OTHER_NAME.to_owned(), false));
    }

    fn set_content_hash(child: &mut DsChild, hash: &str) {
        let patch = annotated(ds_annotation::CONTENT_HASH, hash);
        *child = patched(child, patch);
    }

    #[test]
    fn children_with_a_content_hash_are_compared_exactly() {
        let ds = default_ds();
        let owned = ["prefill", "decode"].map(|role| built_child(&ds, 0, "cccccccc", role));
        let mut other = owned.clone();
        for child in &mut other {
            set_content_hash(child, "dddddddd");
        }
        assert_eq!(target(&ds, other.to_vec()), ("cccccccc".to_owned(), true));
        let mut labeled = other.clone();
        labeled[0] = patched(&labeled[0], json!({"metadata": {"labels": {"queue": "q"}}}));
        assert_eq!(target(&ds, labeled.to_vec()), (NAME.to_owned(), false));
    }

    #[test]
    fn adoption_ignores_empty_fields_and_added_labels() {
        let base = default_ds();
        let added = json!({
            "metadata": {"labels": {"kueue.x-k8s.io/x": "1"}, "annotations": {"a": "b"}},
            "spec": {"leaderWorkerTemplate": {"workerTemplate": {
                "metadata": {"labels": {"more": "1"}, "creationTimestamp": null},
                "spec": {"hostNetwork": false, "volumes": [], "securityContext": {}},
            }}},
        });
        let children: Vec<DsChild> = upstream_children(&base, OTHER_NAME)
            .iter()
            .map(|child| patched(child, added.clone()))
            .collect();
        assert_eq!(target(&base, children), (OTHER_NAME.to_owned(), true));
        let labeled = ds("nginx-disagg", json!({"roles": labeled_roles(&base)}));
        assert!(!adopts(&labeled, &base), "a label that the child lacks");
    }

    #[test]
    fn adoption_ignores_the_zero_divisor_that_upstream_serializes() {
        let reference = |reference: Value| {
            let env = json!([{"name": "M", "valueFrom": {"resourceFieldRef": reference}}]);
            let spec = json!({"containers": [{"name": "c", "env": env}]});
            let template = json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": spec}}});
            nginx(template, json!({}))
        };
        let ds = reference(json!({"resource": "limits.memory"}));
        let adopts_with = |divisor: &str| {
            let stored = reference(json!({"resource": "limits.memory", "divisor": divisor}));
            adopts(&ds, &stored)
        };
        assert!(adopts_with("0"));
        assert!(!adopts_with("1Mi"));
    }

    fn with_pods(template: &Value) -> Ds {
        with_template(json!({"workerTemplate": template}))
    }

    #[test]
    fn adoption_distinguishes_meaningful_zero_values_from_absence() {
        for (spec, is_same) in [
            (json!({"automountServiceAccountToken": false}), false),
            (json!({"enableServiceLinks": false}), false),
            (json!({"hostUsers": false}), false),
            (json!({"terminationGracePeriodSeconds": 0}), false),
            (json!({"securityContext": {"runAsUser": 0}}), false),
            (json!({"nodeSelector": {"gpu": ""}}), false),
            (
                json!({"hostNetwork": false, "nodeSelector": {}, "tolerations": []}),
                true,
            ),
        ] {
            let (plain, explicit) = (default_ds(), with_pods(&json!({"spec": spec})));
            assert_eq!(adopts(&explicit, &plain), is_same, "{spec}");
            assert_eq!(adopts(&plain, &explicit), is_same, "{spec}");
        }
    }

    #[test]
    fn own_children_are_kept_if_only_zero_values_differ() {
        let env = |env: Value| json!({"containers": [{"name": "c", "env": [env]}]});
        for (one, other, is_kept) in [
            (json!({"hostNetwork": false}), json!({}), true),
            (
                env(json!({"name": "E", "value": ""})),
                env(json!({"name": "E"})),
                true,
            ),
            (
                json!({"tolerations": []}),
                json!({"nodeSelector": {}}),
                true,
            ),
            (json!({"enableServiceLinks": false}), json!({}), false),
            (json!({"priority": 0}), json!({}), false),
        ] {
            let [one, other] = [one, other].map(|spec| with_pods(&json!({"spec": spec})));
            for (old, new) in [(&one, &other), (&other, &one)] {
                let children = ["prefill", "decode"].map(|role| built_child(old, 0, "a", role));
                let (revision, _) = target(new, children.to_vec());
                assert_eq!(revision == "a", is_kept, "{:?}", new.spec);
            }
        }
    }

    #[test]
    fn recorded_roles_identify_a_revision_whose_children_are_mutated_or_incomplete() {
        let old = with_pods(&json!({"spec": {"hostNetwork": false}}));
        let hash = ds_hash::hash(&old.spec.roles);
        let injected = json!({"workerTemplate": {"spec": {"schedulerName": "injected"}}});
        let child = patched(
            &built_child(&old, 0, &hash, "prefill"),
            json!({"spec": {"leaderWorkerTemplate": injected}}),
        );
        let observed = snapshot(old, vec![child]);
        let is_kept = |ds: &Ds, history: &[Arc<Revision>]| {
            TargetRevision::resolve_with_history(ds, &observed.children, history).revision == hash
        };
        assert!(is_kept(&default_ds(), &observed.revisions));
        let edited = with_pods(&json!({"spec": {"hostNetwork": true}}));
        assert!(!is_kept(&edited, &observed.revisions));
        let mut foreign = observed.revisions.clone();
        Arc::make_mut(&mut foreign[0]).meta.controller_ref = None;
        assert!(!is_kept(&default_ds(), &foreign));
    }

    #[test]
    fn adoption_during_a_rollback_prefers_the_exact_match() {
        let base = default_ds();
        // An upstream bookkeeping annotation, which adoption must ignore.
        let receipt = json!({"metadata": {"annotations": {"disaggregatedset.x-k8s.io/observation-receipt": "unscaled:1"}}});
        for rolled_back in [
            with_pods(&json!({"metadata": {"annotations": {"note": "x"}}})),
            with_pods(&json!({"metadata": {"labels": {"flag": ""}}})),
            ds("nginx-disagg", json!({"roles": labeled_roles(&base)})),
            with_template(json!({"maxGroupRestarts": 1})),
        ] {
            for (exact, other) in [("a", "b"), ("b", "a")] {
                let mut children = upstream_children(&rolled_back, other);
                children.extend(
                    upstream_children(&base, exact)
                        .iter()
                        .map(|child| patched(child, receipt.clone())),
                );
                assert_eq!(target(&base, children), (exact.to_owned(), true));
            }
        }
    }

    #[test]
    fn pod_annotation_removed_after_upstream_stopped_is_rolled_out() {
        for (key, observed, needs_adoption) in [
            ("note", 1, false),
            ("note", 2, true),
            ("kueue.x-k8s.io/pod-suspending-parent", 1, true),
        ] {
            let mut ds = default_ds();
            ds.meta.generation = 2;
            ds.status.observed_generation = observed;
            let running = with_pods(&annotated(key, "x"));
            assert_eq!(adopts(&ds, &running), needs_adoption, "{key}");
        }
    }

    #[test]
    fn pod_annotation_removed_after_this_controller_wrote_a_status_is_rolled_out() {
        let running = with_pods(&annotated("note", "x"));
        for (kind, needs_adoption) in [
            ("Progressing", true),
            (RECONCILING, false),
            (STALLED, false),
        ] {
            let condition = json!({
                "type": kind, "status": "True", "reason": "", "message": "",
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            });
            let mut ds = default_ds();
            ds.status.conditions = vec![serde_json::from_value(condition).unwrap()];
            assert_eq!(adopts(&ds, &running), needs_adoption, "{kind}");
        }
    }

    #[test]
    fn changing_the_users_app_label_starts_a_rollout() {
        let with = |app: &str| with_pods(&json!({"metadata": {"labels": {"app": app}}}));
        let children =
            ["prefill", "decode"].map(|role| built_child(&with("a"), 0, "cccccccc", role));
        assert_ne!(target(&with("b"), children.to_vec()).0, "cccccccc");
    }

    #[test]
    fn upstream_children_with_an_exclusive_topology_annotation_are_adopted() {
        let mut roles = json!(default_ds().spec.roles);
        let key = lws_api::names::annotation::EXCLUSIVE_TOPOLOGY;
        roles[0]["metadata"] = json!({"annotations": {key: "rack"}});
        let base = ds("nginx-disagg", json!({"roles": roles}));
        assert_eq!(
            target(&base, upstream_children(&base, OTHER_NAME)).0,
            OTHER_NAME
        );
    }

    #[test]
    fn placement_change_starts_a_rollout_but_switching_to_the_field_does_not() {
        let with = |patch: &Value| {
            let mut roles = json!(default_ds().spec.roles);
            json_patch::merge(&mut roles[0], patch);
            ds("nginx-disagg", json!({"roles": roles}))
        };
        let key = lws_api::names::annotation::EXCLUSIVE_TOPOLOGY;
        let annotation = |topology: &str| annotated(key, topology);
        let field = |topology: &str| {
            let policy = json!({"type": "ExclusiveTopology", "topology": topology});
            json!({"spec": {"placementPolicy": policy}})
        };
        for (old, new, is_kept) in [
            (annotation("rack"), field("rack"), true),
            (annotation("rack"), field("zone"), false),
            (annotation("rack"), annotation("zone"), false),
            (annotation("rack"), json!({}), false),
            (json!({}), annotation("rack"), false),
            (field("rack"), annotation("rack"), false),
        ] {
            let children = ["prefill", "decode"].map(|role| {
                let mut child = built_child(&with(&old), 0, "a", role);
                set_content_hash(&mut child, "b");
                child
            });
            let (revision, _) = target(&with(&new), children.to_vec());
            assert_eq!(revision == "a", is_kept, "{old} to {new}");
        }
    }

    fn labeled_roles(ds: &Ds) -> Value {
        let mut roles = json!(ds.spec.roles);
        roles[0]["metadata"] = json!({"labels": {"queue": "q"}});
        roles
    }

    #[test]
    fn adoption_ignores_the_generated_app_label() {
        let ds = default_ds();
        let app = |role: &str| {
            let label = json!({"app": format!("nginx-disagg-0-{role}")});
            let patch = json!({"metadata": {"labels": label},
                "spec": {"leaderWorkerTemplate": {"workerTemplate": {"metadata": {"labels": label}}}}});
            patched(&upstream_child(&ds, 0, OTHER_NAME, role), patch)
        };
        assert!(
            TargetRevision::resolve(&ds, &owned(vec![app("prefill"), app("decode")]))
                .needs_adoption
        );
    }

    #[test]
    fn legacy_adoption_compares_only_the_template() {
        let mut ds = nginx(json!({"startupPolicy": "LeaderReady"}), json!({}));
        assert!(!adopts(&ds, &default_ds()));
        ds.meta.annotations = Default::default();
        assert!(adopts(&ds, &default_ds()));
    }

    #[test]
    fn hash_version_is_added_unless_the_target_was_adopted() {
        let mut ds = default_ds();
        let needs_version = |ds: &Ds, children: Vec<DsChild>| {
            let children = owned(children);
            needs_hash_version(ds, &children, &TargetRevision::resolve(ds, &children))
        };
        assert!(!needs_version(&ds, vec![]), "already annotated");
        ds.meta.annotations = Default::default();
        assert!(needs_version(&ds, vec![]));
        assert!(
            !needs_version(&ds, upstream_children(&ds, OTHER_NAME)),
            "adopted"
        );
        let mut adopted = upstream_children(&ds, OTHER_NAME);
        for child in &mut adopted {
            set_content_hash(child, HASH);
        }
        assert!(!needs_version(&ds, adopted), "was adopted before");
        let other = nginx(json!({}), json!({"leaderWorkerTemplate": {"size": 2}}));
        assert!(
            needs_version(&ds, upstream_children(&other, OTHER_NAME)),
            "rollout to a new hash"
        );
    }
}
