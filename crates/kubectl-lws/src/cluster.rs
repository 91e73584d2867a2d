//! Connects to a cluster, following kubectl's conventions.

use std::env;
use std::fmt::Debug;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::builder::NonEmptyStringValueParser;
use kube::api::{Api, ApiResource, DynamicObject, ListParams, PostParams};
use kube::core::NamespaceResourceScope;
use kube::{Client, Config, Resource};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::{ds_label, label};
use lws_model::decode::Lenient;
use serde::de::DeserializeOwned;
use tokio::process::Command;

use crate::{kubeconfig, login, objects, request_timeout};

/// Why a check that creates a group's objects in a dry run was not made.
pub const NEEDS_MANAGE_METADATA: &str =
    "skipped, because metadata protection allows it only with the verb manage-metadata";
/// The parameters of a create request that is a server-side dry run.
pub const DRY_RUN: PostParams = PostParams {
    dry_run: true,
    field_manager: None,
};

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
    /// User or ServiceAccount to impersonate.
    #[arg(long = "as", global = true, value_name = "USER", value_parser = NonEmptyStringValueParser::new())]
    as_user: Option<String>,
    /// Group to impersonate. Can be repeated.
    #[arg(long, global = true, value_name = "GROUP")]
    as_group: Vec<String>,
    /// Time limit for each request, such as 30s. Unlimited if omitted or 0. A watch or a followed
    /// log only has to start within it.
    #[arg(long, global = true, value_name = "DURATION", value_parser = request_timeout::parse)]
    request_timeout: Option<Duration>,
}

/// A client and the selected namespace.
#[derive(Clone)]
pub struct Cluster {
    pub client: Client,
    pub namespace: String,
}

impl Cluster {
    /// Returns the API for a kind in the namespace. [`Lenient`] drops the fields that it cannot
    /// decode instead of failing the request.
    pub fn api<K>(&self) -> Api<Lenient<K>>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Lists the objects in the namespace that match a label selector.
    pub async fn list<K>(&self, selector: &str) -> kube::Result<Vec<K>>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
        K: Clone + Debug + DeserializeOwned,
    {
        objects::list::<K>(&self.api(), &ListParams::default().labels(selector)).await
    }

    /// Returns the untyped API for LeaderWorkerSets or DisaggregatedSets in the namespace.
    pub fn dynamic_api(&self, kind: Kind) -> Api<Lenient<DynamicObject>> {
        Api::namespaced_with(self.client.clone(), &self.namespace, &kind.resource())
    }
}

impl Connection {
    /// Creates a client from the flags, the kubeconfig or the in-cluster configuration.
    pub async fn connect(&self) -> Result<Cluster> {
        let mut config = self
            .config(Command::new("kubectl"))
            .await
            .context("cannot load the cluster configuration; set KUBECONFIG or --kubeconfig")?;
        if let Some(namespace) = &self.namespace {
            config.default_namespace.clone_from(namespace);
        }
        let auth = &mut config.auth_info;
        if self.as_user.is_some() {
            auth.impersonate.clone_from(&self.as_user);
        }
        if !self.as_group.is_empty() {
            ensure!(auth.impersonate.is_some(), "--as-group requires --as");
            auth.impersonate_groups = Some(self.as_group.clone());
        }
        let namespace = config.default_namespace.clone();
        let client = login::client(config).context("cannot create the API client")?;
        let client = request_timeout::apply(client, self.request_timeout.unwrap_or_default());
        Ok(Cluster { client, namespace })
    }

    /// Returns the `--kubeconfig` and `--context` flags that the user passed, each after a space.
    /// Printed commands repeat them, so that a pasted command does not change another cluster.
    pub fn cluster_flags(&self) -> String {
        let path = self.kubeconfig.as_ref().map(|path| path.to_string_lossy());
        let values = [
            ("kubeconfig", path.as_deref()),
            ("context", self.context.as_deref()),
        ];
        let mut flags = String::new();
        for (flag, value) in values {
            // Quoting fails only for a NUL byte, which no argument can contain.
            if let Some(Ok(quoted)) = value.map(shlex::try_quote) {
                flags += &format!(" --{flag}={quoted}");
            }
        }
        flags
    }

