//! Builds the API clients.
//!
//! Automatic retries are disabled, because only the caller knows whether a write is safe to repeat.
//! Callers also set request deadlines, since a deadline here would cut off watches. The clients
//! enforce only connect and idle timeouts.

use std::time::Duration;

use http::HeaderValue;
use http::header::USER_AGENT;
use kube::client::ClientBuilder;
use kube::config::{KubeConfigOptions, Kubeconfig, KubeconfigError};
use kube::{Client, Config};
use lws_runtime::with_address;
use tower::timeout::TimeoutLayer;
use tower::util::MapErrLayer;
use tower_http::timeout::ResponseBodyTimeoutLayer;

use crate::metrics::Metrics;
use crate::version;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout that detects a dead connection during a list or watch. It must exceed
/// [`WATCH_TIMEOUT_SECONDS`](lws_runtime::WATCH_TIMEOUT_SECONDS).
const IDLE_TIMEOUT: Duration = Duration::from_secs(100);

/// An error that prevents connecting to the API server.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// There is no usable kubeconfig or in-cluster configuration.
    #[error("failed to load a kubeconfig or the in-cluster configuration")]
    Config(#[from] KubeconfigError),
    /// The configuration is invalid.
    #[error("failed to create the API client")]
    Build(#[from] kube::Error),
}

/// Clients with separate connection pools, so that one kind of traffic cannot delay another.
#[derive(Clone)]
pub struct Clients {
    /// For reconciles and events.
    pub requests: Client,
    /// For lists and watches.
    pub watches: Client,
    /// The client for certificates, evictions and metrics authorization. It has its own
    /// connections, because a connection runs on the Tokio runtime that opened it, and busy
    /// controllers would delay a shared one.
    pub serving: Client,
    /// For the Lease.
    pub election: Client,
}

/// Creates the clients from the first of `--kubeconfig`, `KUBECONFIG`, the in-cluster configuration
/// and `~/.kube/config`.
///
/// # Errors
/// Fails if none exists, or if the selected one is invalid.
pub async fn connect(kubeconfig: &str, metrics: &Metrics) -> Result<Clients, ClientError> {
    let config = config(kubeconfig).await?;
    let agent = version::user_agent();
    let build = |agent: &str| client(config.clone(), agent, metrics, IDLE_TIMEOUT);
    Ok(Clients {
        requests: build(&agent)?,
        watches: build(&agent)?,
        serving: build(&agent)?,
        election: build(&format!("{agent} leader-election"))?,
    })
}

async fn config(path: &str) -> Result<Config, KubeconfigError> {
    let has_path =
        !path.is_empty() || std::env::var_os("KUBECONFIG").is_some_and(|path| !path.is_empty());
    if !has_path && let Ok(config) = Config::incluster() {
        return Ok(config);
    }
    let kubeconfig = match path {
        "" => Kubeconfig::read()?,
        path => Kubeconfig::read_from(path)?,
    };
    Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await
}

fn client(
    mut config: Config,
    agent: &str,
    metrics: &Metrics,
    idle_timeout: Duration,
) -> Result<Client, ClientError> {
    config.default_retry = false;
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    if let Ok(agent) = HeaderValue::from_str(agent) {
        config.headers.push((USER_AGENT, agent));
    }
    let host = config.cluster_url.authority();
    let request_counter = metrics.requests(host.map_or("", |authority| authority.as_str()));
    let add_address = MapErrLayer::new(with_address(config.cluster_url.to_string()));
    // Use timeout layers instead of `Config::read_timeout`, which would arm a timer for every
    // socket read and cause extra wakeups.
    Ok(ClientBuilder::try_from(config)?
        .with_layer(&TimeoutLayer::new(idle_timeout))
        .with_layer(&ResponseBodyTimeoutLayer::new(idle_timeout))
        .with_layer(&request_counter)
        .with_layer(&add_address)
        .build())
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures::{StreamExt as _, stream};
    use http_body_util::StreamBody;
    use hyper::body::{Bytes, Frame};
    use k8s_openapi::api::core::v1::Pod;
    use kube::Api;
    use kube::api::ListParams;
    use kube::client::Body;
    use kube::runtime::watcher;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tower::Layer as _;

    use super::*;

    /// Returns the error of a list whose server sends `response` and then hangs.
    async fn list_error(response: &'static [u8], idle_timeout: Duration) -> String {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = server.local_addr().unwrap();
        let config = Config::new(format!("http://{address}").parse().unwrap());
        let metrics = Metrics::new().unwrap();
        let client = client(config, "test", &metrics, idle_timeout).unwrap();
        let serve = async {
            let (mut connection, _) = server.accept().await.unwrap();
            connection.read_u8().await.unwrap();
            connection.write_all(response).await.unwrap();
            std::future::pending::<()>().await;
        };
        let pods: Api<Pod> = Api::all(client);
        let params = ListParams::default();
        let list = tokio::time::timeout(Duration::from_secs(60), pods.list(&params));
        tokio::select! {
            listed = list => listed.unwrap().unwrap_err().to_string(),
            () = serve => unreachable!("the server never returns"),
        }
    }

    /// The API server sends no bookmark while the resource version of a kind stays the same.
    #[tokio::test(start_paused = true)]
    async fn watch_without_events_ends_before_the_idle_timeout() {
        let server = tower::service_fn(async |request: http::Request<Body>| {
            let query = request.uri().query().unwrap_or_default().to_owned();
            let body = async move {
                if !query.contains("watch=true") {
                    return Bytes::from(r#"{"metadata": {"resourceVersion": "1"}, "items": []}"#);
                }
                let mut pairs = query.split('&');
                let seconds = pairs.find_map(|pair| pair.strip_prefix("timeoutSeconds="));
                tokio::time::sleep(Duration::from_secs(seconds.unwrap().parse().unwrap())).await;
                Bytes::new()
            };
            let frames = stream::once(body).map(|data| Ok::<_, Infallible>(Frame::data(data)));
            Ok::<_, Infallible>(http::Response::new(StreamBody::new(frames.boxed())))
        });
        let server = ResponseBodyTimeoutLayer::new(IDLE_TIMEOUT).layer(server);
        let pods: Api<Pod> = Api::all(Client::new(server, "ns"));
        let errors = lws_webhook::watch_events(pods, watcher::Config::default())
            .filter_map(async |event| event.err())
            .take_until(tokio::time::sleep(10 * IDLE_TIMEOUT));
        assert_eq!(errors.count().await, 0);
    }

    #[tokio::test]
    async fn list_without_a_response_times_out() {
        let error = list_error(b"", Duration::from_millis(50)).await;
        assert!(error.contains("timed out"), "{error}");
    }

    #[tokio::test]
    async fn list_with_a_stalled_body_times_out() {
        let partial = b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{";
        // Long enough for the headers to arrive on a busy machine.
        let error = list_error(partial, Duration::from_secs(2)).await;
        assert!(error.contains("timeout"), "{error}");
    }
}
