//! Formats errors for the manager's log and the kubectl plugin's output.

use std::error::Error;
use std::iter::successors;

use kube::core::Status;

/// Formats an error and its sources on one line, without repetitions. An error response from the
/// API server is reduced to its message.
pub fn error_chain(error: &(dyn Error + 'static)) -> String {
    let mut text = error.to_string();
    for cause in successors(error.source(), |&it| it.source()) {
        let cause = cause.to_string();
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    // Remove the variant name and the debug dump of the response that the `kube` crate adds to its
    // errors.
    // Test: `api_error_shows_only_its_message`.
    match api_status(error) {
        Some(status) if !status.message.is_empty() => {
            text.replace(&format!("ApiError: {status} ({status:?})"), &status.message)
        }
        Some(_) | None => text.replace("ServiceError: ", ""),
    }
}

/// Returns the API server's response, if that caused the error.
pub fn api_status<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a Status> {
    let mut causes = successors(error.source(), |&it| it.source());
    let status = causes.find_map(|it| it.downcast_ref::<Box<Status>>())?;
    Some(status.as_ref())
}

/// Returns a function that describes a request to `url` that got no response.
pub fn with_address(url: String) -> impl Fn(Box<dyn Error + Send + Sync>) -> String + Clone {
    move |error| {
        // Drop the user information, because it can contain a password.
        let address = url.rsplit('@').next().unwrap_or_default();
        let cause = error_chain(error.as_ref());
        format!("cannot reach the API server at {address}: {cause}")
    }
}
