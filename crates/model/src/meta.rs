//! The metadata of cached objects.

pub(super) mod cached_keys;
pub(super) mod creator;
pub(super) mod kind;
pub(super) mod target;

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::core::PartialObjectMeta;
use lws_api::names::{annotation, ds_label, label};

use self::cached_keys::{INTERNED, is_cached_key};
use super::{CompactList, CompactMap, Creator, Kind};

/// The finalizer that keeps an object until the garbage collector has deleted its dependents.
pub const FOREGROUND_FINALIZER: &str = "foregroundDeletion";

/// The `metadata.uid` of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Uid(Arc<str>);

impl Uid {
    /// Returns the UID as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&str> for Uid {
    fn from(uid: &str) -> Self {
        Self(uid.into())
    }
}

impl fmt::Display for Uid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The namespace and name of an object. Work queues use it as their key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ObjectKey {
    /// Namespace; empty for cluster-scoped objects.
    pub namespace: Arc<str>,
    /// The name, which a later object can reuse.
    pub name: Arc<str>,
}

impl ObjectKey {
    /// Creates a key. `namespace` is empty for a cluster-scoped object.
    pub fn new(namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.into(),
            name: name.into(),
        }
    }

    /// Returns the key of another object in the same namespace.
    pub fn sibling(&self, name: &str) -> Self {
        Self {
            namespace: self.namespace.clone(),
            name: name.into(),
        }
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// The owner reference with `controller: true`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerRef {
    /// The `apiVersion` of the owner.
    pub api_version: Cow<'static, str>,
    /// The kind of the owner.
    pub kind: Cow<'static, str>,
    /// The name of the owner.
    pub name: Arc<str>,
    /// The UID of the owner. It tells the owner from an earlier object of the same name.
    pub uid: Uid,
}

impl ControllerRef {
    /// Returns the API group, which is empty for the core group.
    pub fn api_group(&self) -> &str {
        let parts = self.api_version.split_once('/');
        parts.map_or("", |(group, _)| group)
    }

    fn find(references: Option<&Vec<OwnerReference>>) -> Option<Self> {
        let owner = references?.iter().find(|r| r.controller == Some(true))?;
        Some(Self {
            api_version: intern(&owner.api_version),
            kind: intern(&owner.kind),
            name: owner.name.as_str().into(),
            uid: owner.uid.as_str().into(),
        })
    }
}

/// The metadata fields that the cache keeps.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Meta {
    /// The namespace and name, under which the object is cached.
    pub key: ObjectKey,
    /// The UID, which distinguishes the object from earlier objects of the same name.
    pub uid: Uid,
    /// The observed resourceVersion. It is used in preconditions, and to tell whether the cache has
    /// seen a write.
    pub resource_version: Arc<str>,
    /// `metadata.generation`, or 0 if the object has none.
    pub generation: i64,
    /// Creation time, from the API server's clock.
    pub creation_timestamp: Option<Timestamp>,
    /// Set once the object is being deleted. For a pod, it is the end of the grace period.
    pub deletion_timestamp: Option<Timestamp>,
    /// The cached labels. [`Meta::filtered`] keeps only those that the controllers read, and
    /// [`Meta::all`] keeps all.
    pub labels: CompactMap,
    /// The cached annotations, which are filtered like the labels.
    pub annotations: CompactMap,
    /// All finalizers, because a merge patch replaces the whole list.
    pub finalizers: CompactList,
    /// The owner reference with `controller: true`, or `None` for an orphan.
    pub controller_ref: Option<ControllerRef>,
    /// Whether there is any owner reference, controller or not.
    pub has_owners: bool,
    /// The program that created the object.
    pub creator: Creator,
}

impl Meta {
    /// Converts metadata, keeping only the labels and annotations that the controllers read.
    pub fn filtered(meta: &ObjectMeta) -> Self {
        Self::with_keys(meta, is_cached_key)
    }

