//! Decodes AdmissionReviews, calls [`lws_admission`], and encodes the responses.

use std::sync::Arc;

use k8s_openapi::ByteString;
use kube::core::admission::{
    AdmissionRequest, AdmissionResponse, AdmissionReview, META_API_VERSION_V1, META_KIND, Operation,
};
use kube::core::{DynamicObject, Status};
use lws_admission::workload::replicas;
use lws_admission::workload::template_edit::ObjectUpdate;
use lws_admission::{pod, requester, set};
use lws_api::json_size::JsonSize;
use lws_api::names::label;
use lws_leaderworkerset::LeaderDenial;
use lws_model::{Capabilities, Kind, Meta, ObjectKey, StatefulSet, Target, decode};
use lws_policies::faulty_nodes::AvoidedNodes;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::sync::watch;
use tracing::{debug, info};

use crate::metrics::Metrics;

/// Maximum estimated memory of one parsed object.
const MAX_OBJECT_BYTES: usize = 12 << 20;
const MAX_REVIEW_BYTES: usize = 2 * MAX_OBJECT_BYTES + (1 << 20);
/// Messages quote user input, so they are truncated before they are logged or returned.
const MAX_MESSAGE_CHARS: usize = 16 << 10;
const MAX_WARNINGS: usize = 64;

/// The cached inputs for admitting a new pod of one LeaderWorkerSet.
#[derive(Debug, Default)]
pub struct PodPolicy {
    /// Whether the set's leaders get a readiness gate for its `disruptionPolicy`.
    pub needs_readiness_gate: bool,
    /// Which new leader pods to deny, so that other groups can use the ResourceQuota first.
    pub leader_denial: LeaderDenial,
    /// The nodes that the pod should avoid, because groups of its set kept failing there.
    pub avoided_nodes: AvoidedNodes,
}

/// Looks up the [`PodPolicy`] of a LeaderWorkerSet.
type PolicyLookup = dyn Fn(&ObjectKey, &str) -> PodPolicy + Send + Sync;

/// Looks up the metadata of a StatefulSet, Deployment or LeaderWorkerSet.
type MetadataLookup = dyn Fn(&Target) -> Option<Meta> + Send + Sync;

/// Looks up a StatefulSet.
type StatefulSetLookup = dyn Fn(&ObjectKey) -> Option<Arc<StatefulSet>> + Send + Sync;

/// The state that all handlers share. See [`Admission::new`](crate::Admission::new).
pub(crate) struct Context {
    pub(crate) manager_user: String,
    pub(crate) capabilities: watch::Receiver<Capabilities>,
    pub(crate) policy_of: Box<PolicyLookup>,
    pub(crate) metadata_of: Box<MetadataLookup>,
    pub(crate) stateful_set_of: Box<StatefulSetLookup>,
    pub(crate) metrics: Metrics,
}

/// An endpoint of the admission server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumIter, strum::IntoStaticStr)]
pub(crate) enum Webhook {
    #[strum(serialize = "/mutate-leaderworkerset-x-k8s-io-v1-leaderworkerset")]
    MutateLws,
    #[strum(serialize = "/validate-leaderworkerset-x-k8s-io-v1-leaderworkerset")]
    ValidateLws,
    #[strum(serialize = "/mutate-disaggregatedset-x-k8s-io-v1-disaggregatedset")]
    MutateDs,
    #[strum(serialize = "/validate-disaggregatedset-x-k8s-io-v1-disaggregatedset")]
    ValidateDs,
    /// Mutates StatefulSets and, despite its path, Deployments.
    #[strum(serialize = "/mutate-apps-v1-statefulset")]
    MutateWorkload,
    /// Validates StatefulSets and Deployments. Also validates the `scale` subresource of those
    /// kinds and of LeaderWorkerSets that belong to a DisaggregatedSet.
    #[strum(serialize = "/validate-apps-v1-workload")]
    ValidateWorkload,
    #[strum(serialize = "/mutate--v1-pod")]
    MutatePod,
    /// Allows everything. Upstream's webhook configuration calls it during a migration.
    #[strum(serialize = "/validate--v1-pod")]
    ValidatePod,
    /// The conversion webhook that upstream's CRDs refer to. It returns objects unchanged.
    #[strum(serialize = "/convert")]
    Convert,
}

