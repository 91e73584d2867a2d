//! Predicts the outcome of a drain, a crash or a lost node for one role.

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::rollout_state::RolloutState;
use lws_model::json::{list_at, str_at};
use lws_policies::disruption::budget_spec::min_available;
use serde_json::Value;

use super::{PredictedOutcome, waits_for_old_pods};
use crate::capacity::CapacityWithoutNodes;
use crate::needs::GroupNeeds;
use crate::requests::{failed_stop_seconds, grace_seconds, planned_stop_seconds};
use crate::set::{Manager, Set, Unit};
use crate::verdict::{Capacity, MissingCapacity};

/// The seconds after which Kubernetes evicts the pods of a lost node by default.
const EVICTION_SECONDS: i64 = 300;
/// The seconds after which Kubernetes marks an unreachable node as not ready: the default of
/// kube-controller-manager's `--node-monitor-grace-period`.
const NODE_MONITOR_SECONDS: i64 = 50;

/// How a role's groups are exposed to the loss of a node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Exposure {
    /// The model keeps serving without the node.
    Redundant,
    /// The groups do not run yet, and may be scheduled on one node.
    Unscheduled,
    /// The model stops without the drained or lost nodes, which may run several groups.
    SharedNodes,
    /// The model depends on a single group of the role.
    OneGroup,
}

/// A role or sub-role that is affected by a drain, a crash or a lost node.
pub(super) struct AffectedUnit<'a> {
    set: &'a Set<'a>,
    pub unit: &'a Unit<'a>,
    capacity: &'a CapacityWithoutNodes,
    exposure: Exposure,
    /// The number of ready groups that a drain evicts.
    evicted_groups: u64,
    /// Whether no new pod can start, because its PersistentVolumeClaim is being deleted.
    lacks_claim: bool,
    load_seconds: Option<i64>,
    /// `waitForReplacementSeconds`, if that field takes effect.
    wait_seconds: Option<i64>,
}

impl<'a> AffectedUnit<'a> {
    pub fn new(
        set: &'a Set<'a>,
        unit: &'a Unit<'a>,
        needs: &GroupNeeds<'_>,
        capacity: &'a CapacityWithoutNodes,
        exposure: Exposure,
        evicted_groups: u64,
    ) -> Self {
        Self {
            set,
            unit,
            capacity,
            exposure,
            evicted_groups,
            lacks_claim: needs.terminating_claim.is_some(),
            load_seconds: unit.load_seconds(),
            wait_seconds: unit.wait_seconds().filter(|_| set.controller.runs_lws()),
        }
    }

    fn depends_on_node(&self) -> bool {
        matches!(self.exposure, Exposure::SharedNodes | Exposure::OneGroup)
    }

    pub fn drain(&self, assumed: bool) -> PredictedOutcome {
        let role_groups = self.unit.role_replicas.saturating_mul(self.set.slices);
        let policy = self.unit.spec.disruption_policy.as_ref();
        let kept = policy.and_then(|it| min_available(it, u32::try_from(role_groups).ok()?));
        let kept = u64::from(kept.unwrap_or(0));
        let Some(evictable) = role_groups.checked_sub(kept) else {
            return PredictedOutcome::Blocked;
        };
        if kept > 0 && self.set.unready_groups(self.unit) >= evictable.max(1) {
            return PredictedOutcome::WaitsForGroups;
        }
        let may_evict_all = evictable >= self.unit.replicas * self.set.slices;
        let stops_model = may_evict_all && self.depends_on_node();
        // A rollout of a single group can stop the other group at any time, so the groups on the
        // drained nodes may soon be the only ones.
        // Test: `drain_beside_the_surge_group_of_a_rollout_can_stop_the_model`.
        if self.set.has_active_rollout() && role_groups == 1 && may_evict_all && !stops_model {
            return PredictedOutcome::MayBeDown;
        }
        if self.wait_seconds.is_some() && self.has_uncertain_replacement(assumed) {
            return if stops_model {
                PredictedOutcome::MayBeDown
            } else {
                PredictedOutcome::Degraded
            };
        }
        if let Some(wait_seconds) = self.wait_seconds
            && self.capacity.surge_group.fits(assumed)
        {
            return match self.load_seconds {
                _ if evictable == 0 => PredictedOutcome::Serves,
                None if stops_model => PredictedOutcome::ServesIfLoadedInTime { wait_seconds },
                Some(load) if load <= wait_seconds => PredictedOutcome::Serves,
                Some(load) if stops_model => PredictedOutcome::LoadsTooLong {
                    seconds: load - wait_seconds,
                    wait_seconds,
                },
                None | Some(_) => PredictedOutcome::Degraded,
            };
        }
        let exceeds_budget = self.evicted_groups + self.set.unready_groups(self.unit) > evictable;
        if evictable == 0 && self.wait_seconds.is_none() {
            PredictedOutcome::Blocked
        } else if stops_model {
            self.replaced_after(self.delay(planned_stop_seconds(self.unit)), assumed)
        } else if may_evict_all && self.exposure == Exposure::Unscheduled {
            PredictedOutcome::MayShareNode
        } else if may_evict_all {
            PredictedOutcome::Unprotected
        } else if evictable == 0
            || ((self.depends_on_node() || exceeds_budget)
                && !self.capacity.replacement.fits(assumed))
        {
            PredictedOutcome::WaitsForCapacity
        } else {
            PredictedOutcome::Degraded
        }
    }

