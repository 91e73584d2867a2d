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

use crate::cluster::{Cluster, Connection, Kind, Named};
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
        name: Named,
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
        name: Named,
    },
    /// Stop updating further groups.
    #[command(
        after_help = "Sets spec.rolloutStrategy.rollingUpdateConfiguration.partition to the rollout's current position.
If no rollout is in progress, sets it to replicas, so that the next change creates only surge groups."
    )]
    Pause {
        /// NAME or lws/NAME.
        name: Named,
    },
    /// Resume a paused rollout.
    #[command(after_help = "Examples:
  kubectl lws rollout resume llm                   Update all groups
  kubectl lws rollout resume llm --partition 3     Update only groups 3 and above, as a canary")]
    Resume {
        /// NAME or lws/NAME.
        name: Named,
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
    Going(String),
    /// The rollout cannot complete without user action.
    Stalled(String),
}

/// Returns the failure that the conditions report for the current generation.
fn failure(set: &impl ResourceExt, conditions: &[Condition]) -> Option<Progress> {
    let message = |kind| {
        let condition = find_true(conditions, kind)?;
        let is_current = condition.observed_generation == set.meta().generation;
        is_current.then(|| format!("{}: {}", set.name_any(), condition.message))
    };
    let retried = message(REPLICA_FAILURE).filter(|_| !is_true(conditions, "Available"));
    message(STALLED)
        .map(Progress::Stalled)
        .or(retried.map(Progress::Going))
}

/// Derives the rollout state of a LeaderWorkerSet from its status.
pub fn progress(set: &LeaderWorkerSet) -> Progress {
    let name = set.name_any();
    let status = set.status.clone().unwrap_or_default();
    if let Some(failure) = failure(set, &status.conditions) {
        return failure;
    }
    if status.observed_generation < set.metadata.generation.unwrap_or_default() {
        return Progress::Going(format!(
            "Waiting for the controller to observe the update of {name}"
        ));
    }
    let wanted = set.spec.replicas();
    let partition = match set.spec.group_identity() {
        GroupIdentity::Ordinal => set.spec.partition(),
        GroupIdentity::Hash => 0,
    };
    let to_update = wanted.saturating_sub(partition).max(0);
    // Surge groups count as updated, but replace no old group. They remain until the partition is
    // 0.
    let surge = status.replicas.saturating_sub(wanted).max(0);
    let updated = status.updated_replicas.saturating_sub(surge).max(0);
    let ready = status.ready_replicas;
    if updated < to_update {
        let text = format!(
            "{updated} of {to_update} groups of {name} are updated, {ready} of {wanted} are ready"
        );
        return Progress::Going(text);
    }
    if surge > 0 && partition == 0 {
        return Progress::Going(format!("{surge} groups of {name} are pending removal"));
    }
    if ready < wanted || !is_true(&status.conditions, "Available") {
        return Progress::Going(format!("{ready} of {wanted} groups of {name} are ready"));
    }
    if partition > 0 && is_true(&status.conditions, "UpdateInProgress") {
        return Progress::Going(format!("{name} is waiting at partition {partition}"));
    }
    let held = match partition {
        0 => String::new(),
        held => format!(" down to partition {held}"),
    };
    Progress::Done(format!(
        "{name} is rolled out{held}: {ready} groups are ready"
    ))
}

