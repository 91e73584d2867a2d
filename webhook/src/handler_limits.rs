//! Limits how many admission handlers run concurrently, fairly across namespaces.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use lws_api::json_size::JsonSize;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum concurrent handlers for small requests, for large requests, and per namespace.
const MAX_SMALL_HANDLERS: usize = 6;
const MAX_LARGE_HANDLERS: usize = 1;
const MAX_HANDLERS_PER_NAMESPACE: usize = 2;
/// The maximum body size of a request that counts as small. Up to this size, estimating the parsed
/// size is fast enough for an async thread.
const MAX_SMALL_BODY_BYTES: usize = 256 << 10;
const MAX_SMALL_PARSED_BYTES: usize = 1 << 20;

/// Permits to run a handler. They also bound the memory of parsed requests.
///
/// Large requests have their own queue, so ordinary requests of other namespaces never wait for
/// them.
#[derive(Debug)]
pub(crate) struct HandlerLimits {
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
    namespaces: PerNamespace<Semaphore>,
}

impl HandlerLimits {
    pub(crate) fn new() -> Self {
        Self {
            small: Arc::new(Semaphore::new(MAX_SMALL_HANDLERS)),
            large: Arc::new(Semaphore::new(MAX_LARGE_HANDLERS)),
            namespaces: PerNamespace::default(),
        }
    }

    /// Waits until a request with this body may be handled.
    pub(crate) async fn acquire(
        &self,
        namespace: &str,
        body: &[u8],
    ) -> Option<[OwnedSemaphorePermit; 2]> {
        let new = || Semaphore::new(MAX_HANDLERS_PER_NAMESPACE);
        let own = self.namespaces.get_or_insert_with(namespace, new);
        // Take the namespace's permit first, so that a busy namespace has only a few requests in
        // the queues that all namespaces share. Other namespaces then never wait behind its whole
        // backlog.
        let permit = own.acquire_owned().await.ok()?;
        let is_small = body.len() <= MAX_SMALL_BODY_BYTES
            && JsonSize::estimate(body).total <= MAX_SMALL_PARSED_BYTES;
        let queue = if is_small { &self.small } else { &self.large };
        Some([permit, queue.clone().acquire_owned().await.ok()?])
    }
}

/// One `T` per namespace, which is dropped when nothing uses it any more.
#[derive(Debug)]
pub struct PerNamespace<T>(Mutex<HashMap<String, Weak<T>>>);

impl<T> Default for PerNamespace<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> PerNamespace<T> {
    /// Returns the value that `namespace` is using, or else a new one.
    pub fn get_or_insert_with(&self, namespace: &str, new: impl FnOnce() -> T) -> Arc<T> {
        let mut values = self.0.lock();
        if let Some(value) = values.get(namespace).and_then(Weak::upgrade) {
            return value;
        }
        values.retain(|_, value| value.strong_count() > 0);
        let value = Arc::new(new());
        values.insert(namespace.to_owned(), Arc::downgrade(&value));
        value
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn backlog_of_one_namespace_does_not_block_another() {
        // A short body that is large once it is parsed.
        let dense = br#"{"a":1},"#.repeat(5_000);
        for (body, expected) in [
            (b"{}".as_slice(), MAX_HANDLERS_PER_NAMESPACE),
            (&dense, MAX_LARGE_HANDLERS),
        ] {
            let handler_limits = HandlerLimits::new();
            let mut backlog: Vec<_> = (0..20)
                .map(|_| Box::pin(handler_limits.acquire("busy", body)))
                .collect();
            let running: Vec<_> = backlog
                .iter_mut()
                .filter_map(|request| request.now_or_never())
                .collect();
            assert_eq!(running.len(), expected);
            assert!(
                handler_limits
                    .acquire("other", b"{}")
                    .now_or_never()
                    .is_some()
            );
        }
    }
}
