//! Turns the eviction of a worker into the eviction of its leader.
//!
//! The API server then counts the group against its PodDisruptionBudget atomically, and the
//! leader finishes its requests while its workers still run. See `docs/design/evictions.md`.

mod budgets;

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::NodeSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Preconditions;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{EXHAUSTED_FINALIZER, ds_label};
use lws_cache::{Cache, leader_name};
use lws_model::identity::parse_ordinal;
use lws_model::{
    DRAIN_TAINTS, Group, GroupView, Health, Kind, Lws, MemberLabels, Meta, ObjectKey, Pod, Timers,
    Uid, state,
};
use lws_plan::events::{Action, Event, Reference};
use lws_plan::ownership::has_foreign_workload;
use serde_json::{Value, json};

use self::budgets::{Budgets, Counting};
use super::groups::{self, SliceLoss};
use super::stranded;
use super::surge_evictions::{SurgeEvictionStage, SurgeEvictions};

/// If a pod is younger than this, its eviction may be a retry that was meant for the previous pod
/// with the same name. `kubectl drain` retries every 5 s.
const RETRY_WINDOW: SignedDuration = SignedDuration::from_secs(30);
/// How long after a pod's creation an eviction may wait for the cache and the controllers to catch
/// up.
const NEW_POD_AGE: SignedDuration = SignedDuration::from_secs(30);
/// The reason of the event for an eviction that a PodDisruptionBudget refuses.
pub const EVICTION_REFUSED: &str = "EvictionRefused";

/// A request to the Eviction API, with the facts that the webhook has gathered for it so far.
#[derive(Clone, Debug, Default)]
pub struct EvictionRequest {
    /// The namespace and name of the pod to evict.
    pub pod: ObjectKey,
    /// `deleteOptions.preconditions`. Without a UID, the request applies to whichever pod has the
    /// name.
    pub preconditions: Preconditions,
    /// `deleteOptions.gracePeriodSeconds`.
    pub grace_period_seconds: Option<i64>,
    /// Whether the pod's node is being drained. `None` until the caller has followed
    /// [`EvictionDecision::ReadNode`].
    pub is_node_draining: Option<bool>,
    /// All labels of the pod. `None` until the caller has followed
    /// [`EvictionDecision::ReadLabels`].
    pub labels: Option<BTreeMap<String, String>>,
    /// Whether the caller has already waited once, as [`EvictionDecision::Delay`] asks.
    pub is_delayed: bool,
    /// Whether to decide without waiting for a surge group. True for a dry run. Also true if the
    /// webhook has already acted on [`EvictionDecision::MarkLeader`] for this request, and that did
    /// not end in refusing the eviction.
    pub skips_surge_eviction: bool,
}

impl EvictionRequest {
    /// Returns whether the request asks for a grace period other than the pod's own.
    fn overrides_grace_period(&self, pod: &Pod) -> bool {
        self.grace_period_seconds
            .is_some_and(|seconds| seconds != i64::from(pod.grace_period_seconds))
    }

    /// Returns whether the request shortens the grace period of any pod in `group`, which suggests
    /// that the node is about to shut down. A request that repeats the grace period of `pod`, as
    /// Cluster Autoscaler's does, is not urgent.
    // Test: `eviction_of_a_worker_marks_the_leader_and_waits_unless_it_is_urgent_or_a_dry_run`.
    fn is_urgent(&self, pod: &Pod, group: &Group) -> bool {
        let longest = group.pods().map(|it| it.grace_period_seconds).max();
        self.overrides_grace_period(pod) && self.grace_period_seconds < longest.map(i64::from)
    }

    /// Returns a decision that makes the webhook read the node of `pod` from the API server.
    /// Returns `None` if the node was already read, or the pod has no node.
    fn read_node(&self, pod: &Pod) -> Option<EvictionDecision> {
        if self.is_node_draining.is_some() || !pod.is_bound() {
            return None;
        }
        Some(EvictionDecision::ReadNode {
            node: pod.node.clone(),
            created: pod.meta.creation_timestamp?,
        })
    }

    /// Returns whether `pod` has the UID and resource version that the request's preconditions ask
    /// for.
    pub fn matches(&self, pod: &Meta) -> bool {
        let uid = self.preconditions.uid.as_deref();
        let version = self.preconditions.resource_version.as_deref();
        uid.is_none_or(|uid| uid == pod.uid.as_str())
            && version.is_none_or(|version| *version == *pod.resource_version)
    }
}

