//! Metrics computed from the cache and the work queues at scrape time.
//!
//! Each scrape registers them in a new registry, so deleted objects leave no series behind.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_cache::Cache;
use lws_model::{Kind, ObjectKey};
use lws_plan::Intervention;
use lws_policies::removal::counted_recreations;
use lws_runtime::Runtime;
use lws_status::progress::DEADLINE_EXCEEDED;
use lws_webhook::Registrar;
use prometheus::proto::MetricFamily;
use prometheus::{Registry, Result};

use super::progress::Progress;
use super::serving;
use crate::runtime::{SharedRuntime, Watched};

const OBJECT_LABELS: &[&str] = &["namespace", "name"];

type Keys = BTreeSet<ObjectKey>;

/// Returns the current series of all objects, queues and watched kinds.
pub(super) fn gather(shared: &SharedRuntime, progress: &Progress) -> Result<Vec<MetricFamily>> {
    let registry = Registry::new();
    let register = Registrar(&registry);
    // Read whether the cache is synced before reading the sets. Otherwise a scrape could report a
    // synced cache but omit a set, and alerts would treat that set as deleted.
    let synced = register.gauges(
        "lws_cache_synced",
        "Whether the initial LIST of a kind has completed",
        &["kind"],
    )?;
    for kind in Watched::REQUIRED {
        let value = i64::from(shared.is_synced(kind));
        synced.with_label_values(&[kind.name()]).set(value);
    }
    let keys = shared.read_cache(Cache::all_keys);
    export_replicas(register, shared, &keys.lws)?;
    export_restarts(register, progress, &keys.lws)?;
    let roles = serving::export(register, shared, &keys)?;
    shared.read_cache(|cache| {
        export_roles(register, cache, &keys.ds)?;
        export_set_status(register, cache, &keys.lws, &keys.ds)?;
        progress.groups.export(register, cache, roles)
    })?;
    shared.read(|runtime| export_queues(register, runtime, shared.now()))?;
    let blocked = register.gauges(
        "disaggregatedset_rollout_blocked",
        "Whether the rollout of a slice is blocked",
        &["namespace", "name", "slice"],
    )?;
    for (ds, slices) in progress.blocked() {
        for (slice, is_blocked) in slices {
            let slice = slice.to_string();
            let labels = [&*ds.namespace, &*ds.name, slice.as_str()];
            blocked.with_label_values(&labels).set(is_blocked.into());
        }
    }
    Ok(registry.gather())
}

fn export_replicas(register: Registrar<'_>, shared: &SharedRuntime, keys: &Keys) -> Result<()> {
    let gauges = |name: &str, help: &str| {
        register.gauges(&format!("lws_leaderworkerset_{name}"), help, OBJECT_LABELS)
    };
    let desired = gauges("desired_replicas", "Desired groups of a LeaderWorkerSet")?;
    let current = gauges("replicas", "Current groups of a LeaderWorkerSet")?;
    let ready = gauges("ready_replicas", "Ready groups of a LeaderWorkerSet")?;
    let available = gauges(
        "available_replicas",
        "Groups of a LeaderWorkerSet that have been ready for minReadySeconds",
    )?;
    let updated = gauges(
        "updated_replicas",
        "Groups of a LeaderWorkerSet at the desired revision",
    )?;
    let exhausted = register.gauges(
        "lws_group_restart_budget_exhausted",
        "Groups currently exhausted by maxGroupRestarts or a FailGroup rule",
        OBJECT_LABELS,
    )?;
    let export = |key: &ObjectKey, cache: &Cache| {
        let Some(lws) = cache.lws(key) else { return };
        let labels = [&*key.namespace, &*key.name];
        let retained = cache.leaders_of(key).filter(|leader| leader.is_exhausted());
        for (family, value) in [
            (&desired, i64::from(lws.spec.replicas())),
            (&current, i64::from(lws.status.replicas)),
            (&ready, i64::from(lws.status.ready_replicas)),
            (&available, i64::from(lws.status.available_replicas)),
            (&updated, i64::from(lws.status.updated_replicas)),
            (&exhausted, to_i64(retained.count())),
        ] {
            family.with_label_values(&labels).set(value);
        }
    };
    for key in keys {
        shared.read_cache(|cache| export(key, cache));
    }
    Ok(())
}

/// Exports how often lws recreated a failed group, delayed its recreation, or gave up on recreating
/// it.
fn export_restarts(register: Registrar<'_>, progress: &Progress, keys: &Keys) -> Result<()> {
    let recreations = register.counters(
        "lws_group_recreations_total",
        "Group recreations",
        &["namespace", "name", "reason", "cause"],
    )?;
    let backoffs = register.counters(
        "lws_group_restart_backoffs_total",
        "Group recreations delayed by the restart backoff",
        OBJECT_LABELS,
    )?;
    let exhaustions = register.counters(
        "lws_group_restart_budget_exhausted_total",
        "Groups exhausted by maxGroupRestarts or a FailGroup rule",
        OBJECT_LABELS,
    )?;
    let all_recreations = counted_recreations();
    for key in keys {
        let (namespace, name) = (&*key.namespace, &*key.name);
        // Exported at zero, so that `increase()` sees the first event.
        let backoffs = backoffs.with_label_values(&[namespace, name]);
        let exhaustions = exhaustions.with_label_values(&[namespace, name]);
        let zeros = all_recreations.iter().map(|it| (*it, 0));
        for (counter, count) in zeros.chain(progress.counters(key)) {
            match counter {
                Intervention::Backoff => backoffs.inc_by(count),
                Intervention::Exhaustion => exhaustions.inc_by(count),
                Intervention::Recreation { reason, cause } => {
                    let labels = [namespace, name, reason, cause];
                    recreations.with_label_values(&labels).inc_by(count);
                }
            }
        }
    }
    Ok(())
}

