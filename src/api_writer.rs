//! Sends the API requests that a reconcile has planned.
//!
//! Requests are never retried here. After a timeout a write may have been committed, so the object
//! is requeued and reconciled again.

mod classify;
mod domain_pods;
mod encode;

use std::time::Duration;

use http::HeaderMap;
use http::header::RETRY_AFTER;
use http_body_util::BodyExt as _;
use hyper::body::Bytes;
use kube::Client;
use kube::client::Body;
use lws_model::decode;
use lws_plan::executor::{Executor, Request};
use lws_plan::outcome::{ErrorKind, Failure};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use crate::fence::{Fence, Fenced};
use crate::limiter::Limiter;
use crate::pages;

const READ_TIMEOUT: Duration = Duration::from_secs(10);
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// The memory limit for one parsed response. It exceeds the limit for a cached object, because a
/// reconcile also reads the `managedFields` of a StatefulSet or Deployment, which double its size.
const MAX_RESPONSE_BYTES: usize = 32 << 20;
/// The memory limit for a response of which only the metadata is read. It is small, because one
/// reconcile can keep hundreds of these responses.
const MAX_METADATA_BYTES: usize = 64 << 10;
/// A response body above this size counts as large, because it can take megabytes when parsed.
const LARGE_BODY_BYTES: usize = 32 << 10;

/// A rate-limited client that writes only while this replica holds the Lease.
pub struct ApiWriter {
    client: Client,
    /// The client for listing pods. It remembers between pages how many pods fit the page size
    /// limit.
    pod_pages: Client,
    limiter: Limiter,
    /// Rejects writes once the Lease may have expired.
    fence: Fence,
    /// Held while a large response is parsed and handled, so that only one is in memory.
    large_response: Mutex<()>,
}

impl ApiWriter {
    /// Creates a writer whose requests wait for `limiter` and whose writes must pass `fence`.
    pub fn new(client: Client, limiter: Limiter, fence: Fence) -> Self {
        Self {
            pod_pages: pages::limit_bytes(client.clone()),
            client,
            limiter,
            fence,
            large_response: Mutex::default(),
        }
    }

    /// Sends `request` and passes the response to `executor`, which tracks the reconcile's progress
    /// through its planned writes.
    pub async fn execute(&self, request: &Request, executor: &mut Executor) {
        let body = self.send(request).await;
        let _guard = match &body {
            Ok(body) if body.len() > LARGE_BODY_BYTES => Some(self.large_response.lock()),
            Ok(_) | Err(_) => None,
        };
        let response = body.and_then(|body| parse(request, &body));
        log(executor, request, &response);
        executor.handle_response(response);
    }

    async fn send(&self, request: &Request) -> Result<Bytes, Failure> {
        self.limiter.acquire(&request.target().key.namespace).await;
        let now = Instant::now();
        let deadline = self.deadline(request, now)?;
        let encoded = encode::encode(request).map_err(|error| Failure {
            kind: ErrorKind::Rejected,
            ..unknown_outcome(error)
        })?;
        match timeout_at(deadline, self.round_trip(request, encoded)).await {
            Ok(response) => response,
            Err(_) => Err(unknown_outcome(format!(
                "{} {} {} timed out after {}s",
                verb(request),
                request.target().kind.name(),
                request.target().key,
                (deadline - now).as_secs()
            ))),
        }
    }

    /// Returns the deadline of a request that starts at `now`. Fails for a write if this replica
    /// does not hold the Lease.
    fn deadline(&self, request: &Request, now: Instant) -> Result<Instant, Failure> {
        if !request.is_write() {
            return Ok(now + READ_TIMEOUT);
        }
        match self.fence.admit(now) {
            // Abandon the write when the Lease expires, because another replica may then be
            // writing.
            Ok(Some(expiry)) => Ok(expiry.min(now + WRITE_TIMEOUT)),
            Ok(None) => Ok(now + WRITE_TIMEOUT),
            Err(Fenced) => Err(unknown_outcome("cannot write without holding the Lease")),
        }
    }

