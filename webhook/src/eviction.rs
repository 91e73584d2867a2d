//! The webhook for `pods/eviction`. It executes the decisions of
//! [`lws_policies::disruption::eviction`].
//!
//! Under a `disruptionPolicy`, a request to evict a worker pod evicts its leader pod instead, so
//! that a PodDisruptionBudget counts whole groups.
//!
//! This is the only webhook with side effects, so it authenticates its caller. It sees every
//! eviction in the cluster, so it must fail open. An unreadable request gets an HTTP error, which
//! `failurePolicy: Ignore` turns into an approval.

mod token;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use jiff::Timestamp;
use k8s_openapi::api::policy::v1::Eviction;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{DeleteOptions, ObjectMeta, Preconditions};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::core::Status;
use kube::{Api, Client};
use lws_api::names::FIELD_MANAGER;
use lws_model::wire::{WireNode, WirePod};
use lws_model::{Meta, ObjectKey, Pod, Uid};
use lws_policies::disruption::eviction::{EvictionDecision, EvictionRequest, is_draining, is_new};
use lws_runtime::error_chain;
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use self::token::{PATH, Token};
use crate::handler_limits::HandlerLimits;
use crate::handlers::{encode, status_response};
use crate::metrics::Metrics;
use crate::routes::json_response;

const MAX_BODY_BYTES: usize = 1 << 20;
const MAX_BUFFERED_BODIES: usize = 8;
const MAX_REQUESTS_PER_NAMESPACE: usize = 16;
/// The time limit for this webhook's response. It must be shorter than `timeoutSeconds`. After that
/// timeout, the API server would ignore the webhook and evict the worker without its leader.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long it usually takes until an eviction is visible in the cache.
const CACHE_DELAY: Duration = Duration::from_secs(1);
const API_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
struct Review {
    request: ReviewRequest,
}

/// The fields of an AdmissionRequest that this webhook reads. The Eviction's metadata is not
/// decoded, because clients can put anything in it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReviewRequest {
    uid: String,
    namespace: String,
    name: String,
    dry_run: Option<bool>,
    object: ReviewObject,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReviewObject {
    delete_options: Option<DeleteOptions>,
}

/// The result of an eviction request. The name of the variant is the label value in
/// `lws_evictions_total`.
#[derive(strum::IntoStaticStr, strum::VariantNames)]
#[strum(serialize_all = "snake_case")]
enum EvictionOutcome {
    Allowed,
    /// The request was for a worker, and its leader pod, which has this name, was evicted instead.
    Forwarded(Arc<str>),
    /// A PodDisruptionBudget or the `disruptionPolicy` refuses the eviction, with this message.
    Blocked(String),
    /// The client must retry later, for example because the group is already being evicted or
    /// replaced.
    Waiting,
    NotFound,
    /// The pod's containers have exited, and only the Pod object remains.
    Stopped,
    Conflict,
    Error(String),
}

impl From<EvictionOutcome> for Status {
    fn from(outcome: EvictionOutcome) -> Self {
        // Use 429 whenever the client should retry, because clients retry no other code.
        // `kubectl drain` treats 404 as success, and aborts on any other error.
        let retry = |message: &str| Self::failure(message, "TooManyRequests").with_code(429);
        match outcome {
            EvictionOutcome::Allowed => Self::success(),
            EvictionOutcome::Forwarded(leader) => retry(&format!(
                "evicted the leader {leader}; this pod is deleted once the leader has exited"
            )),
            EvictionOutcome::Blocked(message) | EvictionOutcome::Error(message) => retry(&message),
            EvictionOutcome::Waiting => {
                retry("an eviction or replacement of the group is in progress")
            }
            EvictionOutcome::NotFound => Self::failure(
                "the pod is already deleted; to evict its new replacement, set a UID precondition",
                "NotFound",
            )
            .with_code(404),
            EvictionOutcome::Stopped => Self::failure(
                "the pod has stopped; its object is kept until its exhausted group is recovered",
                "NotFound",
            )
            .with_code(404),
            EvictionOutcome::Conflict => {
                Self::failure("the pod does not match the preconditions", "Conflict").with_code(409)
            }
        }
    }
}

