//! The part of a set that scales on its own: a role, a sub-role or a whole LeaderWorkerSet.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_admission::set::lws::{KUEUE_PARENT, KUEUE_QUEUE};
use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSetSpec};
use lws_api::names::{GROUP_READY, annotation};
use lws_api::template::PodTemplate;
use lws_disaggregatedset::targets::RoleLimits;
use lws_model::json::{list_at, raw};
use lws_model::numbers::{count, unsigned};
use lws_model::{IgnoredContainers, Meta, Service};
use lws_resources::group_size;
use serde::Deserialize;
use serde_json::Value;

use super::group::Group;
use crate::object::{annotation_of, label_of, namespace_of, node_of};
use crate::resources::requests_of;

/// The label that has the name of a node.
const HOSTNAME: &str = "kubernetes.io/hostname";
/// The recommended `startupDeadlineSeconds`. A start is assumed to take at most this long, unless
/// the set has its own deadline or a startup probe.
pub(crate) const STARTUP_SECONDS: i64 = 3600;

/// A role, a sub-role or a whole LeaderWorkerSet, with its groups.
#[derive(Clone)]
pub(crate) struct Unit<'a> {
    /// `ROLE[/SUB-ROLE]`, or empty for a LeaderWorkerSet.
    pub name: String,
    /// The JSON pointer to `spec` within the set.
    pub path: String,
    pub spec: LeaderWorkerSetSpec,
    /// The desired groups per slice.
    pub replicas: u64,
    /// The desired groups per slice across all sub-roles of the role. They share one disruption
    /// budget.
    pub role_replicas: u64,
    pub is_sub_role: bool,
    pub limits: RoleLimits,
    /// Whether any sub-role of this role sets its own `maxSurge` or `maxUnavailable`.
    pub has_own_limits: bool,
    /// Whether Kueue admits the groups.
    pub is_queued: bool,
    /// Whether a Service selects a single group, which then gets no surge group.
    pub has_own_service: bool,
    pub groups: Vec<Group<'a>>,
    /// A running leader pod if the set [is applied](Subject::is_applied), or else the leader
    /// template.
    pub leader: Value,
    /// A running worker pod if the set is applied, or else the worker template.
    pub worker: Value,
}

impl<'a> Unit<'a> {
    /// Creates the single unit that represents a LeaderWorkerSet with this spec.
    pub(super) fn new(
        spec: LeaderWorkerSetSpec,
        mut groups: Vec<Group<'a>>,
        is_applied: bool,
    ) -> Self {
        let ignored = IgnoredContainers::of(spec.failure_policy.as_ref());
        for group in &mut groups {
            group.health = group.assess_health(&ignored);
        }
        let templates = &spec.leader_worker_template;
        let running = groups.iter().find(|it| is_applied && it.is_ready());
        let leader = match running {
            Some(group) => group.leader.clone(),
            None => templates.leader_template().to_value(),
        };
        let worker = match running.and_then(|group| group.workers.first()) {
            Some(&worker) => worker.clone(),
            None => templates.worker_template.to_value(),
        };
        let replicas = u64::from(unsigned(spec.replicas()));
        Self {
            name: String::new(),
            path: "/spec".to_owned(),
            replicas,
            role_replicas: replicas,
            is_sub_role: false,
            limits: RoleLimits::resolve(Some(&spec), replicas),
            has_own_limits: false,
            is_queued: annotation_of(&leader, KUEUE_PARENT).is_some()
                || !label_of(&leader, KUEUE_QUEUE).is_empty(),
            has_own_service: false,
            spec,
            groups,
            leader,
            worker,
        }
    }

    /// Returns the number of workers in a group.
    pub fn workers(&self) -> u64 {
        u64::from(group_size(&self.spec)).saturating_sub(1)
    }

    /// Returns the leader and, if a group has any, a worker.
    pub fn pods(&self) -> impl Iterator<Item = &Value> {
        let worker = (self.workers() > 0).then_some(&self.worker);
        std::iter::once(&self.leader).chain(worker)
    }

