//! Runs kubectl against one cluster.

use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result};
use serde_json::{Deserializer, Value, json};

use crate::cache::Cache;
use crate::layout::Layout;
use crate::progress::Progress;
use crate::tools::{Tool, Tools, is_on_path};
use crate::{files, process};

/// Administrator access to a local cluster, or to an external one that the user provides.
#[derive(Clone, Debug)]
pub struct Target {
    kubectl: PathBuf,
    kubeconfig: PathBuf,
    pub(crate) layout: Layout,
    external: Option<Arc<External>>,
}

/// The copy of the user's credentials for an external cluster, which is deleted on drop.
#[derive(Debug)]
struct External {
    kubeconfig: PathBuf,
    /// A lock that lets only one process at a time use the directory for external clusters.
    _lock: File,
}

impl Drop for External {
    fn drop(&mut self) {
        let _ = files::remove(&self.kubeconfig);
    }
}

impl Target {
    pub(crate) fn local(layout: Layout) -> Self {
        Self {
            kubectl: layout.kubectl(),
            kubeconfig: layout.kubeconfig("admin"),
            layout,
            external: None,
        }
    }

    /// Selects an external cluster. Omitted arguments have kubectl's defaults.
    ///
    /// The context is copied, so that a later `kubectl config use-context` has no effect. Fails if
    /// the context does not exist or another process is using an external cluster.
    pub fn external(
        kubeconfig: Option<&Path>,
        context: Option<&str>,
        progress: Progress,
    ) -> Result<Self> {
        // On a platform without pinned packages, installing kubectl means compiling it.
        let kubectl = if is_on_path("kubectl") {
            PathBuf::from("kubectl")
        } else {
            Tools::ensure_one(Tool::Kubectl, progress)?
        };
        let dir = Cache::from_env()?.external_cluster();
        let lock = files::lock_file(&dir.join("lock"))?;
        lock.try_lock()
            .context("another demo is running on an external cluster; stop it first")?;
        let mut command = Command::new(&kubectl);
        command.args(["config", "view", "--raw", "--minify", "--flatten"]);
        if let Some(path) = kubeconfig {
            command.arg("--kubeconfig").arg(path);
        }
        if let Some(context) = context {
            command.args(["--context", context]);
        }
        let kubeconfig = dir.join("kubeconfig.yaml");
        files::write_secret(&kubeconfig, &process::output(&mut command)?)?;
        Ok(Self {
            kubectl,
            kubeconfig: kubeconfig.clone(),
            layout: Layout { dir },
            external: Some(Arc::new(External {
                kubeconfig,
                _lock: lock,
            })),
        })
    }

    pub(crate) fn is_local(&self) -> bool {
        self.external.is_none()
    }

    /// Returns the path of the administrator's kubeconfig.
    pub fn kubeconfig(&self) -> &Path {
        &self.kubeconfig
    }

    /// Returns the path of kubectl.
    pub fn kubectl_path(&self) -> &Path {
        &self.kubectl
    }

    /// Returns the directory for files that belong to this cluster.
    pub fn dir(&self) -> &Path {
        &self.layout.dir
    }

    /// Runs kubectl and returns its stdout. On failure, the error contains its stderr.
    pub fn kubectl<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Result<String> {
        self.kubectl_with(arguments, "")
    }

    /// Runs kubectl with `input` on stdin.
    pub fn kubectl_with<S: AsRef<OsStr>>(&self, arguments: &[S], input: &str) -> Result<String> {
        process::output_with(&mut self.command(arguments), input)
    }

    /// Runs kubectl with `-o json` and parses its output.
    pub fn kubectl_json(&self, arguments: &[&str]) -> Result<Value> {
        let output = self.kubectl(&[arguments, &["-o", "json"]].concat())?;
        serde_json::from_str(&output).context("kubectl printed invalid JSON")
    }

    /// Returns the objects in a manifest file or a kustomization directory.
    pub fn render(&self, path: &Path) -> Result<Vec<Value>> {
        let flag = if path.is_dir() { "-k" } else { "-f" };
        let arguments = ["create", "--dry-run=client", "--validate=false", "-ojson"];
        let output = process::output(self.command(&arguments).arg(flag).arg(path))?;
        let objects: Result<_, _> = Deserializer::from_str(&output).into_iter().collect();
        objects.context("kubectl printed invalid JSON")
    }

    /// Creates objects in order.
    pub fn create(&self, objects: &[Value]) -> Result<()> {
        self.submit(&["create", "--validate=false"], objects)
    }

    /// Writes objects in order with server-side apply, overriding conflicts.
    pub fn apply(&self, objects: &[Value]) -> Result<()> {
        self.submit(&["apply", "--server-side", "--force-conflicts"], objects)
    }

    fn submit(&self, arguments: &[&str], objects: &[Value]) -> Result<()> {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        self.kubectl_with(&[arguments, &["-f", "-"]].concat(), &list.to_string())
            .map(drop)
    }

    /// Requests the eviction of a pod. Returns the message of a 429, after which clients retry.
    pub fn try_evict(&self, pod: &str) -> Result<Option<String>> {
        let namespace = self.kubectl(&["get", "pod", pod, "-ojsonpath={.metadata.namespace}"])?;
        let path = format!("--raw=/api/v1/namespaces/{namespace}/pods/{pod}/eviction");
        let body =
            json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        let Err(error) = self.kubectl_with(&["create", &path, "-f", "-"], &body.to_string()) else {
            return Ok(None);
        };
        match error.to_string().split_once("(TooManyRequests): ") {
            Some((_, message)) => Ok(Some(message.to_owned())),
            None => Err(error),
        }
    }

    /// Returns a kubectl command for the cluster.
    pub fn command<S: AsRef<OsStr>>(&self, arguments: &[S]) -> Command {
        let mut command = Command::new(&self.kubectl);
        command
            .env_remove("KUBECONFIG")
            .env("KUBECACHEDIR", self.dir().join("kubectl-cache"))
            .arg("--kubeconfig")
            .arg(&self.kubeconfig)
            .args(arguments);
        command
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_the_kubeconfig_and_reports_failed_commands() {
        let mut target = Target::local(Layout { dir: "/c".into() });
        let expected = "--kubeconfig /c/kubeconfig/admin.yaml get";
        target.kubectl = "echo".into();
        assert_eq!(target.kubectl(&["get"]).unwrap().trim(), expected);
        target.kubectl = "false".into();
        let error = target.kubectl(&["get"]).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}
