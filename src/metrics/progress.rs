//! Derives rollout and recreation metrics from finished reconciles.

use std::collections::BTreeMap;
use std::mem::{Discriminant, discriminant};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_model::{Kind, ObjectKey, Uid};
use lws_plan::outcome::Outcome;
use lws_plan::{Intervention, Plan};
use lws_runtime::{Controller, Planned, Reconcile};
use lws_status::conditions::find_true;
use lws_webhook::Registrar;
use parking_lot::Mutex;
use prometheus::{HistogramVec, Registry};

use super::buckets;
use super::groups::{GroupMetrics, SetView};

/// Maximum number of slices per DisaggregatedSet that get a series.
const MAX_SLICES: u32 = 256;

/// Lifecycle metrics, and the state needed to detect transitions between reconciles.
pub struct Progress {
    rollouts: HistogramVec,
    /// Startup, recovery and node failure metrics.
    pub groups: GroupMetrics,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Start times of rollouts in progress, by kind and object.
    rolling: BTreeMap<(&'static str, ObjectKey), Timestamp>,
    /// Counter values by LeaderWorkerSet.
    counters: BTreeMap<ObjectKey, BTreeMap<Intervention, u64>>,
    /// The leader UID and action that were last counted for each group, so that a repeated write
    /// counts once.
    counted: BTreeMap<ObjectKey, (Uid, Discriminant<Intervention>)>,
    /// Whether the rollout of each slice is blocked, as of the last reconcile of its
    /// DisaggregatedSet.
    blocked: BTreeMap<ObjectKey, BTreeMap<u32, bool>>,
}

impl Progress {
    pub(super) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let rollouts = Registrar(registry).histograms(
            "lws_rollout_duration_seconds",
            "Duration of rollouts",
            &["kind", "outcome"],
            buckets::minutes(),
        )?;
        for kind in ["lws", "ds"] {
            for outcome in ["completed", "deleted"] {
                rollouts.with_label_values(&[kind, outcome]);
            }
        }
        Ok(Self {
            rollouts,
            groups: GroupMetrics::register(registry)?,
            state: Mutex::default(),
        })
    }

    /// Updates the metrics of an object from its finished reconcile.
    pub fn record_reconcile(&self, key: &ObjectKey, reconcile: &Reconcile, now: Timestamp) {
        match reconcile.planned() {
            Planned::LeaderWorkerSet(snapshot, _) => {
                self.groups.observe_set(&SetView {
                    lws: &snapshot.lws,
                    leaders: &snapshot.leaders,
                    leader_sts: snapshot.leader_sts.as_deref(),
                    replica_sets: &snapshot.replica_sets,
                });
                let conditions = &snapshot.lws.status.conditions;
                let rolling = find_true(conditions, "UpdateInProgress");
                // After `UpdateInProgress` ends, keep timing the rollout until its groups are
                // ready.
                if rolling.is_some() || find_true(conditions, "Progressing").is_none() {
                    self.observe_rollout("lws", key, rolling, now);
                }
            }
            Planned::Group(snapshot, planned) => {
                // Count the group's failure only if all writes of the reconcile succeeded. If one
                // failed, the reconcile may have read the failure from a stale cache.
                let failure = if reconcile.executor.outcome().is_complete() {
                    planned.failure.as_ref()
                } else {
                    None
                };
                let mut steps = planned.plan.steps.iter();
                let has_intervened = steps.any(|step| step.intervention.is_some());
                self.groups.observe(snapshot, failure, has_intervened, now);
                if snapshot.leader.is_none() {
                    self.groups.forget_group(key, now);
                }
                if let (Some(lws), Some(leader)) = (&snapshot.lws, &snapshot.leader) {
                    self.record_group_writes(
                        lws.key(),
                        leader.key(),
                        &leader.meta.uid,
                        &planned.plan,
                        reconcile.executor.outcome(),
                    );
                }
            }
            Planned::DisaggregatedSet(snapshot, planned) => {
                let conditions = &snapshot.ds.status.conditions;
                match find_true(conditions, "Progressing") {
                    // `Progressing` means a rollout only if LeaderWorkerSets of an old revision
                    // exist. Otherwise the set is being created, scaled or recovered, so time
                    // nothing.
                    Some(_) if !snapshot.ds.status.record.rollout().has_begun() => {}
                    // A rollout that exceeded `progressDeadlineSeconds` is not complete, so keep
                    // timing it.
                    None if find_true(conditions, "Stalled").is_some() => {}
                    rolling => self.observe_rollout("ds", key, rolling, now),
                }
                let slices = u32::try_from(snapshot.ds.spec.slices()).unwrap_or_default();
                let blocked = (0..slices.min(MAX_SLICES))
                    .map(|slice| (slice, planned.blocked.contains(&slice)))
                    .collect();
                self.state.lock().blocked.insert(key.clone(), blocked);
            }
            Planned::Stateless(_) => {}
        }
    }

