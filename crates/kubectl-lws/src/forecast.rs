//! `kubectl lws forecast`: predicts the effect of a drain, a rollout, a crash and a lost node.

mod table;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use clap::ValueEnum;
use lws_forecast::{Manager, NoForecast, PatchTarget, PredictedOutcome};
use serde_json::json;

use crate::cluster::{Cluster, Connection};
use crate::manifest::{self, Manifest};
use crate::names::{NameArg, parse_selector, qualify};
use crate::output::{self, Colors, Format};
use crate::prediction::fetch::{self, Patience};
use crate::prediction::{Entry, Prediction, Report, advice, render, subject};
use crate::{admission, duration};

/// The exit code of `--node` if the drain would stop a model.
const MODEL_STOPS: u8 = 2;
/// The exit code of `--node` if it is unknown whether the drain would stop a model.
const UNKNOWN: u8 = 3;
/// The exit code of `--node` if the models would keep serving, but the drain may not end.
const DRAIN_WAITS: u8 = 4;

/// The time between two forecasts of `--wait`. Each lists all nodes and pods.
const WAIT_INTERVAL: Duration = Duration::from_secs(5);

const EXAMPLES: &str = "Examples:
  kubectl lws forecast -A                   One row for each set in the cluster
  kubectl lws forecast llm                  The details and the remedies for one set
  kubectl lws forecast -f llm.yaml          The same for a manifest
  kubectl lws forecast llm --patch          The policies as a patch for kustomize
  kubectl lws forecast --node a --node b    The result of draining these nodes
  kubectl lws forecast --node a --wait      Wait until draining the node is safe

The command only reads. It also works while the upstream controller manages the cluster.

With --node, the exit code is 0 if all models keep serving and the drain ends. It is 2 if a model
would stop, 3 if that is unknown, and 4 if the drain may not end. It is 1 if the command fails.";

/// Arguments of `kubectl lws forecast`.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// NAME, lws/NAME or dset/NAME. If omitted, prints one row per set.
    #[arg(group = "named")]
    name: Vec<NameArg>,
    /// Predict for this manifest file or directory, or - for stdin. Can be repeated.
    #[arg(short, long, value_name = "FILE", group = "named")]
    filename: Vec<PathBuf>,
    /// List only the sets with these labels.
    #[arg(short = 'l', long, conflicts_with = "named", value_parser = parse_selector)]
    selector: Option<String>,
    /// List the sets in all namespaces.
    #[arg(short = 'A', long, conflicts_with = "named")]
    all_namespaces: bool,
    /// Predict a drain of this node, for the sets of all namespaces unless you name a set or a
    /// namespace. Can be repeated.
    #[arg(long, value_name = "NAME", conflicts_with = "filename")]
    node: Vec<String>,
    /// With --node, repeat the forecast until the exit code would be 0.
    #[arg(long, requires = "node")]
    wait: bool,
    /// Maximum time for --wait, such as 90s or 10m. Unlimited if omitted or 0.
    #[arg(long, requires = "wait", value_parser = duration::parse_timeout)]
    timeout: Option<Duration>,
    /// Print the advised policies of one set as a patch for kustomize. It restarts no pod.
    #[arg(long, requires = "named", conflicts_with_all = ["node", "output"])]
    patch: bool,
    /// With --patch, print the patch that adds a preStop hook instead. It starts a rollout.
    #[arg(long, requires = "patch", conflicts_with = "patch_target")]
    hook: bool,
    /// Where the patch puts the policies. Defaults to the spec, unless the set has the overrides
    /// annotation or an owner, or upstream's CRDs are installed.
    #[arg(long, value_enum, requires = "patch")]
    patch_target: Option<Target>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// The values of `--patch-target`.
#[derive(Clone, Copy, ValueEnum)]
enum Target {
    /// The overrides annotation.
    Annotation,
    /// The fields of the spec.
    Spec,
}