    /// Returns whether the load time and the free capacity are not enough to tell if a replacement
    /// is available before the wait of an eviction ends.
    // Tests: `drain_gets_a_surge_group_unless_a_rollout_is_active`,
    // `drain_of_a_surge_group_waits_for_its_index`.
    fn has_uncertain_replacement(&self, assumed: bool) -> bool {
        // An active rollout can outlast the wait, and an earlier replacement may never load.
        if self.set.has_active_rollout() || self.set.is_replacing_group() {
            return true;
        }
        if self.set.names_its_first_group() {
            return true;
        }
        // A stopped rollout may release the nodes of its broken groups.
        let fits = self.unit.has_uniform_groups() && self.capacity.surge_group.fits(assumed);
        // A surge group is replaced by its index, whose volume may be tied to a drained node.
        (self.set.rollout() != RolloutState::Idle && !fits)
            || (self.set.has_surge_eviction() && self.needs_local_volume())
    }

    /// `after_restart` says whether the recreated group fits.
    pub fn crash(&self, after_restart: &Capacity) -> PredictedOutcome {
        if self.exposure != Exposure::OneGroup {
            PredictedOutcome::Degraded
        } else if !self.unit.spec.leader_worker_template.recreates_groups() {
            // The kubelet restarts the container in place, without any controller.
            PredictedOutcome::Down {
                seconds: self.load_seconds,
            }
        } else if self.lacks_claim {
            PredictedOutcome::DownUntilClaimExists
        } else if after_restart.fits(true) {
            self.down_after(self.delay(failed_stop_seconds(self.unit)))
        } else {
            PredictedOutcome::DownUntilCapacity
        }
    }

    pub fn lost_node(&self, assumed: bool) -> PredictedOutcome {
        match self.exposure {
            Exposure::Redundant => return PredictedOutcome::Degraded,
            Exposure::Unscheduled => return PredictedOutcome::MayShareNode,
            Exposure::SharedNodes | Exposure::OneGroup => {}
        }
        let spec = &self.unit.spec;
        let (policy, template) = (spec.failure_policy.as_ref(), &spec.leader_worker_template);
        let delay = policy.and_then(|it| it.node_lost_after_seconds(template));
        // The node can run any pod of the group, so assume the one that is evicted last.
        let tolerated: Option<Vec<i64>> = self.unit.pods().map(toleration_seconds).collect();
        let tolerated = tolerated.and_then(|seconds| seconds.into_iter().max());
        let Some(delay) = delay.map(i64::from).into_iter().chain(tolerated).min() else {
            return PredictedOutcome::DownUntilNodeReturns;
        };
        let delay = NODE_MONITOR_SECONDS.saturating_add(delay);
        // A replacement that reuses the old pod names can start only after the old pods are gone.
        // Upstream also lets a group with new names wait for the pods on the lost node.
        let ignores_old_pods = spec.group_identity() == GroupIdentity::Hash
            && (template.recreates_groups() || self.unit.workers() == 0)
            && !(self.set.controller == Manager::Upstream && waits_for_old_pods(self.unit));
        if ignores_old_pods {
            self.replaced_after(delay, assumed)
        } else if let Some(seconds) = policy.and_then(|it| it.force_delete_after_seconds()) {
            let until_deleted = grace_seconds(&self.unit.leader).saturating_add(seconds.into());
            self.replaced_after(delay.saturating_add(until_deleted), assumed)
        } else {
            self.lost_index(assumed)
        }
    }

