//! Collects admission warnings from the `Warning` response headers, which kube-rs discards.

use std::sync::mpsc::{self, Receiver};

use http::header::WARNING;
use http::{HeaderValue, Request};
use kube::Client;
use kube::client::Body;

use crate::cluster::Cluster;

/// Returns a copy of `cluster`, and the receiver of the warnings in the responses to its requests.
pub fn record(cluster: &Cluster) -> (Cluster, Receiver<String>) {
    let (sender, receiver) = mpsc::channel();
    let client = cluster.client.clone();
    let service = tower::service_fn(move |request: Request<Body>| {
        let (client, sender) = (client.clone(), sender.clone());
        async move {
            let response = client.send(request).await?;
            for warning in response.headers().get_all(WARNING).iter().filter_map(parse) {
                sender.send(warning).ok();
            }
            Ok::<_, kube::Error>(response)
        }
    });
    let recording = Cluster {
        client: Client::new(service, cluster.client.default_namespace()),
        namespace: cluster.namespace.clone(),
    };
    (recording, receiver)
}

/// Returns the text of `299 - "text"`, in which quotes and backslashes are escaped as in JSON.
fn parse(header: &HeaderValue) -> Option<String> {
    serde_json::from_slice(header.as_bytes().strip_prefix(b"299 - ")?).ok()
}

#[cfg(test)]
mod tests {
    use http::Response;

    use super::*;

    #[tokio::test]
    async fn every_warning_of_a_response_is_recorded() {
        let server = tower::service_fn(|_: Request<Body>| async {
            Response::builder()
                .header(WARNING, r#"299 - "no container \"c\"""#)
                .header(WARNING, r#"299 - "second""#)
                .body(Body::empty())
        });
        let (cluster, warnings) = record(&Cluster {
            client: Client::new(server, "default"),
            namespace: "default".to_owned(),
        });
        let request = Request::new(Body::empty());
        assert!(cluster.client.send(request).await.is_ok());
        let warnings: Vec<String> = warnings.try_iter().collect();
        assert_eq!(warnings, ["no container \"c\"", "second"]);
    }
}
