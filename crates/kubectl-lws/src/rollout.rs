//! `kubectl lws rollout`: follow, restart, pause and resume.
//!
//! Pausing sets the partition in the spec, so other tools can see and revert it. Hash identity and
//! DisaggregatedSets have no partition and cannot be paused. There is no history or undo, because
//! old revisions are not kept.

mod verify;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use futures::{Stream, StreamExt, TryStreamExt, pin_mut};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use kube::api::{Api, Patch, PatchParams};
use kube::core::Status;
use kube::runtime::watcher::watch_object;
use kube::runtime::{WatchStreamExt, watcher};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSet};
use lws_core::model::decode::Lenient;
use lws_core::plan::conditions::{REPLICA_FAILURE, STALLED, find_true};
use serde_json::{Value, json};

use crate::cluster::{Cluster, Connection, Kind, ObjectName};
use crate::{objects, output};

/// Field manager of the plugin's writes.
const FIELD_MANAGER: &str = "kubectl-lws";
/// Annotation that `kubectl rollout restart` uses for other kinds.
const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// Time that the status may contradict the pods before it counts as stale.
const STALE_AFTER: Duration = Duration::from_secs(5);

/// Commands of `kubectl lws rollout`.
#[derive(clap::Subcommand)]
#[command(after_help = "Examples:
  kubectl lws rollout status llm --timeout 10m
  kubectl lws rollout restart ds/llm
  kubectl lws rollout pause llm
  kubectl lws rollout resume llm")]
pub enum Command {
    /// Follow a rollout until it is complete.
    Status {
        /// NAME, lws/NAME or ds/NAME.
        name: ObjectName,
        /// Wait for completion. With --watch=false, print the current status and exit.
        #[arg(
            short, long, value_name = "BOOL", default_value_t = true, action = clap::ArgAction::Set,
            num_args = 0..=1, require_equals = true, default_missing_value = "true"
        )]
        watch: bool,
        /// Maximum time to wait, such as 90s or 10m. Unlimited by default.
        #[arg(long, value_parser = duration)]
        timeout: Option<Duration>,
    },
    /// Recreate all groups, following the rollout strategy.
    Restart {
        /// NAME, lws/NAME or ds/NAME.
        name: ObjectName,
    },
    /// Stop updating further groups.
    #[command(
        after_help = "Sets spec.rolloutStrategy.rollingUpdateConfiguration.partition to the rollout's current position.
If no rollout is in progress, sets it to replicas, so that the next change creates only surge groups."
    )]
    Pause {
        /// NAME or lws/NAME.
        name: ObjectName,
    },
    /// Resume a paused rollout.
    #[command(after_help = "Examples:
  kubectl lws rollout resume llm                   Update all groups
  kubectl lws rollout resume llm --partition 3     Update only groups 3 and above, as a canary")]
    Resume {
        /// NAME or lws/NAME.
        name: ObjectName,
        /// Lowest group index to update.
        #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(i32).range(0..))]
        partition: i32,
    },
}

fn duration(text: &str) -> Result<Duration, String> {
    let span = text.parse::<jiff::SignedDuration>().ok();
    let span = span.and_then(|span| Duration::try_from(span).ok());
    span.ok_or_else(|| "expected a duration such as 90s or 10m".to_owned())
}

/// The state of a rollout, with the message to print.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    Done(String),
    InProgress(String),
    /// The rollout cannot complete without user action.
    Stalled(String),
}

/// Returns the failure that the conditions report for the current generation.
fn failure(object: &impl ResourceExt, conditions: &[Condition]) -> Option<Progress> {
    let message = |kind| {
        let condition = find_true(conditions, kind)?;
        let is_current = condition.observed_generation == object.meta().generation;
        is_current.then(|| format!("{}: {}", object.name_any(), condition.message))
    };
    let retried = message(REPLICA_FAILURE).filter(|_| !is_true(conditions, "Available"));
    message(STALLED)
        .map(Progress::Stalled)
        .or(retried.map(Progress::InProgress))
}

