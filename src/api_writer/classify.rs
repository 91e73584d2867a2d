//! Maps API server errors to an [`ErrorKind`], which determines how a reconcile retries.

use std::time::Duration;

use http::StatusCode;
use kube::core::Status;
use lws_core::plan::executor::Request;
use lws_core::plan::outcome::{ErrorKind, Failure};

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
    let class = class(request, code, &status);
    let message = if status.message.is_empty() {
        code.to_string()
    } else {
        status.message
    };
    let retry_after = match class {
        ErrorKind::Throttled => Some(retry_after.unwrap_or(DEFAULT_RETRY_AFTER)),
        ErrorKind::NotFound
        | ErrorKind::Conflict
        | ErrorKind::AlreadyExists
        | ErrorKind::Rejected
        | ErrorKind::Unknown
        | ErrorKind::NamespaceTerminating => retry_after,
    };
    Failure {
        kind: class,
        message,
        retry_after,
    }
}

fn class(request: &Request, code: StatusCode, status: &Status) -> ErrorKind {
    let is_create = matches!(request, Request::Create { .. } | Request::DryRun { .. });
    match code {
        // The namespace was deleted. Any other 404 on a create means that the kind is not served.
        StatusCode::NOT_FOUND if is_create && is_about(status, "namespaces") => {
            ErrorKind::NamespaceTerminating
        }
        StatusCode::NOT_FOUND if is_create => ErrorKind::Rejected,
        StatusCode::NOT_FOUND => ErrorKind::NotFound,
        StatusCode::CONFLICT if status.is_already_exists() => ErrorKind::AlreadyExists,
        StatusCode::CONFLICT => ErrorKind::Conflict,
        // The UID in the body differs from the stored one, so the object was recreated.
        StatusCode::UNPROCESSABLE_ENTITY
            if has_cause(status, |cause| cause.field == "metadata.uid") =>
        {
            ErrorKind::Conflict
        }
        StatusCode::FORBIDDEN
            if has_cause(status, |cause| cause.reason == "NamespaceTerminating") =>
        {
            ErrorKind::NamespaceTerminating
        }
        StatusCode::TOO_MANY_REQUESTS => ErrorKind::Throttled,
        // Server-side apply returns 500 for duplicate list keys, although a retry cannot succeed.
        StatusCode::INTERNAL_SERVER_ERROR
            if status
                .message
                .contains("failed to create typed patch object") =>
        {
            ErrorKind::Rejected
        }
        // A 401 can be transient: the client reloads an expired token.
        StatusCode::UNAUTHORIZED | StatusCode::REQUEST_TIMEOUT => ErrorKind::Unknown,
        code if code.is_client_error() => ErrorKind::Rejected,
        _ => ErrorKind::Unknown,
    }
}

fn is_about(status: &Status, plural: &str) -> bool {
    status
        .details
        .as_ref()
        .is_some_and(|details| details.kind == plural)
}

fn has_cause(
    status: &Status,
    matches: impl Fn(&kube::core::response::StatusCause) -> bool,
) -> bool {
    status
        .details
        .iter()
        .flat_map(|details| &details.causes)
        .any(matches)
}
