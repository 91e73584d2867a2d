//! Maps and lists of strings that take about as much memory as their JSON.
//!
//! With one allocation per string, short strings would need up to twelve times as much.

use std::collections::BTreeMap;
use std::fmt;

use crate::meta::cached_keys::{INTERNED, is_cached_key};

/// Labels, annotations or a selector, with frequent keys interned.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct CompactMap {
    /// The positions of the keys and values in `text`, ordered by key.
    entries: Box<[EntrySpan]>,
    /// All keys and values, concatenated. Interned keys are left out.
    text: Box<str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct EntrySpan {
    key: Key,
    value_start: u32,
    value_end: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Key {
    /// The key is the shared string at this index of [`INTERNED`].
    Interned(u16),
    /// The key is stored in `text`, just before its value, and has this length. Kubernetes allows
    /// at most 317 bytes.
    Inline(u16),
}

impl EntrySpan {
    /// Appends a key and its value to `text`, and returns their position. Returns `None` if a
    /// length overflows, which no stored object can cause.
    fn append(key: &str, value: &str, text: &mut String) -> Option<Self> {
        let key = match INTERNED.iter().position(|known| *known == key) {
            Some(position) => Key::Interned(position.try_into().ok()?),
            None => {
                let length = key.len().try_into().ok()?;
                text.push_str(key);
                Key::Inline(length)
            }
        };
        let value_start = text.len().try_into().ok()?;
        text.push_str(value);
        Some(Self {
            key,
            value_start,
            value_end: text.len().try_into().ok()?,
        })
    }
}

impl CompactMap {
    /// Copies all entries.
    pub fn all(map: Option<&BTreeMap<String, String>>) -> Self {
        Self::from_filtered(map, |_| true)
    }

    /// Copies the keys that the controllers read: those with a LeaderWorkerSet or DisaggregatedSet
    /// prefix, and a few that Kubernetes and Volcano define.
    pub fn filtered(map: Option<&BTreeMap<String, String>>) -> Self {
        Self::from_filtered(map, is_cached_key)
    }

    pub(crate) fn from_filtered(
        map: Option<&BTreeMap<String, String>>,
        keep_key: impl Fn(&str) -> bool,
    ) -> Self {
        let (mut entries, mut text) = (Vec::new(), String::new());
        for (key, value) in map.into_iter().flatten() {
            if keep_key(key) {
                entries.extend(EntrySpan::append(key, value, &mut text));
            }
        }
        // Copy the buffers instead of shrinking them, because an allocator may not release the
        // unused memory.
        Self {
            entries: entries.as_slice().into(),
            text: text.as_str().into(),
        }
    }

    /// Returns the value of `key`.
    pub fn get(&self, key: &str) -> Option<&str> {
        let found = self.entries.binary_search_by(|at| self.key(at).cmp(key));
        Some(self.value(self.entries.get(found.ok()?)?))
    }

    /// Returns the value of `key`, or an empty string.
    pub fn get_or_empty(&self, key: &str) -> &str {
        self.get(key).unwrap_or_default()
    }

    /// Iterates over the entries, ordered by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.entries
            .iter()
            .map(|entry| (self.key(entry), self.value(entry)))
    }

    /// Returns the [estimated](lws_api::json_size::JsonSize) memory as a JSON tree, in bytes.
    pub fn unpacked_bytes(&self) -> usize {
        let field = |(key, value)| lws_api::json_size::JsonSize::of_string_field(key, value);
        self.iter().map(field).sum()
    }

    fn key(&self, entry: &EntrySpan) -> &str {
        match entry.key {
            Key::Interned(position) => INTERNED.get(usize::from(position)).unwrap_or(&""),
            Key::Inline(length) => {
                self.slice(entry.value_start - u32::from(length), entry.value_start)
            }
        }
    }

    fn value(&self, entry: &EntrySpan) -> &str {
        self.slice(entry.value_start, entry.value_end)
    }

    fn slice(&self, start: u32, end: u32) -> &str {
        let offset = |offset| usize::try_from(offset).unwrap_or_default();
        self.text
            .get(offset(start)..offset(end))
            .unwrap_or_default()
    }
}

impl fmt::Debug for CompactMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// A list of names, such as finalizers, in one allocation. Each name ends with a newline, which no
/// valid name contains.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct CompactList(Box<str>);

impl CompactList {
    /// Iterates over the names in their original order.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.split_terminator('\n')
    }

    /// Returns whether there is no name.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<S: AsRef<str>> FromIterator<S> for CompactList {
    fn from_iter<I: IntoIterator<Item = S>>(names: I) -> Self {
        let mut text = String::new();
        for name in names {
            text.push_str(name.as_ref());
            text.push('\n');
        }
        Self(text.as_str().into())
    }
}
