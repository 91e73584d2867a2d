//! Records Kubernetes events without blocking reconciles.
//!
//! [`EventCorrelator`] deduplicates and rate-limits them, and a [`FairQueue`] keeps one namespace
//! from delaying the events of another. Delivery is best effort. The [`Fence`] limits writes to
//! the replica that holds the Lease.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::{Event as KubeEvent, EventSeries};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client};
use lws_api::names::{DS_REPORTING_CONTROLLER, FIELD_MANAGER, REPORTING_CONTROLLER};
use lws_model::Kind;
use lws_model::decode::Lenient;
use lws_plan::events::correlator::{CorrelatedEvent, EventCorrelator};
use lws_plan::events::{Event, Reference};
use lws_runtime::fair_queue::FairQueue;
use lws_runtime::{api_status, error_chain};
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::fence::Fence;
use crate::identity;
use crate::metrics::Metrics;

/// Maximum number of events that wait to be posted.
const CAPACITY: usize = 2048;
/// Maximum number of concurrent posts.
const CONCURRENT_POSTS: usize = 8;
const POST_TIMEOUT: Duration = Duration::from_secs(10);
/// The backoff between attempts to post an event. The retries span about 30 s, which covers a
/// restart of the API server.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(16);

/// A handle that queues events for posting. Clones share one queue.
#[derive(Clone)]
pub struct EventRecorder(Arc<Shared>);

struct Shared {
    started: Instant,
    correlator: Mutex<EventCorrelator>,
    queue: Mutex<FairQueue<CorrelatedEvent>>,
    changed: Notify,
    metrics: Arc<Metrics>,
}

impl EventRecorder {
    /// Creates a recorder. Events are queued until [`Self::run`] posts them.
    pub fn new(metrics: Arc<Metrics>) -> Self {
        Self(Arc::new(Shared {
            started: Instant::now(),
            correlator: Mutex::default(),
            queue: Mutex::new(FairQueue::new(CONCURRENT_POSTS)),
            changed: Notify::new(),
            metrics,
        }))
    }

    /// Returns the metrics of the process.
    pub fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    /// Records an event without waiting. If the queue is full, the namespace with the longest
    /// backlog loses an event.
    pub fn send(&self, event: Event) {
        let now = self.0.started.elapsed();
        let entry = self.0.correlator.lock().record(event, now);
        self.enqueue(entry);
        self.0.changed.notify_one();
    }

    fn enqueue(&self, batch: impl IntoIterator<Item = CorrelatedEvent>) {
        for entry in batch {
            let mut queue = self.0.queue.lock();
            queue.push(entry);
            if queue.depth() > CAPACITY
                && let Some(dropped) = queue.shed()
            {
                drop(queue);
                let target = dropped.event.regarding.target;
                self.0
                    .metrics
                    .dropped_events(reporting_controller(target.kind))
                    .inc();
                tracing::warn!(object = %target.key, "event queue is full; dropping an event");
            }
        }
    }

    /// Posts events while this replica holds the Lease, as reported by `fence`. After `shutdown`,
    /// flushes the queue and returns.
    pub async fn run(self, sink: EventSink, fence: Fence, shutdown: CancellationToken) {
        let (shared, mut running) = (&*self.0, FuturesUnordered::new());
        loop {
            let is_flushing = shutdown.is_cancelled();
            while let Some(entry) = shared.queue.lock().pop() {
                running.push(sink.deliver(entry, &fence));
            }
            if is_flushing && running.is_empty() {
                return;
            }
            let deadline = shared.correlator.lock().next_deadline();
            let series_due = sleep_until(shared.started + deadline.unwrap_or_default());
            tokio::select! {
                Some(entry) = running.next() => shared.queue.lock().done(&entry),
                () = series_due, if deadline.is_some() => {
                    let batch = shared.correlator.lock().due(shared.started.elapsed());
                    self.enqueue(batch);
                }
                () = shared.changed.notified() => {}
                () = shutdown.cancelled(), if !is_flushing => {}
            }
        }
    }
}

