//! Routes admission requests. Each one is buffered, queued and then passed to its handler.
//!
//! Memory is bounded at every stage: by a [`ReservationPool`] of bytes while a request is read or
//! queued, by a [`HandlerLimits`] permit while it is handled, and by the pool again until the
//! response is written.

use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Extension, Router};
use kube::core::Status;
use lws_model::{Capabilities, Meta, ObjectKey, StatefulSet, Target};
use strum::IntoEnumIterator as _;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use crate::body::BodyReader;
use crate::handler_limits::HandlerLimits;
use crate::handlers::{
    Context, PodPolicy, Webhook, bad_request, encode, internal_error, overloaded, status_response,
};
use crate::metrics::Metrics;
use crate::reservations::{Owner, Reservation, ReservationPool};
use crate::server::Peer;

const JSON: &str = "application/json";
/// Total size of all buffered request and response bodies.
const BUFFER_BYTES: usize = 32 << 20;
/// Each request counts as at least this many bytes, so that a flood of small requests fills
/// [`BUFFER_BYTES`] before it uses up all connections. A full buffer fails only requests of the
/// busiest namespace, whereas the connection limit affects every namespace.
const MIN_REQUEST_BYTES: usize = BUFFER_BYTES / (Admission::MAX_CONNECTIONS * 3 / 4);

/// The admission endpoints and the resources that they share.
pub struct Admission {
    context: Arc<Context>,
    buffers: Arc<ReservationPool>,
    handler_limits: HandlerLimits,
}

impl Admission {
    /// The connection limit for a server with these endpoints.
    pub const MAX_CONNECTIONS: usize = 512;

    /// Creates the endpoints.
    ///
    /// - `manager_user` is the Kubernetes user name of the controllers.
    /// - `capabilities` is read again for each request.
    /// - `policy_of` looks up a LeaderWorkerSet and revision in the cache.
    /// - `metadata_of` looks up the object that a Scale refers to.
    /// - `stateful_set_of` looks up the leader StatefulSet of a LeaderWorkerSet.
    ///
    /// The lookups run on a blocking thread.
    pub fn new(
        manager_user: &str,
        capabilities: watch::Receiver<Capabilities>,
        metrics: Metrics,
        policy_of: impl Fn(&ObjectKey, &str) -> PodPolicy + Send + Sync + 'static,
        metadata_of: impl Fn(&Target) -> Option<Meta> + Send + Sync + 'static,
        stateful_set_of: impl Fn(&ObjectKey) -> Option<Arc<StatefulSet>> + Send + Sync + 'static,
    ) -> Self {
        Self {
            context: Arc::new(Context {
                manager_user: manager_user.into(),
                capabilities,
                policy_of: Box::new(policy_of),
                metadata_of: Box::new(metadata_of),
                stateful_set_of: Box::new(stateful_set_of),
                metrics,
            }),
            buffers: ReservationPool::new(BUFFER_BYTES),
            handler_limits: HandlerLimits::new(),
        }
    }

    /// Returns the routes, which must be served by a [`Server`](crate::Server).
    pub fn into_router(self) -> Router {
        let admission = Arc::new(self);
        let mut router = Router::new();
        for webhook in Webhook::iter() {
            let admission = admission.clone();
            admission.context.metrics.init_series(webhook.path());
            let handler = move |Extension(peer): Extension<Peer>,
                                headers: HeaderMap,
                                body: Body| async move {
                let in_flight = admission.context.metrics.start_request(webhook.path());
                let response = admission.respond(webhook, &peer, &headers, body).await;
                in_flight.finish(response.status());
                response
            };
            router = router.route(webhook.path(), post(handler));
        }
        router
    }

