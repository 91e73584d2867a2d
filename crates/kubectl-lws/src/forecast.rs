//! `kubectl lws forecast`: predicts the effect of a drain, a rollout, a crash and a lost node.
//!
//! [`fetch`] reads the cluster, and [`lws_core::forecast`] predicts. [`table`] formats one row per
//! set, [`render`] the details of a set, and [`advice`] its remedies. `status` and `preview` end
//! with a [`Section`] of the same output.

mod advice;
mod fetch;
mod outcome;
mod render;
mod table;

use std::path::PathBuf;
use std::process::ExitCode;
use std::slice::from_ref;

use anyhow::{Result, bail, ensure};
use clap::ValueEnum;
use lws_core::forecast::{self, Controller, Forecast, NoForecast, PatchTarget, Subject};
use lws_core::model::json::str_at;
use serde::Serialize;
use serde_json::{Value, json};

use self::fetch::{Patience, Reading};
use crate::cluster::{Cluster, Connection, Kind};
use crate::manifest::{self, Manifest};
use crate::names::{NameArg, ObjectName, parse_selector, qualify};
use crate::output::{self, Colors, Format};
use crate::validate;

/// The exit code of `--node` if the drain would stop a model.
const MODEL_STOPS: u8 = 2;
/// The exit code of `--node` if it is unknown whether the drain would stop a model.
const UNKNOWN: u8 = 3;

const EXAMPLES: &str = "Examples:
  kubectl lws forecast -A                   One row for each set in the cluster
  kubectl lws forecast llm                  The details and the remedies for one set
  kubectl lws forecast -f llm.yaml          The same for a manifest
  kubectl lws forecast llm --patch          The remedies as a JSON patch for kustomize
  kubectl lws forecast --node a --node b    The result of draining these nodes

The command only reads. It also works while the upstream controller manages the cluster.

With --node, the exit code is 2 if a model would stop, and 3 if that is unknown. It is 0 if all
models keep serving, even if the drain would have to wait. It is 1 if the command fails.";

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
    /// Print the remedies of one set as a JSON patch for kustomize.
    #[arg(long, requires = "named", conflicts_with_all = ["node", "output"])]
    patch: bool,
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

/// What is known about the controller that manages the sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum Manager {
    /// A manager of lws holds the Lease.
    Running,
    /// No Lease could be read, or no CRD is installed. The forecast assumes that lws runs.
    AssumedRunning,
    /// The Lease has expired.
    Stopped,
    /// Upstream's CRDs are installed.
    Upstream,
}

impl From<Manager> for Controller {
    fn from(manager: Manager) -> Self {
        match manager {
            Manager::Running | Manager::AssumedRunning => Self::Lws,
            Manager::Stopped => Self::StoppedLws,
            Manager::Upstream => Self::Upstream,
        }
    }
}

/// The result of the command. It defines the JSON and YAML output.
#[derive(Serialize)]
struct Report {
    manager: Manager,
    sets: Vec<Entry>,
}