/// A client that writes events.
#[derive(Clone)]
pub struct EventSink {
    client: Client,
    /// Host of this process.
    host: Arc<str>,
    /// A random string that makes event names unique to this process.
    nonce: Arc<str>,
}

impl EventSink {
    /// Creates a client with a new random suffix for event names.
    pub fn new(client: Client) -> Self {
        let nonce: String = uuid::Uuid::new_v4().to_string().chars().take(8).collect();
        Self {
            client,
            host: identity::host_name().into(),
            nonce: nonce.into(),
        }
    }

    /// Posts an event, and logs a warning if that fails. Returns the event so that the queue can
    /// mark it as done.
    async fn deliver(&self, entry: CorrelatedEvent, fence: &Fence) -> CorrelatedEvent {
        if let Err(error) = self.post_with_retries(&entry, fence).await {
            let (reason, object) = (entry.event.reason, &entry.event.regarding.target.key);
            tracing::warn!(reason, %object, error, "failed to post event");
        }
        entry
    }

    /// Posts an event with backoff. If this replica still lacks the Lease at the last attempt, the
    /// event is dropped silently, because the Lease holder reports it.
    async fn post_with_retries(
        &self,
        entry: &CorrelatedEvent,
        fence: &Fence,
    ) -> Result<(), String> {
        let event = self.event(entry);
        let mut backoff = MIN_BACKOFF;
        loop {
            let outcome = if fence.admit(Instant::now()).is_err() {
                Ok(())
            } else {
                match timeout(POST_TIMEOUT, self.post(&event)).await {
                    Ok(Ok(())) => return Ok(()),
                    Ok(Err(error)) if is_namespace_deleted(&error) => return Ok(()),
                    Ok(Err(error)) if is_permanent(&error) => return Err(error_chain(&error)),
                    Ok(Err(error)) => Err(error_chain(&error)),
                    Err(_) => Err("request timed out".to_owned()),
                }
            };
            if backoff > MAX_BACKOFF {
                return outcome;
            }
            sleep(backoff).await;
            backoff *= 2;
        }
    }

    /// Creates an event or updates its series. An event that has expired is recreated.
    async fn post(&self, event: &KubeEvent) -> kube::Result<()> {
        let namespace = event.metadata.namespace.clone().unwrap_or_default();
        let api: Api<KubeEvent> = Api::namespaced(self.client.clone(), &namespace);
        if let (Some(series), Some(name)) = (&event.series, &event.metadata.name) {
            // Decode the response leniently, because anyone who can edit events may have changed
            // this one.
            let api: Api<Lenient<KubeEvent>> = Api::namespaced(self.client.clone(), &namespace);
            let patch = Patch::Merge(json!({"series": series}));
            match api
                .patch(name, &PatchParams::apply(FIELD_MANAGER), &patch)
                .await
            {
                Err(kube::Error::Api(status)) if status.is_not_found() => {}
                patched => return patched.map(|_| ()),
            }
        }
        self.create(&api, event).await
    }