/// Derives the rollout state of a LeaderWorkerSet from its status.
pub fn progress(object: &LeaderWorkerSet) -> Progress {
    let name = object.name_any();
    let status = object.status.clone().unwrap_or_default();
    if let Some(failure) = failure(object, &status.conditions) {
        return failure;
    }
    if status.observed_generation < object.metadata.generation.unwrap_or_default() {
        return Progress::InProgress(format!(
            "Waiting for the controller to observe the update of {name}"
        ));
    }
    let desired = object.spec.replicas();
    let partition = match object.spec.group_identity() {
        GroupIdentity::Ordinal => object.spec.partition(),
        GroupIdentity::Hash => 0,
    };
    let to_update = desired.saturating_sub(partition).max(0);
    // Surge groups count as updated, but replace no old group. They remain until the partition is
    // 0.
    let surge = status.replicas.saturating_sub(desired).max(0);
    let updated = status.updated_replicas.saturating_sub(surge).max(0);
    let ready = status.ready_replicas;
    if updated < to_update {
        let text = format!(
            "{updated} of {to_update} groups of {name} are updated, {ready} of {desired} are ready"
        );
        return Progress::InProgress(text);
    }
    if surge > 0 && partition == 0 {
        return Progress::InProgress(format!("{surge} groups of {name} are pending removal"));
    }
    let (available, min_ready) = (status.available_replicas, object.spec.min_ready_seconds());
    if min_ready > 0 && ready >= desired && available < desired {
        return Progress::InProgress(format!(
            "{available} of {desired} groups of {name} have been ready for {min_ready}s"
        ));
    }
    if ready < desired || !is_true(&status.conditions, "Available") {
        return Progress::InProgress(format!("{ready} of {desired} groups of {name} are ready"));
    }
    if partition > 0 && is_true(&status.conditions, "UpdateInProgress") {
        return Progress::InProgress(format!("{name} is waiting at partition {partition}"));
    }
    let held_at = match partition {
        0 => String::new(),
        held_at => format!(" down to partition {held_at}"),
    };
    Progress::Done(format!(
        "{name} is rolled out{held_at}: {ready} groups are ready"
    ))
}

/// Derives the rollout state of a DisaggregatedSet from its status.
pub fn ds_progress(object: &DisaggregatedSet) -> Progress {
    let name = object.name_any();
    let status = object.status.clone().unwrap_or_default();
    if let Some(failure) = failure(object, &status.conditions) {
        return failure;
    }
    if status.observed_generation < object.metadata.generation.unwrap_or_default() {
        return Progress::InProgress(format!(
            "Waiting for the controller to observe the update of {name}"
        ));
    }
    let roles: Vec<String> = status
        .entries()
        .iter()
        .map(|role| {
            let (updated, ready, desired) = (
                role.updated_replicas,
                role.ready_replicas,
                role.desired_replicas
                    .map_or_else(|| "?".to_owned(), |count| count.to_string()),
            );
            let mut specs = object.spec.roles.iter();
            let spec = specs.find(|spec| role.name.split('/').next() == Some(&spec.name));
            let available = match spec.and_then(|spec| object.spec.min_ready_seconds_for(spec)) {
                Some(1..) => format!(", {} available", role.available_replicas),
                _ => String::new(),
            };
            format!(
                "{}: {updated} updated and {ready} ready of {desired}{available}",
                role.name
            )
        })
        .collect();
    let is_settled = status.entries().iter().all(|role| {
        [role.replicas, role.ready_replicas, role.updated_replicas].map(Some)
            == [role.desired_replicas; 3]
    });
    let roles = roles.join("; ");
    if is_settled && is_true(&status.conditions, "Available") {
        Progress::Done(format!("{name} is rolled out: {roles}"))
    } else {
        Progress::InProgress(format!("{name}: {roles}"))
    }
}

fn is_true(conditions: &[Condition], kind: &str) -> bool {
    find_true(conditions, kind).is_some()
}

