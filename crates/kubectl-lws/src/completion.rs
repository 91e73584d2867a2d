//! Completion of `kubectl lws`: kubectl runs a program `kubectl_complete-lws` with the words that were typed, the last of which is to be completed, and
//! offers the lines that it prints. This program is that one, too, when it is called by that name.

use std::ffi::{OsStr, OsString};
use std::fmt::Debug;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use clap::{Command, FromArgMatches};
use clap_complete::{ArgValueCandidates, CompletionCandidate};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{Api, ListParams, PartialObjectMeta};
use kube::config::Kubeconfig;
use kube::{Resource, ResourceExt};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_core::model::decode::Lenient;
use serde::de::DeserializeOwned;

use crate::cluster::{Cluster, Connection};

/// The name that kubectl looks for.
const NAME: &str = "kubectl_complete-lws";
/// Who presses a key waits no longer for a cluster.
const PATIENCE: Duration = Duration::from_secs(2);

/// Whether the program is called by that name.
pub fn is_asked(program: &OsStr) -> bool {
    Path::new(program).file_stem() == Some(OsStr::new(NAME))
}

/// What the last word may become: a line for each, and one that tells the shell what not to add.
pub fn lines(command: Command, words: Vec<OsString>) -> Result<String> {
    let connection = typed(command.clone(), &words);
    let last = words.len().saturating_sub(1);
    let folder = std::env::current_dir().ok();
    let mut command = with_names(command, &connection);
    // As kubectl has it, flags are offered to those who begin one.
    let is_flag = |word: &OsStr| word.to_string_lossy().starts_with('-');
    let begins_flag = words.last().is_some_and(|word| is_flag(word));
    let mut found = clap_complete::engine::complete(&mut command, words, last, folder.as_deref())?;
    found.retain(|candidate| begins_flag || !is_flag(candidate.get_value()));
    let mut text = String::new();
    for candidate in found.iter().filter(|candidate| !candidate.is_hide_set()) {
        text.push_str(&candidate.get_value().to_string_lossy());
        if let Some(help) = candidate.get_help() {
            text.push_str(&format!("\t{help}"));
        }
        text.push('\n');
    }
    // Names of files are in the list already. After a folder no blank is added, since its files follow.
    text.push_str(if text.contains("/\n") { ":6\n" } else { ":4\n" });
    Ok(text)
}

/// The cluster that the words name, as far as they are there.
fn typed(command: Command, words: &[OsString]) -> Connection {
    let matches = command.ignore_errors(true).try_get_matches_from(words);
    matches
        .and_then(|matches| Connection::from_arg_matches(&matches))
        .unwrap_or_default()
}

/// Lets names be completed that only the cluster or the kubeconfig knows.
fn with_names(command: Command, connection: &Connection) -> Command {
    let command = command.mut_args(|argument| {
        let connection = connection.clone();
        match argument.get_id().as_str() {
            "name" => argument.add(ArgValueCandidates::new(move || sets(&connection))),
            "namespace" | "system_namespace" => {
                argument.add(ArgValueCandidates::new(move || namespaces(&connection)))
            }
            "context" => argument.add(ArgValueCandidates::new(contexts)),
            _ => argument,
        }
    });
    command.mut_subcommands(|command| with_names(command, connection))
}

fn sets(connection: &Connection) -> Vec<CompletionCandidate> {
    let sets = names::<LeaderWorkerSet>(connection, |cluster| {
        Api::namespaced(cluster.client, &cluster.namespace)
    });
    let with_roles = names::<DisaggregatedSet>(connection, |cluster| {
        Api::namespaced(cluster.client, &cluster.namespace)
    });
    let with_roles = with_roles.iter().map(|name| format!("ds/{name}"));
    let all = sets.into_iter().chain(with_roles);
    all.map(CompletionCandidate::new).collect()
}

fn namespaces(connection: &Connection) -> Vec<CompletionCandidate> {
    let names = names::<Namespace>(connection, |cluster| Api::all(cluster.client));
    names.into_iter().map(CompletionCandidate::new).collect()
}

fn contexts() -> Vec<CompletionCandidate> {
    let contexts = Kubeconfig::read().unwrap_or_default().contexts;
    let names = contexts.into_iter().map(|context| context.name);
    names.map(CompletionCandidate::new).collect()
}

/// Names of all objects of a kind. None if the cluster does not tell them: an error in the middle of a command line helps nobody.
#[tokio::main(flavor = "current_thread")]
async fn names<K>(
    connection: &Connection,
    api: fn(Cluster) -> Api<Lenient<PartialObjectMeta<K>>>,
) -> Vec<String>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    let listed = async {
        let cluster = connection.connect().await?;
        let objects = api(cluster).list(&ListParams::default()).await?;
        anyhow::Ok(objects.items)
    };
    let listed = tokio::time::timeout(PATIENCE, listed).await;
    let objects = listed.into_iter().flatten().flatten();
    objects.map(|object| object.name_any()).collect()
}
