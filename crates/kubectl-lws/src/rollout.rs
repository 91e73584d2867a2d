//! `kubectl lws rollout`: follow, restart, pause, resume and undo.

mod history;
pub(crate) mod verify;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use futures::{Stream, StreamExt, TryStreamExt, pin_mut};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use kube::api::{Api, DynamicObject, Patch};
use kube::runtime::watcher;
use kube::runtime::watcher::watch_object;
use lws_admission::set::restart_time;
use lws_api::disaggregatedset::{DisaggregatedSet, ReplicaStatus};
use lws_api::leaderworkerset::{
    GroupIdentity, LeaderWorkerSet, LeaderWorkerSetSpec, LeaderWorkerSetStatus,
};
use lws_api::names::annotation::RESTARTED_AT;
use lws_model::decode::Lenient;
use lws_status::conditions::{
    AVAILABLE, PODS_FAILING, PODS_WAITING, RECONCILING, REPLICA_FAILURE, STALLED,
    WAITING_FOR_SURGE_EVICTION, find, find_true,
};
use serde_json::{Value, json};

use crate::cluster::{Cluster, Connection, Kind};
use crate::names::{ObjectName, Selection};
use crate::output::{self, Colors};
use crate::pause::{self, PauseState, get_standalone_lws};
use crate::update::{DryRun, Update, UpdateOptions, update};
use crate::{duration, max_unavailable, objects, watch};

/// How long `rollout status` tolerates a status that reports more ready groups than the pods show.
/// After that, the command fails because the status is stale.
const STALE_AFTER: Duration = Duration::from_secs(5);

/// If the `Available` condition has one of these reasons, its message is shown as the cause of a
/// slow rollout. The [`PODS_FAILING`] condition does not report these causes.
const BLOCKED_STATES: [&str; 3] = ["NodeLost", "PodsStuck", "Unschedulable"];

/// Commands of `kubectl lws rollout`.
#[derive(clap::Subcommand)]
#[command(after_help = "Examples:
  kubectl lws rollout status llm --timeout 10m
  kubectl lws rollout history llm
  kubectl lws rollout undo dset/llm
  kubectl lws rollout undo llm --dry-run=server
  kubectl lws rollout restart -l app=llm
  kubectl lws rollout pause llm
  kubectl lws rollout resume llm")]
pub enum Command {
    /// Follow a rollout until it is complete.
    Status {
        #[command(flatten)]
        selection: Selection,
        /// Wait for completion. With --watch=false, print the current status and exit.
        #[arg(
            short, long, value_name = "BOOL", default_value_t = true, action = clap::ArgAction::Set,
            num_args = 0..=1, require_equals = true, default_missing_value = "true"
        )]
        watch: bool,
        /// Maximum time to wait, such as 90s or 10m. Unlimited if omitted or 0.
        #[arg(long, value_parser = duration::parse_timeout)]
        timeout: Option<Duration>,
    },
    /// List revisions, or show one or the difference between two.
    History(history::Arguments),
    /// Roll back to an earlier revision.
    Undo {
        #[command(flatten)]
        options: UpdateOptions,
        /// Revision number from `rollout history`. The default, 0, selects the previous revision.
        #[arg(
            long, value_name = "N", default_value_t = 0, allow_negative_numbers = true,
            value_parser = clap::value_parser!(i64).range(0..)
        )]
        to_revision: i64,
        /// Show the change without making it. --dry-run alone means --dry-run=client.
        #[arg(
            long, value_name = "STRATEGY", value_enum, default_value_t,
            num_args = 0..=1, require_equals = true, default_missing_value = "client"
        )]
        dry_run: DryRun,
    },
    /// Recreate all groups, following the rollout strategy.
    Restart(UpdateOptions),
    /// Stop updating further groups.
    #[command(
        after_help = "While paused, failed groups are still recreated, the set can be scaled, and the progress deadline does not run.
If no rollout is in progress, the next template change replaces no group until you resume."
    )]
    Pause(UpdateOptions),
    /// Resume a paused rollout.
    #[command(after_help = "Examples:
  kubectl lws rollout resume llm                   Update all groups
  kubectl lws rollout resume llm --partition 3     Update only groups 3 and above, as a canary")]
    Resume {
        #[command(flatten)]
        options: UpdateOptions,
        /// Lowest group index to update.
        #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(i32).range(0..))]
        partition: i32,
    },
}