    /// Discards the state of a deleted object.
    pub fn record_deletion(&self, controller: Controller, key: &ObjectKey, now: Timestamp) {
        match controller {
            Controller::LeaderWorkerSet => {
                self.forget_object("lws", key, now);
                self.groups.forget_set(Kind::LeaderWorkerSet, key);
            }
            Controller::Group => {
                self.state.lock().counted.remove(key);
                self.groups.forget_group(key, now);
            }
            Controller::DisaggregatedSet => {
                self.forget_object("ds", key, now);
                self.groups.forget_set(Kind::DisaggregatedSet, key);
            }
            Controller::Capacity | Controller::ComputeDomain => {}
        }
    }

    /// Starts or stops timing a rollout. `kind` is `lws` or `ds`, and `rolling` is the condition
    /// that is true during a rollout.
    pub fn observe_rollout(
        &self,
        kind: &'static str,
        key: &ObjectKey,
        rolling: Option<&Condition>,
        now: Timestamp,
    ) {
        let mut state = self.state.lock();
        let rollout_key = (kind, key.clone());
        if let Some(condition) = rolling
            && condition.status == "True"
        {
            let since = condition.last_transition_time.0;
            state.rolling.entry(rollout_key).or_insert(since);
        } else if let Some(since) = state.rolling.remove(&rollout_key) {
            self.record_rollout(kind, "completed", since, now);
        }
    }

    /// Discards the state of a deleted LeaderWorkerSet or DisaggregatedSet.
    pub fn forget_object(&self, kind: &'static str, key: &ObjectKey, now: Timestamp) {
        let mut state = self.state.lock();
        if kind == "lws" {
            state.counters.remove(key);
        } else {
            state.blocked.remove(key);
        }
        if let Some(since) = state.rolling.remove(&(kind, key.clone())) {
            self.record_rollout(kind, "deleted", since, now);
        }
    }

    fn record_rollout(&self, kind: &str, outcome: &str, since: Timestamp, now: Timestamp) {
        self.rollouts
            .with_label_values(&[kind, outcome])
            .observe(now.duration_since(since).as_secs_f64().max(0.0));
    }

    /// Increments the counter of each successful write in the reconcile of a group of `lws`.
    fn record_group_writes(
        &self,
        lws: &ObjectKey,
        leader: &ObjectKey,
        leader_uid: &Uid,
        plan: &Plan,
        outcome: &Outcome,
    ) {
        for (step, result) in outcome.results_of(&plan.steps) {
            if result.response().is_none() {
                continue;
            }
            let Some(intervention) = &step.intervention else {
                continue;
            };
            let mut state = self.state.lock();
            let action = (leader_uid.clone(), discriminant(intervention));
            let last_counted = state.counted.insert(leader.clone(), action.clone());
            if last_counted != Some(action) {
                let counters = state.counters.entry(lws.clone()).or_default();
                *counters.entry(*intervention).or_default() += 1;
            }
        }
    }