    async fn config(&self, mut kubectl: Command) -> Result<Config> {
        let files = match &self.kubeconfig {
            Some(path) => vec![path.clone()],
            None => kubeconfig::default_files(env::var_os("KUBECONFIG"), env::home_dir()),
        };
        let load = || kubeconfig::load(&files, self.context.clone(), Config::incluster);
        let config = load().await?;
        let provider = config.auth_info.auth_provider.as_ref();
        if provider.is_none_or(|it| it.name != "oidc") {
            return Ok(config);
        }
        if let Some(path) = &self.kubeconfig {
            kubectl.arg("--kubeconfig").arg(path);
        }
        if let Some(context) = &self.context {
            kubectl.arg("--context").arg(context);
        }
        if let Some(timeout) = self.request_timeout {
            kubectl.arg(format!("--request-timeout={}ms", timeout.as_millis()));
        }
        login::renew_token(kubectl).await?;
        load().await
    }
}

/// The kinds that commands work on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, strum::Display)]
pub enum Kind {
    LeaderWorkerSet,
    DisaggregatedSet,
}

impl From<Kind> for lws_model::Kind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::LeaderWorkerSet => Self::LeaderWorkerSet,
            Kind::DisaggregatedSet => Self::DisaggregatedSet,
        }
    }
}

impl Kind {
    pub const ALL: [Self; 2] = [Self::LeaderWorkerSet, Self::DisaggregatedSet];

    pub fn resource(self) -> ApiResource {
        match self {
            Self::LeaderWorkerSet => ApiResource::erase::<LeaderWorkerSet>(&()),
            Self::DisaggregatedSet => ApiResource::erase::<DisaggregatedSet>(&()),
        }
    }

    pub fn short_name(self) -> &'static str {
        match self {
            Self::LeaderWorkerSet => "lws",
            Self::DisaggregatedSet => "dset",
        }
    }

    /// Returns the key of the label that names the object on its pods and other dependents.
    pub fn name_label(self) -> &'static str {
        match self {
            Self::LeaderWorkerSet => label::NAME,
            Self::DisaggregatedSet => ds_label::NAME,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_commands_select_the_same_cluster() {
        assert_eq!(Connection::default().cluster_flags(), "");
        let connection = Connection {
            kubeconfig: Some("my clusters/east".into()),
            context: Some("prod$eu".into()),
            ..Connection::default()
        };
        assert_eq!(
            connection.cluster_flags(),
            " --kubeconfig='my clusters/east' --context='prod$eu'"
        );
    }

    #[tokio::test]
    async fn token_of_an_auth_provider_is_the_one_that_kubectl_has_renewed() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = |token| {
            format!(
                "{{clusters: [{{name: a, cluster: {{server: 'http://remote'}}}}], \
                contexts: [{{name: a, context: {{cluster: a, user: a}}}}], \
                users: [{{name: a, user: {{auth-provider: {{name: oidc, config: {{id-token: {token}}}}}}}}}]}}"
            )
        };
        std::fs::write(&file, text("expired")).unwrap();
        let connection = Connection {
            kubeconfig: Some(file.path().into()),
            context: Some("a".into()),
            ..Connection::default()
        };
        let mut kubectl = Command::new("sh");
        let script = r#"[ "$3 $4" = "--context a" ] && echo "$0" >"$2""#;
        kubectl.args(["-c", script, &text("renewed")]);

        let auth = connection.config(kubectl).await.unwrap().auth_info;
        assert_eq!(auth.auth_provider.unwrap().config["id-token"], "renewed");
    }

    #[tokio::test]
    async fn failed_login_reveals_neither_its_arguments_nor_its_environment() {
        let connection = Connection {
            kubeconfig: Some("../../tests/failing_login.kubeconfig".into()),
            ..Connection::default()
        };
        let error = format!("{:?}", connection.connect().await.err().unwrap());
        assert!(error.contains("auth exec command"), "{error}");
        assert!(!error.contains("secret-"), "{error}");
    }
}