    async fn create(&self, api: &Api<KubeEvent>, event: &KubeEvent) -> kube::Result<()> {
        let parameters = PostParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PostParams::default()
        };
        match api.create(&parameters, event).await {
            // The event's name is unique to this process, so `AlreadyExists` means that a previous
            // attempt to post it succeeded.
            Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
            created => created.map(|_| ()),
        }
    }

    fn event(&self, entry: &CorrelatedEvent) -> KubeEvent {
        let now = Timestamp::now();
        let observed_at = MicroTime(now.checked_sub(entry.age).unwrap_or(now));
        // The API requires a series to have at least two occurrences.
        let series = if entry.count > 1 {
            Some(EventSeries {
                count: i32::try_from(entry.count).unwrap_or(i32::MAX),
                last_observed_time: observed_at.clone(),
            })
        } else {
            None
        };
        let target = &entry.event.regarding.target;
        let controller = reporting_controller(target.kind);
        KubeEvent {
            metadata: self.metadata(&target.key.namespace, &target.key.name, entry.id),
            event_time: Some(observed_at),
            reporting_controller: Some(controller.to_owned()),
            reporting_instance: Some(self.instance(controller)),
            action: Some(entry.event.action.as_str().to_owned()),
            reason: Some(entry.event.reason.to_owned()),
            type_: Some(entry.event.type_.as_str().to_owned()),
            note: Some(entry.event.note.clone()),
            regarding: Some(reference(&entry.event.regarding)),
            related: entry.event.related.as_ref().map(reference),
            series,
            ..KubeEvent::default()
        }
    }

    /// Returns the `reportingInstance` for events of `controller`, within the API's length limit.
    fn instance(&self, controller: &str) -> String {
        format!("{controller}-{}", self.host)
            .chars()
            .take(128)
            .collect()
    }

    fn metadata(&self, namespace: &str, name: &str, id: u64) -> ObjectMeta {
        // Truncate the name, so that it stays within 253 characters with the suffix.
        let name: String = name.chars().take(200).collect();
        ObjectMeta {
            namespace: Some(namespace.to_owned()),
            name: Some(format!("{name}.{}{id:08x}", self.nonce)),
            ..ObjectMeta::default()
        }
    }

    /// Posts a `LeaderElection` event on the Lease.
    pub async fn post_lease_event(&self, lease: &ObjectReference, note: &str) {
        let namespace = lease.namespace.clone().unwrap_or_default();
        let id = u64::from(fastrand::u32(..));
        let event = KubeEvent {
            metadata: self.metadata(&namespace, lease.name.as_deref().unwrap_or_default(), id),
            event_time: Some(MicroTime(Timestamp::now())),
            reporting_controller: Some(REPORTING_CONTROLLER.to_owned()),
            reporting_instance: Some(self.instance(REPORTING_CONTROLLER)),
            action: Some("LeaderElection".to_owned()),
            reason: Some("LeaderElection".to_owned()),
            type_: Some("Normal".to_owned()),
            note: Some(note.to_owned()),
            regarding: Some(lease.clone()),
            ..KubeEvent::default()
        };
        let api: Api<KubeEvent> = Api::namespaced(self.client.clone(), &namespace);
        if let Ok(Err(error)) = timeout(POST_TIMEOUT, self.create(&api, &event)).await {
            tracing::warn!(error = %error_chain(&error), "failed to post the leader election event");
        }
    }
}

/// Returns whether the error means that the event's namespace is terminating or gone.
fn is_namespace_deleted(error: &kube::Error) -> bool {
    let details = api_status(error).and_then(|status| status.details.as_ref());
    details.is_some_and(|it| {
        let mut causes = it.causes.iter();
        it.kind == "namespaces" || causes.any(|cause| cause.reason == "NamespaceTerminating")
    })
}

/// Returns whether a retry would fail in the same way.
fn is_permanent(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if (400..500).contains(&status.code) && status.code != 429)
}

/// Returns the `reportingController` for events about this kind.
fn reporting_controller(kind: Kind) -> &'static str {
    match kind {
        Kind::DisaggregatedSet | Kind::RoleScaler => DS_REPORTING_CONTROLLER,
        _ => REPORTING_CONTROLLER,
    }
}

fn reference(object: &Reference) -> ObjectReference {
    let key = &object.target.key;
    ObjectReference {
        api_version: Some(object.target.kind.api_version().to_owned()),
        kind: Some(object.target.kind.name().to_owned()),
        namespace: Some(key.namespace.to_string()),
        name: Some(key.name.to_string()),
        uid: Some(object.uid.to_string()).filter(|uid| !uid.is_empty()),
        ..ObjectReference::default()
    }
}

