//! Listen addresses in Go's format: `:8081` binds all addresses, and `0` disables the server.

use std::io;

use tokio::net::TcpListener;

/// Returns whether `address` disables the server.
pub fn is_disabled(address: &str) -> bool {
    address == "0"
}

/// Binds `address`. An empty host means all addresses, including IPv6 if it is available.
///
/// # Errors
/// Fails if the address is invalid or cannot be bound.
pub async fn bind(address: &str) -> io::Result<TcpListener> {
    match address.strip_prefix(':') {
        Some(port) => match TcpListener::bind(format!("[::]:{port}")).await {
            Ok(listener) => Ok(listener),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => Err(error),
            Err(_) => TcpListener::bind(format!("0.0.0.0:{port}")).await,
        },
        None => TcpListener::bind(address).await,
    }
}