    async fn round_trip(
        &self,
        request: &Request,
        encoded: http::Request<Vec<u8>>,
    ) -> Result<Bytes, Failure> {
        let client = match request {
            Request::ListDomainPods { .. } => self.pod_pages.clone(),
            // Start from the full page size instead of reusing one that was lowered for another
            // namespace. Only the first page is read, so a smaller page could miss ResourceQuotas.
            Request::ListQuotas { .. } => pages::limit_bytes(self.client.clone()),
            _ => self.client.clone(),
        };
        let response = client
            .send(encoded.map(Body::from))
            .await
            .map_err(unknown_outcome)?;
        let (head, body) = response.into_parts();
        let bytes = body.collect().await.map_err(unknown_outcome)?.to_bytes();
        if head.status.is_success() {
            return Ok(bytes);
        }
        let delay = retry_after(&head.headers);
        Err(classify::failure(request, head.status, delay, &bytes))
    }
}

/// Parses the body of a successful response.
fn parse(request: &Request, body: &[u8]) -> Result<Value, Failure> {
    if let Request::ListDomainPods { target, .. } = request {
        return domain_pods::parse(body, &target.key.name).map_err(unknown_outcome);
    }
    let max_bytes = if request.reads_metadata_only() || matches!(request, Request::Delete { .. }) {
        MAX_METADATA_BYTES
    } else {
        MAX_RESPONSE_BYTES
    };
    decode::parse_within(&String::from_utf8_lossy(body), max_bytes).map_err(unknown_outcome)
}

/// Returns the verb for logs and error messages.
fn verb(request: &Request) -> &'static str {
    match request {
        Request::Create { .. } => "create",
        Request::DryRun { .. } => "dry-run",
        Request::ListQuotas { .. } => "list the quotas for",
        Request::ListDomainPods { .. } => "list the pods of",
        Request::Read { .. } => "get",
        Request::Apply { .. } => "apply",
        Request::Patch { .. } | Request::MergeStatus { .. } => "patch",
        Request::Delete { .. } => "delete",
        Request::Evict { .. } => "evict",
    }
}

/// Parses `Retry-After`. The API server sends only seconds, never a date.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let seconds = headers.get(RETRY_AFTER)?.to_str().ok()?;
    seconds.parse().ok().map(Duration::from_secs)
}

/// Builds the failure of a request that may or may not have been committed.
fn unknown_outcome(error: impl std::fmt::Display) -> Failure {
    Failure {
        kind: ErrorKind::Unknown,
        message: error.to_string(),
        retry_after: None,
    }
}

/// Logs writes at info level, failures caused by concurrent changes at debug level, and other
/// failures as warnings.
fn log(executor: &Executor, request: &Request, response: &Result<Value, Failure>) {
    let reason = executor.step().map_or("", |step| step.reason.as_str());
    let target = request.target();
    let (verb, kind, object) = (verb(request), target.kind.name(), &target.key);
    match response {
        Ok(_) if request.is_write() => {
            tracing::info!(reason, verb, kind, %object, "write succeeded")
        }
        Ok(_) => tracing::debug!(reason, verb, kind, %object, "read succeeded"),
        Err(failure) => match failure.kind {
            ErrorKind::NotFound
            | ErrorKind::Conflict
            | ErrorKind::AlreadyExists
            | ErrorKind::NamespaceTerminating => {
                tracing::debug!(reason, verb, kind, %object, class = ?failure.kind, error = failure.message, "request lost a race");
            }
            ErrorKind::Rejected | ErrorKind::Throttled | ErrorKind::Unknown => {
                tracing::warn!(reason, verb, kind, %object, class = ?failure.kind, error = failure.message, "request failed");
            }
        },
    }
}

#[cfg(test)]
mod tests;