/// Prints the forecasts.
pub async fn run(
    connection: &Connection,
    arguments: &Arguments,
    colors: Colors,
) -> Result<ExitCode> {
    let cluster = connection.connect().await?;
    if !arguments.node.is_empty() {
        return run_for_drain(connection, &cluster, arguments, colors).await;
    }
    let selected = select(connection, &cluster, arguments).await?;
    let reading = fetch::read(&cluster.client, &selected, Patience::Unlimited).await?;
    let is_applied = arguments.filename.is_empty();
    let mut sets = selected.clone();
    if !is_applied && reading.manager != Manager::Upstream {
        for set in &mut sets {
            set.object = admission::mutated(set, None);
        }
    }
    let subjects = Vec::from_iter(sets.iter().map(|set| subject(set, is_applied, None)));
    let mut report = Report::new(&sets, &subjects, &reading, &[]);

    let (width, flags) = (output::width(), connection.cluster_flags());
    let text = if arguments.patch {
        patch(&report, &selected, arguments.patch_target, arguments.hook)?
    } else if arguments.name.is_empty() && is_applied {
        if arguments.selector.is_none() {
            report.omit(NoForecast::Child);
        }
        output::format(&report, arguments.output, || {
            table::list(&report, arguments.all_namespaces, width, colors)
        })?
    } else {
        output::format(&report, arguments.output, || {
            let details = |it| render::details(it, report.manager, &flags, width, colors);
            Vec::from_iter(report.sets.iter().map(details)).join("\n")
        })?
    };
    output::print(&text)?;
    Ok(ExitCode::SUCCESS)
}

/// Prints the result of draining the nodes of `--node`, and returns the exit code for that result.
async fn run_for_drain(
    connection: &Connection,
    cluster: &Cluster,
    arguments: &Arguments,
    colors: Colors,
) -> Result<ExitCode> {
    let (start, mut shown) = (Instant::now(), String::new());
    loop {
        let (report, limitation) = predict_drain(connection, cluster, arguments).await?;
        let code = drain_exit_code(&report.sets, limitation.is_none());
        let table = |colors| table::drain(&report, &arguments.node, output::width(), colors);
        let is_late = arguments.timeout.is_some_and(|it| start.elapsed() >= it);
        // Waiting does not bring a missing permission.
        if code == 0 || !arguments.wait || is_late || limitation.is_some() {
            output::print(&output::format(&report, arguments.output, || {
                table(colors)
            })?)?;
            if let Some(limitation) = limitation {
                output::print_stderr(&format!("warning: {limitation}"));
            } else if code != 0 && arguments.wait {
                output::print_stderr("error: timed out before the drain was safe");
            }
            return Ok(ExitCode::from(code));
        }
        let text = table(Colors::default());
        if text != shown {
            output::print_stderr("Waiting until the drain is safe:");
            for line in text.lines() {
                output::print_stderr(line);
            }
            shown = text;
        }
        tokio::time::sleep(WAIT_INTERVAL).await;
    }
}

/// Predicts the drain of the nodes of `--node`. Also says which denied list limits the result.
async fn predict_drain(
    connection: &Connection,
    cluster: &Cluster,
    arguments: &Arguments,
) -> Result<(Report, Option<&'static str>)> {
    let selected = &select(connection, cluster, arguments).await?;
    // A drain also evicts the sets that the user has not selected, and all of them share the free
    // capacity.
    let all_sets = fetch::sets(&cluster.client, None, "").await.ok();
    let sets = all_sets.as_deref().unwrap_or(selected);
    let reading = fetch::read(&cluster.client, sets, Patience::Unlimited).await?;
    for node in &arguments.node {
        ensure!(!reading.lacks_node(node), "node {node:?} not found");
    }
    let subjects = Vec::from_iter(sets.iter().map(|set| subject(set, true, None)));
    let mut report = Report::new(sets, &subjects, &reading, &arguments.node);

    report.omit(NoForecast::NotOnDrainedNodes);
    let selects_sets = arguments.selector.is_some() || !arguments.name.is_empty();
    if !selects_sets {
        report.omit(NoForecast::Child);
    }
    let is_narrowed = selects_sets || (connection.namespace.is_some() && !arguments.all_namespaces);
    if is_narrowed {
        report
            .sets
            .retain(|it| selected.iter().any(|set| it.is(set)));
    }

    let limitation = if all_sets.is_none() && !is_narrowed {
        Some("cannot list the sets of other namespaces, so the effect on them is unknown")
    } else if report.sets.is_empty() && reading.cluster.nodes.is_none() {
        Some("cannot list the nodes, so a misspelled name would go unnoticed")
    } else if !report.sets.is_empty() && reading.cluster.budgets.is_none() {
        Some("cannot list the PodDisruptionBudgets, so it is unknown whether the drain would end")
    } else {
        None
    };
    Ok((report, limitation))
}