/// The state that the requests to the eviction endpoint share.
pub struct Evictions {
    client: Client,
    decide: Box<dyn Fn(&EvictionRequest) -> EvictionDecision + Send + Sync>,
    report_refusal: Box<dyn Fn(&ObjectKey) + Send + Sync>,
    metrics: Metrics,
    token: Token,
    bodies: Semaphore,
    handler_limits: HandlerLimits,
    /// The pods for which an API request is in flight.
    in_flight: Mutex<BTreeSet<ObjectKey>>,
}

impl Evictions {
    /// Creates the eviction endpoint. `decide` and `report_refusal` read the cache, and are called
    /// on a blocking thread.
    ///
    /// `report_refusal` is called for each pod whose eviction is passed on to the API server. It
    /// must emit an event and count the refusal if a PodDisruptionBudget is going to refuse that
    /// eviction.
    pub fn new(
        client: Client,
        metrics: Metrics,
        decide: impl Fn(&EvictionRequest) -> EvictionDecision + Send + Sync + 'static,
        report_refusal: impl Fn(&ObjectKey) + Send + Sync + 'static,
    ) -> Arc<Self> {
        metrics.init_series(PATH);
        metrics.init_evictions(<EvictionOutcome as strum::VariantNames>::VARIANTS);
        Arc::new(Self {
            client,
            decide: Box::new(decide),
            report_refusal: Box::new(report_refusal),
            metrics,
            token: Token::default(),
            bodies: Semaphore::new(MAX_BUFFERED_BODIES),
            handler_limits: HandlerLimits::new(),
            in_flight: Mutex::default(),
        })
    }

    /// Returns the route. It rejects all requests unless [`Self::maintain_token`] is running.
    pub fn router(self: &Arc<Self>) -> Router {
        Router::new()
            .route(&format!("{PATH}/{{token}}"), post(handle))
            .with_state(self.clone())
    }

    /// Keeps a secret token, which authenticates the API server, in the URL path of the webhook
    /// configuration. Never completes.
    pub async fn maintain_token(&self) {
        self.token.maintain(self.client.clone()).await;
    }

    async fn respond(self: &Arc<Self>, token: &str, body: Body) -> Result<Response, StatusCode> {
        if !self.token.accepts(token) {
            return Err(StatusCode::FORBIDDEN);
        }
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        let Ok(Some(review)) = timeout_at(deadline, self.read(body)).await else {
            return Err(StatusCode::BAD_REQUEST);
        };
        let mut options = review.object.delete_options.unwrap_or_default();
        // A client can request a dry run in the query or in the Eviction's own options.
        let is_dry_run = review.dry_run == Some(true)
            || options
                .dry_run
                .as_ref()
                .is_some_and(|modes| !modes.is_empty());
        options.dry_run = if is_dry_run {
            Some(vec!["All".to_owned()])
        } else {
            None
        };
        let request = EvictionRequest {
            pod: ObjectKey::new(&review.namespace, &review.name),
            preconditions: options.preconditions.take().unwrap_or_default(),
            grace_period_seconds: options.grace_period_seconds,
            skips_surge_eviction: is_dry_run,
            ..EvictionRequest::default()
        };
        let decision = self.decide(&request).await;
        let outcome = if decision == EvictionDecision::Allow {
            // Allow the eviction without a deadline. Missing the deadline would refuse it, so a
            // slow cache would block the eviction of pods that have nothing to do with lws.
            self.allow(request.pod, &options).await
        } else {
            // Run the requests in a task that outlives the response deadline. The API server may
            // already have counted a cancelled eviction in the PodDisruptionBudget, which would
            // then block the next eviction for 2 minutes.
            let task = tokio::spawn(self.clone().execute(decision, request, options));
            match timeout_at(deadline, task).await {
                Ok(Ok(Ok(outcome) | Err(outcome))) => outcome,
                Ok(Err(_)) | Err(_) => timed_out(),
            }
        };
        self.metrics.record_eviction((&outcome).into());
        Ok(json_response(
            encode(status_response(review.uid, outcome.into())).into(),
        ))
    }

    async fn read(&self, body: Body) -> Option<ReviewRequest> {
        let _permit = self.bodies.acquire().await.ok()?;
        let bytes = to_bytes(body, MAX_BODY_BYTES).await.ok()?;
        Some(serde_json::from_slice::<Review>(&bytes).ok()?.request)
    }