/// How the webhook answers an eviction, or what it must read or write first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EvictionDecision {
    /// Leave the eviction to the API server.
    Allow,
    /// Respond with 429, because the group is already terminating, or the controllers have to
    /// act first.
    Wait,
    /// The cached pod does not match a precondition of the request. Read the pod from the API
    /// server before responding with 409, because Karpenter never retries after a 409.
    Conflict,
    /// The pod is not cached, so read it from the API server. If the webhook simply allowed the
    /// eviction, it could hit a new pod with the same name.
    Uncached,
    /// Respond with 404. The pod has just replaced an evicted one, and clients that retry by name
    /// would otherwise evict the group again and again.
    Replaced {
        /// Whether the cached pod is bound to a node. If only the API server shows a node, respond
        /// with 429 instead of 404, because that node may be draining too.
        is_bound: bool,
    },
    /// Respond with 404, so that the drain continues. The pod has exited, but a finalizer keeps it
    /// because its group [exceeded `maxGroupRestarts`](Pod::is_exhausted). After any other
    /// response, the drain would wait for the pod to disappear.
    Exited,
    /// Respond with 429 and this message.
    Refuse(String),
    /// Read the labels of the pod from the API server, and decide again.
    ReadLabels,
    /// Read the pod's node from the API server, and decide again. A drain evicts pods right after
    /// it cordons the node, so the cache may not show the cordon yet.
    ReadNode {
        /// The name of the node.
        node: Box<str>,
        /// The pod's creation time.
        created: Timestamp,
    },
    /// Decide again in a moment, when the cache shows the effect of concurrent evictions.
    Delay,
    /// Write the eviction-request annotation on the leader. The annotation makes the controller
    /// [start a replacement group](super::surge_evictions) before the eviction, or keep that group.
    MarkLeader {
        /// The namespace and name of the leader.
        leader: ObjectKey,
        /// The merge patch for the leader. It includes the resource version, so a stale cache
        /// cannot cause it to overwrite a newer annotation.
        patch: Value,
        /// The message for the 429 response. If `None`, the wait for the surge group is over, so
        /// decide again with `skips_surge_eviction`.
        refusal: Option<String>,
    },
    /// Evict the leader of the pod.
    EvictLeader {
        /// The namespace and name of the leader.
        leader: ObjectKey,
        /// The UID of the leader.
        uid: Uid,
        /// The decision for the requested pod, once the leader has been evicted.
        then: Box<Self>,
    },
    /// Delete the worker that has this UID, using the requested grace period, and allow its
    /// eviction. Its leader is terminating, so the budget has already counted the group.
    DeleteWorker(Uid),
}

