//! Metrics computed from the cache and the work queues at scrape time.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_core::cache::Cache;
use lws_core::model::{Ds, Kind, Lws, ObjectKey};
use lws_core::plan::progress::DEADLINE_EXCEEDED;
use lws_core::runtime::Controller;
use lws_core::runtime::workqueue::WorkQueue;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{GaugeVec, IntCounterVec, IntGaugeVec, Opts};

use super::Metrics;
use super::progress::Counter;
use crate::runtime::{SharedRuntime, Watched};

const SET: &[&str] = &["namespace", "name"];
const QUEUE: &[&str] = &["name", "controller"];

/// A collector that rebuilds its series on every scrape, so deleted objects leave none behind.
pub(super) struct Objects {
    runtime: Arc<SharedRuntime>,
    metrics: Arc<Metrics>,
    descriptions: Vec<Desc>,
}

impl Objects {
    pub(super) fn new(
        runtime: Arc<SharedRuntime>,
        metrics: Arc<Metrics>,
    ) -> prometheus::Result<Self> {
        let descriptions = Families::new()?.descriptions();
        Ok(Self {
            runtime,
            metrics,
            descriptions,
        })
    }
}

impl Collector for Objects {
    fn desc(&self) -> Vec<&Desc> {
        self.descriptions.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        // The same call succeeded in `new`, so this cannot fail.
        let Ok(families) = Families::new() else {
            return Vec::new();
        };
        self.runtime.read(|runtime| {
            families.fill(runtime.cache(), &self.metrics);
            for (controller, queue) in runtime.queues() {
                families.fill_queue(controller, queue, self.runtime.now());
            }
        });
        for kind in Watched::ALL {
            families.fill_kind(kind, self.runtime.is_synced(kind));
        }
        families.collect()
    }
}

struct Families {
    desired: IntGaugeVec,
    replicas: IntGaugeVec,
    ready: IntGaugeVec,
    available: IntGaugeVec,
    deadline_exceeded: IntGaugeVec,
    updated: IntGaugeVec,
    exhausted: IntGaugeVec,
    recreations: IntCounterVec,
    backoffs: IntCounterVec,
    exhaustions: IntCounterVec,
    roles: IntGaugeVec,
    blocked: IntGaugeVec,
    synced: IntGaugeVec,
    depth: IntGaugeVec,
    workers: IntGaugeVec,
    adds: IntCounterVec,
    retries: IntCounterVec,
    unfinished: GaugeVec,
    longest: GaugeVec,
}

impl Families {
    fn new() -> prometheus::Result<Self> {
        let gauges = |name: &str, help: &str, labels: &[&str]| {
            IntGaugeVec::new(Opts::new(name, help), labels)
        };
        let counters = |name: &str, help: &str, labels: &[&str]| {
            IntCounterVec::new(Opts::new(name, help), labels)
        };
        let seconds = |name: &str, help: &str| GaugeVec::new(Opts::new(name, help), QUEUE);
        let lws = |name: &str| format!("lws_leaderworkerset_{name}");
        Ok(Self {
            desired: gauges(
                &lws("desired_replicas"),
                "Desired groups of a LeaderWorkerSet",
                SET,
            )?,
            replicas: gauges(&lws("replicas"), "Current groups of a LeaderWorkerSet", SET)?,
            ready: gauges(
                &lws("ready_replicas"),
                "Ready groups of a LeaderWorkerSet",
                SET,
            )?,
            available: gauges(
                &lws("available_replicas"),
                "Groups of a LeaderWorkerSet that have been ready for minReadySeconds",
                SET,
            )?,
            deadline_exceeded: gauges(
                "lws_progress_deadline_exceeded",
                "Whether the rollout of a set has exceeded progressDeadlineSeconds",
                &["kind", "namespace", "name"],
            )?,
            updated: gauges(
                &lws("updated_replicas"),
                "Groups of a LeaderWorkerSet at the desired revision",
                SET,
            )?,
            exhausted: gauges(
                "lws_group_restart_budget_exhausted",
                "Groups currently stopped by an exhausted restart budget",
                SET,
            )?,
            recreations: counters(
                "lws_group_recreations_total",
                "Group recreations",
                &["namespace", "name", "reason", "cause"],
            )?,
            backoffs: counters(
                "lws_group_restart_backoffs_total",
                "Group recreations delayed by the restart backoff",
                SET,
            )?,
            exhaustions: counters(
                "lws_group_restart_budget_exhausted_total",
                "Groups stopped after exhausting their restart budget",
                SET,
            )?,
            roles: gauges(
                "disaggregatedset_role_replicas",
                "Groups of the roles of a DisaggregatedSet",
                &["namespace", "name", "role", "state"],
            )?,
            blocked: gauges(
                "disaggregatedset_rollout_blocked",
                "Whether the rollout of a slice is blocked",
                &["namespace", "name", "slice"],
            )?,
            synced: gauges(
                "lws_cache_synced",
                "Whether the initial LIST of a kind has completed",
                &["kind"],
            )?,
            depth: gauges(
                "workqueue_depth",
                "Items waiting for a worker",
                &["name", "controller", "priority"],
            )?,
            workers: gauges(
                "controller_runtime_max_concurrent_reconciles",
                "Maximum concurrent reconciles",
                &["controller"],
            )?,
            adds: counters("workqueue_adds_total", "Items added to the queue", QUEUE)?,
            retries: counters(
                "workqueue_retries_total",
                "Items requeued for a retry",
                QUEUE,
            )?,
            unfinished: seconds(
                "workqueue_unfinished_work_seconds",
                "Total running time of the items in progress",
            )?,
            longest: seconds(
                "workqueue_longest_running_processor_seconds",
                "Running time of the oldest item in progress",
            )?,
        })
    }