    /// Returns the counters of a LeaderWorkerSet.
    pub(super) fn counters(&self, lws: &ObjectKey) -> BTreeMap<Intervention, u64> {
        self.state
            .lock()
            .counters
            .get(lws)
            .cloned()
            .unwrap_or_default()
    }

    /// Returns, for each slice of each DisaggregatedSet, whether its rollout is blocked because no
    /// role can be scaled within `maxSurge` and `maxUnavailable`.
    pub(super) fn blocked(&self) -> BTreeMap<ObjectKey, BTreeMap<u32, bool>> {
        self.state.lock().blocked.clone()
    }
}

#[cfg(test)]
mod tests {
    use lws_model::Target;
    use lws_plan::outcome::StepResult;
    use lws_plan::{Intent, Precondition, Propagation, Reason, Step};

    use super::*;

    #[test]
    fn slice_series_survive_the_deletion_of_a_leader_worker_set_with_the_same_name() {
        let progress = Progress::register(&Registry::new()).unwrap();
        let key = ObjectKey::new("ns", "demo");
        progress.state.lock().blocked = [(key.clone(), BTreeMap::new())].into();
        progress.record_deletion(Controller::LeaderWorkerSet, &key, Timestamp::UNIX_EPOCH);
        assert!(progress.blocked().contains_key(&key));
        progress.record_deletion(Controller::DisaggregatedSet, &key, Timestamp::UNIX_EPOCH);
        assert!(progress.blocked().is_empty());
    }

    #[test]
    fn every_recreation_has_a_zero_sample() {
        let labels = lws_policies::removal::counted_recreations()
            .into_iter()
            .map(|it| match it {
                Intervention::Recreation { reason, cause } => format!("{reason}/{cause}"),
                other => panic!("{other:?}"),
            });
        assert_eq!(
            Vec::from_iter(labels).join(" "),
            "NodeLost/node_lost PodRestart/backoff_ended PodRestart/container_restarted \
             PodRestart/pod_deleted PodRestart/pod_disrupted PodRestart/pod_over \
             PodRestart/startup_deadline PodRestart/unready_deadline Reclaim/competitor \
             Reclaim/domain_too_small UpgradeSplit/gang_split"
        );
    }

    #[test]
    fn counts_successful_writes_once_per_leader() {
        let progress = Progress::register(&Registry::new()).unwrap();
        let lws = ObjectKey::new("ns", "x");
        let split = Intervention::Recreation {
            reason: "UpgradeSplit",
            cause: "gang_split",
        };
        for (leader_uid, intervention, succeeded) in [
            ("a", Intervention::Backoff, true),
            ("a", Intervention::Exhaustion, true),
            ("a", Intervention::Exhaustion, true),
            ("b", Intervention::Exhaustion, true),
            ("c", Intervention::Exhaustion, false),
            ("d", split, true),
        ] {
            let (leader, leader_uid) = (lws.sibling("x-0"), Uid::from(leader_uid));
            let intent = Intent::Delete {
                target: Target::new(Kind::Pod, leader.clone()),
                precondition: Precondition {
                    uid: leader_uid.clone(),
                    resource_version: None,
                },
                propagation: Propagation::Foreground,
                grace_period_seconds: None,
            };
            let plan = Plan {
                steps: vec![Step::new(Reason::GroupFailed, intent).counted_as(intervention)],
                ..Plan::default()
            };
            let result = if succeeded {
                StepResult::Performed(Default::default())
            } else {
                StepResult::Skipped
            };
            let outcome = Outcome {
                results: vec![result],
                ..Outcome::default()
            };
            progress.record_group_writes(&lws, &leader, &leader_uid, &plan, &outcome);
        }
        let expected = [
            (Intervention::Backoff, 1),
            (Intervention::Exhaustion, 2),
            (split, 1),
        ];
        assert_eq!(progress.counters(&lws), expected.into());
        progress.forget_object("lws", &lws, Timestamp::UNIX_EPOCH);
        assert!(progress.counters(&lws).is_empty());
    }
}