/// Decides how the webhook responds to an eviction. Allows the eviction unless the pod belongs to a
/// LeaderWorkerSet with a `disruptionPolicy`, or to an [exhausted](Pod::is_exhausted) group.
///
/// For example, `kubectl drain` evicts the worker `llm-0-1` and retries after each 429:
///
/// 1. The group is running, so the leader `llm-0` is evicted instead
///    ([`EvictionDecision::EvictLeader`]).
/// 2. While the leader or the worker terminates, the retries [wait](EvictionDecision::Wait).
/// 3. The group is recreated under the same names. A retry that arrives now was meant for the
///    previous `llm-0-1` ([`EvictionDecision::Replaced`]).
///
/// `kubectl drain` sends no UID. So on a slow API server, an eviction that was already allowed can
/// still delete the replacement of the same name. That group then starts once more.
pub fn decide(request: &EvictionRequest, cache: &Cache, now: Timestamp) -> EvictionDecision {
    let Some(pod) = cache.pod(&request.pod) else {
        return if has_member_name(&request.pod, cache) {
            EvictionDecision::Uncached
        } else {
            EvictionDecision::Allow
        };
    };
    let is_requested = request.matches(&pod.meta);
    if is_requested && let Some(decision) = decide_retained(pod, cache, now) {
        return decision;
    }
    let lws = pod
        .meta
        .lws_key()
        .and_then(|key| protected_lws(&key, cache));
    let Some(lws) = lws else {
        return EvictionDecision::Allow;
    };
    // If the pod only copies the labels of a group, allow its eviction, and leave the group alone.
    // Test: `eviction_of_a_pod_that_no_protected_leader_controls_is_allowed`.
    if !cache.is_member(lws, pod) {
        return EvictionDecision::Allow;
    }
    // Check the preconditions here, because the API server never checks them if the webhook evicts
    // the leader instead.
    // Test: `leader_is_evicted_only_if_the_resource_version_of_the_worker_matches`.
    if !is_requested {
        return EvictionDecision::Conflict;
    }
    let uid = request.preconditions.uid.as_deref();
    if pod.meta.is_terminating() {
        // The pod is already terminating. Make an eviction without a UID wait, because the API
        // server could apply it to the replacement pod. Accept that risk if the request overrides
        // the grace period, because the node is about to shut down.
        // Tests: `terminating_worker_does_not_evict_its_leader`,
        // `requested_grace_period_reaches_the_worker_once_its_leader_is_evicted`.
        return if uid.is_some() || request.overrides_grace_period(pod) {
            EvictionDecision::Allow
        } else {
            wait_for(pod, now)
        };
    }
    let leader = match leader_of(pod, cache, now) {
        Ok(leader) => leader,
        Err(decision) => return decision,
    };
    // If the pod has just replaced an evicted pod, the request is probably a retry for the old pod,
    // so do not evict the group again. The exceptions are a request with this pod's UID, and a pod
    // whose node is being drained too.
    // Tests: `retried_eviction_never_evicts_the_replacement_pod`,
    // `replacement_on_a_draining_node_is_evicted_again`.
    if uid.is_none()
        && !leader.meta.is_terminating()
        && request.is_node_draining != Some(true)
        && (cache.replaces_evicted_pod(lws, leader) || cache.replaces_evicted_pod(lws, pod))
        && let Some(created) = pod.meta.creation_timestamp
        && now.duration_since(created) < RETRY_WINDOW
    {
        return request
            .read_node(pod)
            .unwrap_or(EvictionDecision::Replaced {
                is_bound: pod.is_bound(),
            });
    }
    decide_for_group(request, lws, &cache.group(leader), pod, cache, now)
}

/// Decides the eviction of `pod`, a member of `group` that is not terminating.
fn decide_for_group(
    request: &EvictionRequest,
    lws: &Lws,
    group: &Group,
    pod: &Pod,
    cache: &Cache,
    now: Timestamp,
) -> EvictionDecision {
    let leader = &group.leader;
    let budgets = Budgets::of(lws, cache);
    if !pod.is_leader() && request.labels.is_none() && budgets.need_labels() {
        return EvictionDecision::ReadLabels;
    }
    let recovery_deadline = groups::newly_unready_until(lws, group, cache).filter(|it| *it > now);
    let is_newly_unready = recovery_deadline.is_some();
    let counting = budgets.counting(group, pod, request.labels.as_ref(), is_newly_unready);
    let after_leader = match counting {
        Counting::Pod | Counting::LeaderThenPod => EvictionDecision::Allow,
        // If the request overrides the grace period, delete the worker directly. The garbage
        // collector would ignore the requested grace period.
        // Test: `requested_grace_period_reaches_the_worker_once_its_leader_is_evicted`.
        Counting::Leader if request.overrides_grace_period(pod) => {
            EvictionDecision::DeleteWorker(pod.meta.uid.clone())
        }
        Counting::Leader | Counting::Blocked(_) => wait_for(leader, now),
    };
    if leader.meta.is_terminating() {
        return after_leader;
    }

    let slices = stranded::Slices::observe(lws, cache);
    let is_released = slices.released(&Timers::new(now)).contains(&leader);
    // Wait for a surge group before checking any budget, because a surge group lets the budget
    // allow one more eviction. Do not wait if:
    // - The node is about to shut down.
    // - The group must be recreated anyway.
    // - The group is tied to a topology domain in which a surge group would find no node.
    // Tests: `group_with_a_replaced_worker_does_not_wait`,
    // `released_group_waits_for_no_surge_group`.
    if !request.skips_surge_eviction
        && !request.is_urgent(pod, group)
        && !groups::has_replaced_worker(group)
        && !is_released
        && let Some(decision) = await_replacement(request, lws, group, pod, cache, now)
    {
        return decision;
    }

    // If the budget is stale and may allow too many evictions, wait for the controller to update
    // it. A released group need not wait, because it is exempt from the budget.
    // Test: `released_group_waits_for_no_update_of_the_budget`.
    if leader.ready && !is_released && has_unreserved_worker(lws, cache, now) {
        return EvictionDecision::Wait;
    }
    if let Counting::Blocked(budget) = counting {
        return EvictionDecision::Refuse(format!(
            "PodDisruptionBudget {budget} protects another pod of the group"
        ));
    }
    // The budget allows the eviction of every unready group. But a group that has only just become
    // unready may merely be busy, so enforce the policy's minimum for it here.
    // Test: `newly_unready_group_is_refused_only_where_a_ready_one_would_be`.
    if let Some(deadline) = recovery_deadline
        && !is_released
        && !budgets.is_left_to_user(leader)
        && groups::is_below_minimum(lws, cache)
    {
        return EvictionDecision::Refuse(format!(
            "disruptionPolicy needs group {}, which has just become unready; waiting at most {}s \
             for it to recover",
            leader.key().name,
            deadline.duration_since(now).as_secs_f64().ceil()
        ));
    }
    let loss = SliceLoss::of(lws, leader, cache, &Timers::new(now));
    if loss == SliceLoss::Last {
        let message = "no other slice has a ready group of every role yet; to evict anyway, \
                       set disruptionPolicy.maxUnavailable of this role to 100%";
        return EvictionDecision::Refuse(message.to_owned());
    }

    if !pod.is_leader() && counting != Counting::Pod {
        return EvictionDecision::EvictLeader {
            leader: leader.key().clone(),
            uid: leader.meta.uid.clone(),
            then: Box::new(after_leader),
        };
    }
    // Concurrent evictions could stop two slices, each allowed because the other slice still
    // serves. To break the tie, the slice with the highest index waits until the cache shows the
    // other evictions.
    // Test: `last_slice_that_serves_is_kept_while_another_is_on_its_way_back`.
    if loss == SliceLoss::Highest && !request.is_delayed {
        return EvictionDecision::Delay;
    }
    EvictionDecision::Allow
}

