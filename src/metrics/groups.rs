//! Tracks each group across reconciles, to time its startup and recovery and to count failures by
//! node.
//!
//! Only the manager that holds the Lease reconciles. It records what began after it acquired the
//! Lease, plus older failures that no manager has acted on. A sum over all managers therefore
//! counts nothing twice.

mod removal;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_api::failure::RecentFailure;
use lws_cache::Cache;
use lws_group::GroupSnapshot;
use lws_model::{FailureClass, Group, GroupView, Kind, Lws, ObjectKey, Pod, Uid};
use lws_webhook::Registrar;
use parking_lot::Mutex;
use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounterVec, Registry, Result};

pub(super) use self::removal::SetView;
use super::buckets;
use super::role::Role;

/// The maximum number of nodes in `node_failures`. Deleted nodes are removed only during a scrape,
/// so without a scraper the map would grow forever.
const MAX_FAILED_NODES: usize = 20_000;
/// A replacement leader may appear to be created up to this long before the failure that it
/// follows. The two timestamps come from different clocks and are rounded to seconds.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_secs(5);

/// The metrics of groups, and the state needed to detect transitions between reconciles.
pub struct GroupMetrics {
    startups: Histogram,
    scheduling: HistogramVec,
    loading: HistogramVec,
    recoveries: HistogramVec,
    refused_evictions: IntCounterVec,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// When this manager began to reconcile, in Unix seconds. It is truncated like API timestamps,
    /// so that a group created in the same second does not appear older.
    elected: Option<i64>,
    /// The tracked groups, by leader pod.
    groups: BTreeMap<ObjectKey, TrackedGroup>,
    /// The tracked LeaderWorkerSets.
    sets: BTreeMap<ObjectKey, TrackedSet>,
    /// The ongoing outages of each LeaderWorkerSet, oldest first.
    outages: BTreeMap<ObjectKey, Vec<Outage>>,
    /// The roles for which Prometheus series exist.
    roles: BTreeSet<Role>,
    node_failures: BTreeMap<String, u64>,
}

/// The state of a LeaderWorkerSet at its last reconcile.
struct TrackedSet {
    uid: Uid,
    replicas: i32,
    /// The leaders that a rollout or a scale-down may delete. Deleting them starts no outage.
    removable: BTreeMap<Uid, ObjectKey>,
}

/// The observed state of the group of one leader pod.
struct TrackedGroup {
    lws: Uid,
    leader: Arc<Pod>,
    placed_at: Option<Timestamp>,
    has_served: bool,
    /// When the group stopped being ready, if it served before and is not ready now.
    unready_since: Option<Timestamp>,
    has_failed: bool,
    /// The nodes against which this group's failure was already counted. Several reconciles can
    /// report the same failure.
    blamed_nodes: BTreeSet<String>,
}

impl TrackedGroup {
    fn new(lws: &Lws, leader: &Arc<Pod>) -> Self {
        Self {
            lws: lws.meta.uid.clone(),
            leader: leader.clone(),
            placed_at: None,
            has_served: false,
            unready_since: None,
            has_failed: false,
            blamed_nodes: BTreeSet::new(),
        }
    }
}

/// The period after a serving group failed or lost its leader. It lasts until a replacement is
/// ready, even if the group is recreated several times.
struct Outage {
    lws: Uid,
    /// The highest `spec.replicas` since the failure.
    replicas: i32,
    leader: ObjectKey,
    since: Timestamp,
    failed_at: Timestamp,
    /// The leader pod, if this outage began with its deletion and not with a reported failure. It
    /// is kept so that the outage can be discarded if a rollout turns out to have deleted the pod.
    deleted: Option<Arc<Pod>>,
}

impl Outage {
    /// Returns whether `leader` can be the replacement that ends this outage. With Ordinal
    /// identity, it must have the failed leader's name. With Hash identity, any leader created
    /// after the failure counts.
    fn is_ended_by(&self, leader: &Pod) -> bool {
        if !leader.is_hash() {
            return self.leader == *leader.key();
        }
        let created = leader.meta.creation_timestamp;
        created.is_some_and(|created| self.failed_at.duration_since(created) <= CLOCK_SKEW)
    }
}