#[cfg(test)]
mod tests {
    use http::{Method, Request, Response};
    use kube::client::Body;
    use lws_model::{Kind, ObjectKey, Target};
    use lws_plan::events::{Action, EventType};
    use serde_json::Value;
    use tower_test::mock;
    use tower_test::mock::Handle;

    use super::*;

    impl EventRecorder {
        /// Returns the next queued event.
        pub(crate) fn pop(&self) -> Option<Event> {
            Some(self.0.queue.lock().pop()?.event)
        }
    }

    fn regarding() -> Reference {
        Reference {
            target: Target {
                kind: Kind::LeaderWorkerSet,
                key: ObjectKey::new("ns", "demo"),
            },
            uid: "u1".into(),
        }
    }

    fn normal_event(note: &str) -> Event {
        Event::normal(regarding(), "GroupsProgressing", Action::Create, note)
    }

    fn repeated_event(count: u32) -> CorrelatedEvent {
        CorrelatedEvent {
            id: 7,
            count,
            age: Duration::from_secs(9),
            event: Event {
                regarding: regarding(),
                related: Some(Reference {
                    target: Target {
                        kind: Kind::Pod,
                        key: ObjectKey::new("ns", "demo-0"),
                    },
                    uid: "u2".into(),
                }),
                type_: EventType::Warning,
                reason: "FailedCreate",
                action: Action::Create,
                note: "details".into(),
            },
        }
    }

    type Server = Handle<Request<Body>, Response<Body>>;

    fn mock_sink() -> (EventSink, Server) {
        let (service, handle) = mock::pair::<Request<Body>, Response<Body>>();
        (EventSink::new(Client::new(service, "default")), handle)
    }

    /// Responds to the next request with `code`, and returns its method, path and body.
    async fn respond_with(server: &mut Server, code: u16) -> (Method, String, Value) {
        let (request, respond) = server.next_request().await.unwrap();
        let (head, body) = request.into_parts();
        let sent: Value = serde_json::from_slice(&body.collect_bytes().await.unwrap()).unwrap();
        let reason = match code {
            404 => "NotFound",
            409 => "AlreadyExists",
            _ => "",
        };
        let response = if code < 400 {
            json!({"metadata": {}})
        } else {
            json!({"kind": "Status", "code": code, "reason": reason})
        };
        let body = Body::from(response.to_string().into_bytes());
        respond.send_response(Response::builder().status(code).body(body).unwrap());
        (head.method, head.uri.path().to_owned(), sent)
    }

    /// Runs a recorder against a mock server until the test ends.
    fn start_recorder(fence: Fence) -> (EventRecorder, Server) {
        let (sink, server) = mock_sink();
        let recorder = EventRecorder::new(Arc::new(Metrics::new().unwrap()));
        tokio::spawn(recorder.clone().run(sink, fence, CancellationToken::new()));
        (recorder, server)
    }

    #[tokio::test]
    async fn posts_all_fields_of_an_event() {
        let (sink, mut server) = mock_sink();
        let entry = repeated_event(1);
        let event = sink.event(&entry);
        let (posted, (method, path, sent)) =
            tokio::join!(sink.post(&event), respond_with(&mut server, 201));
        posted.unwrap();
        assert_eq!(
            (method, path.as_str()),
            (Method::POST, "/apis/events.k8s.io/v1/namespaces/ns/events")
        );
        for (pointer, value) in [
            ("/reportingController", "leaderworkerset"),
            (
                "/reportingInstance",
                format!("leaderworkerset-{}", identity::host_name()).as_str(),
            ),
            ("/type", "Warning"),
            ("/reason", "FailedCreate"),
            ("/action", "Create"),
            ("/note", "details"),
            ("/regarding/apiVersion", "leaderworkerset.x-k8s.io/v1"),
            ("/regarding/kind", "LeaderWorkerSet"),
            ("/regarding/uid", "u1"),
            ("/related/kind", "Pod"),
            ("/related/name", "demo-0"),
        ] {
            assert_eq!(sent.pointer(pointer), Some(&json!(value)), "{pointer}");
        }
        let name = sent["metadata"]["name"].as_str().unwrap();
        assert!(name.starts_with("demo."));
        assert!(sent.get("series").is_none());
        let at: Timestamp = sent["eventTime"].as_str().unwrap().parse().unwrap();
        assert!(Timestamp::now().duration_since(at) >= entry.age.try_into().unwrap());
    }

