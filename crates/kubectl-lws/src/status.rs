//! `kubectl lws status`: shows a tree of groups and pods, and why they are not ready.
//!
//! [`fetch`] reads a [`snapshot`], [`report`] and [`roles`] build the tree, and [`reasons`]
//! explains what is not ready. [`render`] formats the result, and uses [`causes`] to print a shared
//! cause only once. [`replacements`] describes the waiting evictions. A set that serves also gets
//! the outcomes of its [forecast](crate::prediction).

mod causes;
mod fetch;
mod reason;
mod reasons;
mod render;
mod replacements;
mod report;
mod roles;
mod snapshot;

#[cfg(test)]
mod tests;

use std::process::ExitCode;
use std::slice::from_ref;

use anyhow::Result;
use futures::{StreamExt, stream};
use jiff::Timestamp;
use kube::runtime::watcher;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;

use self::render::View;
use crate::cluster::{Cluster, Connection, Kind};
use crate::names::{NameArg, ObjectName, parse_selector, qualify};
use crate::output::{self, Colors, Format};
use crate::prediction::{Section, WithForecast};
use crate::{max_unavailable, watch};

const EXAMPLES: &str = "Examples:
  kubectl lws status                List the sets of both kinds in the namespace
  kubectl lws status -A             List them in all namespaces, with their waiting evictions
  kubectl lws status llm            Show groups and pods, and the effect of a drain
  kubectl lws status llm -w         Show them again after every change
  kubectl lws status dset/llm       Show a DisaggregatedSet and its LeaderWorkerSets
  kubectl lws status llm -o json";

/// Arguments of `kubectl lws status`.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// NAME, lws/NAME or dset/NAME. If omitted, lists all sets.
    name: Vec<NameArg>,
    /// List only the sets with these labels. A matching DisaggregatedSet is listed with its
    /// LeaderWorkerSets.
    #[arg(short = 'l', long, conflicts_with = "name", value_parser = parse_selector)]
    selector: Option<String>,
    /// Print the status again whenever it changes, without the forecast.
    #[arg(short, long)]
    watch: bool,
    /// List the sets in all namespaces.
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
    // Check access to DisaggregatedSets only once, so that `--watch` does not repeat the warning.
    let lists_ds = names.is_empty()
        && fetch::can_list_disaggregated_sets(&cluster, arguments.all_namespaces).await?;
    let separator = arguments.output.separator();
    let read = async || {
        if names.is_empty() {
            return list(&cluster, arguments, lists_ds, colors).await;
        }
        let mut reports = Vec::new();
        // Skip the forecast with `--watch`, because it would list all pods of the cluster after
        // every change.
        let forecasts = if arguments.watch {
            vec![None; names.len()]
        } else {
            Section::for_stored(connection, &cluster, &names).await
        };
        let mut reader = fetch::Reader::new(&cluster, connection.cluster_flags()).await?;
        for (name, forecast) in names.iter().zip(forecasts) {
            reports.push(describe(&mut reader, name, forecast, arguments.output, colors).await?);
        }
        Ok(reports.join(separator))
    };
    let mut last = read().await?;
    output::print(&last)?;
    if arguments.watch {
        watch::on_change(changes(&cluster, &names, arguments, lists_ds), async || {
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

fn changes(
    cluster: &Cluster,
    names: &[ObjectName],
    arguments: &Arguments,
    lists_ds: bool,
) -> watch::Changes {
    let mut watches = Vec::new();
    for name in names {
        watches.push(watch::object_and_pods(cluster, name));
    }
    if names.is_empty() {
        let (everywhere, all) = (arguments.all_namespaces, watcher::Config::default);
        let api = fetch::set_api::<LeaderWorkerSet>(cluster, everywhere);
        watches.push(watch::objects(api, all(), "LeaderWorkerSets".into()));
        if lists_ds {
            let api = fetch::set_api::<DisaggregatedSet>(cluster, everywhere);
            watches.push(watch::objects(api, all(), "DisaggregatedSets".into()));
        }
    }
    stream::select_all(watches).boxed()
}

async fn list(
    cluster: &Cluster,
    arguments: &Arguments,
    lists_ds: bool,
    colors: Colors,
) -> Result<String> {
    let everywhere = arguments.all_namespaces;
    let selector = arguments.selector.as_deref().unwrap_or_default();
    let parents = if lists_ds {
        fetch::disaggregated_sets(cluster, everywhere, selector).await?
    } else {
        Vec::new()
    };
    let sets = fetch::leader_worker_sets(cluster, everywhere, selector, &parents).await?;
    let mut lines: Vec<_> = parents.iter().map(report::ds_summary).collect();
    let workloads = fetch::leader_workloads(cluster, everywhere, &sets).await;
    let now = Timestamp::now();
    lines.extend(sets.iter().map(|set| report::summary(set, &workloads, now)));
    // Sorting by name puts each child after its DisaggregatedSet, whose name is a prefix of the
    // child's.
    lines.sort_by(|a, b| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
    output::format(&lines, arguments.output, || {
        render::list(&lines, everywhere, View::new(arguments.output, colors))
    })
}

async fn describe(
    reader: &mut fetch::Reader<'_>,
    name: &ObjectName,
    forecast: Option<Section>,
    format: Format,
    colors: Colors,
) -> Result<String> {
    let view = View::new(format, colors);
    let target = reader.target(name);
    match name.kind {
        Kind::LeaderWorkerSet => {
            let report = reader.lws(name).await?;
            let full = WithForecast {
                report: &report,
                forecast,
            };
            output::format(&full, format, || {
                let command =
                    max_unavailable::command(report.max_unavailable_patch.as_ref(), &target);
                let text = render::trees(from_ref(&report), view) + &command;
                full.render(text, view.width, colors)
            })
        }
        Kind::DisaggregatedSet => {
            let roles = reader.roles(name).await?;
            let full = WithForecast {
                report: &roles,
                forecast,
            };
            output::format(&full, format, || {
                let command =
                    max_unavailable::command(roles.max_unavailable_patch.as_ref(), &target);
                full.render(roles.render(view) + &command, view.width, colors)
            })
        }
    }
}
