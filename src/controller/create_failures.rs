//! Finds out why child objects of a LeaderWorkerSet, such as pods, cannot be created.
//!
//! A StatefulSet reports a rejected pod only in an event. Events are expensive to watch, so they
//! are listed on demand, with backoff, and only while a child stays missing. If a pod is
//! missing without an event, the ResourceQuotas are listed too.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Event, ResourceQuota};
use kube::api::ListParams;
use kube::{Api, Client};
use lws_cache::Triggers;
use lws_leaderworkerset::{CreateFailure, LwsSnapshot, MissingPods};
use lws_model::{Kind, ObjectKey, Uid};
use lws_runtime::error_chain;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use crate::limiter::NamespaceLocks;
use crate::pages;
use crate::runtime::SharedRuntime;
use crate::trimmed::Trimmed;

/// How long a pod or worker StatefulSet may be missing before events are listed to find out why.
/// The set is also requeued at this interval while one is missing, because creating a worker pod
/// triggers no reconcile.
pub(super) const GRACE_PERIOD: Duration = Duration::from_secs(5);
/// The longest interval between two lists of events. It is short, because a rollout that hits a
/// ResourceQuota waits for the `FailedCreate` event, which can arrive late.
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// The time limit for all pages of one list together.
const TIMEOUT: Duration = Duration::from_secs(2);
const EVENTS_PER_PAGE: u32 = 500;
const MAX_PAGES: usize = 10;
const MAX_QUOTAS: u32 = 50;

/// A cache of `FailedCreate` events for the LeaderWorkerSets that are missing pods or worker
/// StatefulSets.
pub struct CreateFailures {
    client: Client,
    runtime: Arc<SharedRuntime>,
    /// Limits background requests to one per namespace.
    namespaces: NamespaceLocks,
    lookups: Mutex<BTreeMap<ObjectKey, Lookup>>,
}

/// The polling state of one LeaderWorkerSet.
struct Lookup {
    next_refresh: Instant,
    backoff: Duration,
    /// The latest failure message for each StatefulSet, ReplicaSet or leader pod that is missing a
    /// dependent object, by UID.
    messages: Arc<Mutex<BTreeMap<Uid, String>>>,
    refresh: Option<AbortOnDropHandle<()>>,
    /// Whether the last lookup found a failure.
    was_failing: bool,
}

impl Lookup {
    /// Returns whether the backoff has passed and no request is in flight.
    fn is_due(&self, now: Instant) -> bool {
        self.next_refresh <= now && self.refresh.as_ref().is_none_or(|task| task.is_finished())
    }

    /// Schedules the next request and doubles the backoff.
    fn back_off(&mut self, now: Instant) {
        self.next_refresh = now + self.backoff;
        self.backoff = MAX_BACKOFF.min(self.backoff * 2);
    }
}

impl CreateFailures {
    /// Creates an empty cache of events, which is filled through `client`.
    pub fn new(client: Client, runtime: Arc<SharedRuntime>) -> Self {
        Self {
            client,
            runtime,
            namespaces: NamespaceLocks::default(),
            lookups: Mutex::default(),
        }
    }