/// Derives the rollout state of a DisaggregatedSet from its status.
pub fn progress_of_roles(set: &DisaggregatedSet) -> Progress {
    let name = set.name_any();
    let status = set.status.clone().unwrap_or_default();
    if let Some(failure) = failure(set, &status.conditions) {
        return failure;
    }
    if status.observed_generation < set.metadata.generation.unwrap_or_default() {
        return Progress::Going(format!(
            "Waiting for the controller to observe the update of {name}"
        ));
    }
    let roles: Vec<String> = status
        .entries()
        .iter()
        .map(|role| {
            let (updated, ready, wanted) = (
                role.updated_replicas,
                role.ready_replicas,
                role.desired_replicas
                    .map_or_else(|| "?".to_owned(), |count| count.to_string()),
            );
            format!(
                "{}: {updated} updated and {ready} ready of {wanted}",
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
        Progress::Going(format!("{name}: {roles}"))
    }
}

fn is_true(conditions: &[Condition], kind: &str) -> bool {
    find_true(conditions, kind).is_some()
}

/// Returns the partition that pauses the rollout, or the reason why it cannot be paused.
pub fn pause(set: &LeaderWorkerSet, leaders: Option<&StatefulSet>) -> Result<i32, String> {
    let name = set.name_any();
    if set.spec.group_identity() == GroupIdentity::Hash {
        return Err(format!(
            "{name} cannot be paused: with groupIdentity Hash there is no partition"
        ));
    }
    let status = set.status.clone().unwrap_or_default();
    let own = set.spec.partition();
    let reached = leaders
        .and_then(|set| {
            // Under `OnDelete` groups are replaced out of order, so all of them must be held.
            let rolling = set.spec.update_strategy.as_ref()?.rolling_update.as_ref();
            rolling.map_or(set.spec.replicas, |rolling| rolling.partition)
        })
        .unwrap_or_default();
    // Until the last leader is ready, a higher partition recreates leaders from the old revision.
    let revisions = leaders.and_then(|set| set.status.as_ref());
    let is_finishing = own == 0
        && revisions.is_some_and(|status| status.current_revision != status.update_revision);
    if !is_true(&status.conditions, "UpdateInProgress") && !is_finishing {
        let all = set.spec.replicas();
        // Raising the partition above updated groups would recreate them from the old revision when
        // they fail. Surge groups count as updated, so compare with all existing groups.
        let holds_back = status.updated_replicas < all.max(status.replicas);
        return if own > 0 && (own >= all || holds_back) {
            Err(format!("{name} is already paused at partition {own}"))
        } else {
            Ok(all)
        };
    }
    match reached {
        0 => Err(format!(
            "{name} can no longer be paused: its last groups are being updated"
        )),
        reached if reached <= own => Err(format!("{name} is already paused at partition {own}")),
        reached => Ok(reached),
    }
}

/// Returns `partition` if it is lower than the current one, and an error message otherwise.
pub fn resume(set: &LeaderWorkerSet, partition: i32) -> Result<i32, String> {
    let name = set.name_any();
    if set.spec.group_identity() == GroupIdentity::Hash {
        return Err(format!(
            "{name} cannot be paused: with groupIdentity Hash there is no partition"
        ));
    }
    match set.spec.partition() {
        0 => Err(format!("{name} is not paused")),
        own if partition >= own => Err(format!("the partition of {name} is already {own}")),
        _ => Ok(partition),
    }
}

fn partition_patch(set: &LeaderWorkerSet, partition: i32) -> Value {
    json!({
        "metadata": {"uid": set.metadata.uid, "resourceVersion": set.metadata.resource_version},
        "spec": {"rolloutStrategy": {"type": "RollingUpdate", "rollingUpdateConfiguration": {"partition": partition}}},
    })
}

/// Fails if a partition would keep groups from restarting.
fn ensure_not_paused(set: &LeaderWorkerSet) -> Result<()> {
    let (name, partition) = (set.name_any(), set.spec.partition());
    if partition > 0 && set.spec.group_identity() == GroupIdentity::Ordinal {
        bail!(
            "it is paused at partition {partition}; run `kubectl lws rollout resume {name}` first"
        );
    }
    Ok(())
}

/// Builds a merge patch that sets the restart annotation on the pod templates.
pub fn restart(set: &LeaderWorkerSet, now: Timestamp) -> Value {
    let template = template_patch(now);
    let group = match set.spec.leader_worker_template.leader_template {
        Some(_) => json!({"workerTemplate": template, "leaderTemplate": template}),
        None => json!({"workerTemplate": template}),
    };
    json!({"spec": {"leaderWorkerTemplate": group}})
}

fn template_patch(now: Timestamp) -> Value {
    json!({"metadata": {"annotations": {RESTARTED_AT: at(now)}}})
}

/// Builds a merge patch that sets the restart annotation on the pod templates of every role. It
/// replaces the whole list, so it includes the resourceVersion to detect concurrent changes.
pub fn restart_roles(mut set: Value, now: Timestamp) -> Value {
    let roles = set.pointer_mut("/spec/roles").and_then(Value::as_array_mut);
    for role in roles.into_iter().flatten() {
        for name in ["workerTemplate", "leaderTemplate"] {
            let path = format!("/spec/leaderWorkerTemplate/{name}");
            if let Some(template) = role.pointer_mut(&path).filter(|found| found.is_object()) {
                stamp(template, now);
            }
        }
    }
    let of = |pointer: &str| set.pointer(pointer).cloned().unwrap_or_default();
    json!({
        "metadata": {"uid": of("/metadata/uid"), "resourceVersion": of("/metadata/resourceVersion")},
        "spec": {"roles": of("/spec/roles")},
    })
}

fn stamp(template: &mut Value, now: Timestamp) {
    let mut member = template.as_object_mut();
    for name in ["metadata", "annotations"] {
        let below = member.map(|found| found.entry(name).or_insert_with(|| json!({})));
        member = below.and_then(Value::as_object_mut);
    }
    if let Some(annotations) = member {
        annotations.insert(RESTARTED_AT.to_owned(), at(now).into());
    }
}

fn at(now: Timestamp) -> String {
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
            let set = only_sets(&cluster, name).await?;
            let leaders: Api<Lenient<StatefulSet>> =
                Api::namespaced(cluster.client.clone(), &cluster.namespace);
            let leaders = leaders
                .get_opt(&name.name)
                .await?
                .map(objects::with_warning);
            write_partition(&cluster, &set, pause(&set, leaders.as_ref()), "paused").await
        }
        Command::Resume { name, partition } => {
            let set = only_sets(&cluster, name).await?;
            write_partition(&cluster, &set, resume(&set, *partition), "resumed").await
        }
    }
}

