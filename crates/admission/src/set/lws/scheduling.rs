//! Validates gang scheduling (`spec.scheduling`), which must configure exactly one [`Level`]: the
//! whole LeaderWorkerSet, each group, or the leader and the workers separately.

mod delegation;
mod policy;
mod templates;
mod update;

use std::collections::BTreeMap;

pub(super) use delegation::check_owner;
use lws_api::leaderworkerset::StartupPolicy;
use lws_api::names::annotation::EXCLUSIVE_TOPOLOGY;
use lws_api::scheduling::Scheduling;
use lws_model::{Capabilities, ErrorList, Level, SchedulerProvider};
use policy::{CoveredPods, PodGroupConfig};

use super::replicas::SIZE_PATH;
use super::view::LwsView;
use crate::set::volcano::{self, AnnotatedGroup};

const PATH: &str = "spec.scheduling";

/// Validates `spec.scheduling` of a LeaderWorkerSet, including the restrictions on updates.
pub(super) fn check(
    new: &LwsView<'_>,
    old: Option<&LwsView<'_>>,
    capabilities: &Capabilities,
    errors: &mut ErrorList,
) {
    let had_scheduling = old.is_some_and(|old| old.spec.scheduling.is_some());
    if had_scheduling && new.spec.scheduling.is_none() {
        errors.forbidden(PATH, "cannot be removed from an existing LeaderWorkerSet");
    }
    check_spec(new, old, had_scheduling, capabilities, errors);
    // Skip the Volcano annotations of a child of a DisaggregatedSet. They are validated together
    // with the annotations of that DisaggregatedSet.
    if capabilities.scheduler_provider == Some(SchedulerProvider::Volcano) && !new.is_role() {
        errors.ratchet(new, old, check_volcano_annotations);
    }
}

fn check_volcano_annotations(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let group = AnnotatedGroup {
        prefix: "",
        own: &lws.metadata.annotations,
        template: lws.template(),
        ds: &BTreeMap::new(),
    };
    volcano::check(&group, errors);
}

/// Validates `spec.scheduling` if it is set. A DisaggregatedSet role passes no `old`, because a
/// change of its scheduling creates new LeaderWorkerSets.
pub(super) fn check_spec(
    lws: &LwsView<'_>,
    old: Option<&LwsView<'_>>,
    had_scheduling: bool,
    capabilities: &Capabilities,
    errors: &mut ErrorList,
) {
    let Some(scheduling) = &lws.spec.scheduling else {
        return;
    };
    // Objects that already use gang scheduling stay editable when the feature gate or the scheduler
    // provider changes.
    if !had_scheduling {
        if !capabilities.workload_aware_scheduling {
            return errors.forbidden(PATH, "requires the feature gate WorkloadAwareScheduling");
        }
        check_provider(capabilities, errors);
    }
    let level = Level::from_spec(scheduling);
    if capabilities.scheduler_provider == Some(SchedulerProvider::Kubernetes) {
        delegation::check(lws.metadata, level, errors);
    }
    let Some(level) = level else {
        return errors.invalid(
            PATH,
            scheduling,
            "requires exactly one active scheduling level",
        );
    };
    if let Some(old) = old {
        update::check(lws, old, scheduling, errors);
    }
    let configs = PodGroupConfig::active(scheduling, level);
    policy::check(&configs, errors);
    check_counts(lws.spec.size(), level, &configs, errors);
    check_conflicts(lws, level, &configs, errors);
    templates::check(lws, &configs, errors);
    if capabilities.scheduler_provider == Some(SchedulerProvider::Volcano) {
        check_volcano(scheduling, level, errors);
    }
    if had_scheduling && let Some(old) = old {
        delegation::check_update(lws.metadata, old.metadata, errors);
    }
}

fn check_provider(capabilities: &Capabilities, errors: &mut ErrorList) {
    match capabilities.scheduler_provider {
        None => errors.required(PATH, "requires a configured scheduler provider"),
        Some(SchedulerProvider::Kubernetes) => {
            let served = capabilities.served;
            for (kind, is_served) in [
                ("Workload", served.workload),
                ("PodGroup", served.pod_group),
            ] {
                if !is_served {
                    let detail = format!(
                        "the API server does not serve {kind} of scheduling.k8s.io/v1beta1"
                    );
                    errors.forbidden(PATH, detail);
                }
            }
        }
        Some(SchedulerProvider::Volcano) => {}
    }
}

/// Requires each gang to include all of its pods, because a partially scheduled group cannot serve.
fn check_counts(size: i32, level: Level, configs: &[PodGroupConfig], errors: &mut ErrorList) {
    if level == Level::Role && size < 2 {
        let detail = "must be at least 2 when the leader and workers are scheduled separately";
        errors.invalid(SIZE_PATH, size, detail);
    }
    for config in configs {
        let Some((path, count)) = config.min_count() else {
            continue;
        };
        let pods = match config.scope {
            CoveredPods::Leader => 1,
            CoveredPods::Workers => size.saturating_sub(1),
            CoveredPods::Lws | CoveredPods::Group => {
                errors.forbidden(path, "is derived from replicas and size");
                continue;
            }
        };
        if count != pods {
            let detail = format!("must be {pods}, the number of these pods in a group");
            errors.invalid(path, count, detail);
        }
    }
}

/// Denies combining gang scheduling with settings that create the workers only after their leader
/// is scheduled.
fn check_conflicts(
    lws: &LwsView<'_>,
    level: Level,
    configs: &[PodGroupConfig],
    errors: &mut ErrorList,
) {
    let is_gang = configs.iter().any(PodGroupConfig::is_gang);
    if level != Level::Role && is_gang && lws.spec.startup_policy() == StartupPolicy::LeaderReady {
        errors.forbidden(
            PATH,
            "startupPolicy LeaderReady creates workers after the leader is scheduled, so the gang \
             would never be complete",
        );
    }
    let annotation = lws.metadata.annotation(EXCLUSIVE_TOPOLOGY);
    let is_exclusive =
        annotation.is_some_and(|key| !key.is_empty()) || lws.spec.group_topology().is_some();
    if is_exclusive && (is_gang || configs.iter().any(|config| !config.topology().is_empty())) {
        let detail = format!(
            "cannot be combined with exclusive placement by spec.placementPolicy or the \
             annotation {EXCLUSIVE_TOPOLOGY}"
        );
        errors.forbidden(PATH, detail);
    }
}

/// Denies what Volcano cannot express. It supports only one gang per group, without constraints or
/// a disruption mode.
fn check_volcano(scheduling: &Scheduling, level: Level, errors: &mut ErrorList) {
    if level != Level::Replica {
        return errors.forbidden(PATH, "Volcano supports the replica level only");
    }
    let Some(replica) = &scheduling.replica else {
        return;
    };
    let path = |field| format!("{PATH}.replica.{field}");
    let policy = replica.scheduling_policy.as_ref();
    if policy.is_some_and(|policy| policy.basic.is_some()) {
        errors.forbidden(
            path("schedulingPolicy"),
            "Volcano supports the gang policy only",
        );
    }
    if replica.scheduling_constraints.is_some() {
        errors.forbidden(path("schedulingConstraints"), "is not supported by Volcano");
    }
    if replica.disruption_mode.is_some() {
        errors.forbidden(path("disruptionMode"), "is not supported by Volcano");
    }
}
