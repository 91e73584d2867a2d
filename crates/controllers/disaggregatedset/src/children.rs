//! Finds the LeaderWorkerSets of a DisaggregatedSet and reads their labels and annotations.
//!
//! Ownership is decided by UID, because any object can carry the same labels.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::names::{ds_annotation, ds_label};
use lws_model::{Lws, Uid, state};
use lws_plan::batch::BATCH_SIZE;
use lws_resources::child_lws;

/// Annotations that record a child's sub-roles.
const SUB_ROLE_ANNOTATIONS: [&str; 4] = [
    ds_annotation::SUBROLE_REPLICAS,
    ds_annotation::INITIAL_SUBROLE_REPLICAS,
    ds_annotation::SUBROLE_PLAN,
    ds_annotation::SUBROLE_SCALE_PLAN,
];

/// A *child*: the LeaderWorkerSet of one role, revision and slice of a DisaggregatedSet.
#[derive(Clone, Debug, PartialEq)]
pub struct DsChild {
    /// The LeaderWorkerSet, whose labels name the role and the revision.
    pub lws: Arc<Lws>,
    /// The index from the slice label. An index at or above `spec.slices` means that the slice was
    /// removed.
    pub slice: u32,
}

impl DsChild {
    /// Wraps `lws`. Returns `None` if it has no valid slice label.
    pub fn from_lws(lws: &Arc<Lws>) -> Option<Self> {
        let label = lws.meta.label(ds_label::SLICE);
        let slice: u32 = label.parse().ok()?;
        // Reject non-canonical labels such as `01`, because the label must match the index in the
        // child's name.
        if slice.to_string() != label {
            return None;
        }
        Some(Self {
            lws: lws.clone(),
            slice,
        })
    }

    /// Returns the name, which is normally `<set>-<slice>-<revision>-<role>`.
    pub fn name(&self) -> &Arc<str> {
        &self.lws.key().name
    }

    /// Returns the default value of the `app` label for this child of the DisaggregatedSet `ds`.
    pub(super) fn default_app(&self, ds: &str) -> String {
        if self.lws.predates_slices() {
            return format!("{ds}-{}", self.role());
        }
        child_lws::default_app(ds, self.slice, self.role())
    }

    /// Returns the value of an annotation, if it is present.
    pub(super) fn annotation(&self, key: &str) -> Option<&str> {
        self.lws.meta.annotations.get(key)
    }

    /// Returns the role label, which is empty if it is missing.
    pub fn role(&self) -> &str {
        self.lws.meta.label(ds_label::ROLE)
    }

    /// Returns the revision label, which is empty if it is missing.
    pub fn revision(&self) -> &str {
        self.lws.meta.label(ds_label::REVISION)
    }

    /// Returns the `content-hash` annotation: the hash of the roles that this child runs. A child
    /// that upstream (the Go controller) created has none until it is adopted.
    pub fn content_hash(&self) -> Option<&str> {
        state::content_hash(&self.lws.meta)
    }

    /// Returns `spec.replicas`, in groups. A negative value counts as 0.
    pub fn replicas(&self) -> u32 {
        u32::try_from(self.lws.spec.replicas()).unwrap_or_default()
    }

    /// Returns the groups that the status reports as ready for at least `minReadySeconds`.
    pub fn available_replicas(&self) -> i32 {
        match self.lws.spec.min_ready_seconds {
            Some(1..) => self.lws.status.available_replicas,
            // Without `minReadySeconds`, use `readyReplicas`, because the upstream Go controller
            // does not write `availableReplicas`.
            _ => self.lws.status.ready_replicas,
        }
    }

    /// Returns the child's full size from its `initial-replicas` annotation, or `None` if that is
    /// missing or invalid.
    pub fn initial_replicas(&self) -> Option<u32> {
        state::initial_replicas(&self.lws.meta)
    }

    /// Returns the size outside a rollout: `initial-replicas`, or else `spec.replicas`.
    pub(super) fn full_size(&self) -> u32 {
        self.lws.full_size()
    }

    /// Checks whether any sub-role annotation is present.
    pub fn has_sub_role_state(&self) -> bool {
        SUB_ROLE_ANNOTATIONS
            .iter()
            .any(|key| self.annotation(key).is_some())
    }

    /// Checks whether the child has a deletion timestamp.
    pub fn is_terminating(&self) -> bool {
        self.lws.meta.is_terminating()
    }
}

/// The LeaderWorkerSets that a DisaggregatedSet controls.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DsChildren {
    /// Children with a valid slice label, sorted by name.
    pub list: Vec<DsChild>,
    /// Names of the children whose slice label is missing or invalid. The controller ignores them.
    pub without_slice: Vec<Arc<str>>,
}

