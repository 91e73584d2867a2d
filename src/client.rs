//! Connections to the API server (KRS-8 … KRS-16, CLI-2, FLG-5).
//!
//! No client repeats a request by itself: a repeated POST is told from a first one only by whoever decided on it (KRS-16). How long a request may take is
//! set where it is made, since a limit here would cut watches too; here it is only said how long the API server may be silent (KRS-14).

use std::time::Duration;

use http::HeaderValue;
use http::header::USER_AGENT;
use kube::client::ClientBuilder;
use kube::config::{KubeConfigOptions, Kubeconfig, KubeconfigError};
use kube::{Client, Config};
use tower::timeout::TimeoutLayer;
use tower_http::timeout::ResponseBodyTimeoutLayer;

use crate::metrics::Metrics;
use crate::version;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// KRS-14: an API server that dies while it is asked for a list or a watch never answers, and without this nobody would notice. It sends a bookmark every
/// minute, so a watch that is silent for longer has lost its own.
const LONGEST_SILENCE: Duration = Duration::from_secs(100);

/// Why there is no connection.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No usable kubeconfig, and not in a cluster either.
    #[error("no configuration to reach an API server")]
    Config(#[from] KubeconfigError),
    /// The configuration does not make a client.
    #[error("could not build a client")]
    Build(#[from] kube::Error),
}

/// Clients that do not wait for each other (KRS-13).
#[derive(Clone)]
pub struct Clients {
    /// For what controllers read and write.
    pub requests: Client,
    /// For watches and the lists that open them.
    pub watches: Client,
    /// For certificates and metrics authorization. A connection runs on the Tokio runtime that
    /// opened it, so these must not share a pool with the controllers.
    pub serving: Client,
    /// For the Lease.
    pub election: Client,
}

/// FLG-5: `--kubeconfig`, `KUBECONFIG`, the cluster that this runs in, the home folder.
///
/// # Errors
/// When none of them is there, or the first one that is cannot be used.
pub async fn connect(kubeconfig: &str, metrics: &Metrics) -> Result<Clients, ClientError> {
    let config = config(kubeconfig).await?;
    let agent = version::user_agent();
    Ok(Clients {
        requests: client(config.clone(), &agent, metrics, LONGEST_SILENCE)?,
        watches: client(config.clone(), &agent, metrics, LONGEST_SILENCE)?,
        serving: client(config.clone(), &agent, metrics, LONGEST_SILENCE)?,
        election: client(
            config,
            &format!("{agent} leader-election"),
            metrics,
            LONGEST_SILENCE,
        )?,
    })
}

async fn config(path: &str) -> Result<Config, KubeconfigError> {
    let is_named =
        !path.is_empty() || std::env::var_os("KUBECONFIG").is_some_and(|path| !path.is_empty());
    let (mut config, explicit) = match Config::incluster() {
        Ok(config) if !is_named => (config, None),
        Ok(_) | Err(_) => {
            let kubeconfig = match path {
                "" => Kubeconfig::read()?,
                path => Kubeconfig::read_from(path)?,
            };
            let explicit = proxy_url(&kubeconfig, kubeconfig.current_context.as_ref());
            let options = KubeConfigOptions::default();
            (
                Config::from_custom_kubeconfig(kubeconfig, &options).await?,
                explicit,
            )
        }
    };
    let env = |name: &str| std::env::var(name).ok();
    config.proxy_url =
        lws_core::runtime::proxy::select(&config.cluster_url, explicit.as_deref(), env)
            .map_err(KubeconfigError::ParseProxyUrl)?;
    Ok(config)
}

/// Returns the `proxy-url` of the cluster that `context` uses.
fn proxy_url(kubeconfig: &Kubeconfig, context: Option<&String>) -> Option<String> {
    let context = kubeconfig
        .contexts
        .iter()
        .find(|named| Some(&named.name) == context)?;
    let name = &context.context.as_ref()?.cluster;
    let cluster = kubeconfig
        .clusters
        .iter()
        .find(|named| named.name == *name)?;
    cluster.cluster.as_ref()?.proxy_url.clone()
}

fn client(
    mut config: Config,
    agent: &str,
    metrics: &Metrics,
    longest_silence: Duration,
) -> Result<Client, ClientError> {
    config.default_retry = false;
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    if let Ok(agent) = HeaderValue::from_str(agent) {
        config.headers.push((USER_AGENT, agent));
    }
    let host = config.cluster_url.authority();
    let count = metrics.requests(host.map_or("", |authority| authority.as_str()));
    // The read timeout of `Config` would set a timer for each read, which wakes the process once more.
    Ok(ClientBuilder::try_from(config)?
        .with_layer(&TimeoutLayer::new(longest_silence))
        .with_layer(&ResponseBodyTimeoutLayer::new(longest_silence))
        .with_layer(&count)
        .build())
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use kube::Api;
    use kube::api::ListParams;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    /// How a list ends that a server answers with `answer` and then is silent for longer than it may be.
    async fn listed(answer: &'static [u8], silence: Duration) -> String {
        let server = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = server.local_addr().expect("an address");
        let config = Config::new(format!("http://{address}").parse().expect("a URL"));
        let metrics = Metrics::new().expect("metrics");
        let client = client(config, "test", &metrics, silence).expect("a client");
        let serve = async {
            let (mut connection, _) = server.accept().await.expect("a connection");
            connection.read_u8().await.expect("a request");
            connection.write_all(answer).await.expect("written");
            std::future::pending::<()>().await;
        };
        let pods: Api<Pod> = Api::all(client);
        let params = ListParams::default();
        let list = tokio::time::timeout(Duration::from_secs(60), pods.list(&params));
        tokio::select! {
            listed = list => listed.expect("it ends").expect_err("no list").to_string(),
            () = serve => unreachable!("it never ends"),
        }
    }

    #[tokio::test]
    async fn krs_14_a_list_that_is_never_answered_ends() {
        let error = listed(b"", Duration::from_millis(50)).await;
        assert!(error.contains("timed out"), "{error}");
    }

    #[tokio::test]
    async fn krs_14_a_list_that_stops_halfway_ends() {
        let begun = b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{";
        // Long enough for the answer to begin on a busy machine.
        let error = listed(begun, Duration::from_secs(2)).await;
        assert!(error.contains("timeout"), "{error}");
    }
}
