//! Reports failures of a watch, and the objects in it that have undecodable fields.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use k8s_openapi::api::core::v1::ObjectReference;
use kube::Client;
use kube::runtime::events::{Event as KubeEvent, EventType, Recorder, Reporter};
use kube::runtime::watcher;
use lws_api::names::{FIELD_MANAGER, WATCH_FAILED, WATCH_RECOVERED};
use lws_cache::Object;
use lws_model::decode::DecodeErrors;
use lws_model::{Meta, Target, Uid};
use lws_plan::events::{Action, Event, Reference};
use lws_runtime::error_chain;
use parking_lot::Mutex;

use super::Watched;
use crate::events::EventRecorder;
use crate::identity;
use crate::metrics::WatchMetrics;
use crate::trimmed::Trimmed;

/// The number of consecutive error responses after which a watch failure is reported as an event.
const REPORT_AFTER: u32 = 3;
const EVENT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum characters in the note of an event. Even 4-byte characters fit its 1 KiB limit.
const MAX_NOTE_LEN: usize = 256;

/// The health of the watch of one kind.
pub(super) struct Monitor {
    kind: Watched,
    metrics: WatchMetrics,
    object_events: EventRecorder,
    /// Emits events on the manager's own pod, even without the Lease. `kubectl lws doctor` reports
    /// them.
    manager_events: Recorder,
    error_responses: AtomicU32,
    /// The errors that were last reported, by object UID.
    undecodable: Mutex<BTreeMap<Uid, DecodeErrors>>,
}

impl Monitor {
    pub(super) fn new(kind: Watched, client: Client, object_events: EventRecorder) -> Self {
        let reporter = Reporter {
            controller: FIELD_MANAGER.to_owned(),
            instance: Some(identity::host_name()),
        };
        Self {
            kind,
            metrics: object_events.metrics().watch(kind.name()),
            object_events,
            manager_events: Recorder::new(client, reporter),
            error_responses: AtomicU32::default(),
            undecodable: Mutex::default(),
        }
    }

    /// Records that the API server accepted a watch request.
    pub(super) fn connected(&self) {
        self.metrics.failing.set(0);
        if self.error_responses.swap(0, Ordering::Relaxed) >= REPORT_AFTER {
            self.emit(EventType::Normal, WATCH_RECOVERED, "recovered");
        }
    }

    /// Records an item of the watcher stream.
    pub(super) fn observe<K, T: Object, U>(
        &self,
        item: &watcher::Result<watcher::Event<Trimmed<K, T, U>>>,
    ) {
        use watcher::Event::{Apply, Delete, Init, InitApply, InitDone};

        let mut undecodable = self.undecodable.lock();
        match item {
            Ok(Init) => undecodable.clear(),
            Ok(InitDone) => {}
            Ok(InitApply(decoded) | Apply(decoded)) if !decoded.errors.is_empty() => {
                let meta = decoded.object.meta();
                let reported = undecodable.insert(meta.uid.clone(), decoded.errors.clone());
                if reported.as_ref() != Some(&decoded.errors) {
                    self.report_object(meta.clone(), &decoded.errors);
                }
            }
            Ok(InitApply(decoded) | Apply(decoded) | Delete(decoded)) => {
                undecodable.remove(&decoded.object.meta().uid);
            }
            Err(error) => self.failed(error),
        }
        self.metrics
            .undecodable
            .set(undecodable.len().try_into().unwrap_or(i64::MAX));
    }

    fn report_object(&self, meta: Meta, errors: &DecodeErrors) {
        tracing::warn!(kind = self.kind.name(), object = %meta.key, error = %errors, "object has undecodable fields");
        if let Watched::Written(kind) = self.kind {
            let regarding = Reference {
                target: Target {
                    kind,
                    key: meta.key,
                },
                uid: meta.uid,
            };
            let note = format!("Cannot decode {errors}");
            self.object_events.send(Event::warning(
                regarding,
                "UndecodableFields",
                Action::Ignore,
                note,
            ));
        }
    }

    fn failed(&self, error: &watcher::Error) {
        use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};

