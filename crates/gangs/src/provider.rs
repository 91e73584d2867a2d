//! Dispatches to the configured gang scheduling provider.

use lws_api::scheduling::Scheduling;
use lws_model::{Lws, Pod, PodGroupRef, SchedulerProvider, StatefulSet};

use super::error::SchedulingError;
use super::interface::{GroupGangPlan, GroupInput, LwsGangPlan, LwsInput};
use super::native::plan as native;
use super::snapshot::GangSnapshot;
use super::volcano::plan as volcano;

/// A gang scheduling implementation.
#[derive(Clone, Copy)]
pub enum Provider {
    /// No provider is configured, so `spec.scheduling` is an error.
    Disabled,
    /// Workloads and PodGroups of `scheduling.k8s.io`. Applies only with `spec.scheduling`.
    Native,
    /// Volcano PodGroups. Applies to every LeaderWorkerSet.
    Volcano,
}

impl Provider {
    /// Plans the Workload and PodGroups that must exist before the leader StatefulSet or Deployment
    /// is written.
    ///
    /// An error that affects only individual groups is reported, but does not block the StatefulSet
    /// or Deployment.
    pub fn plan_lws(self, input: &LwsInput<'_>, scheduling: &Scheduling) -> LwsGangPlan {
        let mut out = LwsGangPlan::default();
        let result = match self {
            Self::Disabled => Err(SchedulingError::no_provider()),
            Self::Native => native::plan_lws(input, scheduling, &mut out),
            Self::Volcano => volcano::plan_lws(input, scheduling, &mut out),
        };
        if let Err(error) = result {
            out.plan.errors.push(error.clone().into());
            out.status.error = Some(error);
        }
        out
    }

    /// Plans the PodGroups that must exist before a group is scheduled.
    pub fn plan_group(self, input: &GroupInput<'_>) -> GroupGangPlan {
        let mut out = GroupGangPlan::default();
        let result = match (self, &input.lws.spec.scheduling) {
            (Self::Disabled | Self::Native, None) => Ok(()),
            (Self::Disabled, Some(_)) => Err(SchedulingError::no_provider()),
            (Self::Native, Some(scheduling)) => native::plan_group(input, scheduling, &mut out),
            (Self::Volcano, _) => volcano::plan_group(input, &mut out),
        };
        // Report an error as a warning event. Routine waits cause no event, because the provider
        // sets `blocked` for them and returns `Ok`.
        if let Err(error) = result {
            out.event = Some(input.warning(error.reason, error.message.clone()));
            out.blocked = Some(error);
        }
        out
    }

    /// Returns the values from which the pod webhook derives the PodGroup name of the workers, if
    /// the provider needs them.
    pub fn worker_pod_group(self, input: &GroupInput<'_>) -> Option<PodGroupRef> {
        match self {
            Self::Native => native::worker_pod_group(input),
            Self::Disabled | Self::Volcano => None,
        }
    }

    /// Returns whether the pods of `workers` join a different gang than their leader.
    pub fn is_split(self, input: &GroupInput<'_>, workers: &StatefulSet) -> bool {
        match self {
            Self::Native => native::is_split(input, workers),
            Self::Disabled | Self::Volcano => false,
        }
    }
}

impl GangSnapshot {
    /// Returns the provider that the manager is configured with.
    pub fn provider(&self) -> Provider {
        match self.capabilities.scheduler_provider {
            None => Provider::Disabled,
            Some(SchedulerProvider::Kubernetes) => Provider::Native,
            Some(SchedulerProvider::Volcano) => Provider::Volcano,
        }
    }

    /// Returns whether the PodGroups of a leader are usable, so that its scheduling gate can be
    /// removed.
    pub fn has_pod_groups(&self, leader: &Pod, lws: &Lws) -> bool {
        match (self.provider(), &lws.spec.scheduling) {
            (Provider::Disabled | Provider::Native, None) => true,
            (Provider::Disabled, Some(_)) => false,
            (Provider::Native, Some(scheduling)) => {
                native::has_pod_groups(self, lws, scheduling, leader)
            }
            (Provider::Volcano, _) => volcano::has_pod_group(self, lws, leader),
        }
    }
}