impl Webhook {
    pub(crate) fn path(self) -> &'static str {
        self.into()
    }

    /// Returns the value of the metrics label `kind`.
    pub(crate) fn kind(self) -> &'static str {
        match self {
            Self::MutateLws | Self::ValidateLws | Self::Convert => "leaderworkerset",
            Self::MutateDs | Self::ValidateDs => "disaggregatedset",
            Self::MutateWorkload | Self::ValidateWorkload => "workload",
            Self::MutatePod | Self::ValidatePod => "pod",
        }
    }

    /// Returns the response body for a request body. This is CPU-bound.
    pub(crate) fn handle(self, body: &[u8], context: &Context) -> Result<Vec<u8>, Box<Status>> {
        let size = JsonSize::estimate(body);
        if size.largest_object > MAX_OBJECT_BYTES || size.total > MAX_REVIEW_BYTES {
            if let Some(response) = allow_if_terminating(body) {
                return Ok(encode(response));
            }
            return Err(too_large(
                "parsing it would take more than 12 MiB; use fewer containers, environment \
                 variables or other list entries",
            ));
        }
        let mut review =
            decode::parse(str::from_utf8(body).map_err(malformed)?).map_err(malformed)?;
        if self == Self::Convert {
            return Ok(convert(&review));
        }
        // Keep the objects as raw JSON. `DynamicObject` fails on some metadata that the API server
        // accepts, such as a timestamp at the end of the year 9999.
        let [object, old] = ["/request/object", "/request/oldObject"].map(|pointer| {
            review
                .pointer_mut(pointer)
                .map(Value::take)
                .unwrap_or_default()
        });
        let request: AdmissionRequest<DynamicObject> =
            AdmissionReview::<DynamicObject>::deserialize(review)
                .map_err(malformed)?
                .try_into()
                .map_err(|_| bad_request("the AdmissionReview has no request"))?;
        if request.types.api_version != META_API_VERSION_V1 || request.types.kind != META_KIND {
            return Err(bad_request(
                "expected an AdmissionReview of admission.k8s.io/v1",
            ));
        }
        let objects = [&object, &old];
        let response = match self.scaling_denial(&request, objects, context) {
            Some(denial) => {
                context.metrics.record_denial(self.kind(), "replicas");
                status_response(request.uid.clone(), *failure(403, "Forbidden", &denial))
            }
            None => self.admit(&request, objects, context)?,
        };
        self.log(&request, &response);
        Ok(encode(response))
    }

    /// Returns the denial message if the request scales an object that only the manager may scale.
    fn scaling_denial(
        self,
        request: &AdmissionRequest<DynamicObject>,
        [object, old]: [&Value; 2],
        context: &Context,
    ) -> Option<String> {
        let kind = match (self, request.resource.resource.as_str()) {
            (Self::ValidateWorkload, "statefulsets") => Kind::StatefulSet,
            (Self::ValidateWorkload, "deployments") => Kind::Deployment,
            (Self::ValidateWorkload | Self::ValidateLws, "leaderworkersets") => {
                Kind::LeaderWorkerSet
            }
            _ => return None,
        };
        if request.operation != Operation::Update || !replicas::is_changed(object, old) {
            return None;
        }
        let user = request.user_info.username.as_deref().unwrap_or_default();
        let metadata = if request.sub_resource.as_deref() == Some("scale") {
            // A `Scale` has no labels or owners, so look up the object that it scales. The manager
            // never writes a `Scale`, so it needs no exemption here.
            let key = ObjectKey::new(request.namespace.as_deref()?, &request.name);
            (context.metadata_of)(&Target::new(kind, key))?
        } else if requester::is_manager(user, &context.manager_user) {
            // Let the lws manager's user scale, whatever `fieldManager` the request names. The
            // upstream controller names none when it scales a role.
            return None;
        } else {
            replicas::metadata(object)?
        };
        replicas::validate(kind, &metadata).err()
    }

    fn admit(
        self,
        request: &AdmissionRequest<DynamicObject>,
        [object, old]: [&Value; 2],
        context: &Context,
    ) -> Result<AdmissionResponse, Box<Status>> {
        let (manager_user, metrics) = (context.manager_user.as_str(), &context.metrics);
        let capabilities = *context.capabilities.borrow();
        let mut response = AdmissionResponse::from(request);
        let deny = |response: AdmissionResponse, path: &str, message: String| {
            metrics.record_denial(self.kind(), top_level_field(path));
            let mut response = response.deny("");
            // Without a code, the API server reports every denial as a bad request.
            response.result = *failure(403, "Forbidden", &message);
            response
        };
        let old = match request.operation {
            Operation::Create => None,
            Operation::Update => Some(old),
            Operation::Delete => {
                let options = request.options.as_ref().map_or(&Value::Null, |it| &it.0);
                return Ok(match set::validate_deletion(old, options) {
                    Ok(()) => response,
                    Err(denial) => deny(response, "metadata", denial.to_owned()),
                });
            }
            Operation::Connect => return Ok(response),
        };
        if !object.is_object() {
            return Err(bad_request("the request has no object"));
        }
        let user = request.user_info.username.as_deref().unwrap_or_default();
        let field_manager = requester::field_manager(named_manager(request), user, manager_user);
        let update = old.map(|old| ObjectUpdate {
            new: object,
            old,
            field_manager,
        });
        let kind = match self {
            Self::MutateDs | Self::ValidateDs => Kind::DisaggregatedSet,
            _ => Kind::LeaderWorkerSet,
        };
        let patch = match self {
            Self::MutateLws | Self::MutateDs => match set::mutate(kind, object, old, field_manager)
            {
                Ok(mutated) => {
                    warn(&mut response, &mutated.warnings);
                    Some(json_patch::diff(object, &mutated.object))
                        .filter(|patch| !patch.is_empty())
                }
                Err(errors) => {
                    return Ok(deny(response, "metadata.annotations", errors.to_string()));
                }
            },
            Self::MutateWorkload => update.and_then(ObjectUpdate::mutate_workload),
            Self::ValidateWorkload => {
                if let Some(Err(denial)) = update.map(ObjectUpdate::validate_workload) {
                    return Ok(deny(response, "spec.template", denial));
                }
                None
            }
            Self::MutatePod if old.is_none() => {
                let namespace = request.namespace.as_deref().unwrap_or_default();
                let is_leader = pod::led_lws(object, namespace).is_some();
                let revision = object
                    .pointer("/metadata/labels")
                    .and_then(|it| it.get(label::REVISION)?.as_str());
                let mut policy = pod::labeled_lws(object, namespace)
                    .map(|lws| (context.policy_of)(&lws, revision.unwrap_or_default()))
                    .unwrap_or_default();
                // In a dry run, do not add the node affinity that avoids failing nodes. If an
                // admission policy forbids that affinity, the controller's dry run would fail, and
                // it would treat a valid template as rejected.
                // Test: `preferences_that_a_policy_forbids_keep_no_group_down`.
                if request.dry_run {
                    policy.avoided_nodes = AvoidedNodes::default();
                }
                if is_leader && let Some(message) = policy.leader_denial.message_for(object) {
                    return Ok(deny(response, "metadata", message.to_owned()));
                }
                let request = pod::PodRequest {
                    pod: object,
                    namespace,
                    random: random()?,
                    needs_readiness_gate: is_leader && policy.needs_readiness_gate,
                    avoided_nodes: &policy.avoided_nodes,
                };
                match pod::mutate(&request, &capabilities) {
                    Ok(patch) => patch,
                    Err(denial) => return Ok(deny(response, "metadata", denial.to_string())),
                }
            }
            Self::ValidateLws | Self::ValidateDs => {
                let mut errors = set::validate(kind, object, old, field_manager, &capabilities);
                let leader_sts = || {
                    (context.stateful_set_of)(&ObjectKey::new(
                        request.namespace.as_deref()?,
                        &request.name,
                    ))
                };
                set::lws::allow_stored_claim_templates(object, leader_sts, &mut errors);
                warn(&mut response, errors.warnings());
                if let Some(first) = errors.iter().next() {
                    return Ok(deny(response, &first.path, errors.to_string()));
                }
                if self == Self::ValidateLws
                    && let Some(Err(denial)) = update.map(ObjectUpdate::validate_lws)
                {
                    return Ok(deny(response, "spec.leaderWorkerTemplate", denial));
                }
                None
            }
            Self::MutatePod | Self::ValidatePod | Self::Convert => None,
        };
        match patch {
            Some(patch) => response
                .with_patch(patch)
                .map_err(|error| internal_error(&error.to_string())),
            None => Ok(response),
        }
    }

    fn log(self, request: &AdmissionRequest<DynamicObject>, response: &AdmissionResponse) {
        let (webhook, operation) = (self.path(), &request.operation);
        let namespace = truncate(request.namespace.as_deref().unwrap_or_default());
        let (uid, name) = (truncate(&request.uid), truncate(&request.name));
        if response.allowed {
            debug!(webhook, uid, ?operation, namespace, name, "allowed");
        } else {
            let reason = &response.result.message;
            info!(webhook, uid, ?operation, namespace, name, reason, "denied");
        }
    }
}