    /// Returns a known reason why a pod or worker StatefulSet cannot be created. `incomplete` maps
    /// the UID of each owner that is missing such an object to the kind of the missing object.
    pub(super) async fn find(
        &self,
        snapshot: &LwsSnapshot,
        incomplete: &BTreeMap<Uid, Kind>,
    ) -> Option<CreateFailure> {
        let lws = &*snapshot.lws;
        let previous = self.lookups.lock().remove(lws.key());
        if incomplete.is_empty() {
            return None;
        }
        let now = Instant::now();
        let is_first = previous.is_none();
        let mut lookup = previous.unwrap_or_else(|| Lookup {
            next_refresh: now + GRACE_PERIOD,
            backoff: GRACE_PERIOD,
            messages: Arc::default(),
            refresh: None,
            was_failing: false,
        });
        if is_first && lws.has_failed_write() {
            // The status reports a failure that is not in memory, so the manager has restarted.
            // List the events now instead of in the background, or the status update would clear
            // the `ReplicaFailure` condition.
            let pods = MissingPods::new(snapshot, incomplete);
            let namespace = &lws.key().namespace;
            let messages = explain(self.client.clone(), namespace, incomplete, &pods).await;
            *lookup.messages.lock() = messages;
        } else if lookup.is_due(now) {
            lookup.back_off(now);
            self.refresh(snapshot, incomplete.clone(), &mut lookup);
        }
        let failure = {
            let mut messages = lookup.messages.lock();
            messages.retain(|uid, _| incomplete.contains_key(uid));
            messages.iter().find_map(|(uid, message)| {
                let (kind, message) = (*incomplete.get(uid)?, message.clone());
                Some(CreateFailure::new(kind, message))
            })
        };
        if lookup.was_failing && failure.is_none() {
            // The failure has ended, so reset the backoff to notice the next one quickly. In a
            // rollout under a ResourceQuota, the pods of the next group are likely to be rejected
            // too.
            lookup.backoff = GRACE_PERIOD;
            lookup.next_refresh = lookup.next_refresh.min(now + GRACE_PERIOD);
        }
        lookup.was_failing = failure.is_some();
        self.lookups.lock().insert(lws.key().clone(), lookup);
        failure
    }

    /// Forgets a deleted LeaderWorkerSet.
    pub(super) fn forget(&self, key: &ObjectKey) {
        self.lookups.lock().remove(key);
    }

    /// Looks for failures in the background, so that the requests do not delay the status update.
    /// Enqueues the LeaderWorkerSet if a failure is found.
    fn refresh(
        &self,
        snapshot: &LwsSnapshot,
        incomplete: BTreeMap<Uid, Kind>,
        lookup: &mut Lookup,
    ) {
        let key = snapshot.lws.key().clone();
        let pods = MissingPods::new(snapshot, &incomplete);
        let (client, runtime) = (self.client.clone(), self.runtime.clone());
        let lock = self.namespaces.lock(&key.namespace);
        let messages = lookup.messages.clone();
        lookup.refresh = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            let _guard = lock.await;
            let found = explain(client, &key.namespace, &incomplete, &pods).await;
            if !found.is_empty() {
                messages.lock().extend(found);
                let triggers = Triggers {
                    lws: [key].into(),
                    ..Triggers::default()
                };
                runtime.update(|runtime, now| runtime.enqueue(triggers, now));
            }
        })));
    }
}

/// Returns why each owner in `incomplete` is missing a pod or StatefulSet. A `FailedCreate` event
/// takes precedence over a cause inferred from ResourceQuotas, because the event quotes the API
/// server.
async fn explain(
    client: Client,
    namespace: &str,
    incomplete: &BTreeMap<Uid, Kind>,
    pods: &MissingPods,
) -> BTreeMap<Uid, String> {
    let events = list_events(client.clone(), namespace, incomplete).await;
    if pods.owners().all(|owner| events.contains_key(owner)) {
        return events;
    }
    let mut messages = pods.denials(&list_quotas(client, namespace).await);
    messages.extend(events);
    messages
}

/// Returns a ResourceQuotaList, which is empty if the request fails.
async fn list_quotas(client: Client, namespace: &str) -> Value {
    let api: Api<ResourceQuota> = Api::namespaced(pages::limit_bytes(client), namespace);
    let params = ListParams::default().limit(MAX_QUOTAS);
    let mut quotas = Vec::new();
    match timeout(TIMEOUT, api.list(&params)).await {
        Ok(Ok(list)) => quotas = list.items,
        Ok(Err(error)) => {
            tracing::warn!(namespace, error = %error_chain(&error), "failed to list ResourceQuotas")
        }
        Err(_) => tracing::warn!(namespace, "listing ResourceQuotas timed out"),
    }
    json!({"items": quotas})
}

