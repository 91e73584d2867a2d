//! An HTTP/1.1 server for untrusted clients, with optional TLS and graceful shutdown.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use rustls::ServerConfig;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;
use tracing::{debug, info, warn};

use crate::certs::CertStore;
use crate::reservations::{Owner, Reservation, ReservationPool};
use crate::tls::Tls;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum wait for the next request's headers. The API server keeps idle connections this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// A connection is closed if no new request starts on it for this long. This catches a client that
/// stops reading its response, for which hyper has no timeout.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// Time that requests in flight may continue after shutdown begins.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay after a failed accept, which usually means that file descriptors are exhausted.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Size limit of a connection's I/O buffers, and therefore of request headers.
const IO_BUFFER_BYTES: usize = 16 << 10;

/// An error that prevents a server from starting.
#[derive(Debug, Error)]
#[error("failed to configure TLS")]
pub struct ServerError(#[from] rustls::Error);

/// The client of a request, available as a request extension.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    pub(crate) address: IpAddr,
    /// Closes the connection when cancelled.
    pub(crate) disconnect: CancellationToken,
}

/// A server on a bound listener.
pub struct Server {
    listener: TcpListener,
    acceptor: Option<TlsAcceptor>,
    router: Router,
    connections: Arc<ReservationPool>,
}

impl Server {
    /// Creates a plain HTTP server.
    ///
    /// Beyond `max_connections`, a new connection closes the least recently used connection of the
    /// IP address that has the most.
    pub fn new(listener: TcpListener, router: Router, max_connections: usize) -> Self {
        Self {
            listener,
            acceptor: None,
            router,
            connections: ReservationPool::new(max_connections),
        }
    }

    /// Enables TLS. Each handshake uses the current certificate of `certificates`.
    ///
    /// # Errors
    /// Fails if `tls` leaves no usable protocol version.
    pub fn with_tls(
        mut self,
        certificates: Arc<CertStore>,
        tls: &Tls,
    ) -> Result<Self, ServerError> {
        let mut config = ServerConfig::builder_with_provider(Arc::new(tls.provider()))
            .with_protocol_versions(tls.versions())?
            .with_no_client_auth()
            .with_cert_resolver(certificates);
        // Without HTTP/2, the connection limit also limits concurrent requests.
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        self.acceptor = Some(Arc::new(config).into());
        Ok(self)
    }

    /// Serves until `shutdown` completes, then waits up to 5 seconds for requests in flight.
    pub async fn serve(self, shutdown: impl Future<Output = ()>) {
        let closing = CancellationToken::new();
        let mut tasks = JoinSet::new();
        if let Ok(address) = self.listener.local_addr() {
            info!(%address, tls = self.acceptor.is_some(), "serving");
        }
        let accept = async {
            loop {
                match self.listener.accept().await {
                    Ok((stream, address)) => {
                        if let Some(connection) = self.admit(address, &closing).await {
                            tasks.spawn(connection.run(stream, self.acceptor.clone()));
                        }
                    }
                    Err(error) => {
                        warn!(%error, "failed to accept a connection");
                        sleep(ACCEPT_RETRY_DELAY).await;
                    }
                }
                while tasks.try_join_next().is_some() {}
            }
        };
        tokio::select! {
            () = accept => {}
            () = shutdown => {}
        }
        drop(self.listener);
        closing.cancel();
        let all_closed = async { while tasks.join_next().await.is_some() {} };
        if timeout(CLOSE_TIMEOUT, all_closed).await.is_err() {
            warn!("closing connections that did not finish before the shutdown deadline");
        }
    }

    async fn admit(&self, address: SocketAddr, closing: &CancellationToken) -> Option<Connection> {
        let (address, disconnect) = (address.ip(), CancellationToken::new());
        let owner = Owner {
            address,
            namespace: String::new(),
        };
        Some(Connection {
            reservation: self.connections.reserve(owner, 1, &disconnect).await?,
            peer: Peer {
                address,
                disconnect,
            },
            router: self.router.clone(),
            closing: closing.clone(),
            requests: Notify::new(),
        })
    }
}

struct Connection {
    /// This connection's share of the connection limit.
    reservation: Reservation,
    peer: Peer,
    router: Router,
    closing: CancellationToken,
    /// Notified at the start of each request.
    requests: Notify,
}

impl Connection {
    async fn run(self, stream: TcpStream, acceptor: Option<TlsAcceptor>) {
        let served = async {
            stream.set_nodelay(true)?;
            let Some(acceptor) = acceptor else {
                return self.serve_http(stream).await;
            };
            let mut stream = timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await??;
            stream.get_mut().1.set_buffer_limit(Some(IO_BUFFER_BYTES));
            self.serve_http(stream).await
        };
        let stalled = async {
            while timeout(STALL_TIMEOUT, self.requests.notified())
                .await
                .is_ok()
            {}
        };
        let client = self.peer.address;
        tokio::select! {
            result = served => if let Err(error) = result {
                debug!(%client, %error, "connection failed");
            },
            () = stalled => debug!(%client, "closing a stalled connection"),
            () = self.peer.disconnect.cancelled() => debug!(%client, "evicting a connection"),
        }
    }

    async fn serve_http(&self, stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
        let service = service_fn(|mut request: Request<Incoming>| {
            self.reservation.touch();
            self.requests.notify_one();
            request.extensions_mut().insert(self.peer.clone());
            self.router.clone().oneshot(request)
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(IDLE_TIMEOUT)
            .max_buf_size(IO_BUFFER_BYTES)
            // Use vectored writes. Otherwise hyper may copy a response into a buffer that no memory
            // limit covers.
            .writev(true)
            .serve_connection(TokioIo::new(stream), service);
        let mut connection = pin!(connection);
        let result = tokio::select! {
            result = connection.as_mut() => result,
            () = self.closing.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        result.map_err(io::Error::other)
    }
}