fn export_roles(register: Registrar<'_>, cache: &Cache, keys: &Keys) -> Result<()> {
    let replicas = register.gauges(
        "disaggregatedset_role_replicas",
        "Groups of the roles of a DisaggregatedSet",
        &["namespace", "name", "role", "state"],
    )?;
    for ds in keys.iter().filter_map(|key| cache.disaggregated_set(key)) {
        let key = ds.key();
        for role in ds.status.entries() {
            for (state, value) in [
                ("desired", role.desired_replicas),
                ("current", Some(role.replicas)),
                ("ready", Some(role.ready_replicas)),
                ("updated", Some(role.updated_replicas)),
                ("available", Some(role.available_replicas)),
                ("min_available", role.min_available_replicas),
            ] {
                let Some(value) = value else { continue };
                let labels = [&*key.namespace, &*key.name, role.name.as_str(), state];
                replicas.with_label_values(&labels).set(i64::from(value));
            }
        }
    }
    Ok(())
}

fn export_set_status(register: Registrar<'_>, cache: &Cache, lws: &Keys, ds: &Keys) -> Result<()> {
    let exceeded = register.gauges(
        "lws_progress_deadline_exceeded",
        "Whether a rollout has exceeded progressDeadlineSeconds",
        &["kind", "namespace", "name"],
    )?;
    // One series for each node, so that a query can find the nodes that several sets avoid.
    let avoided = register.gauges(
        "lws_node_avoided",
        "A node that the new pods of a set avoid",
        &["kind", "namespace", "name", "node"],
    )?;
    let export = |kind: Kind, key: &ObjectKey, conditions: &[Condition], nodes: &[String]| {
        let is_exceeded = conditions.iter().any(|it| it.reason == DEADLINE_EXCEEDED);
        let labels = [kind.name(), &*key.namespace, &*key.name];
        exceeded.with_label_values(&labels).set(is_exceeded.into());
        for node in nodes {
            let labels = [kind.name(), &*key.namespace, &*key.name, node.as_str()];
            avoided.with_label_values(&labels).set(1);
        }
    };
    for lws in lws.iter().filter_map(|key| cache.lws(key)) {
        let (conditions, nodes) = (&lws.status.conditions, &lws.status.avoided_nodes);
        export(Kind::LeaderWorkerSet, lws.key(), conditions, nodes);
    }
    for ds in ds.iter().filter_map(|key| cache.disaggregated_set(key)) {
        let (conditions, nodes) = (&ds.status.conditions, &ds.status.avoided_nodes);
        export(Kind::DisaggregatedSet, ds.key(), conditions, nodes);
    }
    Ok(())
}

fn export_queues(register: Registrar<'_>, runtime: &Runtime, now: Duration) -> Result<()> {
    let counters = |name, help| register.counters(name, help, &["name", "controller"]);
    let seconds = |name, help| register.float_gauges(name, help, &["name", "controller"]);
    let depth = register.gauges(
        "workqueue_depth",
        "Items waiting for a worker",
        &["name", "controller", "priority"],
    )?;
    let concurrency = register.gauges(
        "controller_runtime_max_concurrent_reconciles",
        "Maximum concurrent reconciles",
        &["controller"],
    )?;
    let adds = counters("workqueue_adds_total", "Items added to the queue")?;
    let retries = counters("workqueue_retries_total", "Items requeued for a retry")?;
    let unfinished = seconds(
        "workqueue_unfinished_work_seconds",
        "Total running time of the items in progress",
    )?;
    let longest = seconds(
        "workqueue_longest_running_processor_seconds",
        "Running time of the oldest item in progress",
    )?;
    for (controller, queue) in runtime.queues() {
        let (name, counts) = (controller.name(), queue.counts());
        let labels = [name, name];
        depth
            .with_label_values(&[name, name, "0"])
            .set(to_i64(queue.depth()));
        concurrency
            .with_label_values(&[name])
            .set(to_i64(queue.concurrency()));
        adds.with_label_values(&labels).inc_by(counts.adds);
        retries.with_label_values(&labels).inc_by(counts.retries);
        let ages = || queue.running().map(|(_, since)| now.saturating_sub(since));
        let total = ages().sum::<Duration>().as_secs_f64();
        unfinished.with_label_values(&labels).set(total);
        let oldest = ages().max().unwrap_or_default().as_secs_f64();
        longest.with_label_values(&labels).set(oldest);
    }
    Ok(())
}

fn to_i64(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