/// Returns the partition that pauses the rollout, or the reason why it cannot be paused.
pub fn pause(object: &LeaderWorkerSet, leaders: Option<&StatefulSet>) -> Result<i32, String> {
    let name = object.name_any();
    if object.spec.group_identity() == GroupIdentity::Hash {
        return Err(format!(
            "{name} cannot be paused: with groupIdentity Hash there is no partition"
        ));
    }
    let status = object.status.clone().unwrap_or_default();
    let spec_partition = object.spec.partition();
    let reached = leaders
        .and_then(|object| {
            // Under `OnDelete` groups are replaced out of order, so all of them must be held.
            let rolling = object
                .spec
                .update_strategy
                .as_ref()?
                .rolling_update
                .as_ref();
            rolling.map_or(object.spec.replicas, |rolling| rolling.partition)
        })
        .unwrap_or_default();
    // Until the last leader is ready, a higher partition recreates leaders from the old revision.
    let revisions = leaders.and_then(|object| object.status.as_ref());
    let is_finishing = spec_partition == 0
        && revisions.is_some_and(|status| status.current_revision != status.update_revision);
    if !is_true(&status.conditions, "UpdateInProgress") && !is_finishing {
        let all = object.spec.replicas();
        // Raising the partition above updated groups would recreate them from the old revision when
        // they fail. Surge groups count as updated, so compare with all existing groups.
        let holds_back = status.updated_replicas < all.max(status.replicas);
        return if spec_partition > 0 && (spec_partition >= all || holds_back) {
            Err(format!(
                "{name} is already paused at partition {spec_partition}"
            ))
        } else {
            Ok(all)
        };
    }
    match reached {
        0 => Err(format!(
            "{name} can no longer be paused: its last groups are being updated"
        )),
        reached if reached <= spec_partition => Err(format!(
            "{name} is already paused at partition {spec_partition}"
        )),
        reached => Ok(reached),
    }
}

/// Returns `partition` if it is lower than the current one, and an error message otherwise.
pub fn resume(object: &LeaderWorkerSet, partition: i32) -> Result<i32, String> {
    let name = object.name_any();
    if object.spec.group_identity() == GroupIdentity::Hash {
        return Err(format!(
            "{name} cannot be paused: with groupIdentity Hash there is no partition"
        ));
    }
    match object.spec.partition() {
        0 => Err(format!("{name} is not paused")),
        spec_partition if partition >= spec_partition => Err(format!(
            "the partition of {name} is already {spec_partition}"
        )),
        _ => Ok(partition),
    }
}

fn partition_patch(object: &LeaderWorkerSet, partition: i32) -> Value {
    json!({
        "metadata": {"uid": object.metadata.uid, "resourceVersion": object.metadata.resource_version},
        "spec": {"rolloutStrategy": {"type": "RollingUpdate", "rollingUpdateConfiguration": {"partition": partition}}},
    })
}

/// Fails if a partition would keep groups from restarting.
fn ensure_not_paused(object: &LeaderWorkerSet) -> Result<()> {
    let (name, partition) = (object.name_any(), object.spec.partition());
    if partition > 0 && object.spec.group_identity() == GroupIdentity::Ordinal {
        bail!(
            "it is paused at partition {partition}; run `kubectl lws rollout resume {name}` first"
        );
    }
    Ok(())
}

/// Builds a merge patch that sets the restart annotation on the pod templates.
pub fn restart(object: &LeaderWorkerSet, now: Timestamp) -> Value {
    let template = template_patch(now);
    let group = match object.spec.leader_worker_template.leader_template {
        Some(_) => json!({"workerTemplate": template, "leaderTemplate": template}),
        None => json!({"workerTemplate": template}),
    };
    json!({"spec": {"leaderWorkerTemplate": group}})
}

fn template_patch(now: Timestamp) -> Value {
    json!({"metadata": {"annotations": {RESTARTED_AT: format_timestamp(now)}}})
}

/// Builds a merge patch that sets the restart annotation on the pod templates of every role. It
/// replaces the whole list, so it includes the resourceVersion to detect concurrent changes.
pub fn restart_roles(mut object: Value, now: Timestamp) -> Value {
    let roles = object
        .pointer_mut("/spec/roles")
        .and_then(Value::as_array_mut);
    for role in roles.into_iter().flatten() {
        for name in ["workerTemplate", "leaderTemplate"] {
            let path = format!("/spec/leaderWorkerTemplate/{name}");
            if let Some(template) = role.pointer_mut(&path).filter(|found| found.is_object()) {
                stamp(template, now);
            }
        }
    }
    let value_at = |pointer: &str| object.pointer(pointer).cloned().unwrap_or_default();
    json!({
        "metadata": {"uid": value_at("/metadata/uid"), "resourceVersion": value_at("/metadata/resourceVersion")},
        "spec": {"roles": value_at("/spec/roles")},
    })
}

