//! Keeps the latest group failures of each LeaderWorkerSet in memory until its next status write.
//! If each group wrote the status itself, write conflicts would slow the recovery of many groups.

use lws_api::failure::RecentFailure;
use lws_model::Lws;
use lws_model::state::recent_failures;

use super::{Cache, Triggers};

impl Cache {
    /// Returns the latest failures that this manager has observed in the groups of `lws`.
    pub fn observed_failures(&self, lws: &Lws) -> &[RecentFailure] {
        self.observed_failures
            .get(&lws.meta.uid)
            .map_or(&[], Vec::as_slice)
    }

    /// Remembers a group failure for `status.recentFailures`, and enqueues the LeaderWorkerSet if
    /// the failure is new.
    pub fn record_failure(&mut self, lws: &Lws, failure: &RecentFailure) -> Triggers {
        let mut triggers = Triggers::default();
        let known = self.observed_failures(lws);
        let merged = recent_failures::merge(known, std::slice::from_ref(failure));
        // Store nothing for a set that was deleted during the reconcile, because the entry would
        // never be removed.
        let exists = self
            .lws(lws.key())
            .is_some_and(|cached| cached.meta.uid == lws.meta.uid);
        if exists && merged != known {
            self.observed_failures.insert(lws.meta.uid.clone(), merged);
            triggers.lws.insert(lws.key().clone());
        }
        triggers
    }
}