    /// Like [`Self::filtered`], but also keeps the Volcano annotations of a DisaggregatedSet, which
    /// apply to its roles. The cache drops these annotations from other kinds, because Volcano also
    /// adds them to pods.
    pub(super) fn filtered_for_ds(meta: &ObjectMeta) -> Self {
        Self::with_keys(meta, |key| {
            is_cached_key(key)
                || key == annotation::VOLCANO_QUEUE_NAME
                || key.starts_with(annotation::VOLCANO_PREFIX)
        })
    }

    /// Converts metadata, keeping all labels and annotations.
    pub fn all(meta: &ObjectMeta) -> Self {
        Self::with_keys(meta, |_| true)
    }

    fn with_keys(meta: &ObjectMeta, keep_key: fn(&str) -> bool) -> Self {
        Self {
            key: ObjectKey::new(
                meta.namespace.as_deref().unwrap_or_default(),
                meta.name.as_deref().unwrap_or_default(),
            ),
            uid: meta.uid.as_deref().unwrap_or_default().into(),
            resource_version: meta.resource_version.as_deref().unwrap_or_default().into(),
            generation: meta.generation.unwrap_or_default(),
            creation_timestamp: meta.creation_timestamp.as_ref().map(|time| time.0),
            deletion_timestamp: meta.deletion_timestamp.as_ref().map(|time| time.0),
            labels: CompactMap::from_filtered(meta.labels.as_ref(), keep_key),
            annotations: CompactMap::from_filtered(meta.annotations.as_ref(), keep_key),
            finalizers: meta.finalizers.iter().flatten().collect(),
            controller_ref: ControllerRef::find(meta.owner_references.as_ref()),
            has_owners: meta.owner_references.iter().flatten().next().is_some(),
            creator: Creator::of(meta),
        }
    }

    /// Returns a label, or an empty string.
    pub fn label(&self, key: &str) -> &str {
        self.labels.get_or_empty(key)
    }

    /// Returns an annotation, or an empty string.
    pub fn annotation(&self, key: &str) -> &str {
        self.annotations.get_or_empty(key)
    }

    /// Returns whether the object has a deletion timestamp.
    pub fn is_terminating(&self) -> bool {
        self.deletion_timestamp.is_some()
    }

    /// Returns whether the object is being deleted with `--cascade=orphan`, so that its dependents
    /// must be kept.
    ///
    /// A false result does not prove that a dependent may be deleted. The `orphan` finalizer may
    /// already be gone while the cached dependent still shows its removed owner reference. So
    /// delete dependents with a resourceVersion precondition.
    pub fn orphans_dependents(&self) -> bool {
        self.has_finalizer("orphan")
    }

    /// Returns whether the object is terminating, but is held only by finalizers of other programs.
    /// The garbage collector deletes none of its dependents until those finalizers are removed.
    pub fn stalls_collection(&self) -> bool {
        self.is_terminating()
            && !self.finalizers.is_empty()
            && !self.has_finalizer(FOREGROUND_FINALIZER)
            && !self.orphans_dependents()
    }

    /// Returns whether the object has no owner and is not being deleted.
    pub fn is_adoptable(&self) -> bool {
        !self.has_owners && !self.is_terminating()
    }

    /// Returns whether the controller reference has this UID.
    pub fn is_controlled_by(&self, uid: &Uid) -> bool {
        self.controller_ref
            .as_ref()
            .is_some_and(|owner| owner.uid == *uid)
    }

    /// Returns the controller reference if it has this kind, in any API group.
    pub fn controller_of_kind(&self, kind: Kind) -> Option<&ControllerRef> {
        self.controller_ref
            .as_ref()
            .filter(|owner| owner.kind == kind.name())
    }

    /// Returns the key of the LeaderWorkerSet that the label `leaderworkerset.sigs.k8s.io/name`
    /// names. Anyone can set that label, so it does not prove ownership.
    pub fn lws_key(&self) -> Option<ObjectKey> {
        self.key_in_label(label::NAME)
    }

    /// Returns the key of the DisaggregatedSet that the label `disaggregatedset.x-k8s.io/name`
    /// names.
    pub fn ds_key(&self) -> Option<ObjectKey> {
        self.key_in_label(ds_label::NAME)
    }

