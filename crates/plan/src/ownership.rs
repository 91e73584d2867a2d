//! Decides whether the controller may modify an existing object.
//!
//! The UID in the controller reference determines ownership. An *orphan* is an object without a
//! controller. It is adopted only if its name, labels and selector all match, and no other tool
//! [created it](Creator). No other object is modified.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::label;
use lws_model::identity::short_key;
use lws_model::{
    CompactMap, Creator, Deployment, Kind, Lws, Meta, ObjectKey, Pod, Service, StatefulSet, state,
};

pub use crate::expected_controller::ExpectedController;
use crate::metadata_patch::MetadataPatch;
use crate::{Intent, Reason, Step, Subresource};

/// The relation of an existing object to its expected controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ownership {
    /// The expected owner controls the object, which may be terminating.
    Owned,
    /// The object is terminating, or a deleted owner of the same name controls it. Its name will
    /// become free.
    Leftover,
    /// Any other object with a name that the controller needs. It is never modified.
    Foreign,
}

/// Classifies an object by its controller reference.
pub fn classify(meta: &Meta, expected: &ExpectedController) -> Ownership {
    if meta.is_controlled_by(&expected.uid) {
        return Ownership::Owned;
    }
    let has_previous_owner = meta
        .controller_ref
        .as_ref()
        .is_some_and(|owner| owner.kind == expected.kind && owner.name.as_ref() == expected.name);
    if meta.is_terminating() || has_previous_owner {
        Ownership::Leftover
    } else {
        Ownership::Foreign
    }
}

/// Returns whether a StatefulSet or Deployment is an orphan that `lws` may adopt to [run its
/// leaders](leader_selector). `selector` is the workload's `matchLabels`.
pub fn is_orphan(meta: &Meta, selector: Option<&CompactMap>, lws: &ObjectKey) -> bool {
    // A StatefulSet or Deployment inherits the labels of its set, so it may look as if another tool
    // had created it. If it has the `replicas` annotation, lws created it.
    let is_ours = meta.creator != Creator::OtherTool || state::applied_replicas(meta).is_some();
    is_ours
        && !meta.is_terminating()
        && meta.controller_ref.is_none()
        && meta.label(label::NAME) == lws.name.as_ref()
        && selector == Some(&CompactMap::all(Some(&leader_selector(lws))))
}

/// Returns whether an unrelated StatefulSet or Deployment has the name that `lws` needs for its
/// leaders. The pods of that workload could be mistaken for members of the set. `sts` and
/// `deployment` are the objects with that name.
pub fn has_foreign_workload(
    lws: &Lws,
    sts: Option<&StatefulSet>,
    deployment: Option<&Deployment>,
) -> bool {
    let workload = match lws.spec.group_identity() {
        GroupIdentity::Ordinal => sts.map(|sts| (&sts.meta, sts.selector.as_ref())),
        GroupIdentity::Hash => deployment.map(|found| (&found.meta, found.selector.as_ref())),
    };
    workload.is_some_and(|(meta, selector)| {
        classify(meta, &controller(lws)) == Ownership::Foreign
            && !is_orphan(meta, selector, lws.key())
    })
}

/// Returns the name of a group's worker StatefulSet and Service, for any `groupIdentity`.
pub fn group_name(lws: &ObjectKey, group_index: &str) -> String {
    format!("{}-{}", lws.name, short_key(group_index))
}

/// Returns whether the name, labels and selector are those of a worker StatefulSet of `lws`.
pub fn is_worker_sts(sts: &StatefulSet, lws: &ObjectKey) -> bool {
    let (meta, name) = (&sts.meta, &*sts.key().name);
    let selector = [label::NAME, label::GROUP_INDEX, label::GROUP_KEY]
        .map(|key| (key.to_owned(), meta.label(key).to_owned()));
    let has_group_name = name == group_name(lws, meta.label(label::GROUP_INDEX))
        || state::leader_name(&sts.template_annotations) == Some(name);
    has_group_name
        && meta.label(label::NAME) == &*lws.name
        && sts.selector == Some(CompactMap::all(Some(&selector.into())))
}

/// Returns the group index if `service` is the ownerless Service of one group of `lws`.
pub fn orphaned_service_group<'a>(service: &'a Service, lws: &ObjectKey) -> Option<&'a str> {
    let index = service.selector.get(label::GROUP_INDEX)?;
    let selector = BTreeMap::from([
        (label::NAME.to_owned(), lws.name.to_string()),
        (label::GROUP_INDEX.to_owned(), index.to_owned()),
    ]);
    if service.meta.label(label::NAME) == &*lws.name
        && *service.meta.key.name == group_name(lws, index)
        && service.is_orphan_with(&selector)
    {
        Some(index)
    } else {
        None
    }
}

/// Returns whether the Service of a leader's group needs no further action. That is true if the
/// leader controls the Service and it is not terminating, or if the Service belongs to another
/// tool.
pub fn is_final_service(service: &Service, leader: &Pod, lws: &ObjectKey) -> bool {
    match classify(
        &service.meta,
        &ExpectedController::of(Kind::Pod, &leader.meta),
    ) {
        Ownership::Owned => !service.meta.is_terminating(),
        Ownership::Leftover => false,
        Ownership::Foreign => orphaned_service_group(service, lws).is_none(),
    }
}

/// Builds the reference from a child to its controller.
pub fn controller_reference(kind: Kind, owner: &Meta) -> OwnerReference {
    OwnerReference {
        api_version: kind.api_version().to_owned(),
        kind: kind.name().to_owned(),
        name: owner.key.name.to_string(),
        uid: owner.uid.to_string(),
        controller: Some(true),
        block_owner_deletion: Some(true),
    }
}

