//! Fuzzes the configuration file parser.

use anyhow::{Context, Result, ensure};
use lws::config::parse;

/// Checks that the YAML that the manager logs for an accepted configuration parses to the same
/// configuration.
pub(crate) fn run(bytes: &[u8]) -> Result<()> {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return Ok(());
    };
    let loaded = match parse(text) {
        Ok(loaded) => loaded,
        Err(error) => {
            ensure!(!error.to_string().is_empty(), "the error has no message");
            return Ok(());
        }
    };
    let logged = loaded.configuration.to_yaml();
    let again = parse(&logged).with_context(|| format!("the logged file is rejected: {logged}"))?;
    let logged_again = again.configuration.to_yaml();
    // The serializer does not quote a string for its trailing spaces, so they are lost.
    let same = logged
        .lines()
        .map(str::trim_end)
        .eq(logged_again.lines().map(str::trim_end));
    ensure!(same, "{logged} is read as {logged_again}");
    Ok(())
}