/// A set and its forecast.
#[derive(Clone, Debug, Serialize)]
struct Entry {
    kind: Kind,
    namespace: String,
    name: String,
    /// Whether the forecast describes a stored set, as opposed to a manifest.
    #[serde(skip)]
    is_applied: bool,
    #[serde(flatten)]
    prediction: Prediction,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
enum Prediction {
    Forecast(Box<Forecast>),
    NoForecast(NoForecast),
}

/// Prints the forecasts.
pub async fn run(
    connection: &Connection,
    arguments: &Arguments,
    colors: Colors,
) -> Result<ExitCode> {
    let cluster = connection.connect().await?;
    let selected = select(connection, &cluster, arguments).await?;
    if !arguments.node.is_empty() {
        return run_for_drain(connection, &cluster, arguments, &selected, colors).await;
    }
    let reading = fetch::read(&cluster.client, &selected, Patience::Unlimited).await?;
    let is_applied = arguments.filename.is_empty();
    let mut sets = selected.clone();
    if !is_applied && reading.manager != Manager::Upstream {
        for set in &mut sets {
            set.object = validate::mutated(set, None);
        }
    }
    let subjects = Vec::from_iter(sets.iter().map(|set| subject(set, is_applied, None)));
    let mut report = Report::new(&sets, &subjects, &reading, &[]);

    let (width, flags) = (output::width(), connection.cluster_flags());
    let text = if arguments.patch {
        patch(&report, &selected, arguments.patch_target)?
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
    selected: &[Manifest],
    colors: Colors,
) -> Result<ExitCode> {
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
    output::print(&output::format(&report, arguments.output, || {
        table::drain(&report, &arguments.node, output::width(), colors)
    })?)?;

    let limitation = if all_sets.is_none() && !is_narrowed {
        Some("cannot list the sets of other namespaces, so the effect on them is unknown")
    } else if report.sets.is_empty() && reading.cluster.nodes.is_none() {
        Some("cannot list the nodes, so a misspelled name would go unnoticed")
    } else {
        None
    };
    if let Some(limitation) = limitation {
        output::print_stderr(&format!("warning: {limitation}"));
    }
    Ok(ExitCode::from(drain_exit_code(
        &report.sets,
        limitation.is_none(),
    )))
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
        if let Some(denial) = validate::certain_denial(manifest)? {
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

fn subject<'a>(set: &'a Manifest, is_applied: bool, rolls_from: Option<&'a Value>) -> Subject<'a> {
    Subject {
        kind: set.kind.into(),
        object: &set.object,
        is_applied,
        rolls_from,
    }
}

/// Formats the remedies of the report's only set as a JSON patch for its `source` object.
fn patch(report: &Report, sources: &[Manifest], target: Option<Target>) -> Result<String> {
    let ([entry], [source]) = (report.sets.as_slice(), sources) else {
        bail!("--patch needs exactly one set, but got {}", sources.len());
    };
    let forecast = match &entry.prediction {
        Prediction::Forecast(forecast) => forecast,
        Prediction::NoForecast(reason) => bail!("{} {}", entry.name, render::no_forecast(*reason)),
    };
    ensure!(report.manager != Manager::Stopped, render::STOPPED);
    let target = match target {
        Some(Target::Annotation) => PatchTarget::Annotation,
        Some(Target::Spec) => PatchTarget::Spec,
        None => PatchTarget::for_set(&source.object, report.manager.into()),
    };
    advice::patch(forecast, &source.object, target, report.manager)
}

/// Returns the exit code for a drain. `is_complete` is false if the drain may affect other sets.
fn drain_exit_code(affected: &[Entry], is_complete: bool) -> u8 {
    let mut code = if is_complete { 0 } else { UNKNOWN };
    for entry in affected {
        match &entry.prediction {
            Prediction::Forecast(it) if it.outcomes.drain.is_outage() => return MODEL_STOPS,
            Prediction::Forecast(it) if it.outcomes.drain.keeps_serving() => {}
            Prediction::NoForecast(NoForecast::NoGroups | NoForecast::NotServing) => {}
            Prediction::Forecast(_) | Prediction::NoForecast(_) => code = UNKNOWN,
        }
    }
    code
}

impl Report {
    /// Makes the forecasts. `subjects` describes each of the `sets`.
    fn new(
        sets: &[Manifest],
        subjects: &[Subject<'_>],
        reading: &Reading,
        drained: &[String],
    ) -> Self {
        let forecasts = forecast::forecast(subjects, &reading.cluster, drained);
        let mut entries = Vec::new();
        for ((set, subject), forecast) in sets.iter().zip(subjects).zip(forecasts) {
            entries.push(Entry {
                kind: set.kind,
                namespace: set.namespace().unwrap_or_default().to_owned(),
                name: set.name().to_owned(),
                is_applied: subject.is_applied,
                prediction: match forecast {
                    Ok(forecast) => Prediction::Forecast(Box::new(forecast)),
                    Err(reason) => Prediction::NoForecast(reason),
                },
            });
        }
        Self {
            manager: reading.manager,
            sets: entries,
        }
    }

    /// Removes the sets that have no forecast for this reason.
    fn omit(&mut self, reason: NoForecast) {
        let is_omitted =
            |it: &Entry| matches!(it.prediction, Prediction::NoForecast(it) if it == reason);
        self.sets.retain(|it| !is_omitted(it));
    }
}

impl Entry {
    fn is(&self, set: &Manifest) -> bool {
        (self.kind, self.name.as_str()) == (set.kind, set.name())
            && self.namespace == str_at(&set.object, "/metadata/namespace")
    }

    /// Returns the arguments of kubectl that select the set, such as `lws/llm -n demo`, followed by
    /// the connection `flags`.
    fn target(&self, flags: &str) -> String {
        match self.namespace.as_str() {
            "" => format!("{}/{}{flags}", self.kind.short_name(), self.name),
            namespace => ObjectName::new(self.kind, &self.name).to_args(namespace) + flags,
        }
    }
}

/// The forecast with which the output of `status` or `preview` ends.
#[derive(Clone, Debug)]
pub struct Section {
    entry: Entry,
    manager: Manager,
    /// The connection flags that printed commands repeat.
    flags: String,
}

impl Serialize for Section {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.entry.prediction {
            Prediction::Forecast(forecast) => forecast.serialize(serializer),
            Prediction::NoForecast(_) => serializer.serialize_none(),
        }
    }
}

impl Section {
    /// Makes the forecast for a stored set. Returns `None` if the set has no forecast, or if the
    /// cluster cannot be read.
    pub async fn for_stored(
        connection: &Connection,
        cluster: &Cluster,
        name: &ObjectName,
    ) -> Option<Self> {
        let set = fetch::set(cluster, name).await.ok()?;
        let reading = fetch::read(&cluster.client, from_ref(&set), Patience::Short)
            .await
            .ok()?;
        Self::new(
            &set,
            subject(&set, true, None),
            &reading,
            connection.cluster_flags(),
        )
    }

    /// Makes the forecast for a manifest after admission. `rolls_from` is the stored set that the
    /// manifest would replace, if that starts a rollout.
    pub async fn for_manifest(
        connection: &Connection,
        cluster: &Cluster,
        set: &Manifest,
        rolls_from: Option<&Value>,
    ) -> Option<Self> {
        let reading = fetch::read(&cluster.client, from_ref(set), Patience::Short).await;
        let reading = reading.unwrap_or_else(|_| Reading::offline());
        Self::new(
            set,
            subject(set, false, rolls_from),
            &reading,
            connection.cluster_flags(),
        )
    }

    /// Like [`Self::for_manifest`], but without contacting a cluster.
    pub fn offline(set: &Manifest, rolls_from: Option<&Value>) -> Option<Self> {
        Self::new(
            set,
            subject(set, false, rolls_from),
            &Reading::offline(),
            String::new(),
        )
    }

    fn new(set: &Manifest, subject: Subject<'_>, reading: &Reading, flags: String) -> Option<Self> {
        let entry = Report::new(from_ref(set), &[subject], reading, &[])
            .sets
            .pop()?;
        matches!(entry.prediction, Prediction::Forecast(_)).then_some(Self {
            entry,
            manager: reading.manager,
            flags,
        })
    }
}

/// A report with an additional `forecast` key in JSON and YAML.
#[derive(Serialize)]
pub struct WithForecast<T> {
    #[serde(flatten)]
    pub report: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forecast: Option<Section>,
}

impl<T> WithForecast<T> {
    /// Appends the forecast to the `text` of the report, wrapped to `width` columns. A stored set
    /// gets only the outcomes, and a manifest also the remedies.
    pub fn render(&self, text: String, width: usize, colors: Colors) -> String {
        let Some(Section {
            entry,
            manager,
            flags,
        }) = &self.forecast
        else {
            return text;
        };
        let render = if entry.is_applied {
            render::summary
        } else {
            render::details
        };
        format!("{text}\n{}", render(entry, *manager, flags, width, colors))
    }
}

#[cfg(test)]
mod tests;