    /// Returns the outcome of a lost node if its pods cannot be deleted, so that no replacement can
    /// reuse their names. Only a surge group (an extra group with new pod names) can then restore
    /// service.
    fn lost_index(&self, assumed: bool) -> PredictedOutcome {
        let spec = &self.unit.spec;
        let policy = spec.failure_policy.clone().unwrap_or_default();
        let delay = policy.node_lost_after_seconds(&spec.leader_worker_template);
        match (self.wait_seconds, delay) {
            (Some(_), Some(delay)) if self.capacity.surge_group.fits(assumed) => {
                self.down_after(NODE_MONITOR_SECONDS + i64::from(delay))
            }
            _ if self.lacks_claim => PredictedOutcome::DownUntilClaimExists,
            _ if self.needs_local_volume() => PredictedOutcome::DownUntilVolumeReturns,
            (Some(_), Some(_)) => PredictedOutcome::DownUntilCapacity,
            _ => PredictedOutcome::DownUntilNodeReturns,
        }
    }

    fn needs_local_volume(&self) -> bool {
        let lack = MissingCapacity::LocalVolume;
        self.capacity.replacement == Capacity::No { lack }
    }

    /// Returns `stop_seconds` if a recreated group must wait for the old pods to stop, and
    /// otherwise 0.
    fn delay(&self, stop_seconds: i64) -> i64 {
        if waits_for_old_pods(self.unit) || !self.capacity.surge_group.fits(false) {
            stop_seconds
        } else {
            0
        }
    }

    /// Returns the outage if the pods of a removed node are recreated after `delay` seconds.
    fn replaced_after(&self, delay: i64, assumed: bool) -> PredictedOutcome {
        if self.lacks_claim {
            PredictedOutcome::DownUntilClaimExists
        } else if self.needs_local_volume() {
            PredictedOutcome::DownUntilVolumeReturns
        } else if !self.capacity.replacement.fits(assumed) {
            PredictedOutcome::DownUntilCapacity
        } else if !self.capacity.may_stay_in_domain {
            self.down_after(delay)
        } else if let Some(deadline) = self.unit.spec.scheduling_deadline() {
            // If the group lands in its old domain, lws moves it after `schedulingDeadlineSeconds`.
            self.down_after(delay.saturating_add_unsigned(deadline.as_secs()))
        } else {
            PredictedOutcome::MayStayDown
        }
    }

    /// Returns the outage if a replacement begins to load after `delay` seconds.
    fn down_after(&self, delay: i64) -> PredictedOutcome {
        if self.set.controller == Manager::Stopped {
            return PredictedOutcome::DownUntilManagerRuns;
        }
        PredictedOutcome::Down {
            seconds: self.load_seconds.map(|load| load.saturating_add(delay)),
        }
    }
}

/// Returns the seconds for which a pod stays on an unreachable node, or `None` if it stays forever.
/// Like Kubernetes' taint eviction controller, uses the first toleration that matches.
fn toleration_seconds(pod: &Value) -> Option<i64> {
    let matching = list_at(pod, "/spec/tolerations").iter().find(|it| {
        matches!(str_at(it, "/key"), "" | "node.kubernetes.io/unreachable")
            && matches!(str_at(it, "/effect"), "" | "NoExecute")
    });
    match matching {
        Some(toleration) => Some(toleration["tolerationSeconds"].as_i64()?.max(0)),
        None => Some(EVICTION_SECONDS),
    }
}