/// Returns the sets or manifests that the arguments select. Each has a namespace.
async fn select(
    connection: &Connection,
    cluster: &Cluster,
    arguments: &Arguments,
) -> Result<Vec<Manifest>> {
    let mut manifests = match arguments.filename.as_slice() {
        [] => Vec::new(),
        files => manifest::read(files)?,
    };
    for manifest in &mut manifests {
        if let Some(denial) = admission::certain_denial(manifest)? {
            bail!(
                "lws would deny {} {}: {denial}",
                manifest.kind,
                manifest.name()
            );
        }
        let namespace = manifest.namespace().unwrap_or(&cluster.namespace);
        let metadata = json!({"metadata": {"namespace": namespace}});
        json_patch::merge(&mut manifest.object, &metadata);
    }
    for name in qualify(&arguments.name) {
        manifests.push(fetch::set(cluster, &name.resolve(cluster).await?).await?);
    }
    if !manifests.is_empty() {
        return Ok(manifests);
    }
    let selects_for_drain = !arguments.node.is_empty()
        && arguments.selector.is_some()
        && connection.namespace.is_none();
    let is_everywhere = arguments.all_namespaces || selects_for_drain;
    let namespace = (!is_everywhere).then_some(cluster.namespace.as_str());
    let selector = arguments.selector.as_deref().unwrap_or_default();
    fetch::sets(&cluster.client, namespace, selector).await
}

/// Formats the remedies of the report's only set as a patch for its source object: the
/// policies, or the `preStop` hook if `is_for_hook`.
fn patch(
    report: &Report,
    sources: &[Manifest],
    target: Option<Target>,
    is_for_hook: bool,
) -> Result<String> {
    let ([entry], [source]) = (report.sets.as_slice(), sources) else {
        bail!("--patch needs exactly one set, but got {}", sources.len());
    };
    let forecast = match &entry.prediction {
        Prediction::Forecast(forecast) => forecast,
        Prediction::NoForecast(reason) => bail!("{} {}", entry.name, render::no_forecast(*reason)),
    };
    ensure!(report.manager != Manager::Stopped, render::STOPPED);
    if is_for_hook {
        return advice::hook(forecast, &source.object, report.manager);
    }
    let target = match target {
        Some(Target::Annotation) => PatchTarget::Annotation,
        Some(Target::Spec) => PatchTarget::Spec,
        None => PatchTarget::for_set(&source.object, report.manager),
    };
    advice::patch(forecast, &source.object, target, report.manager)
}

/// Returns the exit code for a drain. `is_complete` is false if a needed list was denied.
fn drain_exit_code(affected: &[Entry], is_complete: bool) -> u8 {
    let mut codes = Vec::from_iter(affected.iter().map(|entry| match &entry.prediction {
        Prediction::Forecast(it) => exit_code_of(&it.outcomes.drain),
        Prediction::NoForecast(NoForecast::NoGroups) => 0,
        // A set that does not serve can recover before the drain reaches its pods.
        Prediction::NoForecast(_) => UNKNOWN,
    }));
    codes.extend((!is_complete).then_some(UNKNOWN));
    let mut by_severity = [MODEL_STOPS, UNKNOWN, DRAIN_WAITS].into_iter();
    by_severity.find(|code| codes.contains(code)).unwrap_or(0)
}

fn exit_code_of(drain: &PredictedOutcome) -> u8 {
    if drain.is_safe() {
        0
    } else if drain.is_outage() {
        MODEL_STOPS
    } else if drain.keeps_serving() {
        DRAIN_WAITS
    } else {
        UNKNOWN
    }
}

#[cfg(test)]
mod tests;
