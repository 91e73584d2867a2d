//! Splits watch events and relists into additions, updates and deletions of single objects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::names::label;
use lws_model::{
    ComputeDomain, Deployment, Ds, Lws, Meta, Node, ObjectKey, Pdb, Pod, PodGroup, PriorityClass,
    ReplicaSet, Revision, RoleScaler, Service, StatefulSet, VolcanoGroup, VolumeClaim, Workload,
};

use super::Cache;
use super::index::Edit;

/// A watch event or a LIST response for one kind.
#[derive(Clone, Debug, PartialEq)]
pub enum Change<T> {
    /// The object was added or modified.
    Applied(T),
    /// The last state of an object that was deleted or no longer matches the watch's selector.
    Deleted(T),
    /// A complete list. Cached objects that are not in it were deleted.
    Relisted(Vec<Arc<T>>),
}

impl<T> Change<T> {
    /// Creates a `Relisted` change from new objects, without reusing any cached copies.
    pub fn relisted(objects: Vec<T>) -> Self {
        Self::Relisted(objects.into_iter().map(Arc::new).collect())
    }

    /// Returns the reported objects.
    pub(super) fn objects(&self) -> Vec<&T> {
        match self {
            Self::Applied(object) | Self::Deleted(object) => vec![object],
            Self::Relisted(objects) => objects.iter().map(Arc::as_ref).collect(),
        }
    }
}

/// An object of a kind that the cache holds.
pub trait Object: PartialEq + Sized {
    /// Returns the metadata, whose key and UID identify the object in the cache.
    fn meta(&self) -> &Meta;

    /// Returns the cached version of this object, so that a relist can reuse it. The default
    /// returns `None`, and only the kinds that use the most memory override it.
    fn cached<'a>(&self, _cache: &'a Cache) -> Option<&'a Arc<Self>> {
        None
    }

    /// Returns the cached copy of this object if it is equal, and otherwise a new `Arc`. This keeps
    /// a buffered relist from doubling the memory use.
    fn share(self, cache: &Cache) -> Arc<Self> {
        match self.cached(cache) {
            Some(cached) if **cached == self => cached.clone(),
            Some(_) | None => Arc::new(self),
        }
    }
}

/// Implements [`Object`] for a kind. The optional `in field` names the map of the cache that
/// [`Object::cached`] looks in.
macro_rules! impl_object {
    ($kind:ident $(in $($field:ident).+)?) => {
        impl Object for $kind {
            fn meta(&self) -> &Meta {
                &self.meta
            }

            $(fn cached<'a>(&self, cache: &'a Cache) -> Option<&'a Arc<Self>> {
                cache.$($field).+.get(&self.meta.key)
            })?
        }
    };
}

impl_object!(Lws in leader_worker_sets);
impl_object!(StatefulSet in stateful_sets);
impl_object!(Service in services);
impl_object!(Revision in revisions);
impl_object!(VolumeClaim in claims);
impl_object!(Pod in pods.objects);
impl_object!(Deployment in deployments);
impl_object!(Ds in disaggregated_sets);
impl_object!(Pdb in disruptions.pdbs);
impl_object!(ReplicaSet);
impl_object!(Node);
impl_object!(RoleScaler);
impl_object!(Workload);
impl_object!(PodGroup);
impl_object!(VolcanoGroup);
impl_object!(PriorityClass);
impl_object!(ComputeDomain);

impl Object for Meta {
    fn meta(&self) -> &Meta {
        self
    }
}

/// The cached objects of one kind, by namespace and name.
pub(super) type Objects<T> = BTreeMap<ObjectKey, Arc<T>>;

/// Iterates over the objects of one namespace.
pub(super) fn in_namespace<'a, T>(
    objects: &'a Objects<T>,
    namespace: &'a str,
) -> impl Iterator<Item = &'a Arc<T>> {
    objects
        .range(ObjectKey::new(namespace, "")..)
        .take_while(move |(key, _)| *key.namespace == *namespace)
        .map(|(_, object)| object)
}