    fn all(&self) -> [&dyn Collector; 19] {
        [
            &self.desired,
            &self.replicas,
            &self.ready,
            &self.available,
            &self.deadline_exceeded,
            &self.updated,
            &self.exhausted,
            &self.recreations,
            &self.backoffs,
            &self.exhaustions,
            &self.roles,
            &self.blocked,
            &self.synced,
            &self.depth,
            &self.workers,
            &self.adds,
            &self.retries,
            &self.unfinished,
            &self.longest,
        ]
    }

    fn descriptions(&self) -> Vec<Desc> {
        let all = self.all();
        all.iter()
            .flat_map(|family| family.desc())
            .cloned()
            .collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let families = self.all().into_iter().flat_map(|family| family.collect());
        families
            .filter(|family| !family.get_metric().is_empty())
            .collect()
    }

    fn fill(&self, cache: &Cache, metrics: &Metrics) {
        let all = cache.all_keys();
        for set in all.lws.iter().filter_map(|key| cache.lws(key)) {
            self.fill_lws(set, cache);
            self.fill_deadline(Kind::LeaderWorkerSet, set.key(), &set.status.conditions);
            self.fill_counters(set.key(), metrics);
        }
        for set in all.ds.iter().filter_map(|key| cache.disaggregated_set(key)) {
            self.fill_roles(set);
            self.fill_deadline(Kind::DisaggregatedSet, set.key(), &set.status.conditions);
        }
        for (set, slices) in metrics.progress.blocked() {
            for (slice, is_blocked) in slices {
                let slice = slice.to_string();
                let labels = [&*set.namespace, &*set.name, slice.as_str()];
                self.blocked
                    .with_label_values(&labels)
                    .set(i64::from(is_blocked));
            }
        }
    }

    fn fill_counters(&self, set: &ObjectKey, metrics: &Metrics) {
        let (namespace, name) = (&*set.namespace, &*set.name);
        // Exported at zero, so that `increase()` sees the first event.
        let backoffs = self.backoffs.with_label_values(&[namespace, name]);
        let exhaustions = self.exhaustions.with_label_values(&[namespace, name]);
        for (counter, count) in metrics.progress.counters(set) {
            match counter {
                Counter::Backoffs => backoffs.inc_by(count),
                Counter::Exhaustions => exhaustions.inc_by(count),
                Counter::Recreations { reason, cause } => {
                    let labels = [namespace, name, reason, cause];
                    self.recreations.with_label_values(&labels).inc_by(count);
                }
            }
        }
    }

    fn fill_lws(&self, set: &Lws, cache: &Cache) {
        let key = set.key();
        let labels = [&*key.namespace, &*key.name];
        let exhausted = cache.leaders_of(key).filter(|leader| leader.is_exhausted());
        let exhausted = i64::try_from(exhausted.count()).unwrap_or(i64::MAX);
        for (gauges, value) in [
            (&self.desired, i64::from(set.spec.replicas())),
            (&self.replicas, i64::from(set.status.replicas)),
            (&self.ready, i64::from(set.status.ready_replicas)),
            (&self.available, i64::from(set.status.available_replicas)),
            (&self.updated, i64::from(set.status.updated_replicas)),
            (&self.exhausted, exhausted),
        ] {
            gauges.with_label_values(&labels).set(value);
        }
    }

    fn fill_deadline(&self, kind: Kind, set: &ObjectKey, conditions: &[Condition]) {
        let is_exceeded = conditions
            .iter()
            .any(|condition| condition.reason == DEADLINE_EXCEEDED);
        self.deadline_exceeded
            .with_label_values(&[kind.name(), &*set.namespace, &*set.name])
            .set(i64::from(is_exceeded));
    }

    fn fill_roles(&self, set: &Ds) {
        let key = set.key();
        for role in set.status.entries() {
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
                self.roles.with_label_values(&labels).set(i64::from(value));
            }
        }
    }

    fn fill_queue(&self, controller: Controller, queue: &WorkQueue<ObjectKey>, now: Duration) {
        let name = controller.name();
        let number = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        self.depth
            .with_label_values(&[name, name, "0"])
            .set(number(queue.depth()));
        self.workers
            .with_label_values(&[name])
            .set(number(queue.workers()));
        let labels = [name, name];
        self.adds
            .with_label_values(&labels)
            .inc_by(queue.counts().adds);
        self.retries
            .with_label_values(&labels)
            .inc_by(queue.counts().retries);
        let times = || {
            queue
                .running()
                .map(|(_, since)| now.saturating_sub(since).as_secs_f64())
        };
        self.unfinished
            .with_label_values(&labels)
            .set(times().sum());
        self.longest
            .with_label_values(&labels)
            .set(times().fold(0.0, f64::max));
    }

    fn fill_kind(&self, kind: Watched, is_synced: bool) {
        self.synced
            .with_label_values(&[kind.name()])
            .set(i64::from(is_synced));
    }
}
