//! Shell completion for `kubectl lws`.
//!
//! kubectl runs `kubectl_complete-lws` with the arguments typed so far, and offers the printed
//! lines as completions of the last one. That command is a symlink to this binary.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fmt::Debug;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use clap::{ArgMatches, Command, FromArgMatches};
use clap_complete::{ArgValueCandidates, CompletionCandidate};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{Api, ListParams, PartialObjectMeta};
use kube::config::Kubeconfig;
use kube::{Resource, ResourceExt};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_model::decode::Lenient;
use serde::de::DeserializeOwned;

use crate::cluster::{Cluster, Connection, Kind};
use crate::members;
use crate::names::NameArg;

const NAME: &str = "kubectl_complete-lws";
/// The time limit for listing names, so that an unreachable cluster does not freeze the shell.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns whether the binary was invoked through the completion symlink.
pub fn is_requested(program: &OsStr) -> bool {
    Path::new(program).file_stem() == Some(OsStr::new(NAME))
}

/// Returns one line per candidate for the last argument, followed by a Cobra directive.
pub fn lines(command: Command, args: Vec<OsString>) -> Result<String> {
    let typed = parse_typed(command.clone(), &args);
    let last = args.len().saturating_sub(1);
    let dir = std::env::current_dir().ok();
    let mut command = with_names(command, &typed);
    // Like kubectl, offer flags only after a dash.
    let is_flag = |word: &OsStr| word.to_string_lossy().starts_with('-');
    let begins_flag = args.last().is_some_and(|word| is_flag(word));
    let flag = args
        .last()
        .map(|word| flag_prefix(word))
        .unwrap_or_default();
    let mut found = clap_complete::engine::complete(&mut command, args, last, dir.as_deref())?;
    found.retain(|candidate| begins_flag || !is_flag(candidate.get_value()));
    let mut text = String::new();
    for candidate in found.iter().filter(|candidate| !candidate.is_hide_set()) {
        let value = candidate.get_value().to_string_lossy();
        text.push_str(value.strip_prefix(flag.as_str()).unwrap_or(&value));
        if let Some(help) = candidate.get_help() {
            text.push_str(&format!("\t{help}"));
        }
        text.push('\n');
    }
    // The last line is a Cobra directive for the shell. `:4` disables the shell's file completion,
    // because files are already listed. `:6` also omits the trailing space, so that the user can
    // continue into a directory.
    text.push_str(if text.contains("/\n") { ":6\n" } else { ":4\n" });
    Ok(text)
}

/// Returns the `--flag=` at the start of `word`, or an empty string. kubectl's shell scripts keep
/// that part of the word, so a candidate must not repeat it.
fn flag_prefix(word: &OsStr) -> String {
    match word.to_string_lossy().split_once('=') {
        Some((flag, _)) if flag.starts_with('-') => format!("{flag}="),
        Some(_) | None => String::new(),
    }
}

/// The arguments of an incomplete command line that determine the candidates.
#[derive(Clone, Default)]
struct Typed {
    connection: Connection,
    name: Option<NameArg>,
}

fn parse_typed(command: Command, args: &[OsString]) -> Typed {
    let Ok(matches) = command.ignore_errors(true).try_get_matches_from(args) else {
        return Typed::default();
    };
    Typed {
        connection: Connection::from_arg_matches(&matches).unwrap_or_default(),
        name: typed_name(&matches),
    }
}

fn typed_name(matches: &ArgMatches) -> Option<NameArg> {
    let (_, command) = matches.subcommand()?;
    command.try_get_one::<NameArg>("name").ok()?.cloned()
}

/// Adds dynamic completion of object, role, namespace and context names.
fn with_names(command: Command, typed: &Typed) -> Command {
    let command = command.mut_args(|argument| {
        let Typed { connection, name } = typed.clone();
        match argument.get_id().as_str() {
            "name" => argument.add(ArgValueCandidates::new(move || object_names(&connection))),
            "role" => argument.add(ArgValueCandidates::new(move || {
                let mut roles = roles(&connection, name.as_ref());
                roles.retain(|role| !role.get_value().to_string_lossy().contains('/'));
                roles
            })),
            "role_or_sub_role" => argument.add(ArgValueCandidates::new(move || {
                roles(&connection, name.as_ref())
            })),
            "namespace" | "system_namespace" => {
                argument.add(ArgValueCandidates::new(move || namespaces(&connection)))
            }
            "context" => argument.add(ArgValueCandidates::new(contexts)),
            _ => argument,
        }
    });
    command.mut_subcommands(|command| with_names(command, typed))
}

/// Offers `KIND/NAME` for every object, and `NAME` unless both kinds have an object of that name.
fn object_names(connection: &Connection) -> Vec<CompletionCandidate> {
    let lws = names::<LeaderWorkerSet>(connection, |cluster| cluster.api());
    let ds = names::<DisaggregatedSet>(connection, |cluster| cluster.api());
    let (lws, ds) = (BTreeSet::from_iter(lws), BTreeSet::from_iter(ds));
    let unambiguous = lws.symmetric_difference(&ds).map(CompletionCandidate::new);
    let qualified = Kind::ALL
        .into_iter()
        .zip([&lws, &ds])
        .flat_map(|(kind, names)| {
            names
                .iter()
                .map(move |name| format!("{}/{name}", kind.short_name()))
        });
    unambiguous
        .chain(qualified.map(CompletionCandidate::new))
        .collect()
}

/// Offers the roles and sub-roles of the DisaggregatedSet `name`.
fn roles(connection: &Connection, name: Option<&NameArg>) -> Vec<CompletionCandidate> {
    let Some(name) = name else {
        return Vec::new();
    };
    let roles = read(async {
        let cluster = connection.connect().await?;
        let name = name.resolve(&cluster).await?;
        let ds = cluster.api::<DisaggregatedSet>().get(&name.name).await?;
        Ok(Vec::from_iter(members::role_names(&ds.object)))
    });
    roles.into_iter().map(CompletionCandidate::new).collect()
}

fn namespaces(connection: &Connection) -> Vec<CompletionCandidate> {
    let names = names::<Namespace>(connection, |cluster| Api::all(cluster.client));
    names.into_iter().map(CompletionCandidate::new).collect()
}

fn contexts() -> Vec<CompletionCandidate> {
    let kubeconfig = Kubeconfig::read().unwrap_or_default();
    kubeconfig
        .contexts
        .into_iter()
        .map(|context| CompletionCandidate::new(context.name))
        .collect()
}

/// Lists object names.
fn names<K>(
    connection: &Connection,
    api: fn(Cluster) -> Api<Lenient<PartialObjectMeta<K>>>,
) -> Vec<String>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    read(async {
        let cluster = connection.connect().await?;
        let objects = api(cluster).list(&ListParams::default()).await?;
        Ok(objects
            .items
            .iter()
            .map(|object| object.name_any())
            .collect())
    })
}

/// Reads names from the cluster. Errors are ignored, because printing them would garble the prompt.
#[tokio::main(flavor = "current_thread")]
async fn read(names: impl Future<Output = Result<Vec<String>>>) -> Vec<String> {
    match tokio::time::timeout(LIST_TIMEOUT, names).await {
        Ok(Ok(names)) => names,
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
}
