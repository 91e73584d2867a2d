//! A test CA, a server on loopback, and a client that trusts only that CA.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::body::Body;
use futures::{StreamExt as _, stream};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use lws_model::Capabilities;
use lws_webhook::certs::CertStore;
use lws_webhook::{Admission, CertMetrics, Metrics, Probe, Server, Tls};
use prometheus::Registry;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use rustls_pki_types::ServerName;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub const MAX_CONNECTIONS: usize = 32;
pub const NAME: &str = "lws-webhook-service.lws-system.svc";

/// A CA that issues certificates for [`NAME`].
pub struct Ca {
    issuer: Issuer<'static, KeyPair>,
    root: rcgen::Certificate,
}

/// A certificate and its key as PEM.
pub struct Pem {
    pub chain: String,
    pub key: String,
}

impl Ca {
    pub fn new() -> Self {
        let mut params = CertificateParams::new(vec!["lws-ca".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let root = params.self_signed(&key).unwrap();
        Self {
            issuer: Issuer::new(params, key),
            root,
        }
    }

    pub fn issue(&self) -> Pem {
        let params = CertificateParams::new(vec![NAME.to_owned()]).unwrap();
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        Pem {
            chain: certificate.pem(),
            key: key.serialize_pem(),
        }
    }
}

/// Creates an empty certificate store.
pub fn store(registry: &Registry) -> CertStore {
    CertStore::new(&CertMetrics::register(registry).unwrap())
}

/// A running server.
pub struct TestServer {
    pub address: SocketAddr,
    pub certificates: Arc<CertStore>,
    pub registry: Registry,
    pub probe: Probe,
    ca: Ca,
    stop: oneshot::Sender<()>,
    served: JoinHandle<()>,
}

impl TestServer {
    pub async fn start() -> Self {
        Self::start_with(Tls::default()).await
    }

    pub async fn start_with(tls: Tls) -> Self {
        let ca = Ca::new();
        let registry = Registry::new();
        let certificates = Arc::new(store(&registry));
        let pem = ca.issue();
        certificates
            .set_pem(pem.chain.as_bytes(), pem.key.as_bytes())
            .unwrap();
        let (_, capabilities) = tokio::sync::watch::channel(Capabilities::default());
        let metrics = Metrics::register(&registry).unwrap();
        let policy_of = |_: &_, _: &_| lws_webhook::PodPolicy::default();
        let admission = Admission::new(
            "manager",
            capabilities,
            metrics,
            policy_of,
            |_| None,
            |_| None,
        );
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        let listener = tokio::net::TcpListener::bind(loopback).await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = Server::new(listener, admission.into_router(), MAX_CONNECTIONS)
            .with_tls(certificates.clone(), &tls)
            .unwrap();
        let probe = Probe::new(address, certificates.clone());
        let (stop, stopped) = oneshot::channel::<()>();
        let served = tokio::spawn(server.serve(async {
            let _ = stopped.await;
        }));
        Self {
            address,
            certificates,
            registry,
            probe,
            ca,
            stop,
            served,
        }
    }

    /// Replaces the certificate with a new one from the same CA.
    pub fn renew(&self) {
        let pem = self.ca.issue();
        self.certificates
            .set_pem(pem.chain.as_bytes(), pem.key.as_bytes())
            .unwrap();
    }

    pub fn client(&self) -> Client {
        self.client_trusting(&self.ca)
    }

    pub fn client_trusting(&self, ca: &Ca) -> Client {
        self.client_with(ca, rustls::DEFAULT_VERSIONS)
    }

    /// Connects with only this TLS version.
    pub async fn connect_with(
        &self,
        version: &'static SupportedProtocolVersion,
    ) -> std::io::Result<TlsStream<TcpStream>> {
        self.client_with(&self.ca, &[version]).connect().await
    }

    fn client_with(&self, ca: &Ca, versions: &[&'static SupportedProtocolVersion]) -> Client {
        let mut roots = RootCertStore::empty();
        roots.add(ca.root.der().clone()).unwrap();
        let provider = Arc::new(lws_webhook::crypto_provider());
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(versions)
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Client {
            address: self.address,
            connector: TlsConnector::from(Arc::new(config)),
        }
    }

    /// Starts the shutdown and returns the server's task.
    pub fn stop(self) -> JoinHandle<()> {
        self.stop.send(()).unwrap();
        self.served
    }
}

#[derive(Clone)]
pub struct Client {
    address: SocketAddr,
    connector: TlsConnector,
}

/// An HTTP status code and body.
pub struct Response {
    pub status: u16,
    pub body: Vec<u8>,
}

impl Response {
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }
}

impl Client {
    pub async fn connect(&self) -> std::io::Result<TlsStream<TcpStream>> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        self.connector
            .connect(ServerName::try_from(NAME).unwrap(), stream)
            .await
    }

    pub async fn http(&self) -> Connection {
        let stream = TokioIo::new(self.connect().await.unwrap());
        let (sender, connection) = handshake(stream).await.unwrap();
        tokio::spawn(connection);
        Connection(sender)
    }

    /// Posts JSON on a new connection.
    pub async fn post(&self, path: &str, body: &[u8]) -> hyper::Result<Response> {
        self.http().await.post(path, body.to_vec().into()).await
    }
}

/// A reusable HTTP connection.
pub struct Connection(SendRequest<Body>);

impl Connection {
    pub async fn post(&mut self, path: &str, body: Body) -> hyper::Result<Response> {
        self.send("POST", path, "application/json", body).await
    }

    pub async fn send(
        &mut self,
        method: &str,
        path: &str,
        content_type: &str,
        body: Body,
    ) -> hyper::Result<Response> {
        let request = hyper::Request::builder()
            .method(method)
            .uri(path)
            .header("content-type", content_type);
        self.0.ready().await?;
        let request = request.body(body).unwrap();
        let (head, body) = self.0.send_request(request).await?.into_parts();
        let body = http_body_util::BodyExt::collect(body).await?.to_bytes();
        Ok(Response {
            status: head.status.as_u16(),
            body: body.into(),
        })
    }
}

/// A request that stops after its first bytes until [`Self::finish`] is called.
pub struct PausedRequest {
    resume: oneshot::Sender<()>,
    response: JoinHandle<hyper::Result<Response>>,
}

impl PausedRequest {
    /// Sends all of `json`, but keeps the chunked body open.
    pub async fn start(client: &Client, path: &'static str, json: &[u8]) -> Self {
        let (resume, resumed) = oneshot::channel();
        let padded = [json, &[b' '; 4096]].concat();
        let end = async { resumed.await.map(|()| vec![b' ']) };
        let body = Body::from_stream(stream::iter([Ok(padded)]).chain(stream::once(end)));
        let mut connection = client.http().await;
        let response = tokio::spawn(async move { connection.post(path, body).await });
        // A complete exchange on another connection lets the server read the first chunk.
        client.post("/", b"").await.unwrap();
        Self { resume, response }
    }

    /// Completes the body and returns the AdmissionResponse.
    pub async fn finish(self) -> Value {
        self.resume.send(()).unwrap();
        self.response.await.unwrap().unwrap().json()["response"].take()
    }
}