impl GroupMetrics {
    pub(super) fn register(registry: &Registry) -> Result<Self> {
        let by_role = |name: &str, help: &str| {
            Registrar(registry).histograms(name, help, &Role::LABELS, buckets::minutes())
        };
        let startups = Histogram::with_opts(
            HistogramOpts::new(
                "lws_group_ready_duration_seconds",
                "Time from the creation of a leader until its group was ready",
            )
            .buckets(buckets::minutes()),
        )?;
        registry.register(Box::new(startups.clone()))?;
        Ok(Self {
            startups,
            scheduling: by_role(
                "lws_group_schedule_duration_seconds",
                "Time from the creation of a leader until all pods of its group had a node",
            )?,
            loading: by_role(
                "lws_group_load_duration_seconds",
                "Time from the scheduling of the last pod of a group until the group was ready",
            )?,
            recoveries: by_role(
                "lws_group_recovery_duration_seconds",
                "Time from the failure of a group until its replacement was ready",
            )?,
            refused_evictions: Registrar(registry).counters(
                "lws_evictions_refused_total",
                "Evictions under a disruptionPolicy that a PodDisruptionBudget refused",
                &Role::LABELS,
            )?,
            state: Mutex::default(),
        })
    }

    /// Starts recording. Call this when the manager begins to reconcile.
    pub fn start(&self, now: Timestamp) {
        self.state.lock().elected = Some(now.as_second());
    }

    /// Updates the metrics after a reconcile of a group. `failure` is the failure that the
    /// reconcile reported. `has_intervened` is true if the reconcile recreated the group, started a
    /// restart backoff, or gave up on recreating the group.
    pub(super) fn observe(
        &self,
        snapshot: &GroupSnapshot,
        failure: Option<&RecentFailure>,
        has_intervened: bool,
        now: Timestamp,
    ) {
        let (Some(lws), Some(leader)) = (&snapshot.lws, &snapshot.leader) else {
            return;
        };
        let view = GroupView::new(leader, snapshot.worker_sts.as_deref());
        let mut state = self.state.lock();
        let mut group = match state.groups.remove(leader.key()) {
            Some(group) if group.leader.meta.uid == leader.meta.uid => group,
            Some(mut previous) => {
                state.lose_leader(&mut previous, now);
                TrackedGroup::new(lws, leader)
            }
            None => TrackedGroup::new(lws, leader),
        };
        // Keep the latest version of the pod, so that the old version's memory can be freed.
        group.leader = leader.clone();
        // Measure startup only for groups created since this manager won the leader election. The
        // previous manager may already have measured older groups.
        let created = leader
            .meta
            .creation_timestamp
            .filter(|time| state.is_since_election(*time));

        let workers = snapshot.workers.iter();
        let workers = workers.filter(|pod| view.has_worker_name(pod) && !pod.meta.is_terminating());
        let observed = Group::of_pods(lws, leader.clone(), workers.cloned().collect());
        if group.placed_at.is_none() {
            group.placed_at = observed.placed_at();
            if let (Some(created), Some(placed)) = (created, group.placed_at) {
                state.record(&self.scheduling, lws, seconds(created, placed));
            }
        }

        let serves = observed.health().is_serving();
        if serves && !group.has_served && !group.has_failed {
            if let (Some(created), Some(placed)) = (created, group.placed_at) {
                self.startups.observe(seconds(created, now));
                state.record(&self.loading, lws, seconds(placed, now));
            }
            if let Some(outage) = state.end_outage(lws, leader) {
                state.record(&self.recoveries, lws, seconds(outage.since, now));
            }
        }
        if serves {
            group.has_served = true;
            group.unready_since = None;
        } else if group.has_served && group.unready_since.is_none() {
            group.unready_since = Some(now);
        }

        // Count a failure from before this manager's election only if this reconcile is the first
        // to act on it. If a recreation is pending, the failure was already counted when the
        // restart backoff began.
        let is_first_response = has_intervened && !leader.is_recreate_pending();
        if let Some(failure) = failure
            && let Some(time) = &failure.time
            && (is_first_response || state.is_since_election(time.0))
        {
            state.blame_node(&mut group, failure);
            // Start an outage only for a group that was serving. For a group created before this
            // manager's election that is unknown, so assume that it was.
            if group.has_served || created.is_none() {
                state.begin_outage(&mut group, lws, leader, time.0);
            }
        }
        if leader.meta.is_terminating() {
            state.lose_leader(&mut group, now);
        }
        state.groups.insert(leader.key().clone(), group);
    }

