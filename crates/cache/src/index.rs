//! Secondary indexes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use lws_model::ObjectKey;

/// An operation on an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edit {
    Add,
    Remove,
}

/// A sorted set of keys with reference counts, because several pods can add the key of the same
/// group.
///
/// It uses a deque to save memory. The cache has several of these sets per group, most with only a
/// few keys, and a `BTreeSet` would allocate space for 11 in each. A relist adds and removes keys
/// in name order, which a deque does without shifting.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct KeySet(VecDeque<(ObjectKey, usize)>);

impl KeySet {
    pub(super) fn edit(&mut self, edit: Edit, key: &ObjectKey) {
        let position = self.0.partition_point(|(other, _)| other < key);
        let entry = self.0.get_mut(position).filter(|(other, _)| other == key);
        match (edit, entry) {
            (Edit::Add, Some((_, count))) => *count += 1,
            (Edit::Add, None) => {
                // Allocate for 2 keys instead of the default 4, to save memory.
                if self.0.is_empty() {
                    self.0.reserve_exact(2);
                }
                self.0.insert(position, (key.clone(), 1));
            }
            (Edit::Remove, Some((_, 1))) => drop(self.0.remove(position)),
            (Edit::Remove, Some((_, count))) => *count -= 1,
            (Edit::Remove, None) => {}
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &ObjectKey> {
        self.0.iter().map(|(key, _)| key)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A map from an indexed value to object keys.
///
/// Empty entries are removed, so caches with the same objects are equal whatever their history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Index<V: Ord>(BTreeMap<V, KeySet>);

impl<V: Ord> Default for Index<V> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<V: Ord + Clone> Index<V> {
    /// Adds or removes one reference to `key` under `value`.
    pub(super) fn edit(&mut self, edit: Edit, value: &V, key: &ObjectKey) {
        let keys = self.0.entry(value.clone()).or_default();
        keys.edit(edit, key);
        if keys.is_empty() {
            self.0.remove(value);
        }
    }

    /// Iterates over the keys under `value`, ordered by name.
    pub(super) fn get<'a>(&'a self, value: &V) -> impl Iterator<Item = &'a ObjectKey> + use<'a, V> {
        self.0.get(value).into_iter().flat_map(KeySet::iter)
    }

    /// Iterates over the values that have a key.
    pub(super) fn values(&self) -> impl Iterator<Item = &V> {
        self.0.keys()
    }

    /// Iterates over those of `objects` that are indexed under `value`, ordered by name.
    pub(super) fn lookup<'a, T>(
        &'a self,
        value: &V,
        objects: &'a BTreeMap<ObjectKey, Arc<T>>,
    ) -> impl Iterator<Item = &'a Arc<T>> + use<'a, V, T> {
        self.get(value).filter_map(move |key| objects.get(key))
    }

    /// Iterates over the keys under all values from `first` on, while `in_range` accepts them.
    pub(super) fn range<'a>(
        &'a self,
        first: V,
        in_range: impl Fn(&V) -> bool + 'a,
    ) -> impl Iterator<Item = &'a ObjectKey> + 'a {
        self.0
            .range(first..)
            .take_while(move |(value, _)| in_range(value))
            .flat_map(|(_, keys)| keys.iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_removed_with_its_last_reference() {
        let (mut index, key) = (Index::default(), ObjectKey::new("ns", "x-0"));
        index.edit(Edit::Add, &"x", &key);
        index.edit(Edit::Add, &"x", &key);
        index.edit(Edit::Remove, &"x", &key);
        assert_eq!(index.get(&"x").collect::<Vec<_>>(), [&key]);
        index.edit(Edit::Remove, &"x", &key);
        assert_eq!(index, Index::default());
        index.edit(Edit::Remove, &"x", &key);
        assert_eq!(index, Index::default());
    }
}
