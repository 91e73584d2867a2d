//! Downloads one conda package, extracts it, and fails unless it has the expected checksum.

use std::env;
use std::path::Path;

use anyhow::{Result, anyhow, bail, ensure};
use rattler_conda_types::{Channel, ChannelConfig};
use rattler_package_streaming::reqwest::tokio::extract;

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [channel, archive, sha256, destination] = arguments.as_slice() else {
        bail!("usage: conda-extract CHANNEL PLATFORM/ARCHIVE SHA256 DIRECTORY");
    };
    rustls::crypto::ring::default_provider()
        .install_default()
        .map_err(|_| anyhow!("failed to initialize TLS"))?;

    let config = ChannelConfig::default_with_root_dir(env::current_dir()?);
    let channel = Channel::from_str(channel, &config)?;
    let url = channel.base_url.url().join(archive)?;
    let client = reqwest::Client::new().into();
    let extracted = extract(client, url, Path::new(destination), None, None).await?;

    let actual = hex::encode(extracted.sha256);
    ensure!(
        actual == *sha256,
        "{archive} has the SHA-256 {actual}, expected {sha256}"
    );
    Ok(())
}
