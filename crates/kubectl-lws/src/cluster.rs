//! Connects to a cluster and parses object names, following kubectl's conventions.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use anyhow::{Context, Result};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};

/// Flags that every command takes.
#[derive(clap::Args, Clone, Debug, Default)]
#[command(next_help_heading = "Connection options")]
pub struct Connection {
    /// Namespace. Defaults to the namespace of the context.
    #[arg(short, long, global = true, value_name = "NAMESPACE")]
    pub namespace: Option<String>,
    /// Kubeconfig context. Defaults to the current context.
    #[arg(long, global = true, value_name = "CONTEXT")]
    context: Option<String>,
    /// Path to the kubeconfig. Defaults to $KUBECONFIG or ~/.kube/config.
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
}

/// A client and the selected namespace.
#[derive(Clone)]
pub struct Cluster {
    pub client: Client,
    pub namespace: String,
}

impl Connection {
    /// Creates a client from the flags, the kubeconfig or the in-cluster configuration.
    pub async fn connect(&self) -> Result<Cluster> {
        let mut config = self
            .config()
            .await
            .context("cannot load the cluster configuration; set KUBECONFIG or --kubeconfig")?;
        if let Some(namespace) = &self.namespace {
            config.default_namespace.clone_from(namespace);
        }
        let namespace = config.default_namespace.clone();
        let client = Client::try_from(config).context("cannot create the API client")?;
        Ok(Cluster { client, namespace })
    }

    async fn config(&self) -> Result<Config> {
        let (mut config, explicit) = match self.load_kubeconfig().await {
            // A pod has no kubeconfig. Elsewhere its absence is the error to report.
            Err(error) if self.context.is_none() && self.kubeconfig.is_none() => {
                (Config::incluster().or(Err(error))?, None)
            }
            loaded => loaded?,
        };
        let env = |name: &str| std::env::var(name).ok();
        config.proxy_url = lws_proxy::select(&config.cluster_url, explicit.as_deref(), env)
            .context("invalid proxy URL")?;
        Ok(config)
    }

    /// Returns the selected context's configuration and its `proxy-url`.
    async fn load_kubeconfig(&self) -> Result<(Config, Option<String>)> {
        let kubeconfig = self
            .kubeconfig
            .as_ref()
            .map_or_else(Kubeconfig::read, Kubeconfig::read_from)?;
        let options = KubeConfigOptions {
            context: self
                .context
                .clone()
                .or_else(|| kubeconfig.current_context.clone()),
            ..KubeConfigOptions::default()
        };
        let explicit = lws_proxy::proxy_url(&kubeconfig, options.context.as_ref());
        Ok((
            Config::from_custom_kubeconfig(kubeconfig, &options).await?,
            explicit,
        ))
    }
}

/// The kinds that commands work on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, strum::Display)]
pub enum Kind {
    LeaderWorkerSet,
    DisaggregatedSet,
}

/// A `NAME` or `KIND/NAME` argument. The kind defaults to LeaderWorkerSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectName {
    pub kind: Kind,
    pub name: String,
}

impl FromStr for ObjectName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (kind, name) = text.split_once('/').unwrap_or(("lws", text));
        let kind = match kind.to_ascii_lowercase().as_str() {
            "lws" | "leaderworkerset" | "leaderworkersets" => Kind::LeaderWorkerSet,
            "ds" | "dset" | "disaggset" | "disaggregatedset" | "disaggregatedsets" => {
                Kind::DisaggregatedSet
            }
            other => return Err(format!("unknown kind {other:?}, expected lws or ds")),
        };
        if name.is_empty() {
            return Err("the name is empty".to_owned());
        }
        let name = name.to_owned();
        Ok(Self { kind, name })
    }
}

impl ObjectName {
    /// Formats the name as a command-line argument.
    pub fn to_arg(&self) -> String {
        match self.kind {
            Kind::LeaderWorkerSet => self.name.clone(),
            Kind::DisaggregatedSet => format!("ds/{}", self.name),
        }
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_names_and_kind_aliases() {
        for (text, kind, name) in [
            ("llm", Kind::LeaderWorkerSet, "llm"),
            ("lws/llm", Kind::LeaderWorkerSet, "llm"),
            ("LeaderWorkerSets/llm", Kind::LeaderWorkerSet, "llm"),
            ("dset/llm", Kind::DisaggregatedSet, "llm"),
            ("ds/llm", Kind::DisaggregatedSet, "llm"),
            ("disaggregatedset/llm", Kind::DisaggregatedSet, "llm"),
        ] {
            let name = name.to_owned();
            assert_eq!(text.parse(), Ok(ObjectName { kind, name }), "{text}");
        }
        for text in ["llm", "ds/llm"] {
            assert_eq!(text.parse::<ObjectName>().unwrap().to_arg(), text);
        }
        for text in ["pod/llm", "", "lws/"] {
            assert!(text.parse::<ObjectName>().is_err(), "{text}");
        }
    }
}