fn stamp(template: &mut Value, now: Timestamp) {
    let mut fields = template.as_object_mut();
    for name in ["metadata", "annotations"] {
        let below = fields.map(|found| found.entry(name).or_insert_with(|| json!({})));
        fields = below.and_then(Value::as_object_mut);
    }
    if let Some(annotations) = fields {
        annotations.insert(RESTARTED_AT.to_owned(), format_timestamp(now).into());
    }
}

fn format_timestamp(now: Timestamp) -> String {
    let seconds = Timestamp::from_second(now.as_second()).unwrap_or(now);
    seconds.to_string()
}

/// Runs a command.
pub async fn run(connection: &Connection, command: &Command) -> Result<ExitCode> {
    let cluster = connection.connect().await?;
    match command {
        Command::Status {
            name,
            watch,
            timeout,
        } => follow(&cluster, name, *watch, *timeout).await,
        Command::Restart { name } => restart_now(&cluster, name).await,
        Command::Pause { name } => {
            let object = get_pausable_lws(&cluster, name).await?;
            let leaders: Api<Lenient<StatefulSet>> =
                Api::namespaced(cluster.client.clone(), &cluster.namespace);
            let leaders = leaders
                .get_opt(&name.name)
                .await?
                .map(objects::with_warning);
            write_partition(
                &cluster,
                &object,
                pause(&object, leaders.as_ref()),
                "paused",
            )
            .await
        }
        Command::Resume { name, partition } => {
            let object = get_pausable_lws(&cluster, name).await?;
            write_partition(&cluster, &object, resume(&object, *partition), "resumed").await
        }
    }
}

async fn get_pausable_lws(cluster: &Cluster, name: &ObjectName) -> Result<LeaderWorkerSet> {
    if name.kind == Kind::DisaggregatedSet {
        bail!("{name} cannot be paused: a DisaggregatedSet has no partition");
    }
    lws_api(cluster)
        .get(&name.name)
        .await
        .with_context(|| format!("cannot read {name}"))
        .and_then(objects::with_complete_spec)
}

fn lws_api(cluster: &Cluster) -> Api<Lenient<LeaderWorkerSet>> {
    Api::namespaced(cluster.client.clone(), &cluster.namespace)
}

fn ds_api(cluster: &Cluster) -> Api<Lenient<DisaggregatedSet>> {
    Api::namespaced(cluster.client.clone(), &cluster.namespace)
}

async fn write_partition(
    cluster: &Cluster,
    object: &LeaderWorkerSet,
    partition: Result<i32, String>,
    done: &str,
) -> Result<ExitCode> {
    let partition = partition.map_err(anyhow::Error::msg)?;
    let name = object.name_any();
    let spec_partition = object.spec.partition();
    let patch = Patch::Merge(partition_patch(object, partition));
    lws_api(cluster)
        .patch(&name, &patch_params(), &patch)
        .await
        .context("cannot update the partition")?;
    output::print(&format!(
        "leaderworkerset/{name} {done}: partition {spec_partition} -> {partition}\n"
    ))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the parameters for a patch by the plugin.
pub fn patch_params() -> PatchParams {
    PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    }
}

async fn restart_now(cluster: &Cluster, name: &ObjectName) -> Result<ExitCode> {
    let now = Timestamp::now();
    let failed = || format!("cannot restart {name}");
    let kind = match name.kind {
        Kind::LeaderWorkerSet => {
            let sets = lws_api(cluster);
            let object = sets.get(&name.name).await.with_context(failed)?;
            let object = objects::with_complete_spec(object)?;
            ensure_not_paused(&object).with_context(failed)?;
            let patch = Patch::Merge(restart(&object, now));
            sets.patch(&name.name, &patch_params(), &patch)
                .await
                .with_context(failed)?;
            "leaderworkerset"
        }
        Kind::DisaggregatedSet => {
            let sets = ds_api(cluster);
            let object = sets.get(&name.name).await.with_context(failed)?;
            let object = objects::with_complete_spec(object)?;
            let patch = Patch::Merge(restart_roles(serde_json::to_value(object)?, now));
            sets.patch(&name.name, &patch_params(), &patch)
                .await
                .with_context(failed)?;
            "disaggregatedset"
        }
    };
    output::print(&format!("{kind}/{} restarted\n", name.name))?;
    Ok(ExitCode::SUCCESS)
}

