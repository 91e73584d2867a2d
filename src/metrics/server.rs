//! Serves metrics over HTTPS to clients that [`Authorizer`] authorizes.

use std::convert::Infallible;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use flate2::Compression;
use flate2::write::GzEncoder;
use lws_webhook::certs::{CertFiles, CertStore, CertificateError};
use lws_webhook::{Server, ServerError, Tls};
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256};

use super::{AuthError, Authorizer, Metrics};
use crate::listen;

/// The certificate directory. It is controller-runtime's default, which existing manifests use.
const CERT_DIR: &str = "/tmp/k8s-metrics-server/serving-certs";
const MAX_CONNECTIONS: usize = 64;
const PATH: &str = "/metrics";

/// An error that prevents the metrics server from starting.
#[derive(Debug, thiserror::Error)]
pub enum MetricsError {
    /// `metrics.bindAddress` could not be bound.
    #[error("could not serve metrics on {address}")]
    Listen {
        /// The value of `metrics.bindAddress`.
        address: String,
        /// The error from binding the address.
        source: std::io::Error,
    },
    /// The TLS options are unusable.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// The certificate files are invalid.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// A self-signed certificate could not be generated.
    #[error("could not generate a certificate for the metrics server")]
    Generate(#[from] rcgen::Error),
    /// A metric could not be registered.
    #[error(transparent)]
    Metrics(#[from] prometheus::Error),
}

/// A bound metrics server.
pub struct MetricsServer {
    server: Server,
    /// The certificate files to watch, unless the certificate is self-signed.
    files: Option<CertFiles>,
}

struct ServerState {
    metrics: Arc<Metrics>,
    access: Authorizer,
}

impl MetricsServer {
    /// Binds `address`. Uses the mounted certificate if there is one, and otherwise a self-signed
    /// one.
    ///
    /// # Errors
    /// Fails if the address cannot be bound or the certificate files are invalid.
    pub async fn bind(
        address: &str,
        tls: &Tls,
        metrics: Arc<Metrics>,
        access: Authorizer,
    ) -> Result<Self, MetricsError> {
        Self::bind_in(Path::new(CERT_DIR), address, tls, metrics, access).await
    }

    async fn bind_in(
        dir: &Path,
        address: &str,
        tls: &Tls,
        metrics: Arc<Metrics>,
        access: Authorizer,
    ) -> Result<Self, MetricsError> {
        let certificates = Arc::new(CertStore::new(&metrics.certificates));
        let files = if dir.join("tls.crt").is_file() && dir.join("tls.key").is_file() {
            let mut files = CertFiles::new(PathBuf::from(dir), certificates.clone());
            files.reload().await?;
            Some(files)
        } else {
            set_self_signed(&certificates)?;
            None
        };
        let listener = listen::bind(address)
            .await
            .map_err(|source| MetricsError::Listen {
                address: address.to_owned(),
                source,
            })?;
        let state = Arc::new(ServerState { metrics, access });
        let router = Router::new().route(PATH, any(handle)).with_state(state);
        Ok(Self {
            server: Server::new(listener, router, MAX_CONNECTIONS).with_tls(certificates, tls)?,
            files,
        })
    }

    /// Serves until `shutdown` completes.
    pub async fn serve(self, shutdown: impl Future<Output = ()>) {
        let reload = async {
            match self.files {
                Some(files) => files.watch().await,
                None => std::future::pending::<Infallible>().await,
            }
        };
        tokio::select! {
            () = self.server.serve(shutdown) => {}
            never = reload => match never {},
        }
    }
}

/// Generates an in-memory, self-signed certificate for localhost.
fn set_self_signed(certificates: &CertStore) -> Result<(), MetricsError> {
    let names = ["localhost", "127.0.0.1"].map(str::to_owned);
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
    let certificate = CertificateParams::new(names)?.self_signed(&key)?;
    certificates.set_pem(certificate.pem().as_bytes(), key.serialize_pem().as_bytes())?;
    Ok(())
}

async fn handle(
    State(state): State<Arc<ServerState>>,
    method: Method,
    headers: HeaderMap,
) -> Response {
    let token = bearer(&headers);
    if let Err(denial) = state.access.check(token, method.as_str(), PATH).await {
        let code = match denial {
            AuthError::Unauthorized => StatusCode::UNAUTHORIZED,
            AuthError::Denied(_) => StatusCode::FORBIDDEN,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        return (code, format!("{denial}\n")).into_response();
    }
    // Encode on a blocking thread, because gathering the metrics of a large cluster is slow.
    let scrape = tokio::task::spawn_blocking(move || match state.metrics.encode() {
        Ok(text) => text_response(text, accepts_gzip(&headers)),
        Err(error) => {
            tracing::error!(%error, "failed to encode metrics");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    });
    scrape
        .await
        .unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
}

fn bearer(headers: &HeaderMap) -> Option<&str> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, token) = value.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("bearer") {
        return None;
    }
    Some(token.trim())
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    headers
        .get_all(header::ACCEPT_ENCODING)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .any(|part| {
            let (name, quality) = part.split_once(';').unwrap_or((part, ""));
            name.trim() == "gzip" && !["q=0", "q=0.0"].contains(&quality.trim())
        })
}

fn text_response(text: String, gzip: bool) -> Response {
    let content_type = (
        header::CONTENT_TYPE,
        HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8"),
    );
    // If compression fails, an uncompressed response is still acceptable.
    if gzip && let Ok(bytes) = compressed(text.as_bytes()) {
        let encoding = (header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        return ([content_type, encoding], bytes).into_response();
    }
    ([content_type], text).into_response()
}

fn compressed(bytes: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes)?;
    encoder.finish()
}

#[cfg(test)]
mod tests;
