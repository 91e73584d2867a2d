//! Finds out why children of a LeaderWorkerSet are missing.
//!
//! A StatefulSet reports a rejected pod only in an event. Events are expensive to watch, so they
//! are listed on demand, with backoff, and only while a child stays missing.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use k8s_openapi::api::core::v1::Event;
use kube::api::ListParams;
use kube::{Api, Client};
use lws_core::conditions::{REPLICA_FAILURE, find_true};
use lws_core::intent::Kind;
use lws_core::leaderworkerset::CreateFailure;
use lws_core::model::decode::Lenient;
use lws_core::model::{Lws, ObjectKey, Uid};
use tokio::time::{Instant, timeout};

/// How long a child may be missing before events are listed. Also the requeue interval while one
/// is missing, because the creation of a worker pod does not trigger a reconcile.
pub(super) const GRACE: Duration = Duration::from_secs(5);
const MAX_BACKOFF: Duration = Duration::from_secs(300);
const TIMEOUT: Duration = Duration::from_secs(2);
const MAX_EVENTS: u32 = 500;

/// The `FailedCreate` events of the sets that currently lack children.
pub struct CreateFailures {
    client: Client,
    lookups: Mutex<BTreeMap<ObjectKey, Lookup>>,
}

struct Lookup {
    due: Instant,
    backoff: Duration,
    /// The latest message by the UID of the owner that lacks a child.
    messages: BTreeMap<Uid, String>,
}

impl CreateFailures {
    /// Creates an empty record that lists events with `client`.
    pub fn new(client: Client) -> Self {
        let lookups = Mutex::default();
        Self { client, lookups }
    }

    /// Returns a known failure of one of the `incomplete` owners.
    pub(super) async fn find(
        &self,
        lws: &Lws,
        incomplete: &BTreeMap<Uid, Kind>,
    ) -> Option<CreateFailure> {
        let previous = self.lookups().remove(lws.key());
        if incomplete.is_empty() {
            return None;
        }
        let now = Instant::now();
        // After a restart, look at once so that a reported failure does not disappear.
        let is_reported = find_true(&lws.status.conditions, REPLICA_FAILURE).is_some();
        let mut lookup = previous.unwrap_or_else(|| Lookup {
            due: if is_reported { now } else { now + GRACE },
            backoff: GRACE,
            messages: BTreeMap::new(),
        });
        if lookup.due <= now {
            lookup.due = now + lookup.backoff;
            lookup.backoff = MAX_BACKOFF.min(lookup.backoff * 2);
            match timeout(TIMEOUT, self.list(&lws.key().namespace)).await {
                Ok(Ok(messages)) => lookup.messages.extend(messages),
                Ok(Err(error)) => tracing::warn!(%error, "failed to list events"),
                Err(_) => tracing::warn!("listing events timed out after {TIMEOUT:?}"),
            }
        }
        lookup
            .messages
            .retain(|uid, _| incomplete.contains_key(uid));
        let failure = lookup.messages.iter().find_map(|(uid, message)| {
            let (kind, message) = (*incomplete.get(uid)?, message.clone());
            Some(CreateFailure { kind, message })
        });
        self.lookups().insert(lws.key().clone(), lookup);
        failure
    }

    /// Forgets a deleted set.
    pub(super) fn forget(&self, key: &ObjectKey) {
        self.lookups().remove(key);
    }

    async fn list(&self, namespace: &str) -> kube::Result<BTreeMap<Uid, String>> {
        let api: Api<Lenient<Event>> = Api::namespaced(self.client.clone(), namespace);
        let params = ListParams::default()
            .fields("reason=FailedCreate")
            .limit(MAX_EVENTS);
        let mut events: Vec<_> = api
            .list(&params)
            .await?
            .into_iter()
            .map(|event| event.object)
            .collect();
        events.sort_by_key(|event| {
            let created = event.metadata.creation_timestamp.as_ref();
            event.last_timestamp.as_ref().or(created).map(|time| time.0)
        });
        // The group controller reports on the set and names the leader as the related object.
        let messages = events.into_iter().filter_map(|event| {
            let owner = event.related.unwrap_or(event.involved_object).uid?;
            Some((owner.as_str().into(), event.message?))
        });
        Ok(messages.collect())
    }

    fn lookups(&self) -> MutexGuard<'_, BTreeMap<ObjectKey, Lookup>> {
        self.lookups.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