        let response = match error {
            // An expired resource version is routine, and is followed by a relist.
            WatchError(status) if status.code == 410 => return,
            InitialListFailed(cause) | WatchStartFailed(cause) | WatchFailed(cause) => {
                match cause {
                    kube::Error::Api(status) => Some(status.message.clone()),
                    kube::Error::SerdeError(error) => Some(error.to_string()),
                    // Emit no event if the API server is unreachable, because posting it would fail
                    // too.
                    _ => None,
                }
            }
            other => Some(other.to_string()),
        };
        self.metrics.errors.inc();
        self.metrics.failing.set(1);
        let Some(message) = response else {
            return;
        };
        let earlier_errors = self.error_responses.fetch_add(1, Ordering::Relaxed);
        if earlier_errors >= REPORT_AFTER - 1 {
            self.emit(
                EventType::Warning,
                WATCH_FAILED,
                &format!("failed: {message}"),
            );
        }
    }

    fn emit(&self, type_: EventType, reason: &str, outcome: &str) {
        let kind = self.kind.name();
        let event = KubeEvent {
            type_,
            reason: reason.to_owned(),
            note: Some(
                format!("Watch of {kind} {outcome}")
                    .chars()
                    .take(MAX_NOTE_LEN)
                    .collect(),
            ),
            action: format!("Watch{kind}"),
            secondary: None,
        };
        let pod = ObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some("Pod".to_owned()),
            namespace: Some(identity::operator_namespace()),
            name: Some(identity::host_name().to_lowercase()),
            ..ObjectReference::default()
        };
        let recorder = self.manager_events.clone();
        tokio::spawn(tokio::time::timeout(EVENT_TIMEOUT, async move {
            if let Err(error) = recorder.publish(&event, &pod).await {
                let error = error_chain(&error);
                tracing::warn!(kind, error, "failed to emit an event about the watch");
            }
        }));
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;

    use futures::StreamExt as _;
    use http::{Method, Request, Response};
    use k8s_openapi::api::core::v1::Service;
    use kube::Api;
    use kube::client::Body;
    use lws_model::Kind;
    use serde_json::Value;

    use super::*;
    use crate::metrics::Metrics;
    use crate::watches::transport;

    /// One Service with invalid UTF-8 and a timestamp that is out of range.
    const LIST: &[u8] = b"{\"metadata\": {\"resourceVersion\": \"1\"}, \"items\": [{\"x\": \"\xff\",
        \"metadata\": {\"name\": \"bad\", \"managedFields\": [{\"time\": \"9999-12-31T00:00:00Z\"}]}}]}";
    const DELETED: &[u8] =
        br#"{"type": "DELETED", "object": {"metadata": {"resourceVersion": "2"}}}"#;

    #[tokio::test(start_paused = true)]
    async fn reports_undecodable_objects_and_denied_watches_until_resolved() {
        static ALLOWED: AtomicBool = AtomicBool::new(false);
        let (sender, mut posted) = tokio::sync::mpsc::unbounded_channel::<Value>();
        let server = tower::service_fn(move |request: Request<Body>| {
            let sender = sender.clone();
            async move {
                let (code, body) = if request.method() == Method::POST {
                    let body = request.into_body().collect_bytes().await.unwrap();
                    sender.send(serde_json::from_slice(&body).unwrap()).unwrap();
                    (201, body.to_vec())
                } else if !request.uri().to_string().contains("watch=true") {
                    (200, LIST.to_vec())
                } else if ALLOWED.load(Ordering::Relaxed) {
                    (200, DELETED.to_vec())
                } else {
                    (403, br#"{"code": 403, "message": "forbidden"}"#.to_vec())
                };
                Ok::<_, Infallible>(
                    Response::builder()
                        .status(code)
                        .body(Body::from(body))
                        .unwrap(),
                )
            }
        });
        let client = Client::new(server, "ns");
        let events = EventRecorder::new(Arc::new(Metrics::new().unwrap()));
        let monitor = Arc::new(Monitor::new(
            Kind::Service.into(),
            client.clone(),
            events.clone(),
        ));
        let api = Api::<Trimmed<Service, lws_model::Service>>::all(transport::wrap(
            client,
            monitor.clone(),
        ));
        let mut stream = lws_webhook::watch_events(api, watcher::Config::default())
            .inspect(|item| monitor.observe(item))
            .boxed();
        let metrics = &monitor.metrics;

        // The list emits Init, InitApply and InitDone. Then come three denied watch requests.
        stream.by_ref().take(6).count().await;
        assert_eq!(metrics.undecodable.get(), 1);
        assert_eq!((metrics.failing.get(), metrics.errors.get()), (1, 3));
        assert_eq!(&*events.pop().unwrap().regarding.target.key.name, "bad");
        assert_eq!(
            posted.recv().await.unwrap()["note"],
            "Watch of Service failed: forbidden"
        );

        ALLOWED.store(true, Ordering::Relaxed);
        stream.next().await;
        assert_eq!(metrics.undecodable.get(), 0);
        assert_eq!((metrics.failing.get(), metrics.errors.get()), (0, 3));
        assert_eq!(posted.recv().await.unwrap()["reason"], WATCH_RECOVERED);
    }
}