/// Starts or continues a surge eviction, in which the eviction of `group` waits for a replacement.
/// Returns `None` if the eviction need not wait.
fn await_replacement(
    request: &EvictionRequest,
    lws: &Lws,
    group: &Group,
    pod: &Pod,
    cache: &Cache,
    now: Timestamp,
) -> Option<EvictionDecision> {
    let (leader, surge_evictions) = (&group.leader, SurgeEvictions::observe(lws, cache));
    let message = |left: SignedDuration| {
        let wait = format!(
            "waiting at most {}s for a replacement of group {} to become available",
            left.as_secs_f64().ceil(),
            leader.key().name
        );
        let entry = surge_evictions.eviction_of(leader);
        match entry.and_then(|it| it.state.lacks()) {
            Some(capacity) => {
                format!(
                    "{wait}; the surge group has no {capacity}, so add {capacity} for one group"
                )
            }
            None => wait,
        }
    };
    let renewal = surge_evictions.renewal(leader, now);
    let (time, refusal) = match surge_evictions.stage(leader, &Timers::new(now))? {
        SurgeEvictionStage::Unmarked => (Some(now), Some(message(surge_evictions.wait))),
        SurgeEvictionStage::Waiting(left) => (renewal, Some(message(left))),
        SurgeEvictionStage::Replaced => (renewal, None),
        SurgeEvictionStage::TimedOut => (renewal, surge_evictions.reason_to_stay(leader)),
    };
    let Some(time) = time else {
        return refusal.map(EvictionDecision::Refuse);
    };
    // Record in the leader's annotation whether a drain caused the eviction. If so, lws can remove
    // an unscheduled surge group as soon as the node is uncordoned.
    // Test: `annotation_records_a_drain_that_the_cache_does_not_show_yet`.
    let is_drain = request.is_node_draining == Some(true) || groups::is_drained(group, cache);
    if !is_drain && let Some(decision) = request.read_node(pod) {
        return Some(decision);
    }
    let (key, value) = state::encode_eviction_request(time, is_drain);
    Some(EvictionDecision::MarkLeader {
        leader: leader.key().clone(),
        patch: json!({"metadata": {
            "resourceVersion": &*leader.meta.resource_version,
            "annotations": {key: value},
        }}),
        refusal,
    })
}

