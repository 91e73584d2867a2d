//! `kubectl lws status`: shows a tree of groups and pods, and why they are not ready.
//!
//! [`fetch`] reads the objects, [`report`] and [`roles`] build the tree, [`reasons`] explains what
//! is not ready, and [`render`] formats the result.

mod fetch;
mod reasons;
mod render;
mod report;
mod roles;

#[cfg(test)]
mod tests;

use std::process::ExitCode;

use anyhow::Result;

use crate::cluster::{Connection, Kind, ObjectName};
use crate::output::{self, Colors, Format};

const EXAMPLES: &str = "Examples:
  kubectl lws status                List the LeaderWorkerSets in the namespace
  kubectl lws status -A             List them in all namespaces
  kubectl lws status llm            Show groups and pods, and why they are not ready
  kubectl lws status ds/llm         Show a DisaggregatedSet and its LeaderWorkerSets
  kubectl lws status llm -o json";

/// Arguments of `kubectl lws status`.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// NAME, lws/NAME or ds/NAME. If omitted, lists all LeaderWorkerSets.
    name: Option<ObjectName>,
    /// List LeaderWorkerSets in all namespaces.
    #[arg(short = 'A', long, conflicts_with = "name")]
    all_namespaces: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// Runs the command.
pub async fn run(
    connection: &Connection,
    arguments: &Arguments,
    colors: Colors,
) -> Result<ExitCode> {
    let cluster = connection.connect().await?;
    let is_wide = arguments.output == Format::Wide;
    let text = match &arguments.name {
        Some(name) if name.kind == Kind::DisaggregatedSet => {
            let roles = fetch::roles(&cluster, name).await?;
            output::format(&roles, arguments.output, || roles.render(is_wide, colors))?
        }
        Some(name) => {
            let report = report::report(&fetch::lws(&cluster, name).await?);
            output::format(&report, arguments.output, || {
                render::tree(&report, is_wide, colors)
            })?
        }
        None => {
            let sets = fetch::all(&cluster, arguments.all_namespaces).await?;
            let lines: Vec<_> = sets.iter().map(report::summary).collect();
            output::format(&lines, arguments.output, || {
                render::list(&lines, arguments.all_namespaces, colors)
            })?
        }
    };
    output::print(&text)?;
    Ok(ExitCode::SUCCESS)
}
