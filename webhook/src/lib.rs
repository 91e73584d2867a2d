//! The HTTPS admission server and its certificates.
//!
//! [`lws_admission`] makes the decisions. This crate decodes requests, limits the resources
//! that each client and namespace can use, and rotates certificates. The manager also uses
//! [`Server`] for its metrics and probe ports, [`watch_events`] for its watches, and
//! [`PerNamespace`] for its own limits.

#![deny(missing_docs)]

mod body;
pub mod certs;
mod eviction;
mod handler_limits;
mod handlers;
mod metrics;
mod probe;
mod reservations;
mod routes;
mod server;
mod tls;
mod watch;

pub use eviction::Evictions;
pub use handler_limits::PerNamespace;
pub use handlers::PodPolicy;
pub use metrics::{CertMetrics, Metrics, Registrar};
pub use probe::{AnyCertificate, Probe};
pub use routes::Admission;
pub use server::{Server, ServerError};
pub use tls::{Tls, TlsError, crypto_provider};
pub use watch::watch_events;
