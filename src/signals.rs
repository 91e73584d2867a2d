//! Handles SIGTERM and SIGINT.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Returns a token that the first signal cancels. A second signal exits the process.
///
/// # Errors
/// Fails if the signal handlers cannot be installed.
pub fn listen() -> io::Result<CancellationToken> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let shutdown = CancellationToken::new();
    let trigger = shutdown.clone();
    tokio::spawn(async move {
        next_signal(&mut terminate, &mut interrupt).await;
        tracing::info!(target: "setup", "stopping");
        trigger.cancel();
        next_signal(&mut terminate, &mut interrupt).await;
        tracing::error!(target: "setup", "received a second signal; exiting immediately");
        std::process::exit(1);
    });
    Ok(shutdown)
}

async fn next_signal(terminate: &mut Signal, interrupt: &mut Signal) {
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
}