/// Builds a step that aborts the reconcile if the cached owner is stale. Callers put it before two
/// kinds of writes:
/// - Adoptions. An owner that was just deleted with `--cascade=orphan` must not adopt its children
///   again, or the garbage collector would delete them.
/// - Destructive writes that depend on the owner's spec. After a failover, the cache can show the
///   effects of an edit before the edit itself.
pub fn check_owner(kind: Kind, owner: &Meta) -> Step {
    let intent = Intent::assert_unchanged(kind, owner, Subresource::Status);
    Step::new(Reason::OwnerCheck, intent)
}

/// Returns whether `name` starts with `<LeaderWorkerSet name>-`.
pub fn is_named_after(lws: &Lws, name: &str) -> bool {
    name.strip_prefix(&*lws.key().name)
        .is_some_and(|suffix| suffix.starts_with('-'))
}

/// Builds the step that makes `lws` the controller of an orphan.
pub fn adopt_by_lws(kind: Kind, orphan: &Meta, lws: &Lws) -> Step {
    let owner = controller_reference(Kind::LeaderWorkerSet, &lws.meta);
    adopt(kind, orphan, vec![owner])
}

/// Builds the step that makes the leader pod the controller of an orphan, or deletes the orphan if
/// there is no leader.
pub fn adopt_or_delete(kind: Kind, orphan: &Meta, leader: Option<&Pod>) -> Option<Step> {
    match leader {
        // A terminating leader must not adopt anything. Handle the orphan once that leader is gone.
        Some(leader) if leader.meta.is_terminating() => None,
        Some(leader) => Some(adopt(
            kind,
            orphan,
            vec![controller_reference(Kind::Pod, &leader.meta)],
        )),
        None => Some(delete_orphan(kind, orphan)),
    }
}

/// Builds the step that deletes an orphan, unless it changed since it was read.
pub fn delete_orphan(kind: Kind, orphan: &Meta) -> Step {
    let intent = Intent::delete_unchanged(kind, orphan);
    Step::new(Reason::OrphanObsolete, intent)
}

/// Builds the step that sets the owners of an orphan.
pub fn adopt(kind: Kind, orphan: &Meta, owners: Vec<OwnerReference>) -> Step {
    let body = MetadataPatch::OwnerReferences(owners).body();
    let intent = Intent::patch_unchanged(kind, orphan, body);
    Step::new(Reason::OrphanAdopted, intent)
}

/// Returns the selector of the leader workload: the StatefulSet (`groupIdentity: Ordinal`) or
/// Deployment (`Hash`) that creates the leader pods.
pub fn leader_selector(lws: &ObjectKey) -> BTreeMap<String, String> {
    BTreeMap::from([
        (label::NAME.to_owned(), lws.name.to_string()),
        (label::WORKER_INDEX.to_owned(), "0".to_owned()),
    ])
}

/// Returns the expected controller of a LeaderWorkerSet's children.
pub fn controller(lws: &Lws) -> ExpectedController {
    ExpectedController::of(Kind::LeaderWorkerSet, &lws.meta)
}

#[cfg(test)]
mod tests {
    use lws_fixtures::{controlled_by, stateful_set};
    use lws_model::StatefulSet;
    use serde_json::json;

    use super::Ownership::{Foreign, Leftover, Owned};
    use super::*;

    fn sts(metadata: serde_json::Value, selector: serde_json::Value) -> StatefulSet {
        stateful_set("demo")
            .of_lws("demo")
            .metadata(metadata)
            .selector(selector)
            .build()
    }

    #[test]
    fn classifies_owned_leftover_and_foreign_objects() {
        let expected = ExpectedController {
            kind: "Pod",
            name: "demo-0".into(),
            uid: "new".into(),
        };
        let terminating = json!({"deletionTimestamp": "2026-01-01T00:00:00Z"});
        for (metadata, ownership) in [
            (controlled_by("Pod", "demo-0", "new"), Owned),
            (controlled_by("Pod", "demo-0", "old"), Leftover),
            (controlled_by("Pod", "demo-1", "old"), Foreign),
            (controlled_by("LeaderWorkerSet", "demo-0", "old"), Foreign),
            (json!({}), Foreign),
            (terminating, Leftover),
        ] {
            let meta = sts(metadata, json!({})).meta;
            assert_eq!(classify(&meta, &expected), ownership, "{meta:?}");
        }
    }

    #[test]
    fn orphan_needs_label_selector_and_no_controller() {
        let key = ObjectKey::new("ns", "demo");
        let selector = json!(leader_selector(&key));
        let controlled = controlled_by("LeaderWorkerSet", "demo", "old");
        let replicas = lws_api::names::annotation::REPLICAS;
        let inherited = json!({"labels": {"app": "x"}, "annotations": {replicas: "1"}});
        let terminating = json!({"deletionTimestamp": "2026-01-01T00:00:00Z"});
        for (sts, lws, expected) in [
            (sts(json!({}), selector.clone()), "demo", true),
            (sts(json!({}), json!({"app": "x"})), "demo", false),
            (sts(controlled, selector.clone()), "demo", false),
            (sts(terminating, selector.clone()), "demo", false),
            (
                sts(json!({"labels": {"app": "x"}}), selector.clone()),
                "demo",
                false,
            ),
            (sts(inherited, selector.clone()), "demo", true),
            (sts(json!({}), selector), "other", false),
        ] {
            let actual = is_orphan(&sts.meta, sts.selector.as_ref(), &key.sibling(lws));
            assert_eq!(actual, expected, "{sts:?}");
        }
    }
}
