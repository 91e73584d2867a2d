//! Locates the per-user directory for tools and cluster state.

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::{Context, Result};

use crate::files;

/// The cache directory: `$LWS_CACHE_DIR`, `$XDG_CACHE_HOME/lws` or `~/.cache/lws`, in that order.
#[derive(Clone, Debug)]
pub struct Cache {
    root: PathBuf,
}

impl Cache {
    /// Reads the location from the environment. Fails if none of the variables is set.
    pub fn from_env() -> Result<Self> {
        Self::from_variables(|name| std::env::var_os(name))
    }

    fn from_variables(variable: impl Fn(&str) -> Option<OsString>) -> Result<Self> {
        let set = |name| {
            variable(name)
                .filter(|value| !value.is_empty())
                .map(PathBuf::from)
        };
        let root = set("LWS_CACHE_DIR")
            .or_else(|| set("XDG_CACHE_HOME").map(|base| base.join("lws")))
            .or_else(|| set("HOME").map(|home| home.join(".cache/lws")))
            .context("no cache directory: set LWS_CACHE_DIR, XDG_CACHE_HOME or HOME")?;
        let root = std::path::absolute(&root).map_err(files::error("find", &root))?;
        Ok(Self { root })
    }

    /// Returns the directory of one version of a tool.
    pub(crate) fn binaries(&self, key: &str) -> PathBuf {
        self.root.join("bin").join(key)
    }

    /// Returns the directory that has one subdirectory per local cluster.
    pub fn clusters(&self) -> PathBuf {
        self.root.join("clusters")
    }

    /// Returns the directory for the files of `cargo xtask demo` on a user-provided cluster.
    pub(crate) fn external_cluster(&self) -> PathBuf {
        self.root.join("external")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn root(variables: &[(&str, &str)]) -> Option<PathBuf> {
        let lookup = |name: &str| {
            variables
                .iter()
                .find(|(key, _)| *key == name)
                .map(|(_, value)| OsString::from(value))
        };
        Cache::from_variables(lookup).ok().map(|cache| cache.root)
    }

    #[test]
    fn cache_directory_comes_from_the_most_specific_non_empty_variable() {
        let all = [
            ("LWS_CACHE_DIR", "/a"),
            ("XDG_CACHE_HOME", "/b"),
            ("HOME", "/c"),
        ];
        assert_eq!(root(&all), Some(PathBuf::from("/a")));
        assert_eq!(root(&all[1..]), Some(PathBuf::from("/b/lws")));
        assert_eq!(root(&all[2..]), Some(PathBuf::from("/c/.cache/lws")));
        assert_eq!(root(&[]), None);
        let empty_override = [("LWS_CACHE_DIR", ""), ("HOME", "/c")];
        assert_eq!(root(&empty_override), Some(PathBuf::from("/c/.cache/lws")));
    }
}
