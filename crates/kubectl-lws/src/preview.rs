//! `kubectl lws preview`: shows what applying a manifest would do.
//!
//! [`fetch`] makes the dry run, [`templates`] checks the pods, [`report`] compares the old and the
//! new set, and [`render`] formats the result. A valid manifest also gets a
//! [forecast](crate::prediction).

mod decode;
mod fetch;
mod render;
mod report;
mod templates;

#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::process::ExitCode;
use std::slice::from_ref;

use anyhow::Result;
use lws_forecast::restart;
use serde_json::json;

use self::fetch::DryRun;
use self::report::{Against, Report};
use crate::admission::{self, AssumedConfig};
use crate::cluster::{Cluster, Connection, Kind};
use crate::manifest::{self, Manifest};
use crate::output::{self, Colors, Format};
use crate::prediction::fetch::{Patience, Reading, read};
use crate::prediction::{Section, WithForecast};

const EXAMPLES: &str = "Examples:
  kubectl lws preview -f llm.yaml                     Compare with the live object
  kubectl lws preview -f llm.yaml --offline           Preview a new object, without a cluster
  kubectl lws preview -f new.yaml --from old.yaml     Compare two files, without a cluster
  kubectl lws preview -f llm.yaml -o json

As with kubectl apply, an omitted field keeps its value unless the previous apply set it.";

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
    /// Compare with this file instead of a cluster.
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
            Some(path) => manifest::read(from_ref(path))?,
            None => Vec::new(),
        };
        for new in &manifests {
            let old = old
                .iter()
                .find(|old| old.kind == new.kind && old.name() == new.name());
            let namespace = new.namespace().or(connection.namespace.as_deref());
            reports.push(offline(new, old, arguments.assumed, namespace)?);
        }
    } else {
        let cluster = connection.connect().await?;
        let reading = read_cluster(&cluster, &manifests).await;
        for new in &manifests {
            reports.push(live(connection, &cluster, new, &reading).await?);
        }
    }
    let text = output::format(&reports, arguments.output, || {
        let texts = reports.iter().map(|full| {
            let text = render::render(&full.report, colors);
            full.render(text, output::width(), colors)
        });
        Vec::from_iter(texts).join("\n")
    })?;
    output::print(&text)?;
    let is_denied = reports.iter().any(|full| full.report.denial.is_some());
    Ok(output::exit_code(is_denied))
}

/// Previews an update from `old`, or a creation, without a cluster.
fn offline(
    manifest: &Manifest,
    old: Option<&Manifest>,
    assumed: AssumedConfig,
    namespace: Option<&str>,
) -> Result<WithForecast<Report>> {
    let old = old.map(|old| admission::mutated(old, None));
    let result = admission::validate(manifest, old.as_ref(), assumed)?;
    let mut report = Report::new(manifest, result.warnings);
    if old.is_some() {
        report.against = Against::OtherFile;
    }
    if let Some(denial) = result.denial {
        return Ok(report.denied(denial));
    }
    let new = admission::mutated(manifest, old.as_ref());
    if let Some(old) = &old {
        let restarts_pods = match manifest.kind {
            Kind::LeaderWorkerSet => {
                restart::lws_differs(&decode::lws(old.clone())?, &decode::lws(new.clone())?)
            }
            Kind::DisaggregatedSet => {
                restart::ds_differs(&decode::ds(old.clone())?, &decode::ds(new.clone())?)
            }
        };
        report.add_update(old, &new, restarts_pods)?;
    }
    let rolls_from = old.as_ref().filter(|_| report.restarts_pods == Some(true));
    let mut set = Manifest {
        kind: manifest.kind,
        object: new,
    };
    // Admission has set a default namespace, which the printed commands must not name.
    json_patch::merge(
        &mut set.object,
        &json!({"metadata": {"namespace": namespace}}),
    );
    let forecast = Section::offline(&set, rolls_from);
    Ok(WithForecast { report, forecast })
}

/// Reads what the forecasts of all manifests need. If that fails, they are made without it.
async fn read_cluster(cluster: &Cluster, manifests: &[Manifest]) -> Reading {
    let mut sets = manifests.to_vec();
    for set in sets.iter_mut().filter(|set| set.namespace().is_none()) {
        let metadata = json!({"metadata": {"namespace": cluster.namespace}});
        json_patch::merge(&mut set.object, &metadata);
    }
    let reading = read(&cluster.client, &sets, Patience::Short).await;
    reading.unwrap_or_else(|_| Reading::offline())
}

/// Previews an update of the live object, or a creation.
async fn live(
    connection: &Connection,
    cluster: &Cluster,
    manifest: &Manifest,
    reading: &Reading,
) -> Result<WithForecast<Report>> {
    let kind = manifest.kind;
    let cluster = &Cluster {
        client: cluster.client.clone(),
        namespace: manifest
            .namespace()
            .unwrap_or(&cluster.namespace)
            .to_owned(),
    };
    let DryRun { old, new, warnings } = fetch::dry_run(cluster, manifest).await?;
    let mut report = Report::new(manifest, warnings);
    if old.is_some() {
        report.against = Against::LiveObject;
    }
    let new = match new {
        Ok(new) => new,
        Err(denial) => return Ok(report.denied(denial)),
    };
    if let Some(rejection) = templates::check(cluster, kind, &new, &mut report.warnings).await? {
        return Ok(report.denied(rejection));
    }
    if let Some(old) = &old {
        report.add_update(old, &new, fetch::restarts_pods(cluster, kind, &new).await?)?;
    }
    let rolls_from = old.as_ref().filter(|_| report.restarts_pods == Some(true));
    let set = Manifest { kind, object: new };
    let forecast = Section::for_manifest(&set, rolls_from, reading, connection.cluster_flags());
    Ok(WithForecast { report, forecast })
}