fn warn(response: &mut AdmissionResponse, warnings: &[String]) {
    for warning in warnings.iter().take(MAX_WARNINGS) {
        let sent = response.warnings.get_or_insert_default();
        sent.push(truncate(warning));
    }
}

/// Returns the field manager that the client named in its request, or an empty string.
fn named_manager(request: &AdmissionRequest<DynamicObject>) -> &str {
    request
        .options
        .as_ref()
        .and_then(|options| options.0.get("fieldManager")?.as_str())
        .unwrap_or_default()
}

/// Allows an update of a terminating object without parsing it, so that the finalizers of an
/// oversized object can still be removed.
fn allow_if_terminating(body: &[u8]) -> Option<AdmissionResponse> {
    #[derive(Deserialize)]
    struct Review {
        request: Request,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Request {
        uid: String,
        old_object: Object,
    }
    #[derive(Deserialize)]
    struct Object {
        metadata: Metadata,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Metadata {
        deletion_timestamp: Option<IgnoredAny>,
    }

    let Review { request } = serde_json::from_slice(body).ok()?;
    let is_terminating = request.old_object.metadata.deletion_timestamp.is_some();
    if !is_terminating {
        return None;
    }
    Some(status_response(request.uid, Status::success()))
}

fn convert(review: &Value) -> Vec<u8> {
    let response = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "ConversionReview",
        "response": {
            "uid": review.pointer("/request/uid"),
            "convertedObjects": review.pointer("/request/objects"),
            "result": Status::success(),
        },
    });
    response.to_string().into_bytes()
}