/// Returns the LeaderWorkerSet of `pod` and a warning event, if a PodDisruptionBudget is about to
/// refuse the pod's eviction. This is a prediction, because the webhook never sees the API server's
/// response.
///
/// The event is about the LeaderWorkerSet or DisaggregatedSet that has the `disruptionPolicy`.
pub fn refusal(pod: &ObjectKey, cache: &Cache) -> Option<(Arc<Lws>, Event)> {
    let pod = cache.pod(pod)?;
    let lws = cache.lws(&pod.meta.lws_key()?)?;
    if !cache.has_disruption_policy(lws) || !pod.is_running_and_ready() || pod.meta.is_terminating()
    {
        return None;
    }
    let labels = MemberLabels::of(lws);
    let pdb = cache.pdbs_in(&pod.key().namespace).find(|pdb| {
        pdb.is_closed()
            && pdb
                .selector()
                .is_some_and(|selector| selector.matches(|key| labels.of_pod(pod, key)))
    })?;
    let regarding = Reference::parent_of(lws).unwrap_or_else(|| Reference::from(&**lws));
    // Name no pod in the note, so that all retries of a drain are merged into one event series.
    let note = format!(
        "PodDisruptionBudget {} refuses evictions until more groups are ready",
        pdb.meta.key.name
    );
    let event = Event::warning(regarding, EVICTION_REFUSED, Action::Wait, note);
    Some((lws.clone(), event))
}

/// Returns whether a pod is so new that the cache or a controller may not have caught up with it.
/// An eviction waits for them only while the pod is new.
pub fn is_new(pod: &Meta, now: Timestamp) -> bool {
    pod.creation_timestamp
        .is_some_and(|created| now.duration_since(created) < NEW_POD_AGE)
}

/// Decides the eviction of a pod that has the finalizer of an exhausted group (one that exceeded
/// `maxGroupRestarts`). Applies even without a `disruptionPolicy`. Returns `None` if the usual
/// rules apply.
// Test: `retained_pod_counts_as_gone_once_it_has_exited`.
fn decide_retained(pod: &Arc<Pod>, cache: &Cache, now: Timestamp) -> Option<EvictionDecision> {
    if !pod.meta.has_finalizer(EXHAUSTED_FINALIZER) {
        return None;
    }
    if pod.has_exited() {
        return Some(EvictionDecision::Exited);
    }
    if pod.meta.is_terminating() {
        return Some(wait_for(pod, now));
    }
    // If the leader is terminating, wait, because the garbage collector is about to delete its
    // workers.
    let leader = leader_of(pod, cache, now).ok()?;
    if leader.meta.is_terminating() {
        return Some(wait_for(leader, now));
    }
    None
}

/// Returns whether the budget of `lws` selects a new worker of a group that is still starting. That
/// worker can make the budget allow one eviction too many, until the controller updates the budget.
// Test: `eviction_waits_while_an_open_budget_selects_a_new_worker_of_a_starting_group`.
fn has_unreserved_worker(lws: &Lws, cache: &Cache, now: Timestamp) -> bool {
    let ds = lws.meta.controller_of_kind(Kind::DisaggregatedSet);
    let selectors: Vec<_> = cache
        .pdbs_controlled_by(ds.map_or(&lws.meta.uid, |ds| &ds.uid))
        .filter(|pdb| pdb.meta.key.namespace == lws.key().namespace)
        .filter(|pdb| !pdb.is_closed() && !pdb.is_unlimited())
        .filter_map(|pdb| pdb.selector())
        .collect();
    let role = lws.meta.label(ds_label::ROLE);
    cache
        .peers_of(lws)
        .filter(|set| set.meta.label(ds_label::ROLE) == role)
        .flat_map(|set| cache.leaders_of(set.key()))
        .filter(|leader| Health::of_leader(leader) == Health::Down)
        .flat_map(|leader| cache.workers_of(cache.group_view(leader)))
        .filter(|worker| is_new(&worker.meta, now))
        .any(|worker| {
            selectors
                .iter()
                .any(|selector| selector.matches(|key| worker.meta.labels.get(key)))
        })
}

/// Returns whether a drain of `node` applies to a pod that was created at `created`. It does not
/// apply to a pod that is newer than the drain's taint. Such a pod tolerates the taint, and would
/// return to the node after each eviction.
// Test: `node_drain_applies_only_to_pods_that_are_older_than_its_taint`.
pub fn is_draining(node: &NodeSpec, created: Timestamp) -> bool {
    let mut taints = node.taints.iter().flatten();
    match taints.find(|taint| DRAIN_TAINTS.contains(&taint.key.as_str())) {
        Some(taint) => taint
            .time_added
            .as_ref()
            .is_none_or(|added| created <= added.0),
        None => node.unschedulable == Some(true),
    }
}

