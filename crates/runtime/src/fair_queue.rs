//! A queue that shares a concurrency limit between namespaces.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use lws_model::ObjectKey;
use lws_plan::events::correlator::CorrelatedEvent;

/// An item that belongs to a namespace.
pub trait Namespaced {
    /// Returns the namespace whose share of the concurrency limit the item uses.
    fn namespace(&self) -> &str;
}

impl Namespaced for ObjectKey {
    fn namespace(&self) -> &str {
        &self.namespace
    }
}

impl Namespaced for CorrelatedEvent {
    fn namespace(&self) -> &str {
        &self.event.regarding.target.key.namespace
    }
}

/// A queue that is FIFO within a namespace and fair between namespaces.
///
/// The namespace with the fewest running items goes first, and ties alternate, so a backlog delays
/// only its own namespace. The last free slot is reserved for a namespace with no running item.
/// Slow items in one namespace therefore cannot block the others, unless the limit is 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FairQueue<T> {
    concurrency: usize,
    waiting: BTreeMap<Arc<str>, VecDeque<T>>,
    /// The keys of `waiting`, least recently served first.
    rotation: VecDeque<Arc<str>>,
    running: BTreeMap<Arc<str>, usize>,
    len: usize,
}

impl<T: Namespaced> FairQueue<T> {
    /// Creates a queue that lets up to `concurrency` items run concurrently, and at least one.
    pub fn new(concurrency: usize) -> Self {
        Self {
            concurrency: concurrency.max(1),
            waiting: BTreeMap::new(),
            rotation: VecDeque::new(),
            running: BTreeMap::new(),
            len: 0,
        }
    }

    /// Appends an item to the backlog of its namespace.
    pub fn push(&mut self, item: T) {
        self.len += 1;
        if let Some(items) = self.waiting.get_mut(item.namespace()) {
            items.push_back(item);
        } else {
            let namespace: Arc<str> = item.namespace().into();
            self.rotation.push_back(namespace.clone());
            self.waiting.insert(namespace, [item].into());
        }
    }

    /// Returns the next item that may run. It counts as running until [`Self::done`].
    pub fn pop(&mut self) -> Option<T> {
        let namespace = self.rotation.remove(self.next_position()?)?;
        let items = self.waiting.get_mut(&namespace)?;
        let item = items.pop_front()?;
        if items.is_empty() {
            self.waiting.remove(&namespace);
        } else {
            self.rotation.push_back(namespace.clone());
        }
        self.len -= 1;
        *self.running.entry(namespace).or_default() += 1;
        Some(item)
    }

    /// Marks an item that [`Self::pop`] returned as finished.
    pub fn done(&mut self, item: &T) {
        match self.running.get_mut(item.namespace()) {
            Some(count) if *count > 1 => *count -= 1,
            _ => {
                self.running.remove(item.namespace());
            }
        }
    }

    /// Removes the newest item of the namespace with the longest backlog.
    pub fn shed(&mut self) -> Option<T> {
        let items = self.waiting.values_mut().max_by_key(|items| items.len())?;
        let item = items.pop_back()?;
        if items.is_empty() {
            self.waiting.remove(item.namespace());
            self.rotation.retain(|other| **other != *item.namespace());
        }
        self.len -= 1;
        Some(item)
    }

    /// Returns whether [`Self::pop`] would return an item.
    pub fn can_pop(&self) -> bool {
        self.next_position().is_some()
    }

    /// Returns the number of waiting items.
    pub fn depth(&self) -> usize {
        self.len
    }

    /// Returns the maximum number of running items.
    pub fn concurrency(&self) -> usize {
        self.concurrency
    }

    fn next_position(&self) -> Option<usize> {
        let free = self.concurrency.saturating_sub(self.running.values().sum());
        // Find the namespace with the fewest running items. Only `running.len()` namespaces have
        // any, so it is among the first `running.len() + 1`.
        let candidates = self.rotation.iter().take(self.running.len() + 1);
        let (position, running) = candidates
            .map(|namespace| self.running.get(namespace).copied().unwrap_or_default())
            .enumerate()
            .min_by_key(|(_, running)| *running)?;
        match free {
            0 => None,
            // Reserve the last free slot for a namespace that has no running item.
            1 if running > 0 => None,
            _ => Some(position),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Namespaced for &str {
        fn namespace(&self) -> &str {
            self.split_once('/').map_or("", |(namespace, _)| namespace)
        }
    }

    /// Creates a queue from items of the form `namespace/name`.
    fn queue(concurrency: usize, items: &[&'static str]) -> FairQueue<&'static str> {
        let mut queue = FairQueue::new(concurrency);
        for &item in items {
            queue.push(item);
        }
        queue
    }

    #[test]
    fn namespaces_alternate() {
        let mut queue = queue(1, &["a/1", "a/2", "a/3", "b/1", "b/2", "c/1"]);
        for expected in ["a/1", "b/1", "c/1", "a/2", "b/2", "a/3"] {
            assert_eq!((queue.pop(), queue.pop()), (Some(expected), None));
            queue.done(&expected);
        }
        assert_eq!(queue, FairQueue::new(1));
    }

    #[test]
    fn last_concurrent_reconcile_is_reserved_for_another_namespace() {
        let mut queue = queue(4, &["a/1", "a/2", "a/3", "a/4", "a/5"]);
        assert_eq!(std::iter::from_fn(|| queue.pop()).count(), 3);
        queue.push("b/1");
        queue.push("c/1");
        assert_eq!((queue.pop(), queue.pop()), (Some("b/1"), None));
        queue.done(&"b/1");
        assert_eq!(queue.pop(), Some("c/1"));
    }

    #[test]
    fn namespace_with_the_fewest_running_reconciles_goes_first() {
        let mut queue = queue(9, &["a/1", "a/2", "a/3"]);
        assert_eq!((queue.pop(), queue.pop()), (Some("a/1"), Some("a/2")));
        queue.push("b/1");
        queue.push("b/2");
        assert_eq!((queue.pop(), queue.pop()), (Some("b/1"), Some("b/2")));
    }

    #[test]
    fn drops_the_newest_item_of_the_namespace_with_the_most_queued_items() {
        let mut queue = queue(1, &["a/1", "a/2", "a/3", "b/1"]);
        assert_eq!((queue.shed(), queue.shed()), (Some("a/3"), Some("a/2")));
        while queue.shed().is_some() {}
        assert_eq!(queue, FairQueue::new(1));
    }
}
