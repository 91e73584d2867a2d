//! `kubectl lws preview`: shows what applying a manifest would do.
//!
//! [`fetch`] reads the live state, [`report`] runs the controller's planners on it, and [`render`]
//! formats the result.

mod decode;
mod fetch;
mod render;
mod report;
mod slice_warnings;
mod templates;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;

use crate::cluster::Connection;
use crate::manifest;
use crate::output::{self, Colors, Format};
use crate::validate::AssumedConfig;

const EXAMPLES: &str = "Examples:
  kubectl lws preview -f llm.yaml                     Compare with the live object
  kubectl lws preview -f llm.yaml --offline           Preview a new object, without a cluster
  kubectl lws preview -f new.yaml --from old.yaml     Compare two files, without a cluster
  kubectl lws preview -f llm.yaml -o json

As with kubectl apply, an omitted field keeps its value unless the previous apply set it.
The preview assumes that new groups become ready one at a time, highest index first.";

/// Arguments of `kubectl lws preview`.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Manifest file or directory, or - for stdin. Can be repeated.
    #[arg(short, long, value_name = "FILE", required = true)]
    filename: Vec<PathBuf>,
    /// Treat the objects as new, without contacting a cluster.
    #[arg(long, conflicts_with = "from")]
    offline: bool,
    /// Compare with this file instead of a cluster, assuming that all groups are ready.
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    #[command(flatten)]
    assumed: AssumedConfig,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// Prints a preview of each manifest. The exit code is 1 if any of them would be denied.
pub async fn run(
    connection: &Connection,
    arguments: &Arguments,
    colors: Colors,
) -> Result<ExitCode> {
    let manifests = manifest::read(&arguments.filename)?;
    let mut reports = Vec::new();
    if arguments.offline || arguments.from.is_some() {
        let old = match &arguments.from {
            Some(path) => manifest::read(std::slice::from_ref(path))?,
            None => Vec::new(),
        };
        for new in &manifests {
            let is_same =
                |old: &&manifest::Manifest| old.kind == new.kind && old.name() == new.name();
            let old = old.iter().find(is_same);
            reports.push(report::offline(new, old, arguments.assumed)?);
        }
    } else {
        let cluster = connection.connect().await?;
        for new in &manifests {
            let state = fetch::fetch(&cluster, new).await?;
            let mut report = report::live(new, &state)?;
            if let Ok(object) = &state.new
                && let Some(rejection) =
                    templates::check(&cluster, new.kind, object, &mut report.warnings).await?
            {
                // The controller does not roll out a rejected template, so there are no steps.
                report = report::live(
                    new,
                    &fetch::LiveState {
                        new: Err(rejection),
                        ..state
                    },
                )?;
            }
            reports.push(report);
        }
    }
    let text = output::format(&reports, arguments.output, || {
        render::render(&reports, colors)
    })?;
    output::print(&text)?;
    let is_denied = reports.iter().any(|report| report.denial.is_some());
    Ok(output::exit_code(is_denied))
}