    fn key_in_label(&self, label: &str) -> Option<ObjectKey> {
        let name = self.labels.get(label).filter(|name| !name.is_empty())?;
        Some(self.key.sibling(name))
    }

    /// Parses the `group-index` label, which is a number with `groupIdentity: Ordinal`.
    pub fn group_index(&self) -> Option<u32> {
        self.label(label::GROUP_INDEX).parse().ok()
    }

    /// Returns whether the object has this finalizer.
    pub fn has_finalizer(&self, finalizer: &str) -> bool {
        self.finalizers.iter().any(|f| f == finalizer)
    }
}

impl From<PartialObjectMeta<Namespace>> for Meta {
    fn from(namespace: PartialObjectMeta<Namespace>) -> Self {
        Self::filtered(&namespace.metadata)
    }
}

fn intern(text: &str) -> Cow<'static, str> {
    INTERNED.iter().find(|known| **known == text).map_or_else(
        || Cow::Owned(text.to_owned()),
        |known| Cow::Borrowed(*known),
    )
}

/// Prefixes of the labels and annotations by which deployment tools track their objects.
const TOOL_KEYS: &[&str] = &[
    "app.kubernetes.io/managed-by",
    "applyset.kubernetes.io/",
    "argocd.argoproj.io/",
    "config.k8s.io/owning-inventory",
    "configmanagement.gke.io/",
    "configsync.gke.io/",
    "fluxcd.io/",
    "helm.sh/hook",
    "helm.sh/resource-policy",
    "helm.toolkit.fluxcd.io/",
    "kapp.k14s.io/",
    "kustomize.toolkit.fluxcd.io/",
    "meta.helm.sh/",
    "objectset.rio.cattle.io/",
    "tanka.dev/",
    lws_api::names::annotation::LAST_APPLIED,
];

/// Returns whether `key` is a *tool key*: a label or annotation by which a deployment tool, such as
/// Argo CD, tracks its objects.
///
/// The objects that lws creates must not inherit these keys. The tool would prune the objects,
/// because they are not in its manifests.
pub fn is_tool_key(key: &str) -> bool {
    TOOL_KEYS.iter().any(|prefix| key.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs
            .iter()
            .map(|(k, v)| (k.to_string(), v.to_string()))
            .collect()
    }

    #[test]
    fn filter_drops_unrelated_labels() {
        let labels = map(&[
            ("app", "x"),
            (label::NAME, "demo"),
            (label::GROUP_INDEX, "3"),
        ]);
        let pairs = CompactMap::filtered(Some(&labels));
        assert_eq!(
            pairs.iter().collect::<Vec<_>>(),
            [(label::GROUP_INDEX, "3"), (label::NAME, "demo")]
        );
        assert_eq!(pairs.get("app"), None);
        assert_eq!(CompactMap::all(Some(&labels)).get_or_empty("app"), "x");
    }

    #[test]
    fn group_index_must_be_a_non_negative_integer() {
        for (text, index) in [
            ("0", Some(0)),
            ("17", Some(17)),
            ("-1", None),
            ("a", None),
            ("", None),
            ("4294967296", None),
        ] {
            let meta = ObjectMeta {
                labels: Some(map(&[(label::GROUP_INDEX, text)])),
                ..ObjectMeta::default()
            };
            assert_eq!(Meta::filtered(&meta).group_index(), index, "{text}");
        }
    }

    #[test]
    fn only_the_controller_reference_counts_as_owner() {
        let reference = |uid: &str, controller| OwnerReference {
            uid: uid.into(),
            controller,
            ..OwnerReference::default()
        };
        let meta = ObjectMeta {
            owner_references: Some(vec![
                reference("a", None),
                reference("b", Some(false)),
                reference("c", Some(true)),
            ]),
            ..ObjectMeta::default()
        };
        assert!(Meta::filtered(&meta).is_controlled_by(&"c".into()));
        assert!(!Meta::filtered(&meta).is_controlled_by(&"a".into()));
    }
}
