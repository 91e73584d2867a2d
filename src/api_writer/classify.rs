//! Maps API server errors to an [`ErrorKind`], which determines how a reconcile retries.

use std::time::Duration;

use http::StatusCode;
use kube::core::Status;
use lws_plan::denial::ApiDenial;
use lws_plan::executor::Request;
use lws_plan::outcome::{ErrorKind, Failure};

/// The delay after a 429 without a `Retry-After` header.
const DEFAULT_RETRY_AFTER: Duration = Duration::from_secs(1);

/// Classifies an error response to `request`.
pub(super) fn failure(
    request: &Request,
    code: StatusCode,
    retry_after: Option<Duration>,
    body: &[u8],
) -> Failure {
    let status = serde_json::from_slice::<Status>(body).unwrap_or_default();
    let kind = error_kind(request, code, &status);
    let message = if status.message.is_empty() {
        code.to_string()
    } else {
        status.message
    };
    let retry_after = match retry_after {
        None if kind == ErrorKind::Throttled => Some(DEFAULT_RETRY_AFTER),
        given => given,
    };
    Failure {
        kind,
        message,
        retry_after,
    }
}

fn error_kind(request: &Request, code: StatusCode, status: &Status) -> ErrorKind {
    let is_create = matches!(request, Request::Create { .. } | Request::DryRun { .. });
    let details = status.details.as_ref();
    let is_about_namespace = details.is_some_and(|details| details.kind == "namespaces");
    let causes = || details.into_iter().flat_map(|details| &details.causes);
    match code {
        // The namespace was deleted. Any other 404 on a create means that the kind is not served.
        StatusCode::NOT_FOUND if is_create && is_about_namespace => ErrorKind::NamespaceTerminating,
        StatusCode::NOT_FOUND if is_create => ErrorKind::Rejected,
        StatusCode::NOT_FOUND => ErrorKind::NotFound,
        StatusCode::CONFLICT if status.is_already_exists() => ErrorKind::AlreadyExists,
        StatusCode::CONFLICT => ErrorKind::Conflict,
        // The UID in the body differs from the stored one, so the object was recreated.
        StatusCode::UNPROCESSABLE_ENTITY if causes().any(|cause| cause.field == "metadata.uid") => {
            ErrorKind::Conflict
        }
        StatusCode::FORBIDDEN if causes().any(|cause| cause.reason == "NamespaceTerminating") => {
            ErrorKind::NamespaceTerminating
        }
        StatusCode::TOO_MANY_REQUESTS => ErrorKind::Throttled,
        // Server-side apply returns 500 for duplicate list keys, although a retry cannot succeed.
        StatusCode::INTERNAL_SERVER_ERROR
            if ApiDenial::from_message(&status.message) == ApiDenial::MalformedApply =>
        {
            ErrorKind::Rejected
        }
        // A 401 can be transient: the client reloads an expired token.
        StatusCode::UNAUTHORIZED | StatusCode::REQUEST_TIMEOUT => ErrorKind::Unknown,
        code if code.is_client_error() => ErrorKind::Rejected,
        _ => ErrorKind::Unknown,
    }
}
