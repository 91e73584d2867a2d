//! How to reach a cluster, as kubectl does, and which object a name means.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use anyhow::{Context, Result};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};

/// Flags that every command takes.
#[derive(clap::Args, Clone, Debug, Default)]
#[command(next_help_heading = "Which cluster")]
pub struct Connection {
    /// Namespace; that of the context if absent.
    #[arg(short, long, global = true, value_name = "NAMESPACE")]
    pub namespace: Option<String>,
    /// Context of the kubeconfig; the current one if absent.
    #[arg(long, global = true, value_name = "CONTEXT")]
    context: Option<String>,
    /// Path of the kubeconfig; as kubectl's if absent.
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
}

/// A cluster and the namespace that names are looked for in.
#[derive(Clone)]
pub struct Cluster {
    /// The client.
    pub client: Client,
    /// The namespace.
    pub namespace: String,
}

impl Connection {
    /// Connects.
    pub async fn connect(&self) -> Result<Cluster> {
        let mut config = self
            .config()
            .await
            .context("no cluster is known; name one by KUBECONFIG or --kubeconfig")?;
        if let Some(namespace) = &self.namespace {
            config.default_namespace.clone_from(namespace);
        }
        let namespace = config.default_namespace.clone();
        let client = Client::try_from(config).context("cannot make a client")?;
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
        config.proxy_url =
            lws_core::runtime::proxy::select(&config.cluster_url, explicit.as_deref(), env)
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
        let explicit = proxy_url(&kubeconfig, options.context.as_ref());
        Ok((
            Config::from_custom_kubeconfig(kubeconfig, &options).await?,
            explicit,
        ))
    }
}

/// Returns the `proxy-url` of the cluster that `context` uses.
fn proxy_url(kubeconfig: &Kubeconfig, context: Option<&String>) -> Option<String> {
    let context = kubeconfig
        .contexts
        .iter()
        .find(|named| Some(&named.name) == context)?;
    let name = &context.context.as_ref()?.cluster;
    let cluster = kubeconfig
        .clusters
        .iter()
        .find(|named| named.name == *name)?;
    cluster.cluster.as_ref()?.proxy_url.clone()
}

/// The kinds that commands work on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, strum::Display)]
pub enum Kind {
    /// `lws`.
    LeaderWorkerSet,
    /// `ds`.
    DisaggregatedSet,
}

/// `NAME` or `KIND/NAME`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    /// The kind, LeaderWorkerSet unless it is said.
    pub kind: Kind,
    /// The name.
    pub name: String,
}

impl FromStr for Named {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (kind, name) = text.split_once('/').unwrap_or(("lws", text));
        let kind = match kind.to_ascii_lowercase().as_str() {
            "lws" | "leaderworkerset" | "leaderworkersets" => Kind::LeaderWorkerSet,
            "ds" | "dset" | "disaggset" | "disaggregatedset" | "disaggregatedsets" => {
                Kind::DisaggregatedSet
            }
            other => return Err(format!("{other:?} is neither lws nor ds")),
        };
        if name.is_empty() {
            return Err("the name is empty".to_owned());
        }
        let name = name.to_owned();
        Ok(Self { kind, name })
    }
}

impl Named {
    /// As commands take it.
    pub fn word(&self) -> String {
        match self.kind {
            Kind::LeaderWorkerSet => self.name.clone(),
            Kind::DisaggregatedSet => format!("ds/{}", self.name),
        }
    }
}

impl fmt::Display for Named {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{} {}", self.kind, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kc_names_as_kubectl_takes_them() {
        for (text, kind, name) in [
            ("llm", Kind::LeaderWorkerSet, "llm"),
            ("lws/llm", Kind::LeaderWorkerSet, "llm"),
            ("LeaderWorkerSets/llm", Kind::LeaderWorkerSet, "llm"),
            ("dset/llm", Kind::DisaggregatedSet, "llm"),
            ("ds/llm", Kind::DisaggregatedSet, "llm"),
            ("disaggregatedset/llm", Kind::DisaggregatedSet, "llm"),
        ] {
            let name = name.to_owned();
            assert_eq!(text.parse(), Ok(Named { kind, name }), "{text}");
        }
        for text in ["llm", "ds/llm"] {
            assert_eq!(text.parse::<Named>().unwrap().word(), text);
        }
        for text in ["pod/llm", "", "lws/"] {
            assert!(text.parse::<Named>().is_err(), "{text}");
        }
    }
}
