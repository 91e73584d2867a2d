//! Selects the cluster that kubectl would select, by the loading rules of client-go's `clientcmd`.

use std::env::split_paths;
use std::ffi::OsString;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use kube::Config;
use kube::config::{InClusterError, KubeConfigOptions, Kubeconfig};

/// Lists the files of the variable `KUBECONFIG`, or else the file in the `home` directory. Skips a
/// file that does not exist.
pub fn default_files(variable: Option<OsString>, home: Option<PathBuf>) -> Vec<PathBuf> {
    let mut files = match variable.filter(|it| !it.is_empty()) {
        Some(list) => split_paths(&list).collect(),
        None => Vec::from_iter(home.map(|home| home.join(".kube/config"))),
    };
    files.retain(|file| file.try_exists().unwrap_or(true));
    files
}

/// Merges the `files`, and selects a context.
///
/// Uses `in_cluster` only if the files configure nothing. After an error in a file, the pod's own
/// cluster would be another one than the user has meant.
pub async fn load(
    files: &[PathBuf],
    context: Option<String>,
    in_cluster: impl FnOnce() -> Result<Config, InClusterError>,
) -> Result<Config> {
    let mut merged = Kubeconfig::default();
    for file in files {
        let mut next = Kubeconfig::read_from(file)?;
        next.current_context.take_if(|name| name.is_empty());
        merged = merged.merge(next)?;
    }
    if context.is_none() && merged.current_context.is_none() {
        return in_cluster().context("no current context is set, and this is not a pod");
    }
    let options = KubeConfigOptions {
        context,
        ..KubeConfigOptions::default()
    };
    let mut config = Config::from_custom_kubeconfig(merged, &options).await?;
    // kube sends the whole file as the token, but a header cannot contain a line break. Any other
    // file stays with kube, which reads it again when the token is rotated.
    let auth = &mut config.auth_info;
    if let (None, Some(file)) = (&auth.token, &auth.token_file) {
        let token = fs::read_to_string(file).with_context(|| format!("cannot read {file}"))?;
        if token != token.trim() {
            auth.token = Some(token.trim().into());
        }
    }
    Ok(config)
}

#[cfg(test)]
mod tests {
    use std::env::join_paths;

    use super::*;

    const REMOTE: &str = "{current-context: a, \
        clusters: [{name: a, cluster: {server: 'http://remote'}}], \
        users: [{name: a, user: {tokenFile: token}}], \
        contexts: [{name: a, context: {cluster: a, user: a}}]}";

    /// Loads files with these texts through `KUBECONFIG`, as in a pod. `None` is a missing file.
    async fn load_texts(texts: &[Option<&str>]) -> Result<Config> {
        let directory = tempfile::tempdir()?;
        fs::write(directory.path().join("token"), "secret\n")?;
        let mut files = Vec::new();
        for (index, text) in texts.iter().enumerate() {
            files.push(directory.path().join(index.to_string()));
            if let Some(text) = text {
                fs::write(&files[index], text)?;
            }
        }
        let own = Config::new("http://own".parse()?);
        let files = default_files(Some(join_paths(files)?), None);
        load(&files, None, || Ok(own)).await
    }

    #[tokio::test]
    async fn own_cluster_is_used_only_if_nothing_is_configured() {
        for (texts, expected) in [
            (vec![None], Some("own")),
            (vec![Some("")], Some("own")),
            (vec![None, Some(REMOTE)], Some("remote")),
            (
                vec![Some("current-context: ''"), Some(REMOTE)],
                Some("remote"),
            ),
            (vec![Some("clusters: [")], None),
            (vec![Some("current-context: missing")], None),
        ] {
            let url = load_texts(&texts).await.ok().map(|it| it.cluster_url);
            assert_eq!(url.as_ref().and_then(|it| it.host()), expected, "{texts:?}");
        }
    }

    #[tokio::test]
    async fn token_file_may_end_with_a_line_break() {
        let auth = load_texts(&[Some(REMOTE)]).await.unwrap().auth_info;
        assert_eq!(serde_json::json!(auth)["token"], "secret");
    }
}