    /// Keeps rollouts and scale-downs from counting as outages. Records the leaders that they may
    /// delete next, and discards the outages of leaders that they already deleted. Both are needed,
    /// because a deleted group can be reconciled before or after its set.
    pub(super) fn observe_set(&self, set: &SetView<'_>) {
        let lws = set.lws;
        self.observe_scale(lws);
        let mut state = self.state.lock();
        if let Some(outages) = state.outages.get_mut(lws.key()) {
            outages.retain(|it| {
                !it.deleted
                    .as_ref()
                    .is_some_and(|it| set.is_rolling_over(it))
            });
        }
        let previous = state.sets.remove(lws.key());
        let mut removable = previous.map(|it| it.removable).unwrap_or_default();
        // A leader whose planned deletion has begun stays in `removable`, even if the rollout or
        // scale-down was since undone. Otherwise its deletion would count as an outage.
        let leaders: BTreeMap<_, _> = set.leaders.iter().map(|it| (&it.meta.uid, it)).collect();
        let is_observed = set.is_observed();
        removable.retain(|uid, key| match leaders.get(uid) {
            Some(leader) => leader.meta.is_terminating() || !is_observed,
            None => state
                .groups
                .get(key)
                .is_some_and(|group| group.leader.meta.uid == *uid),
        });
        removable.extend(
            set.removable()
                .map(|it| (it.meta.uid.clone(), it.key().clone())),
        );
        let tracked = TrackedSet {
            uid: lws.meta.uid.clone(),
            replicas: lws.spec.replicas(),
            removable,
        };
        state.sets.insert(lws.key().clone(), tracked);
    }

    /// Discards the ongoing outages of `lws` if it was scaled down, because their groups may never
    /// be replaced. Otherwise a group from a later scale-up would end an outage, and count as a
    /// slow recovery.
    fn observe_scale(&self, lws: &Lws) {
        let mut state = self.state.lock();
        let Some(outages) = state.outages.get_mut(lws.key()) else {
            return;
        };
        let replicas = lws.spec.replicas();
        outages.retain(|outage| outage.lws == lws.meta.uid && outage.replicas <= replicas);
        for outage in outages {
            outage.replicas = replicas;
        }
    }

    /// Counts a refused eviction of a pod of `lws`. This needs no Lease, because only one manager
    /// receives each eviction.
    pub fn count_refused_eviction(&self, lws: &Lws) {
        let role = Role::of(lws);
        let mut state = self.state.lock();
        self.refused_evictions
            .with_label_values(&role.labels())
            .inc();
        state.roles.insert(role);
    }

    /// Discards the state of a group whose leader pod is gone. Also starts an outage if needed,
    /// because the pod can disappear before any reconcile sees it terminating.
    pub(super) fn forget_group(&self, leader: &ObjectKey, now: Timestamp) {
        let mut state = self.state.lock();
        if let Some(mut group) = state.groups.remove(leader) {
            state.lose_leader(&mut group, now);
        }
    }

    /// Discards the state and the series of a deleted set.
    pub(super) fn forget_set(&self, kind: Kind, set: &ObjectKey) {
        let mut state = self.state.lock();
        if kind == Kind::LeaderWorkerSet {
            state.sets.remove(set);
            state.outages.remove(set);
        }
        self.retain_roles(&mut state, |role| role.kind != kind || role.set != *set);
    }

    /// Creates the series of `roles` at zero, so that `increase()` sees the first event, and
    /// removes the series of all other roles. Also exports the failure count of each node. Nodes
    /// without failures get no series, because a cluster can have thousands.
    pub(super) fn export(
        &self,
        register: Registrar<'_>,
        cache: &Cache,
        roles: BTreeSet<Role>,
    ) -> Result<()> {
        let failures = register.counters(
            "lws_node_failures_total",
            "Group failures by the node of the failed pod",
            &["node"],
        )?;
        let mut state = self.state.lock();
        self.retain_roles(&mut state, |role| roles.contains(role));
        for role in &roles {
            for histograms in self.by_role() {
                histograms.with_label_values(&role.labels());
            }
            self.refused_evictions.with_label_values(&role.labels());
        }
        state.roles = roles;
        state
            .node_failures
            .retain(|name, _| cache.node(name).is_some());
        for (name, count) in &state.node_failures {
            failures.with_label_values(&[name.as_str()]).inc_by(*count);
        }
        Ok(())
    }

