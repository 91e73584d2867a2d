//! Keeps a [`CertStore`] up to date from either certificate source.

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use kube::Client;

use super::rotator::CertRotator;
use super::x509::not_after;
use super::{CertFiles, CertObserver, CertStore, CertificateError, RotatorConfig};

const EXPIRY_REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// The source of the serving certificate.
#[derive(Clone, Debug)]
pub enum CertSource {
    /// A mounted directory that another component, such as cert-manager, keeps up to date.
    Directory(PathBuf),
    /// A Secret whose certificates the manager issues and rotates.
    Secret(RotatorConfig),
}

impl CertSource {
    /// Loads certificates into `store` indefinitely.
    ///
    /// # Errors
    /// Fails only at startup, if the files or the Secret are missing or the CA cannot be injected.
    pub async fn run(
        self,
        client: &Client,
        store: Arc<CertStore>,
        observer: &dyn CertObserver,
    ) -> Result<Infallible, CertificateError> {
        let dir = match self {
            Self::Secret(config) => {
                return CertRotator::new(client, config, store, observer)
                    .run()
                    .await;
            }
            Self::Directory(dir) => dir,
        };
        // The component that issues the certificate also injects its CA.
        observer.set_ca_injected(true);
        tracing::info!(target: "setup", dir = %dir.display(), "waiting for the cert generation to complete");
        let mut files = CertFiles::new(dir, store.clone());
        files.wait().await?;
        tracing::info!(target: "setup", "certs ready");
        let report_expiry = async {
            loop {
                if let Some(expiry) = store.leaf().and_then(|leaf| not_after(&leaf)) {
                    observer.set_expiry("serving", expiry);
                }
                tokio::time::sleep(EXPIRY_REPORT_INTERVAL).await;
            }
        };
        tokio::select! {
            never = files.watch() => Ok(never),
            never = report_expiry => never,
        }
    }
}
