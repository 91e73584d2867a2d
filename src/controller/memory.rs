//! Limits the memory of the reconciles that run in one namespace.
//!
//! A reconcile holds several decoded copies of its templates until its last request is answered.
//! Without a limit, one large set would multiply that memory by the number of concurrent
//! reconciles.

use std::sync::Arc;

use lws_webhook::PerNamespace;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A reconcile whose templates are at most this large needs no reservation. Typical templates are
/// smaller.
pub(super) const UNRESERVED_BYTES: usize = 128 << 10;
/// The total bytes that the reconciles of one namespace may reserve. A reconcile that needs more
/// reserves this much, so that it can still run.
const NAMESPACE_BYTES: usize = 4 << 20;

/// Tracks, per namespace, the estimated memory of the decoded templates that running reconciles
/// hold.
#[derive(Debug, Default)]
pub struct MemoryReservations(PerNamespace<Semaphore>);

impl MemoryReservations {
    /// Waits until `bytes` are free in `namespace`, and holds them until the result is dropped.
    pub(super) async fn reserve(
        &self,
        namespace: &Arc<str>,
        bytes: usize,
    ) -> Option<OwnedSemaphorePermit> {
        let permits = bytes.min(NAMESPACE_BYTES).try_into().ok()?;
        let semaphore = self
            .0
            .get_or_insert_with(namespace, || Semaphore::new(NAMESPACE_BYTES));
        // Fails only for a closed semaphore, and none is ever closed.
        semaphore.acquire_many_owned(permits).await.ok()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn large_reconcile_delays_only_its_own_namespace() {
        let memory = MemoryReservations::default();
        let reserve =
            |namespace: &str, bytes| memory.reserve(&namespace.into(), bytes).now_or_never();
        let halves = ["a", "a"].map(|namespace| reserve(namespace, NAMESPACE_BYTES / 2));
        assert!(halves.iter().all(Option::is_some));
        drop(halves);

        let large = reserve("a", 3 * NAMESPACE_BYTES).unwrap();
        assert!(reserve("a", 1).is_none());
        assert!(reserve("b", NAMESPACE_BYTES).is_some());
        drop(large);
        assert!(reserve("a", 1).is_some());
    }
}