    #[tokio::test]
    async fn repeated_event_is_recreated_after_it_has_expired() {
        let (sink, mut server) = mock_sink();
        let event = sink.event(&repeated_event(3));
        let respond = async {
            let (method, path, patch) = respond_with(&mut server, 404).await;
            assert_eq!(method, Method::PATCH);
            assert_eq!(patch["series"]["count"], 3);
            let (method, _, created) = respond_with(&mut server, 201).await;
            assert_eq!(method, Method::POST);
            assert!(path.ends_with(created["metadata"]["name"].as_str().unwrap()));
        };
        let (posted, ()) = tokio::join!(sink.post(&event), respond);
        posted.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn events_are_posted_immediately_and_flushed_at_shutdown() {
        let (sink, mut server) = mock_sink();
        let recorder = EventRecorder::new(Arc::new(Metrics::new().unwrap()));
        let shutdown = CancellationToken::new();
        let running = tokio::spawn(recorder.clone().run(sink, Fence::open(), shutdown.clone()));
        let start = Instant::now();
        recorder.send(normal_event("first"));
        respond_with(&mut server, 201).await;
        assert_eq!(start.elapsed(), Duration::ZERO);
        recorder.send(normal_event("second"));
        shutdown.cancel();
        let (_, _, sent) = respond_with(&mut server, 201).await;
        assert_eq!(sent["note"], "second");
        running.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn event_survives_an_api_server_restart() {
        let fence = Fence::pending();
        let (recorder, mut server) = start_recorder(fence.clone());
        recorder.send(normal_event("first"));
        sleep(Duration::from_secs(5)).await;
        let until = Instant::now() + Duration::from_secs(60);
        fence.open_until(until, until);
        let mut names = Vec::new();
        // The 409 shows that the first request was committed despite its 503.
        for code in [503, 409] {
            let (_, _, sent) = respond_with(&mut server, code).await;
            names.push(sent["metadata"]["name"].clone());
        }
        assert_eq!(names[0], names[1]);
        let again = timeout(Duration::from_secs(60), server.next_request());
        assert!(again.await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_posted_without_the_lease() {
        let (recorder, mut server) = start_recorder(Fence::pending());
        recorder.send(normal_event("first"));
        let request = timeout(Duration::from_secs(60), server.next_request());
        assert!(request.await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn event_flood_does_not_affect_other_namespaces() {
        let (recorder, mut server) = start_recorder(Fence::open());
        let flood = |indexes: std::ops::Range<usize>| {
            for index in indexes {
                let mut event = normal_event("flood");
                event.regarding.target.key = ObjectKey::new("busy", &index.to_string());
                recorder.send(event);
            }
        };
        let start = Instant::now();
        flood(0..CAPACITY);
        let mut hanging = Vec::new();
        for _ in 1..CONCURRENT_POSTS {
            hanging.push(server.next_request().await);
        }
        flood(CAPACITY..CAPACITY + CONCURRENT_POSTS);
        recorder.send(normal_event("other"));
        let (_, _, sent) = respond_with(&mut server, 201).await;
        assert_eq!(sent["note"], "other");
        assert_eq!(start.elapsed(), Duration::ZERO);
        let dropped = recorder.metrics().dropped_events(REPORTING_CONTROLLER);
        assert_eq!(dropped.get(), 2);
    }
}
