//! Creates a client with the credentials of a kubeconfig, where kube would differ from kubectl.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use kube::client::{ClientBuilder, ConfigExt};
use kube::{Client, Config};
use lws_runtime::with_address;
use tokio::process::Command;
use tower::util::MapErrLayer;
use tower::{BoxError, Layer, service_fn};

/// Creates the client, and runs the credential plugin if there is one.
pub fn client(mut config: Config) -> Result<Client> {
    // kube's builder runs a credential plugin three times, and each run can take a second. So a
    // token is fetched here and kept from the builder. A client certificate is left to the builder.
    // Test: `credential_plugin_runs_once`.
    let token = match config.auth_info.exec {
        Some(_) => config.auth_layer()?,
        None => None,
    };
    if token.is_some() {
        config.auth_info.exec = None;
    }
    let add_address = MapErrLayer::new(with_address(config.cluster_url.to_string()));
    let builder = ClientBuilder::try_from(config).map_err(explain)?;
    let client = builder.with_layer(&add_address).build();
    let Some(token) = token else {
        return Ok(client);
    };
    let namespace = client.default_namespace().to_owned();
    let send = service_fn(move |request| {
        let client = client.clone();
        async move { client.send(request).await.map_err(BoxError::from) }
    });
    Ok(Client::new(token.layer(send), namespace))
}

/// Adds the remedy to the error with which rustls refuses an X.509 v1 certificate.
fn explain(error: kube::Error) -> anyhow::Error {
    if format!("{error:?}").contains("UnsupportedCertVersion") {
        anyhow::Error::new(error).context(
            "the client certificate is not X.509 v3; issue a new one, or log in with a token",
        )
    } else {
        error.into()
    }
}

/// Sends one request with `kubectl`, which renews an expired token of the `oidc` provider and
/// stores it in the kubeconfig.
///
/// kube could renew the token, but would not store the new refresh token. A provider that accepts
/// each refresh token only once would then lock kubectl out.
pub async fn renew_token(mut kubectl: Command) -> Result<()> {
    let output = kubectl
        .args(["get", "--raw=/version"])
        .stdin(Stdio::null())
        .output()
        .await
        .context("cannot run kubectl to renew the oidc token")?;
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "kubectl failed: {}",
        message.trim()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use kube::config::{KubeConfigOptions, Kubeconfig};
    use serde_json::{Value, json};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    async fn config(server: &str, user: Value) -> Config {
        let file = json!({
            "current-context": "a",
            "clusters": [{"name": "a", "cluster": {"server": server}}],
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
            "users": [{"name": "a", "user": user}],
        });
        let file = Kubeconfig::from_yaml(&file.to_string()).unwrap();
        Config::from_custom_kubeconfig(file, &KubeConfigOptions::default())
            .await
            .unwrap()
    }

    #[tokio::test]
    async fn credential_plugin_runs_once() {
        let directory = tempfile::tempdir().unwrap();
        let runs = directory.path().join("runs");
        let status = json!({"token": "t0ken", "expirationTimestamp": "2999-01-01T00:00:00Z"});
        let exec = json!({
            "apiVersion": "client.authentication.k8s.io/v1",
            "interactiveMode": "Never",
            "command": "sh",
            "args": ["-c", r#"echo run >>"$0"; echo "$1""#, runs, json!({"status": status}).to_string()],
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = format!("http://{}", listener.local_addr().unwrap());
        let client = client(config(&server, json!({"exec": exec})).await).unwrap();

        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            stream.read_buf(&mut request).await.unwrap();
            let response = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
            stream.write_all(response).await.unwrap();
            String::from_utf8(request).unwrap()
        };
        let request = http::Request::get("/version").body(Vec::new()).unwrap();
        let (request, response) = tokio::join!(serve, client.request_text(request));
        response.unwrap();
        assert!(request.contains("authorization: Bearer t0ken"), "{request}");
        assert_eq!(fs::read_to_string(runs).unwrap(), "run\n");
    }

    #[tokio::test]
    async fn version_1_certificate_is_named_as_the_cause() {
        let key = tempfile::NamedTempFile::new().unwrap();
        fs::write(&key, rcgen::KeyPair::generate().unwrap().serialize_pem()).unwrap();
        let certificate = "../../tests/version_1_certificate.pem";
        let user = json!({"client-certificate": certificate, "client-key": key.path()});
        let error = client(config("https://127.0.0.1:1", user).await).err();
        assert!(error.unwrap().to_string().contains("not X.509 v3"));
    }
}