/// Lists `FailedCreate` events until a page explains one of the `incomplete` owners or the list
/// ends. Returns that page's [`latest_messages`], or nothing if a request fails or a limit is
/// reached.
///
/// Several pages may be needed, because under a full ResourceQuota other workloads have many such
/// events.
async fn list_events(
    client: Client,
    namespace: &str,
    incomplete: &BTreeMap<Uid, Kind>,
) -> BTreeMap<Uid, String> {
    let api: Api<Trimmed<Event, FailedCreate>> =
        Api::namespaced(pages::limit_bytes(client), namespace);
    let mut params = ListParams::default()
        .fields("reason=FailedCreate")
        .limit(EVENTS_PER_PAGE);
    let deadline = Instant::now() + TIMEOUT;
    for _ in 0..MAX_PAGES {
        let page = match timeout_at(deadline, api.list(&params)).await {
            Ok(Ok(page)) => page,
            Ok(Err(error)) => {
                tracing::warn!(namespace, error = %error_chain(&error), "failed to list events");
                break;
            }
            Err(_) => {
                tracing::warn!(namespace, "listing events timed out after {TIMEOUT:?}");
                break;
            }
        };
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        let messages = latest_messages(page.items.into_iter().map(|event| event.object).collect());
        let is_last = params.continue_token.is_none();
        if is_last || messages.keys().any(|uid| incomplete.contains_key(uid)) {
            return messages;
        }
    }
    BTreeMap::new()
}

/// Returns the latest message of each owner.
fn latest_messages(mut events: Vec<FailedCreate>) -> BTreeMap<Uid, String> {
    events.sort_by_key(|event| event.time);
    events
        .into_iter()
        .filter_map(|event| Some((event.owner?, event.message?)))
        .collect()
}

/// The fields of a `FailedCreate` event that are used.
#[derive(Clone, Debug)]
struct FailedCreate {
    time: Option<Timestamp>,
    /// The UID of the StatefulSet, ReplicaSet or leader pod whose dependent could not be created.
    owner: Option<Uid>,
    message: Option<String>,
}

impl From<Event> for FailedCreate {
    fn from(event: Event) -> Self {
        let time = event.last_timestamp.or(event.metadata.creation_timestamp);
        // If a leader pod lacks its worker StatefulSet, the event is on the LeaderWorkerSet and
        // names that pod as the related object.
        let owner = event.related.unwrap_or(event.involved_object).uid;
        Self {
            time: time.map(|time| time.0),
            owner: owner.as_deref().map(Uid::from),
            message: event.message,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pages_are_read_until_one_explains_a_missing_child() {
        for (owner, is_found, requests) in [("0", true, 1), ("2", true, 3), ("x", false, MAX_PAGES)]
        {
            let count = Arc::new(AtomicUsize::new(0));
            let served = count.clone();
            // Page N has one event, about the owner N, and is never the last.
            let server = tower::service_fn(move |request: Request<Body>| {
                let page = served.fetch_add(1, Ordering::Relaxed).to_string();
                let uri = request.uri().to_string();
                assert_eq!(uri.contains("continue=next"), page != "0", "{uri}");
                let event =
                    json!({"metadata": {}, "involvedObject": {"uid": page}, "message": "m"});
                let body = json!({"metadata": {"continue": "next"}, "items": [event]});
                let response = Response::new(Body::from(body.to_string().into_bytes()));
                std::future::ready(Ok::<_, Infallible>(response))
            });
            let incomplete = BTreeMap::from([(Uid::from(owner), Kind::Pod)]);
            let messages = list_events(Client::new(server, "ns"), "ns", &incomplete).await;
            assert_eq!(
                messages.contains_key(&Uid::from(owner)),
                is_found,
                "{owner}"
            );
            assert_eq!(count.load(Ordering::Relaxed), requests, "{owner}");
        }
    }

    #[test]
    fn events_are_listed_every_minute_while_a_child_stays_missing() {
        let now = Instant::now();
        let mut lookup = Lookup {
            next_refresh: now,
            backoff: GRACE_PERIOD,
            messages: Arc::default(),
            refresh: None,
            was_failing: false,
        };
        for seconds in [5, 10, 20, 40, 60, 60] {
            lookup.back_off(now);
            assert_eq!(lookup.next_refresh, now + Duration::from_secs(seconds));
        }
    }
}
