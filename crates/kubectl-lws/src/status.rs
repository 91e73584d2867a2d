//! `kubectl lws status`: shows a tree of groups and pods, and why they are not ready.
//!
//! [`fetch`] reads a [`snapshot`], [`report`] and [`roles`] build the tree, [`reasons`] explains
//! what is not ready, and [`render`] formats the result.

mod fetch;
mod reasons;
mod render;
mod report;
mod roles;
mod snapshot;

#[cfg(test)]
mod tests;

use std::process::ExitCode;

use anyhow::Result;
use futures::{StreamExt, stream};
use kube::runtime::watcher;

use crate::cluster::{Cluster, Connection, Kind};
use crate::names::{NameArg, ObjectName, parse_selector, qualify};
use crate::output::{self, Colors, Format};
use crate::watch;

const EXAMPLES: &str = "Examples:
  kubectl lws status                List the LeaderWorkerSets in the namespace
  kubectl lws status -A             List them in all namespaces
  kubectl lws status llm            Show groups and pods, and why they are not ready
  kubectl lws status llm -w         Show them again after every change
  kubectl lws status dset/llm       Show a DisaggregatedSet and its LeaderWorkerSets
  kubectl lws status llm -o json";

/// Arguments of `kubectl lws status`.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// NAME, lws/NAME or dset/NAME. If omitted, lists all LeaderWorkerSets.
    name: Vec<NameArg>,
    /// List the LeaderWorkerSets that have these labels, or whose DisaggregatedSet has them.
    #[arg(short = 'l', long, conflicts_with = "name", value_parser = parse_selector)]
    selector: Option<String>,
    /// Print the status again whenever it changes.
    #[arg(short, long)]
    watch: bool,
    /// List LeaderWorkerSets in all namespaces.
    #[arg(short = 'A', long, conflicts_with = "name")]
    all_namespaces: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// Prints the status once or, with `--watch`, again whenever its text changes.
pub async fn run(
    connection: &Connection,
    arguments: &Arguments,
    colors: Colors,
) -> Result<ExitCode> {
    let cluster = connection.connect().await?;
    let mut names = Vec::new();
    for name in qualify(&arguments.name) {
        names.push(name.resolve(&cluster).await?);
    }
    let separator = arguments.output.separator();
    let read = async || {
        if names.is_empty() {
            return list(&cluster, arguments, colors).await;
        }
        let mut reports = Vec::new();
        for name in &names {
            reports.push(describe(&cluster, name, arguments.output, colors).await?);
        }
        Ok(reports.join(separator))
    };
    let mut last = read().await?;
    output::print(&last)?;
    if arguments.watch {
        watch::on_change(changes(&cluster, &names, arguments), async || {
            let next = read().await?;
            if next != last {
                output::print(&format!("{separator}{next}"))?;
                last = next;
            }
            Ok(())
        })
        .await?;
    }
    Ok(ExitCode::SUCCESS)
}

fn changes(cluster: &Cluster, names: &[ObjectName], arguments: &Arguments) -> watch::Changes {
    if names.is_empty() {
        let api = fetch::lws_api(cluster, arguments.all_namespaces);
        return watch::objects(api, watcher::Config::default(), "LeaderWorkerSets".into());
    }
    stream::select_all(
        names
            .iter()
            .map(|name| watch::object_and_pods(cluster, name)),
    )
    .boxed()
}

async fn list(cluster: &Cluster, arguments: &Arguments, colors: Colors) -> Result<String> {
    let sets = fetch::all(
        cluster,
        arguments.all_namespaces,
        arguments.selector.as_deref(),
    )
    .await?;
    let lines: Vec<_> = sets.iter().map(report::summary).collect();
    output::format(&lines, arguments.output, || {
        render::list(&lines, arguments.all_namespaces, colors)
    })
}

async fn describe(
    cluster: &Cluster,
    name: &ObjectName,
    format: Format,
    colors: Colors,
) -> Result<String> {
    let is_wide = format == Format::Wide;
    match name.kind {
        Kind::LeaderWorkerSet => {
            let report = report::report(&fetch::lws(cluster, name).await?);
            output::format(&report, format, || render::tree(&report, is_wide, colors))
        }
        Kind::DisaggregatedSet => {
            let roles = fetch::roles(cluster, name).await?;
            output::format(&roles, format, || roles.render(is_wide, colors))
        }
    }
}
