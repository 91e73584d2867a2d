//! Loads the serving certificate from mounted files.

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};

use super::store::{CertStore, CertificateError};

/// Interval between checks for changed files.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// Number of attempts to load the files at startup.
const MAX_ATTEMPTS: u32 = 10;

/// A loader for `tls.crt` and `tls.key` in a directory.
#[derive(Debug)]
pub struct CertFiles {
    dir: PathBuf,
    store: Arc<CertStore>,
    served: Option<Pair>,
}

#[derive(Debug, PartialEq, Eq)]
struct Pair {
    chain: Vec<u8>,
    key: Vec<u8>,
}

impl CertFiles {
    /// Creates a loader without reading the files.
    pub fn new(dir: PathBuf, store: Arc<CertStore>) -> Self {
        Self {
            dir,
            store,
            served: None,
        }
    }

    /// Waits until the files are valid. A pod can start minutes before its Secret is populated.
    ///
    /// # Errors
    /// Fails after 10 attempts, which take 8 to 17 minutes.
    pub async fn wait(&mut self) -> Result<(), CertificateError> {
        let mut attempt = 0;
        loop {
            match self.reload().await {
                Ok(_) => return Ok(()),
                Err(error) if attempt + 1 >= MAX_ATTEMPTS => {
                    return Err(CertificateError::NotMounted(Box::new(error)));
                }
                Err(error) => {
                    warn!(%error, dir = %self.dir.display(), "certificate files are not available yet")
                }
            }
            // Jitter keeps replicas from retrying in lockstep.
            let backoff = Duration::from_secs(1 << attempt).mul_f64(1.0 + fastrand::f64());
            tokio::time::sleep(backoff).await;
            attempt += 1;
        }
    }

    /// Reloads the files every 10 seconds. An invalid pair is logged and ignored.
    pub async fn watch(mut self) -> Infallible {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            match self.reload().await {
                Ok(true) => info!("serving a new certificate"),
                Ok(false) => {}
                Err(error) => warn!(%error, "keeping the current certificate"),
            }
        }
    }

    /// Loads the files into the store and returns whether they changed.
    ///
    /// # Errors
    /// Fails, keeping the current certificate, if a file is unreadable or the pair is invalid.
    pub async fn reload(&mut self) -> Result<bool, CertificateError> {
        let pair = Pair {
            chain: self.read("tls.crt").await?,
            key: self.read("tls.key").await?,
        };
        if self.served.as_ref() == Some(&pair) {
            return Ok(false);
        }
        self.store.set_pem(&pair.chain, &pair.key)?;
        self.served = Some(pair);
        Ok(true)
    }

    async fn read(&self, name: &str) -> Result<Vec<u8>, CertificateError> {
        let path = self.dir.join(name);
        tokio::fs::read(&path)
            .await
            .map_err(|source| CertificateError::Read { path, source })
    }
}