fn malformed(error: impl std::error::Error) -> Box<Status> {
    bad_request(&format!("failed to decode the request: {error}"))
}

/// Serializes a response as an AdmissionReview.
pub(crate) fn encode(mut response: AdmissionResponse) -> Vec<u8> {
    // Encode the patch as base64. kube would write an array of numbers, which is three times as
    // long.
    let patch = response.patch.take().map(ByteString);
    let mut review = json!(response.into_review());
    if let (Some(patch), Some(Value::Object(response))) = (patch, review.get_mut("response")) {
        response.insert("patch".to_owned(), json!(patch));
    }
    review.to_string().into_bytes()
}

/// Builds the response to a request that was not decoded. The API server shows the status to the
/// user only if `uid` matches the request.
pub(crate) fn status_response(uid: String, status: Status) -> AdmissionResponse {
    let mut response = AdmissionResponse::invalid("");
    response.uid = uid;
    response.allowed = status.is_success();
    response.result = status;
    response
}

/// Returns the first field of `path` below `spec` or `metadata`. A metric is labeled with this
/// field instead of the whole path, to limit its number of series.
fn top_level_field(path: &str) -> &str {
    let path = path
        .strip_prefix("spec.")
        .or_else(|| path.strip_prefix("metadata."))
        .unwrap_or(path);
    path.split(['.', '[']).next().unwrap_or_default()
}

/// Returns a cryptographically secure random number.
pub(crate) fn random() -> Result<u128, Box<Status>> {
    let mut bytes = [0; 16];
    let source = crate::crypto_provider().secure_random;
    source
        .fill(&mut bytes)
        .map_err(|_| internal_error("failed to generate a random number"))?;
    Ok(u128::from_ne_bytes(bytes))
}

fn truncate(message: &str) -> String {
    let mut chars = message.chars();
    let mut truncated: String = chars.by_ref().take(MAX_MESSAGE_CHARS).collect();
    if chars.next().is_some() {
        truncated.push_str(" [truncated]");
    }
    truncated
}

fn failure(code: u16, reason: &str, message: &str) -> Box<Status> {
    Status::failure(&truncate(message), reason)
        .with_code(code)
        .boxed()
}

pub(crate) fn bad_request(message: &str) -> Box<Status> {
    failure(400, "BadRequest", message)
}

pub(crate) fn too_large(detail: &str) -> Box<Status> {
    failure(
        413,
        "RequestEntityTooLarge",
        &format!("the object is too large: {detail}"),
    )
}

pub(crate) fn overloaded() -> Box<Status> {
    failure(
        429,
        "TooManyRequests",
        "the webhook is overloaded by concurrent requests; try again later",
    )
}

pub(crate) fn internal_error(message: &str) -> Box<Status> {
    failure(500, "InternalError", message)
}