async fn only_sets(cluster: &Cluster, name: &Named) -> Result<LeaderWorkerSet> {
    if name.kind == Kind::DisaggregatedSet {
        bail!("{name} cannot be paused: a DisaggregatedSet has no partition");
    }
    sets(cluster)
        .get(&name.name)
        .await
        .with_context(|| format!("cannot read {name}"))
        .and_then(objects::with_complete_spec)
}

fn sets(cluster: &Cluster) -> Api<Lenient<LeaderWorkerSet>> {
    Api::namespaced(cluster.client.clone(), &cluster.namespace)
}

fn role_sets(cluster: &Cluster) -> Api<Lenient<DisaggregatedSet>> {
    Api::namespaced(cluster.client.clone(), &cluster.namespace)
}

async fn write_partition(
    cluster: &Cluster,
    set: &LeaderWorkerSet,
    partition: Result<i32, String>,
    done: &str,
) -> Result<ExitCode> {
    let partition = partition.map_err(anyhow::Error::msg)?;
    let name = set.name_any();
    let own = set.spec.partition();
    let patch = Patch::Merge(partition_patch(set, partition));
    sets(cluster)
        .patch(&name, &patch_params(), &patch)
        .await
        .context("cannot update the partition")?;
    output::print(&format!(
        "leaderworkerset/{name} {done}: partition {own} -> {partition}\n"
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

async fn restart_now(cluster: &Cluster, name: &Named) -> Result<ExitCode> {
    let now = Timestamp::now();
    let failed = || format!("cannot restart {name}");
    let kind = match name.kind {
        Kind::LeaderWorkerSet => {
            let sets = sets(cluster);
            let set = sets.get(&name.name).await.with_context(failed)?;
            let set = objects::with_complete_spec(set)?;
            ensure_not_paused(&set).with_context(failed)?;
            let patch = Patch::Merge(restart(&set, now));
            sets.patch(&name.name, &patch_params(), &patch)
                .await
                .with_context(failed)?;
            "leaderworkerset"
        }
        Kind::DisaggregatedSet => {
            let sets = role_sets(cluster);
            let set = sets.get(&name.name).await.with_context(failed)?;
            let set = objects::with_complete_spec(set)?;
            let patch = Patch::Merge(restart_roles(serde_json::to_value(set)?, now));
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
    name: &Named,
    watch: bool,
    timeout: Option<Duration>,
) -> Result<ExitCode> {
    let told = follow_and_verify(cluster, name, watch);
    match timeout {
        None => told.await,
        Some(limit) => match tokio::time::timeout(limit, told).await {
            Ok(told) => told,
            Err(_) => bail!(
                "timed out after {limit:?} waiting for the rollout of {name}; run `kubectl lws status {}` for details",
                name.word()
            ),
        },
    }
}

/// Follows the status, and reports success only if the pods confirm it.
async fn follow_and_verify(cluster: &Cluster, name: &Named, watch: bool) -> Result<ExitCode> {
    let mut contradicted = Duration::ZERO;
    loop {
        let done = match name.kind {
            Kind::LeaderWorkerSet => follow_in(sets(cluster), name, watch, progress).await?,
            Kind::DisaggregatedSet => {
                follow_in(role_sets(cluster), name, watch, progress_of_roles).await?
            }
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
        Progress::Going(text) => output::print(&format!("{text}\n"))?,
        Progress::Stalled(cause) => bail!("the rollout is stalled: {cause}"),
    }
    Ok(None)
}

/// Prints every change of the progress, and returns the summary if the rollout completes.
async fn follow_in<K>(
    api: Api<Lenient<K>>,
    name: &Named,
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
    name: &Named,
    mut last: Progress,
    progress: fn(&K) -> Progress,
) -> Result<String> {
    pin_mut!(changes);
    loop {
        let set = match changes.next().await.context("the watch ended")? {
            Ok(set) => set.with_context(|| format!("{name} was deleted"))?,
            Err(error) => {
                let answer = answer(&error);
                let words = answer.map_or_else(|| error.to_string(), |said| said.message.clone());
                if answer.is_some_and(|said| matches!(said.code, 401 | 403)) {
                    bail!("cannot watch {name}: {words}");
                }
                output::complain(&format!("warning: cannot watch {name}, retrying: {words}"));
                continue;
            }
        };
        let next = progress(&set);
        if next != last
            && let Some(done) = show(&next)?
        {
            return Ok(done);
        }
        last = next;
    }
}

/// Returns the API server's status, if it caused the watch error.
fn answer(error: &watcher::Error) -> Option<&Status> {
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