impl DsChildren {
    /// Selects the objects whose controller has the UID `owner`.
    pub fn owned_by<'a>(owner: &Uid, found: impl Iterator<Item = &'a Arc<Lws>>) -> Self {
        let mut children = Self::default();
        for lws in found.filter(|lws| lws.meta.is_controlled_by(owner)) {
            match DsChild::from_lws(lws) {
                Some(child) => children.list.push(child),
                None => children.without_slice.push(lws.key().name.clone()),
            }
        }
        children
    }

    /// Lists the children of one slice.
    pub fn in_slice(&self, slice: u32) -> impl Iterator<Item = &DsChild> {
        self.list.iter().filter(move |child| child.slice == slice)
    }

    /// Returns the slice indexes below `desired` to reconcile now: every slice that has children,
    /// and up to `BATCH_SIZE` slices that have none yet.
    pub(super) fn slices_to_reconcile(&self, desired: u32) -> BTreeSet<u32> {
        let existing: BTreeSet<u32> = self
            .list
            .iter()
            .map(|child| child.slice)
            .filter(|slice| *slice < desired)
            .collect();
        let empty = (0..desired).filter(|slice| !existing.contains(slice));
        empty
            .take(BATCH_SIZE)
            .chain(existing.iter().copied())
            .collect()
    }

    /// Checks whether the DisaggregatedSet controls no LeaderWorkerSet.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty() && self.without_slice.is_empty()
    }
}

/// Groups children by revision. The revision with the newest child comes first, and names break
/// ties.
pub fn newest_first<'a>(
    children: impl IntoIterator<Item = &'a DsChild>,
) -> Vec<(&'a str, Vec<&'a DsChild>)> {
    let mut revisions: BTreeMap<&str, Vec<&DsChild>> = BTreeMap::new();
    for child in children {
        revisions.entry(child.revision()).or_default().push(child);
    }
    let mut list: Vec<_> = revisions.into_iter().collect();
    let created = |child: &&DsChild| child.lws.meta.creation_timestamp;
    list.sort_by_key(|(_, children)| Reverse(children.iter().filter_map(created).max()));
    list
}

#[cfg(test)]
mod tests {
    use lws_fixtures::annotated;
    use serde_json::json;

    use super::*;
    use crate::tests::fixture::{child, lws};

    #[test]
    fn slice_label_must_be_a_number_without_sign_or_leading_zeros() {
        for (label, slice) in [
            (json!("0"), Some(0)),
            (json!("12"), Some(12)),
            (json!("-1"), None),
            (json!("+1"), None),
            (json!("01"), None),
            (json!("a"), None),
            (json!(null), None),
        ] {
            let object = lws(
                "x",
                json!({"metadata": {"labels": {ds_label::SLICE: label}}}),
            );
            assert_eq!(
                DsChild::from_lws(&object).map(|child| child.slice),
                slice,
                "{label}"
            );
        }
    }

    #[test]
    fn initial_replicas_must_be_a_non_negative_int32() {
        for (value, number) in [
            ("0", Some(0)),
            ("7", Some(7)),
            ("-1", None),
            ("", None),
            ("x", None),
            ("2147483648", None),
        ] {
            let patch = annotated(ds_annotation::INITIAL_REPLICAS, value);
            let object = child("pd", 0, "r", "a", patch);
            assert_eq!(object.initial_replicas(), number, "{value}");
        }
    }

    #[test]
    fn only_controlled_objects_are_children() {
        let [owned, foreign, without_slice] = [
            ("a", json!({})),
            ("b", json!({"ownerReferences": null})),
            ("c", json!({"labels": {ds_label::SLICE: null}})),
        ]
        .map(|(role, metadata)| child("pd", 0, "r", role, json!({"metadata": metadata})));
        let children = DsChildren::owned_by(
            &"pd-uid".into(),
            [&owned.lws, &foreign.lws, &without_slice.lws].into_iter(),
        );
        assert_eq!(children.list, [owned]);
        assert_eq!(children.without_slice, [without_slice.name().clone()]);
    }

    #[test]
    fn revisions_are_sorted_newest_first() {
        let created_at = |revision: &str, role: &str, at: &str| {
            let patch = json!({"metadata": {"creationTimestamp": at}});
            child("pd", 0, revision, role, patch)
        };
        let children = [
            created_at("a", "x", "2026-01-01T00:00:00Z"),
            created_at("b", "x", "2026-01-02T00:00:00Z"),
            created_at("c", "x", "2026-01-02T00:00:00Z"),
            created_at("a", "y", "2026-01-03T00:00:00Z"),
        ];
        let names: Vec<_> = newest_first(&children)
            .into_iter()
            .map(|(name, _)| name)
            .collect();
        assert_eq!(names, ["a", "b", "c"]);
    }
}