    /// Returns whether every ready group has the size, the requests and the node selector that the
    /// capacity estimate assumes. The groups of another revision may differ.
    pub fn has_uniform_groups(&self) -> bool {
        let is_like = |pod: &Value, other: &Value| {
            requests_of(pod) == requests_of(other)
                && raw(pod, "/spec/nodeSelector") == raw(other, "/spec/nodeSelector")
        };
        self.groups.iter().filter(|it| it.is_ready()).all(|group| {
            u64::from(count(group.workers.iter())) == self.workers()
                && is_like(group.leader, &self.leader)
                && group.workers.iter().all(|it| is_like(it, &self.worker))
        })
    }

    /// Returns whether a template names the only node on which its pods can run.
    pub fn selects_one_node(&self) -> bool {
        let templates = &self.spec.leader_worker_template;
        let pods = [templates.leader_template(), &templates.worker_template];
        pods.map(PodTemplate::to_value).iter().any(|pod| {
            !node_of(pod).is_empty() || raw(pod, "/spec/nodeSelector")[HOSTNAME].is_string()
        })
    }

    /// Returns the topology key of exclusive placement, which gives each group its own domain.
    pub fn topology(&self) -> Option<&str> {
        let annotated = annotation_of(&self.leader, annotation::EXCLUSIVE_TOPOLOGY);
        self.spec.group_topology().or(annotated)
    }

    /// Returns `waitForReplacementSeconds`, or `None` if an eviction would not first start a
    /// replacement group.
    pub fn wait_seconds(&self) -> Option<i64> {
        let policy = self.spec.disruption_policy.as_ref()?;
        let seconds = i64::from(policy.wait_for_replacement_seconds?);
        (seconds > 0 && self.supports_surge_eviction()).then_some(seconds)
    }

    /// Returns whether `waitForReplacementSeconds` would have an effect.
    pub fn supports_surge_eviction(&self) -> bool {
        self.spec.leader_worker_template.recreates_groups()
            && !self.is_queued
            && !self.is_sub_role
            && !self.has_own_service
    }

    pub fn is_ordinal(&self) -> bool {
        self.spec.group_identity() == GroupIdentity::Ordinal
    }

    /// Returns whether `service` selects one of the running groups, and no other.
    pub(super) fn has_group_selected_by(&self, service: &Service) -> bool {
        let leaders = self.groups.iter().map(|it| it.leader);
        let mut leaders = leaders
            .filter(|it| self.is_ordinal() && namespace_of(it) == &*service.meta.key.namespace)
            .flat_map(|it| ObjectMeta::deserialize(&it["metadata"]));
        leaders.any(|it| service.selects_only_group_of(&Meta::all(&it), &self.spec))
    }

    /// Returns whether the role needs an extra group to keep serving during a rollout. That is the
    /// case if `maxUnavailable` is 0, or is so high that all groups could stop at once.
    pub fn needs_added_group(&self) -> bool {
        self.limits.max_unavailable == 0 || self.replicas <= self.limits.max_unavailable
    }

    /// Returns whether a probe or a readiness gate keeps a group unready while it loads the model.
    pub fn has_probe(&self) -> bool {
        let is_probed =
            |it: &Value| it["readinessProbe"].is_object() || it["startupProbe"].is_object();
        self.pods().any(|pod| {
            let mut gates = list_at(pod, "/spec/readinessGates").iter();
            list_at(pod, "/spec/containers").iter().any(is_probed)
                || list_at(pod, "/spec/initContainers").iter().any(is_probed)
                || gates.any(|gate| gate["conditionType"] != GROUP_READY)
        })
    }

    /// Returns the seconds that a group takes to load the model, if they are known.
    ///
    /// A pod shows only when it last became ready. A readiness probe that failed in between can
    /// only lengthen a group's time, so this takes the shortest time among the groups.
    pub fn load_seconds(&self) -> Option<i64> {
        if !self.has_probe() {
            return None;
        }
        let policy = self.spec.failure_policy.as_ref();
        let deadline = policy.and_then(|it| it.startup_deadline_seconds);
        let limit = deadline.map_or(STARTUP_SECONDS, i64::from);
        let (groups, policy) = (self.groups.iter(), self.spec.startup_policy());
        groups
            .filter_map(|group| group.load_seconds(policy, limit))
            .min()
    }

    /// Returns the number of desired groups of a slice that have no scheduled leader yet.
    pub fn missing_groups(&self, slice: u64) -> u64 {
        let groups = self.groups.iter().filter(|group| group.slice == slice);
        let scheduled = count(groups.filter(|group| !node_of(group.leader).is_empty()));
        self.replicas.saturating_sub(scheduled.into())
    }
}