/// One object before and after a change. If both versions exist, they have the same UID.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Delta<T> {
    /// `None` for an addition.
    pub(super) old: Option<Arc<T>>,
    /// `None` for a deletion.
    pub(super) new: Option<Arc<T>>,
}

impl<T> Delta<T> {
    fn deleted(old: &Arc<T>) -> Self {
        Self {
            old: Some(old.clone()),
            new: None,
        }
    }

    /// Returns the last state of the object if this is its deletion.
    pub(super) fn deletion(&self) -> Option<&T> {
        match self.new {
            Some(_) => None,
            None => self.old.as_deref(),
        }
    }

    /// Iterates over the index updates: removing the old version, then adding the new one.
    pub(super) fn edits(&self) -> impl Iterator<Item = (&T, Edit)> {
        let old = self.old.iter().map(|old| (&**old, Edit::Remove));
        old.chain(self.new.iter().map(|new| (&**new, Edit::Add)))
    }

    /// Iterates over the existing versions, the old one first.
    pub(super) fn versions(&self) -> impl Iterator<Item = &Arc<T>> {
        self.old.iter().chain(&self.new)
    }

    /// Returns whether the object is added or deleted, or `view` differs between its versions.
    pub(super) fn changes<'a, V: PartialEq>(&'a self, view: impl Fn(&'a T) -> V) -> bool {
        self.old.as_deref().map(&view) != self.new.as_deref().map(&view)
    }
}

/// Compares `change` with the cached objects, and returns one [`Delta`] per changed object. An
/// object with a new UID under the same name becomes a deletion and an addition.
pub(super) fn deltas<T: Object>(cached: &Objects<T>, change: Change<T>) -> Vec<Delta<T>> {
    match change {
        Change::Applied(object) => applied(cached, Arc::new(object)),
        Change::Deleted(object) => deleted(cached, object),
        Change::Relisted(objects) => relisted(cached, objects),
    }
}

fn applied<T: Object>(cached: &Objects<T>, object: Arc<T>) -> Vec<Delta<T>> {
    let delta = |old, new| Delta { old, new };
    match cached.get(&object.meta().key) {
        Some(old) if *old == object => Vec::new(),
        Some(old) if old.meta().uid != object.meta().uid => {
            vec![Delta::deleted(old), delta(None, Some(object))]
        }
        old => vec![delta(old.cloned(), Some(object))],
    }
}

/// Returns the deltas for a deleted object: an update to its final state, which may show why a pod
/// failed, and then the deletion.
///
/// If the object left the watch because it lost its LeaderWorkerSet label, its cached state is used
/// instead, because only that still identifies its group.
fn deleted<T: Object>(cached: &Objects<T>, object: T) -> Vec<Delta<T>> {
    let old = cached.get(&object.meta().key);
    if let Some(old) = old
        && object.meta().labels.get(label::NAME).is_none()
    {
        return vec![Delta::deleted(old)];
    }
    let mut deltas = applied(cached, Arc::new(object));
    let last = deltas.last().and_then(|last| last.new.as_ref()).or(old);
    let deletion = last.map(Delta::deleted);
    deltas.extend(deletion);
    deltas
}

fn relisted<T: Object>(cached: &Objects<T>, objects: Vec<Arc<T>>) -> Vec<Delta<T>> {
    let listed: BTreeSet<&ObjectKey> = objects.iter().map(|object| &object.meta().key).collect();
    let mut deltas: Vec<_> = cached
        .iter()
        .filter(|(key, _)| !listed.contains(key))
        .map(|(_, old)| Delta::deleted(old))
        .collect();
    deltas.extend(
        objects
            .into_iter()
            .flat_map(|object| applied(cached, object)),
    );
    // Put deletions first. Otherwise the deletion of an old worker could count as a failure of a
    // new leader with the same name, and recreate its healthy group.
    deltas.sort_by_key(|delta| delta.new.is_some());
    deltas
}