/// Runs a subcommand on each selected object.
pub async fn run(connection: &Connection, command: &Command, colors: Colors) -> Result<ExitCode> {
    let cluster = &connection.connect().await?;
    match command {
        Command::Status {
            selection,
            watch,
            timeout,
        } => {
            let names = selection.resolve(cluster).await?;
            let flags = connection.cluster_flags();
            follow(cluster, &flags, &names, *watch, *timeout).await?;
        }
        Command::History(arguments) => history::run(cluster, arguments, colors).await?,
        Command::Undo {
            options,
            to_revision,
            dry_run,
        } => {
            let plan = async |name: &ObjectName| {
                let history = history::fetch(cluster, name).await?;
                match dry_run {
                    DryRun::None => history.undo(*to_revision),
                    DryRun::Client | DryRun::Server => history.undo_with_diff(*to_revision, colors),
                }
            };
            update(cluster, options, *dry_run, "roll back", plan).await?;
        }
        Command::Restart(options) => {
            let plan = async |name: &ObjectName| plan_restart(cluster, name).await;
            update(cluster, options, DryRun::None, "restart", plan).await?;
        }
        Command::Pause(options) => {
            let plan = async |name: &ObjectName| PauseState::fetch(cluster, name).await?.pause();
            update(cluster, options, DryRun::None, "pause", plan).await?;
        }
        Command::Resume { options, partition } => {
            let plan = async |name: &ObjectName| {
                PauseState::fetch(cluster, name).await?.resume(*partition)
            };
            update(cluster, options, DryRun::None, "resume", plan).await?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// The state of a rollout, with the message to print.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    Done(String),
    Waiting(String),
    /// The rollout cannot complete without user action.
    Stalled(String),
}

/// Returns the rollout state if the status reports a failure, is older than the spec, or says that
/// the rollout waits for an eviction to finish. Otherwise returns `None`, and the caller derives
/// the state from the group counts.
fn failed_or_stale(
    object: &impl ResourceExt,
    conditions: &[Condition],
    observed_generation: i64,
) -> Option<Progress> {
    let name = object.name_any();
    let generation = object.meta().generation;
    // Ignore conditions from earlier generations, because the spec may have been fixed since.
    let current =
        |kind| find_true(conditions, kind).filter(|found| found.observed_generation == generation);
    if let Some(stalled) = current(STALLED) {
        return Some(Progress::Stalled(format!("{name}: {}", stalled.message)));
    }
    if let Some(wait) = current(RECONCILING)
        && wait.reason == WAITING_FOR_SURGE_EVICTION
    {
        return Some(Progress::Waiting(format!("{name}: {}", wait.message)));
    }
    // The controller retries a failed creation, so it is a reason to wait and not an error.
    if let Some(failure) = current(REPLICA_FAILURE)
        && !is_true(conditions, "Available")
    {
        return Some(Progress::Waiting(format!("{name}: {}", failure.message)));
    }
    if observed_generation < generation.unwrap_or_default() {
        return Some(Progress::Waiting(format!(
            "Waiting for the controller to observe the update of {name}"
        )));
    }
    None
}

/// If the rollout is waiting, appends the reason why groups are not becoming ready.
fn with_cause(progress: Progress, conditions: &[Condition]) -> Progress {
    let cause = find(conditions, AVAILABLE)
        .filter(|it| BLOCKED_STATES.contains(&it.reason.as_str()))
        .or(find_true(conditions, PODS_FAILING))
        .or(find_true(conditions, RECONCILING).filter(|it| it.reason == PODS_WAITING));
    match (progress, cause) {
        (Progress::Waiting(counts), Some(cause)) => {
            Progress::Waiting(format!("{counts}. {}", cause.message))
        }
        (progress, _) => progress,
    }
}

/// Returns the index below which groups are not updated.
fn effective_partition(spec: &LeaderWorkerSetSpec) -> i32 {
    match spec.group_identity() {
        GroupIdentity::Ordinal => spec.partition(),
        GroupIdentity::Hash => 0,
    }
}

/// Derives the rollout state of a LeaderWorkerSet from its status.
pub fn progress(object: &LeaderWorkerSet) -> Progress {
    let status = object.status.clone().unwrap_or_default();
    if let Some(state) = failed_or_stale(object, &status.conditions, status.observed_generation) {
        return state;
    }
    with_cause(count_groups(object, &status), &status.conditions)
}

fn count_groups(object: &LeaderWorkerSet, status: &LeaderWorkerSetStatus) -> Progress {
    let name = object.name_any();
    let desired = object.spec.replicas();
    let partition = effective_partition(&object.spec);
    let to_update = desired.saturating_sub(partition).max(0);
    // Groups above the desired number (`maxSurge`) count in `updatedReplicas` but replace no old
    // group, so subtract them. They are removed only once the partition is 0.
    let surge = status.replicas.saturating_sub(desired).max(0);
    let updated = status.updated_replicas.saturating_sub(surge).max(0);
    // A surge or scale-down can leave more groups ready than are desired.
    let ready = status.ready_replicas.min(desired);
    if updated < to_update {
        let mut text = format!(
            "{updated} of {to_update} groups of {name} are updated, {ready} of {desired} are ready"
        );
        if PauseState::of_lws(object).is_paused {
            text += &format!("; {}", pause::PAUSED);
        }
        return Progress::Waiting(text);
    }
    if surge > 0 && partition == 0 {
        return Progress::Waiting(format!("{name}: {} pending removal", groups_are(surge)));
    }
    let (available, min_ready) = (status.available_replicas, object.spec.min_ready_seconds());
    if min_ready > 0 && ready >= desired && available < desired {
        return Progress::Waiting(format!(
            "{available} of {desired} groups of {name} have been ready for {min_ready}s"
        ));
    }
    if ready < desired || !is_true(&status.conditions, "Available") {
        return Progress::Waiting(format!("{ready} of {desired} groups of {name} are ready"));
    }
    if partition > 0 && is_true(&status.conditions, "UpdateInProgress") {
        return Progress::Waiting(format!("{name} is waiting at partition {partition}"));
    }
    let extent = match partition {
        0 => String::new(),
        _ => format!(" down to partition {partition}"),
    };
    let ready = groups_are(status.ready_replicas);
    Progress::Done(format!("{name} is rolled out{extent}: {ready} ready"))
}

/// Formats a number of groups as the subject and verb of a sentence.
fn groups_are(count: i32) -> String {
    match count {
        1 => "1 group is".to_owned(),
        _ => format!("{count} groups are"),
    }
}

/// Derives the rollout state of a DisaggregatedSet from its status.
pub fn ds_progress(object: &DisaggregatedSet) -> Progress {
    let name = object.name_any();
    let status = object.status.clone().unwrap_or_default();
    if let Some(state) = failed_or_stale(object, &status.conditions, status.observed_generation) {
        return state;
    }
    let entries = status.entries();
    let roles: Vec<String> = entries
        .iter()
        .map(|role| describe_role(object, role))
        .collect();
    let is_complete = entries.iter().all(|role| {
        role.desired_replicas.is_some_and(|desired| {
            role.replicas == desired
                && role.ready_replicas == desired
                && role.updated_replicas == desired
        })
    });
    let roles = roles.join("; ");
    let counts = if is_complete && is_true(&status.conditions, "Available") {
        Progress::Done(format!("{name} is rolled out: {roles}"))
    } else if let Some(wait) = pause::describe_wait(object) {
        Progress::Waiting(format!("{name}: {roles}; {wait}"))
    } else {
        Progress::Waiting(format!("{name}: {roles}"))
    };
    with_cause(counts, &status.conditions)
}

/// Formats the group counts of a role, or of a sub-role, which is named `ROLE/SUB-ROLE`. Groups
/// beyond the desired number, from a surge or scale-down, are reported only as pending removal.
fn describe_role(ds: &DisaggregatedSet, role: &ReplicaStatus) -> String {
    let limit = role.desired_replicas.unwrap_or(i32::MAX);
    let mut text = format!(
        "{}: {} updated and {} ready of {}",
        role.name,
        role.updated_replicas.min(limit),
        role.ready_replicas.min(limit),
        role.desired_replicas
            .map_or_else(|| "?".to_owned(), |count| count.to_string()),
    );
    let role_name = role.name.split('/').next().unwrap_or_default();
    let spec = ds.spec.roles.iter().find(|spec| spec.name == role_name);
    if let Some(1..) = spec.and_then(|spec| ds.spec.min_ready_seconds_for(spec)) {
        text += &format!(", {} available", role.available_replicas.min(limit));
    }
    let excess = role.replicas.saturating_sub(limit);
    if excess > 0 {
        text += &format!(", {excess} pending removal");
    }
    text
}

fn is_true(conditions: &[Condition], kind: &str) -> bool {
    find_true(conditions, kind).is_some()
}

/// Builds a merge patch that sets the restart annotation on the pod templates.
pub fn restart(object: &LeaderWorkerSet, now: Timestamp) -> Value {
    let template = template_restart_patch(now);
    let group = match object.spec.leader_worker_template.leader_template {
        Some(_) => json!({"workerTemplate": template, "leaderTemplate": template}),
        None => json!({"workerTemplate": template}),
    };
    json!({"spec": {"leaderWorkerTemplate": group}})
}

/// Builds a merge patch that sets the restart annotation on the pod templates of every role. The
/// patch replaces all of `spec.roles`, so it includes the `resourceVersion` to detect concurrent
/// changes.
pub fn restart_roles(mut object: Value, now: Timestamp) -> Value {
    let roles = object
        .pointer_mut("/spec/roles")
        .and_then(Value::as_array_mut);
    for role in roles.into_iter().flatten() {
        for name in ["workerTemplate", "leaderTemplate"] {
            let path = format!("/spec/leaderWorkerTemplate/{name}");
            if let Some(template) = role.pointer_mut(&path).filter(|found| found.is_object()) {
                json_patch::merge(template, &template_restart_patch(now));
            }
        }
    }
    let value_at = |pointer: &str| object.pointer(pointer).cloned().unwrap_or_default();
    json!({
        "metadata": {"uid": value_at("/metadata/uid"), "resourceVersion": value_at("/metadata/resourceVersion")},
        "spec": {"roles": value_at("/spec/roles")},
    })
}

/// Builds the merge patch for one pod template. Like kubectl, it omits fractions of a second.
fn template_restart_patch(now: Timestamp) -> Value {
    let time = format!("{now:.0}");
    json!({"metadata": {"annotations": {RESTARTED_AT: time}}})
}

async fn plan_restart(cluster: &Cluster, name: &ObjectName) -> Result<Update> {
    let patch = match name.kind {
        Kind::LeaderWorkerSet => {
            let object = get_standalone_lws(cluster, name).await?;
            PauseState::of_lws(&object).ensure_not_paused()?;
            let time = restart_time::next(&serde_json::to_value(&object)?, Timestamp::now());
            restart(&object, time)
        }
        Kind::DisaggregatedSet => {
            let stored = cluster.dynamic_api(name.kind).get(&name.name).await?;
            restart_ds(stored, Timestamp::now())?
        }
    };
    Ok(Update {
        patch: Some(Patch::Merge(patch)),
        summary: "restarted".to_owned(),
        details: String::new(),
    })
}

/// Builds the patch that restarts a DisaggregatedSet. The patch rewrites all roles, so they are
/// read as raw JSON. The API types would drop fields that are newer than the plugin.
fn restart_ds(stored: Lenient<DynamicObject>, now: Timestamp) -> Result<Value> {
    if stored.errors.in_spec().is_some() {
        bail!(objects::describe_errors("DisaggregatedSet", &stored));
    }
    PauseState::of_ds(&stored.object.metadata).ensure_not_paused()?;
    let object = serde_json::to_value(stored.object)?;
    let time = restart_time::next(&object, now);
    Ok(restart_roles(object, time))
}

/// Follows the rollouts in sequence. The timeout applies to all of them together. Printed
/// commands repeat the `cluster_flags`.
async fn follow(
    cluster: &Cluster,
    cluster_flags: &str,
    names: &[ObjectName],
    watch: bool,
    timeout: Option<Duration>,
) -> Result<()> {
    let (start, timeout) = (Instant::now(), timeout.unwrap_or(Duration::MAX));
    for name in names {
        let remaining = timeout.saturating_sub(start.elapsed());
        let target = name.to_args(&cluster.namespace) + cluster_flags;
        let rollout = follow_and_verify(cluster, name, &target, watch);
        let Ok(result) = tokio::time::timeout(remaining, rollout).await else {
            bail!(
                "timed out after {timeout:?} waiting for the rollout of {name}; run `kubectl lws status {}` for details",
                name.to_args(&cluster.namespace)
            );
        };
        result?;
    }
    Ok(())
}

/// Waits until the status reports a complete rollout, then checks that the pods are really ready.
async fn follow_and_verify(
    cluster: &Cluster,
    name: &ObjectName,
    target: &str,
    watch: bool,
) -> Result<()> {
    let mut stale_for = Duration::ZERO;
    loop {
        let done = match name.kind {
            Kind::LeaderWorkerSet => {
                let observe = |set: &LeaderWorkerSet| Observation::of_lws(set, target);
                follow_status(cluster.api(), name, watch, observe).await?
            }
            Kind::DisaggregatedSet => {
                let observe = |set: &DisaggregatedSet| Observation::of_ds(set, target);
                follow_status(cluster.api(), name, watch, observe).await?
            }
        };
        let Some(done) = done else {
            return Ok(());
        };
        let start = Instant::now();
        let Some(shortfall) = verify::shortfall(cluster, name).await? else {
            output::print_line(&done)?;
            return Ok(());
        };
        if stale_for >= STALE_AFTER {
            bail!(
                "the status of {name} is stale: {shortfall}; check the manager with `kubectl lws doctor`"
            );
        }
        if stale_for.is_zero() {
            output::print_line(&format!(
                "Waiting for the manager to update the status: {shortfall}"
            ))?;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        stale_for += start.elapsed();
    }
}

/// What `rollout status` prints for one version of a set.
#[derive(PartialEq, Eq)]
struct Observation {
    progress: Progress,
    /// The suggested command that raises `maxUnavailable`, or empty if the status does not advise
    /// raising it.
    command: String,
}

impl Observation {
    fn of_lws(set: &LeaderWorkerSet, target: &str) -> Self {
        let patch = max_unavailable::patch(Kind::LeaderWorkerSet, set, Timestamp::now());
        Self {
            progress: progress(set),
            command: max_unavailable::command(patch.as_ref(), target),
        }
    }

    fn of_ds(set: &DisaggregatedSet, target: &str) -> Self {
        // Suggest no command to raise `maxUnavailable` if the set is rolling out normally. The
        // status gives that advice even while new groups are merely loading, and following it then
        // would cause a needless outage.
        let is_healthy = set
            .status
            .as_ref()
            .is_some_and(|it| it.state == "RollingOut");
        let patch = if is_healthy {
            None
        } else {
            max_unavailable::patch(Kind::DisaggregatedSet, set, Timestamp::now())
        };
        Self {
            progress: ds_progress(set),
            command: max_unavailable::command(patch.as_ref(), target),
        }
    }

    /// Prints the progress of a waiting rollout. Returns the summary of a complete rollout, and
    /// fails if the rollout is stalled.
    fn show(&self) -> Result<Option<String>> {
        match &self.progress {
            Progress::Done(summary) => Ok(Some(summary.clone())),
            Progress::Waiting(text) => {
                output::print_line(text)?;
                output::print(&self.command)?;
                Ok(None)
            }
            Progress::Stalled(cause) => {
                output::print(&self.command)?;
                bail!("the rollout is stalled: {cause}")
            }
        }
    }
}

/// Prints every change of the progress, and returns the summary if the rollout completes.
async fn follow_status<K>(
    api: Api<Lenient<K>>,
    name: &ObjectName,
    watch: bool,
    observe: impl Fn(&K) -> Observation,
) -> Result<Option<String>>
where
    K: kube::Resource<DynamicType = ()>
        + Clone
        + std::fmt::Debug
        + serde::de::DeserializeOwned
        + Send
        + 'static,
{
    let first = api
        .get(&name.name)
        .await
        .with_context(|| format!("cannot read {name}"))?;
    let first = observe(&objects::with_complete_spec(first)?);
    let done = first.show()?;
    if done.is_some() || !watch {
        return Ok(done);
    }
    let changes = lws_runtime::watch::with_backoff(watch_object(api, &name.name))
        .map_ok(|found| found.map(|found| found.object));
    follow_changes(changes, name, first, observe)
        .await
        .map(Some)
}

/// Follows a watch until the rollout completes. Retries all watch errors except 401 and 403.
async fn follow_changes<K>(
    changes: impl Stream<Item = watcher::Result<Option<K>>>,
    name: &ObjectName,
    mut last: Observation,
    observe: impl Fn(&K) -> Observation,
) -> Result<String> {
    pin_mut!(changes);
    loop {
        let object = match changes.next().await.context("the watch ended")? {
            Ok(object) => object.with_context(|| format!("{name} was deleted"))?,
            Err(error) => {
                watch::check_error(&error, &name.to_string())?;
                continue;
            }
        };
        let next = observe(&object);
        if next != last
            && let Some(done) = next.show()?
        {
            return Ok(done);
        }
        last = next;
    }
}

#[cfg(test)]
mod tests;
