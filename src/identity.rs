//! The namespace, user, host name and leader election identity of this process.

use std::time::Duration;

use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use kube::api::PostParams;
use kube::{Api, Client};
use lws_runtime::error_chain;
use tokio::time::{sleep, timeout};

const NAMESPACE_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";
const DEFAULT_NAMESPACE: &str = "lws-system";
const REVIEW_TIMEOUT: Duration = Duration::from_secs(10);
const REVIEW_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Returns the namespace of the manager's pod, or `lws-system` outside a cluster.
pub fn operator_namespace() -> String {
    let namespace = std::fs::read_to_string(NAMESPACE_FILE).unwrap_or_default();
    let namespace = namespace.trim();
    if namespace.is_empty() {
        DEFAULT_NAMESPACE.to_owned()
    } else {
        namespace.to_owned()
    }
}

/// Asks the API server for the user of `client`, until it answers.
pub async fn user_name(client: &Client) -> String {
    let api = Api::<SelfSubjectReview>::all(client.clone());
    let (params, request) = (PostParams::default(), SelfSubjectReview::default());
    let mut logged = String::new();
    loop {
        let error = match timeout(REVIEW_TIMEOUT, api.create(&params, &request)).await {
            Ok(Ok(review)) => {
                let name = review.status.and_then(|status| status.user_info?.username);
                return name.unwrap_or_default();
            }
            Ok(Err(error)) => error_chain(&error),
            Err(_) => "request timed out".to_owned(),
        };
        if error != logged {
            tracing::warn!(error, "looking up the manager's user failed; retrying");
            logged = error;
        }
        sleep(REVIEW_RETRY_DELAY).await;
    }
}

/// Returns the name of the pod or machine.
pub fn host_name() -> String {
    let name = hostname::get()
        .ok()
        .and_then(|name| name.into_string().ok());
    name.unwrap_or_else(|| "localhost".to_owned())
}

/// Generates a holder identity for the Lease, in client-go's format `<host>_<uuid>`.
pub fn new_identity() -> String {
    format!("{}_{}", host_name(), uuid::Uuid::new_v4())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_is_unique_and_starts_with_the_host_name() {
        assert_ne!(new_identity(), new_identity());
        assert!(new_identity().starts_with(&format!("{}_", host_name())));
    }
}