    async fn respond(
        &self,
        webhook: Webhook,
        peer: &Peer,
        headers: &HeaderMap,
        body: Body,
    ) -> Response {
        let mut reader = BodyReader::new(body);
        let prefix = reader.read_prefix().await;
        let (uid, namespace) = (reader.peek("uid"), reader.peek("namespace"));
        let is_json = headers
            .get(header::CONTENT_TYPE)
            .is_some_and(|value| value == JSON);
        let result = match prefix {
            Ok(()) if is_json => self.process(webhook, peer, &namespace, &mut reader).await,
            Ok(()) => Err(bad_request("Content-Type must be application/json")),
            Err(status) => Err(status),
        };
        let status = match result {
            Ok(body) => return json_response(body),
            Err(status) => *status,
        };
        let (path, reason) = (webhook.path(), &status.message);
        info!(webhook = path, client = %peer.address, uid, namespace, reason, "request rejected");
        self.context
            .metrics
            .record_denial(webhook.kind(), &status.reason);
        reader.discard_rest().await;

        // For these two webhooks, respond with an HTTP error instead of a denial.
        // `failurePolicy: Ignore` then lets the StatefulSet or Deployment through unmutated,
        // whereas a denial would block it. A conversion cannot be denied at all.
        if matches!(webhook, Webhook::MutateWorkload | Webhook::Convert) {
            let code = StatusCode::from_u16(status.code).unwrap_or(StatusCode::BAD_REQUEST);
            return (code, status.message).into_response();
        }
        json_response(encode(status_response(uid, status)).into())
    }

    /// Buffers the body, waits for a handler permit and runs the handler. If the buffer pool fills
    /// up before the permit is granted, this request may be cancelled in favor of another, and then
    /// fails as overloaded.
    async fn process(
        &self,
        webhook: Webhook,
        peer: &Peer,
        namespace: &str,
        reader: &mut BodyReader,
    ) -> Result<Bytes, Box<Status>> {
        let owner = Owner {
            address: peer.address,
            namespace: namespace.to_owned(),
        };
        let evicted = CancellationToken::new();
        let queued = evicted.run_until_cancelled(async {
            let amount = reader.capacity()?.max(MIN_REQUEST_BYTES);
            let _reservation = self
                .buffers
                .reserve(owner.clone(), amount, &evicted)
                .await
                .ok_or_else(overloaded)?;
            let body = reader.read_to_end().await?;
            let permit = self
                .handler_limits
                .acquire(namespace, &body)
                .await
                .ok_or_else(overloaded)?;
            Ok::<_, Box<Status>>((body, permit))
        });
        let (body, permit) = queued.await.ok_or_else(overloaded)??;

        // Move the permit into the thread, which keeps running even if the client disconnects.
        let context = self.context.clone();
        let handler = move || (webhook.handle(&body, &context), permit);
        let (response, _permit) = run_blocking(&self.context.metrics, handler).await?;

        // Count the response against the buffer pool. If the pool needs these bytes back, it closes
        // the connection, which is the only way to free a response that the client does not read.
        let bytes = response?;
        let reservation = self
            .buffers
            .reserve(owner, bytes.capacity(), &peer.disconnect)
            .await;
        Ok(Bytes::from_owner(ReservedBytes {
            bytes,
            _reservation: reservation.ok_or_else(overloaded)?,
        }))
    }
}

/// Runs a handler on a blocking thread and converts a panic into an error.
async fn run_blocking<T: Send + 'static>(
    metrics: &Metrics,
    handler: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Box<Status>> {
    match tokio::task::spawn_blocking(handler).await {
        Ok(value) => Ok(value),
        Err(error) => {
            metrics.record_panic();
            error!(%error, "panic in an admission handler");
            Err(internal_error("panic in an admission handler"))
        }
    }
}

pub(crate) fn json_response(body: Bytes) -> Response {
    ([(header::CONTENT_TYPE, JSON)], body).into_response()
}

/// A response body that counts against the [`ReservationPool`] until hyper has written it.
struct ReservedBytes {
    bytes: Vec<u8>,
    _reservation: Reservation,
}

impl AsRef<[u8]> for ReservedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn panic_becomes_a_denial_and_is_counted() {
        let registry = prometheus::Registry::new();
        let metrics = Metrics::register(&registry).unwrap();
        let result = run_blocking::<()>(&metrics, || panic!("expected")).await;
        let response = status_response("u".to_owned(), *result.unwrap_err());
        assert_eq!((response.allowed, response.result.code), (false, 500));
        let scrape = prometheus::TextEncoder::new().encode_to_string(&registry.gather());
        let expected = "controller_runtime_webhook_panics_total 1";
        assert!(scrape.unwrap().contains(expected));
    }
}