    async fn decide(self: &Arc<Self>, request: &EvictionRequest) -> EvictionDecision {
        let (this, copy) = (self.clone(), request.clone());
        let decision = self.read_cache(&request.pod.namespace, move || (this.decide)(&copy));
        // Allow the eviction after a panic, so that a bug cannot block every node drain in the
        // cluster.
        decision.await.unwrap_or(EvictionDecision::Allow)
    }

    /// Runs `read` on a blocking thread, within the namespace's concurrency limit. Returns `None`
    /// after a panic.
    // Test: `evictions_wait_only_for_the_decisions_of_their_own_namespace`.
    async fn read_cache<T: Send + 'static>(
        &self,
        namespace: &str,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let permit = self.handler_limits.acquire(namespace, &[]).await;
        // Move the permit into the thread, which keeps running even if the client disconnects.
        let thread = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            read()
        });
        let result = thread.await;
        if result.is_err() {
            self.metrics.record_panic();
        }
        result.ok()
    }

    /// Lets the API server handle the eviction of `pod`. If a PodDisruptionBudget is going to
    /// refuse it, emits an event and counts the refusal. The budget is checked before responding,
    /// because a successful eviction may use it up.
    async fn allow(self: &Arc<Self>, pod: ObjectKey, options: &DeleteOptions) -> EvictionOutcome {
        if options.dry_run.is_some() {
            return EvictionOutcome::Allowed;
        }
        let (this, namespace) = (self.clone(), pod.namespace.clone());
        self.read_cache(&namespace, move || (this.report_refusal)(&pod))
            .await;
        EvictionOutcome::Allowed
    }

    /// Sends the API requests that `decision` needs, and returns the outcome for the client. `Ok`
    /// and `Err` both hold that outcome, so that `?` can return early if an API request fails.
    async fn execute(
        self: Arc<Self>,
        mut decision: EvictionDecision,
        mut request: EvictionRequest,
        options: DeleteOptions,
    ) -> Result<EvictionOutcome, EvictionOutcome> {
        let pods = Api::<WirePod>::namespaced(self.client.clone(), &request.pod.namespace);
        // Fetch the data that the decision asks for. The loop ends because each read fills in a
        // field of `request`, which is then not asked for again.
        loop {
            match &decision {
                EvictionDecision::ReadNode { node, created } => {
                    let nodes = Api::<WireNode>::all(self.client.clone());
                    let node = self.send(&request.pod, nodes.get_opt(node)).await?;
                    let spec = node.and_then(|node| node.spec);
                    request.is_node_draining =
                        Some(spec.is_some_and(|spec| is_draining(&spec, *created)));
                }
                EvictionDecision::ReadLabels => {
                    let stored = self
                        .send(&request.pod, pods.get_metadata(&request.pod.name))
                        .await?;
                    request.labels = Some(stored.metadata.labels.unwrap_or_default());
                }
                _ => break,
            }
            decision = self.decide(&request).await;
        }
        if let EvictionDecision::MarkLeader {
            leader,
            patch,
            refusal,
        } = decision
        {
            let params = PatchParams {
                field_manager: Some(FIELD_MANAGER.to_owned()),
                ..PatchParams::default()
            };
            let patch = Patch::Merge(patch);
            let mark = pods.patch_metadata(&leader.name, &params, &patch);
            // Track this patch under its own key in `in_flight`. If this call results from lws
            // evicting the leader, the leader's key is already in use, and `send` would skip the
            // patch.
            let key = leader.sibling(&format!("{}/mark", leader.name));
            let sent = self.send(&key, mark).await;
            // The patch annotates the leader, which asks the controller to start a replacement
            // group before the eviction. If the patch succeeded or can be retried, refuse the
            // eviction for now. If it was denied or failed, the replacement might never start, so
            // evict without one.
            if let Some(message) = refusal
                && matches!(
                    sent,
                    Ok(_) | Err(EvictionOutcome::Waiting | EvictionOutcome::Blocked(_))
                )
            {
                return Ok(EvictionOutcome::Blocked(message));
            }
            request.skips_surge_eviction = true;
            decision = self.decide(&request).await;
        }
        if let EvictionDecision::EvictLeader { leader, uid, then } = decision {
            let evicted = self.evict_leader(&pods, &leader, &uid, &options).await;
            decision = match (evicted, *then) {
                // In a dry run, allow the worker's eviction now. The leader was not really evicted,
                // so a client that got a 429 would retry forever.
                (Ok(()), _) if options.dry_run.is_some() => EvictionDecision::Allow,
                (Ok(()), EvictionDecision::Wait) => {
                    return Ok(EvictionOutcome::Forwarded(leader.name));
                }
                (Ok(()), then) => then,
                // The leader's eviction failed, possibly because another request is evicting it.
                // Wait for that request, and then delete the worker with the requested grace
                // period. If the client had to retry instead, the worker could by then be
                // terminating with the grace period from its spec.
                (Err(refusal), EvictionDecision::DeleteWorker(_)) => {
                    self.await_leader_eviction(&request).await.ok_or(refusal)?
                }
                (Err(refusal), _) => return Err(refusal),
            };
        }
        if decision == EvictionDecision::Delay {
            sleep(CACHE_DELAY).await;
            request.is_delayed = true;
            decision = self.decide(&request).await;
        }
        let pod = &request.pod;
        Ok(match decision {
            EvictionDecision::Allow => self.allow(pod.clone(), &options).await,
            EvictionDecision::Wait => EvictionOutcome::Waiting,
            // The cached pod fails a precondition of the eviction. Confirm that with the API
            // server, because the cache may be stale and clients do not retry a 404 or 409.
            EvictionDecision::Conflict => {
                match self.send(pod, pods.get_metadata_opt(&pod.name)).await? {
                    None => EvictionOutcome::NotFound,
                    Some(stored) if request.matches(&Meta::filtered(&stored.metadata)) => {
                        EvictionOutcome::Waiting
                    }
                    Some(_) => EvictionOutcome::Conflict,
                }
            }
            EvictionDecision::Replaced { is_bound: false } => {
                let stored = self.send(pod, pods.get_opt(&pod.name)).await?;
                if stored.is_some_and(|stored| Pod::from(stored).is_bound()) {
                    EvictionOutcome::Waiting
                } else {
                    EvictionOutcome::NotFound
                }
            }
            EvictionDecision::Replaced { is_bound: true } => EvictionOutcome::NotFound,
            EvictionDecision::Exited => EvictionOutcome::Stopped,
            EvictionDecision::Uncached => {
                let stored = self.send(pod, pods.get_metadata_opt(&pod.name)).await?;
                match stored.map(|stored| Meta::filtered(&stored.metadata)) {
                    None => EvictionOutcome::NotFound,
                    Some(meta) if meta.lws_key().is_some() && is_new(&meta, Timestamp::now()) => {
                        EvictionOutcome::Waiting
                    }
                    Some(_) => EvictionOutcome::Allowed,
                }
            }
            EvictionDecision::Refuse(message) => EvictionOutcome::Blocked(message),
            EvictionDecision::DeleteWorker(uid) => {
                self.send(pod, pods.delete(&pod.name, &deletion(&uid, &options)))
                    .await?;
                // Allow the eviction. The pod is now terminating, so the API server checks no
                // PodDisruptionBudget.
                EvictionOutcome::Allowed
            }
            // These decisions were handled above, and recur only if the cache changed meanwhile.
            // Make the client retry, which starts over.
            EvictionDecision::ReadLabels
            | EvictionDecision::ReadNode { .. }
            | EvictionDecision::Delay
            | EvictionDecision::MarkLeader { .. }
            | EvictionDecision::EvictLeader { .. } => EvictionOutcome::Waiting,
        })
    }

    /// Waits until the cache shows that another request has evicted the leader, and returns the new
    /// decision. Returns `None` after twice [`CACHE_DELAY`], because the other request may itself
    /// sleep for one `CACHE_DELAY`.
    async fn await_leader_eviction(
        self: &Arc<Self>,
        request: &EvictionRequest,
    ) -> Option<EvictionDecision> {
        let deadline = Instant::now() + CACHE_DELAY * 2;
        while Instant::now() < deadline {
            sleep(CACHE_DELAY / 4).await;
            let decision = self.decide(request).await;
            if !matches!(decision, EvictionDecision::EvictLeader { .. }) {
                return Some(decision);
            }
        }
        None
    }

    /// Evicts a leader instead of its worker. That eviction passes through this webhook too.
    async fn evict_leader(
        &self,
        pods: &Api<WirePod>,
        leader: &ObjectKey,
        uid: &Uid,
        options: &DeleteOptions,
    ) -> Result<(), EvictionOutcome> {
        let (eviction, params) = (eviction(leader, uid, options), PostParams::default());
        let evict = pods.create_subresource("eviction", &leader.name, &params, &eviction);
        let _: Status = self.send(leader, evict).await?;
        if options.dry_run.is_none() {
            info!(%leader, "evicted the leader in place of its worker");
        }
        Ok(())
    }

    /// Sends an API request about `pod`. Returns `Waiting` instead if another request about that
    /// pod is in flight, or if too many are in flight in its namespace. So if several workers are
    /// evicted at once, their leader is evicted only once.
    async fn send<T>(
        &self,
        pod: &ObjectKey,
        request: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, EvictionOutcome> {
        {
            let mut in_flight = self.in_flight.lock();
            let in_namespace = in_flight
                .iter()
                .filter(|key| key.namespace == pod.namespace)
                .count();
            if in_namespace >= MAX_REQUESTS_PER_NAMESPACE || in_flight.contains(pod) {
                return Err(EvictionOutcome::Waiting);
            }
            in_flight.insert(pod.clone());
        }
        let response = timeout(API_TIMEOUT, request).await;
        self.in_flight.lock().remove(pod);
        response
            .map_err(|_| timed_out())?
            .map_err(|error| match error {
                kube::Error::Api(status) if matches!(status.code, 404 | 409) => {
                    EvictionOutcome::Waiting
                }
                kube::Error::Api(status) if status.code == 429 => {
                    EvictionOutcome::Blocked(format!("pod {}: {}", pod.name, status.message))
                }
                // RBAC or an admission policy denied the webhook's own request, and would deny
                // every retry. Allow the client's eviction, to which the API server still applies
                // any PodDisruptionBudget.
                kube::Error::Api(status) if matches!(status.code, 400 | 403 | 422) => {
                    warn!(
                        %pod,
                        error = %status.message,
                        "request denied; leaving the eviction to the API server"
                    );
                    EvictionOutcome::Allowed
                }
                error => {
                    EvictionOutcome::Error(format!("pod {}: {}", pod.name, error_chain(&error)))
                }
            })
    }
}