    fn retain_roles(&self, state: &mut State, keep: impl Fn(&Role) -> bool) {
        for role in state.roles.iter().filter(|role| !keep(role)) {
            for histograms in self.by_role() {
                // Ignore the error for a missing series. Until the first scrape, a series exists
                // only if a value was recorded in it.
                let _ = histograms.remove_label_values(&role.labels());
            }
            let _ = self.refused_evictions.remove_label_values(&role.labels());
        }
        state.roles.retain(keep);
    }

    fn by_role(&self) -> [&HistogramVec; 3] {
        [&self.scheduling, &self.loading, &self.recoveries]
    }
}

impl State {
    fn is_since_election(&self, time: Timestamp) -> bool {
        self.elected
            .is_some_and(|elected| time.as_second() >= elected)
    }

    fn record(&mut self, histograms: &HistogramVec, lws: &Lws, seconds: f64) {
        let role = Role::of(lws);
        histograms
            .with_label_values(&role.labels())
            .observe(seconds);
        self.roles.insert(role);
    }

    fn blame_node(&mut self, group: &mut TrackedGroup, failure: &RecentFailure) {
        if let Some(node) = &failure.node
            && FailureClass::of_reason(&failure.reason).may_be_caused_by_node()
            && self.node_failures.len() < MAX_FAILED_NODES
            && group.blamed_nodes.insert(node.clone())
        {
            *self.node_failures.entry(node.clone()).or_default() += 1;
        }
    }

    fn begin_outage(&mut self, group: &mut TrackedGroup, lws: &Lws, leader: &Pod, time: Timestamp) {
        if group.has_failed {
            return;
        }
        group.has_failed = true;
        let replicas = lws.spec.replicas();
        // Record no outage while the set has more groups than `replicas`, or is starting a
        // replacement for a group to be evicted. The failed group may then never be replaced, so
        // its outage would never end.
        if lws.status.replicas > replicas || lws.has_surge_eviction() {
            return;
        }
        let outage = Outage {
            lws: lws.meta.uid.clone(),
            replicas,
            leader: leader.key().clone(),
            // Start the outage when the group became unready. A lost node or a missed deadline is
            // reported as a failure only later.
            since: group.unready_since.map_or(time, |since| since.min(time)),
            failed_at: time,
            deleted: None,
        };
        let outages = self.outages.entry(lws.key().clone()).or_default();
        outages.push(outage);
    }

    /// Starts an outage because a serving group's leader was deleted. Does nothing if the group had
    /// already failed, or if a rollout or scale-down deleted the leader.
    fn lose_leader(&mut self, group: &mut TrackedGroup, now: Timestamp) {
        if !group.has_served || group.has_failed {
            return;
        }
        let leader = &group.leader;
        let Some(key) = leader.meta.lws_key() else {
            return;
        };
        let Some(set) = self.sets.get(&key) else {
            return;
        };
        if set.uid != group.lws || set.removable.contains_key(&leader.meta.uid) {
            return;
        }
        group.has_failed = true;
        let outages = self.outages.entry(key).or_default();
        outages.push(Outage {
            lws: set.uid.clone(),
            replicas: set.replicas,
            leader: leader.key().clone(),
            since: group.unready_since.unwrap_or(now),
            failed_at: now,
            deleted: Some(leader.clone()),
        });
        // Drop the oldest outage, because a set cannot be missing more groups than it has replicas.
        if outages.len() > usize::try_from(set.replicas).unwrap_or_default() {
            outages.remove(0);
        }
    }

    fn end_outage(&mut self, lws: &Lws, leader: &Pod) -> Option<Outage> {
        let outages = self.outages.get_mut(lws.key())?;
        let position = outages.iter().position(|it| it.is_ended_by(leader))?;
        Some(outages.remove(position))
    }
}

fn seconds(from: Timestamp, until: Timestamp) -> f64 {
    until.duration_since(from).as_secs_f64().max(0.0)
}

#[cfg(test)]
mod tests;