/// Returns the LeaderWorkerSet if it has a disruption policy and recreates its groups as a whole.
fn protected_lws<'a>(key: &ObjectKey, cache: &'a Cache) -> Option<&'a Lws> {
    let lws = cache.lws(key)?;
    let sts = cache.stateful_set(key).map(|sts| &**sts);
    let deployment = cache.deployment(key).map(|deployment| &**deployment);
    // If the set is being deleted, its policy no longer applies, because all its groups are going
    // away. Test: `eviction_of_a_pod_that_no_protected_leader_controls_is_allowed`.
    if !cache.has_disruption_policy(lws) || lws.meta.is_terminating() {
        return None;
    }
    // If the restart policy lets the group survive the loss of a worker, do not evict the leader in
    // the worker's place.
    // Test: `worker_eviction_evicts_the_leader_only_with_a_disruption_policy`.
    if !lws.spec.leader_worker_template.recreates_groups() {
        return None;
    }
    // If an unrelated StatefulSet or Deployment has the set's name, its pods can look like the
    // set's own. Do not interfere with their evictions.
    // Test: `leader_of_an_unrelated_workload_is_not_evicted`.
    if has_foreign_workload(lws, sts, deployment) {
        return None;
    }
    Some(lws)
}

/// Returns whether `pod` is named like a leader or worker of an Ordinal set with a
/// `disruptionPolicy`. Only Ordinal replacements reuse the name of an evicted pod.
// Test: `uncached_pod_is_read_only_if_its_name_can_return`.
fn has_member_name(pod: &ObjectKey, cache: &Cache) -> bool {
    let parents = std::iter::successors(parse_ordinal(&pod.name), |(parent, _)| {
        parse_ordinal(parent)
    });
    parents
        .take(2)
        .filter_map(|(parent, _)| protected_lws(&pod.sibling(parent), cache))
        .any(|lws| lws.spec.group_identity() == GroupIdentity::Ordinal)
}

/// Returns the leader whose deletion also removes `pod`. If there is none, the error says how to
/// answer the eviction of `pod`.
fn leader_of<'a>(
    pod: &'a Arc<Pod>,
    cache: &'a Cache,
    now: Timestamp,
) -> Result<&'a Arc<Pod>, EvictionDecision> {
    if pod.is_leader() {
        return Ok(pod);
    }
    // If the pod's owner is not cached, delay the eviction only while the pod is new. After that,
    // the owner probably does not exist, so waiting could block the drain forever. The budget still
    // applies to the pod.
    // Test: `pod_with_an_invented_owner_waits_only_while_it_is_new`.
    let without_owner = || {
        if is_new(&pod.meta, now) {
            EvictionDecision::Wait
        } else {
            EvictionDecision::Allow
        }
    };
    // If the pod or its StatefulSet has no owner reference, the deletion of a leader does not
    // remove the pod, so its own eviction is allowed.
    // Test: `eviction_of_a_pod_that_no_protected_leader_controls_is_allowed`.
    let mut owner = pod
        .meta
        .controller_ref
        .as_ref()
        .ok_or(EvictionDecision::Allow)?;
    let sts = cache.stateful_set_by_uid(&owner.uid).map(|sts| &**sts);
    if owner.kind == Kind::StatefulSet.name() {
        let sts = sts.ok_or_else(without_owner)?;
        owner = sts
            .meta
            .controller_ref
            .as_ref()
            .ok_or(EvictionDecision::Allow)?;
    }
    let leader = leader_name(pod)
        .and_then(|name| cache.pod(&pod.key().sibling(name)))
        .filter(|leader| leader.meta.uid == owner.uid)
        .ok_or_else(without_owner)?;
    if leader.is_leader() && GroupView::new(leader, sts).has_worker_name(pod) {
        Ok(leader)
    } else {
        Err(EvictionDecision::Allow)
    }
}

/// Makes the eviction wait for a terminating `pod`. Allows the eviction once the pod is
/// [overdue](Pod::overdue_at), because it may never finish terminating.
// Test: `terminating_worker_does_not_evict_its_leader`.
fn wait_for(pod: &Pod, now: Timestamp) -> EvictionDecision {
    match pod.overdue_at() {
        Some(overdue_at) if now >= overdue_at => EvictionDecision::Allow,
        _ => EvictionDecision::Wait,
    }
}

#[cfg(test)]
mod tests;