async fn handle(
    State(evictions): State<Arc<Evictions>>,
    Path(token): Path<String>,
    body: Body,
) -> Response {
    let in_flight = evictions.metrics.start_request(PATH);
    let response = evictions.respond(&token, body).await.into_response();
    in_flight.finish(response.status());
    response
}

/// Builds the Eviction for a leader pod. It omits the client's `propagationPolicy`, which could
/// orphan the workers or stop them before the leader.
fn eviction(leader: &ObjectKey, uid: &Uid, options: &DeleteOptions) -> Eviction {
    Eviction {
        metadata: ObjectMeta {
            name: Some(leader.name.to_string()),
            ..Default::default()
        },
        delete_options: Some(DeleteOptions {
            preconditions: Some(Preconditions {
                uid: Some(uid.to_string()),
                resource_version: None,
            }),
            dry_run: options.dry_run.clone(),
            grace_period_seconds: options.grace_period_seconds,
            ..Default::default()
        }),
    }
}

/// Builds the options for the deletion of a worker. Kubernetes reads a negative grace period as 1.
fn deletion(uid: &Uid, options: &DeleteOptions) -> DeleteParams {
    DeleteParams {
        dry_run: options.dry_run.is_some(),
        grace_period_seconds: options
            .grace_period_seconds
            .map(|seconds| seconds.try_into().unwrap_or(1)),
        propagation_policy: None,
        preconditions: Some(kube::api::Preconditions {
            uid: Some(uid.to_string()),
            resource_version: None,
        }),
    }
}

fn timed_out() -> EvictionOutcome {
    EvictionOutcome::Error("timed out waiting for the API server".to_owned())
}

#[cfg(test)]
mod tests;