async fn follow(
    cluster: &Cluster,
    name: &ObjectName,
    watch: bool,
    timeout: Option<Duration>,
) -> Result<ExitCode> {
    let result = follow_and_verify(cluster, name, watch);
    match timeout {
        None => result.await,
        Some(limit) => match tokio::time::timeout(limit, result).await {
            Ok(result) => result,
            Err(_) => bail!(
                "timed out after {limit:?} waiting for the rollout of {name}; run `kubectl lws status {}` for details",
                name.to_arg()
            ),
        },
    }
}

/// Follows the status, and reports success only if the pods confirm it.
async fn follow_and_verify(cluster: &Cluster, name: &ObjectName, watch: bool) -> Result<ExitCode> {
    let mut contradicted = Duration::ZERO;
    loop {
        let done = match name.kind {
            Kind::LeaderWorkerSet => follow_in(lws_api(cluster), name, watch, progress).await?,
            Kind::DisaggregatedSet => follow_in(ds_api(cluster), name, watch, ds_progress).await?,
        };
        let Some(done) = done else {
            return Ok(ExitCode::SUCCESS);
        };
        let start = Instant::now();
        let Some(shortfall) = verify::shortfall(cluster, name).await? else {
            output::print(&format!("{done}\n"))?;
            return Ok(ExitCode::SUCCESS);
        };
        if contradicted >= STALE_AFTER {
            bail!(
                "the status of {name} is stale: {shortfall}; check the manager with `kubectl lws doctor`"
            );
        }
        if contradicted.is_zero() {
            output::print(&format!(
                "Waiting for the manager to update the status: {shortfall}\n"
            ))?;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        contradicted += start.elapsed();
    }
}

/// Prints a rollout that is in progress, fails on a stalled one, and returns the summary of a
/// complete one.
fn show(progress: &Progress) -> Result<Option<String>> {
    match progress {
        Progress::Done(summary) => return Ok(Some(summary.clone())),
        Progress::InProgress(text) => output::print(&format!("{text}\n"))?,
        Progress::Stalled(cause) => bail!("the rollout is stalled: {cause}"),
    }
    Ok(None)
}

/// Prints every change of the progress, and returns the summary if the rollout completes.
async fn follow_in<K>(
    api: Api<Lenient<K>>,
    name: &ObjectName,
    watch: bool,
    progress: fn(&K) -> Progress,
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
    let first = progress(&objects::with_complete_spec(first)?);
    let done = show(&first)?;
    if done.is_some() || !watch {
        return Ok(done);
    }
    let changes = watch_object(api, &name.name)
        .default_backoff()
        .map_ok(|found| found.map(|found| found.object));
    follow_changes(changes, name, first, progress)
        .await
        .map(Some)
}

/// Follows a watch until the rollout completes. Retries all watch errors except 401 and 403.
async fn follow_changes<K>(
    changes: impl Stream<Item = watcher::Result<Option<K>>>,
    name: &ObjectName,
    mut last: Progress,
    progress: fn(&K) -> Progress,
) -> Result<String> {
    pin_mut!(changes);
    loop {
        let object = match changes.next().await.context("the watch ended")? {
            Ok(object) => object.with_context(|| format!("{name} was deleted"))?,
            Err(error) => {
                let response = api_status(&error);
                let message =
                    response.map_or_else(|| error.to_string(), |status| status.message.clone());
                if response.is_some_and(|status| matches!(status.code, 401 | 403)) {
                    bail!("cannot watch {name}: {message}");
                }
                output::print_stderr(&format!(
                    "warning: cannot watch {name}, retrying: {message}"
                ));
                continue;
            }
        };
        let next = progress(&object);
        if next != last
            && let Some(done) = show(&next)?
        {
            return Ok(done);
        }
        last = next;
    }
}

/// Returns the API server's status, if it caused the watch error.
fn api_status(error: &watcher::Error) -> Option<&Status> {
    match error {
        watcher::Error::InitialListFailed(kube::Error::Api(status))
        | watcher::Error::WatchStartFailed(kube::Error::Api(status))
        | watcher::Error::WatchFailed(kube::Error::Api(status))
        | watcher::Error::WatchError(status) => Some(status),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
