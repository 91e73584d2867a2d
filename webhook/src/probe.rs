//! Checks readiness with a TLS handshake against the process's own webhook server.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::certs::CertStore;

/// The time limit for the handshake. It allows a TCP retransmission, in case a connection flood
/// overflows the accept queue.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The readiness check of a webhook server.
#[derive(Debug, Clone)]
pub struct Probe {
    /// Addresses to try, in order.
    addresses: Vec<SocketAddr>,
    certificates: Arc<CertStore>,
}

impl Probe {
    /// Creates a probe for the server that listens on `listening` and uses `certificates`.
    pub fn new(listening: SocketAddr, certificates: Arc<CertStore>) -> Self {
        let ips: Vec<IpAddr> = match listening.ip() {
            IpAddr::V4(ip) if ip.is_unspecified() => vec![Ipv4Addr::LOCALHOST.into()],
            // A pod can listen on `[::]` without having an IPv6 loopback address.
            IpAddr::V6(ip) if ip.is_unspecified() => {
                vec![Ipv6Addr::LOCALHOST.into(), Ipv4Addr::LOCALHOST.into()]
            }
            ip => vec![ip],
        };
        let at = |ip| SocketAddr::new(ip, listening.port());
        Self {
            addresses: ips.into_iter().map(at).collect(),
            certificates,
        }
    }

    /// Checks that the server accepts connections and presents the current certificate.
    ///
    /// # Errors
    /// Returns the reason why it does not.
    pub async fn ready(&self) -> io::Result<()> {
        if self.certificates.leaf().is_none() {
            return Err(io::Error::other("no certificate is loaded"));
        }
        let presented = tokio::time::timeout(TIMEOUT, self.handshake()).await??;
        if presented.is_some() && presented == self.certificates.leaf() {
            Ok(())
        } else {
            // Another process owns the port, or the certificate is outdated.
            Err(io::Error::other("unexpected certificate"))
        }
    }

    /// Connects and returns the server's certificate.
    async fn handshake(&self) -> io::Result<Option<CertificateDer<'static>>> {
        let provider = Arc::clone(self.certificates.provider());
        let mut config = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AnyCertificate::new(provider)))
            .with_no_client_auth();
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        let stream = TcpStream::connect(self.addresses.as_slice()).await?;
        let peer = stream.peer_addr()?;
        let name = ServerName::IpAddress(peer.ip().into());
        let stream = TlsConnector::from(Arc::new(config))
            .connect(name, stream)
            .await?;
        let (_, session) = stream.get_ref();
        Ok(session
            .peer_certificates()
            .and_then(|chain| chain.first())
            .map(|leaf| leaf.clone().into_owned()))
    }
}

/// A verifier that accepts any certificate whose key the server holds. The caller must compare the
/// certificate with the expected one.
#[derive(Debug)]
pub struct AnyCertificate(WebPkiSupportedAlgorithms);

impl AnyCertificate {
    /// Creates a verifier that uses the signature algorithms of `provider`.
    pub fn new(provider: Arc<CryptoProvider>) -> Self {
        Self(provider.signature_verification_algorithms)
    }
}

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _leaf: &CertificateDer<'_>,
        _chain: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, leaf, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, leaf, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
