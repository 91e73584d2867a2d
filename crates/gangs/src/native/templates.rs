//! Translates `spec.scheduling` into the PodGroup templates of a Workload.

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::scheduling::{
    CompositePolicy, DisruptionMode, LeafPolicy, RoleScheduling, Scheduling, SchedulingConstraints,
    SharedResourceClaim,
};
use lws_model::{Disruption, GangClaim, Level, PodGroupPolicy, PodGroupSettings};
use lws_resources::group_size;

use crate::error::SchedulingError;

/// A desired PodGroup template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredTemplate {
    /// The name within the Workload: `lws`, `replica`, `leader` or `worker`.
    pub name: &'static str,
    /// The settings that each PodGroup of this template gets.
    pub settings: PodGroupSettings,
}

/// Gang sizes, in pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// The size of a gang that spans the LeaderWorkerSet.
    pub lws: u32,
    /// The size of one group.
    pub group: u32,
}

impl Sizes {
    /// Returns sizes for building the templates of a single group.
    pub fn for_group(group: u32) -> Self {
        Self { lws: 0, group }
    }
}

/// Returns the scheduling [`Level`] and its templates. The policy defaults to `gang` for a PodGroup
/// that covers one group, and otherwise to `basic`. Fails if several levels are configured.
pub fn templates(
    spec: &LeaderWorkerSetSpec,
    scheduling: &Scheduling,
    sizes: Sizes,
) -> Result<(Level, Vec<DesiredTemplate>), SchedulingError> {
    let level = Level::from_spec(scheduling).ok_or_else(SchedulingError::ambiguous_level)?;
    let replica = scheduling.replica.clone().unwrap_or_default();
    let class = spec
        .leader_worker_template
        .leader_template()
        .priority_class_name()
        .unwrap_or_default();
    let template = |name, policy, constraints: &Option<_>, mode: &Option<_>| DesiredTemplate {
        name,
        settings: PodGroupSettings {
            policy,
            topology: topology(constraints.as_ref()),
            disruption: mode.as_ref().map(disruption),
            claims: Vec::new(),
            priority_class: class.to_owned(),
        },
    };
    let role = |name, config: Option<RoleScheduling>, count| {
        let config = config.unwrap_or_default();
        let mut template = template(
            name,
            role_policy(config.scheduling_policy.as_ref(), count),
            &config.scheduling_constraints,
            &config.disruption_mode,
        );
        template.settings.claims = config.resource_claims.iter().flatten().map(claim).collect();
        template
    };
    let templates = match level {
        Level::Set => vec![template(
            "lws",
            set_or_group_policy(scheduling.scheduling_policy.as_ref(), false, sizes.lws),
            &scheduling.scheduling_constraints,
            &scheduling.disruption_mode,
        )],
        Level::Replica => vec![template(
            "replica",
            set_or_group_policy(replica.scheduling_policy.as_ref(), true, sizes.group),
            &replica.scheduling_constraints,
            &replica.disruption_mode,
        )],
        Level::Role => vec![
            role("leader", replica.leader, 1),
            role("worker", replica.worker, sizes.group.saturating_sub(1)),
        ],
    };
    Ok((level, templates))
}

/// Computes the gang sizes from the spec and the sizes of the `existing` groups.
///
/// `exhausted` is the number of failed groups that are no longer recreated. They are left out,
/// because a gang that waited for their pods could never be scheduled again.
pub fn sizes(spec: &LeaderWorkerSetSpec, existing: &[u32], exhausted: usize) -> Sizes {
    let replicas = u32::try_from(spec.replicas())
        .unwrap_or_default()
        .saturating_sub(u32::try_from(exhausted).unwrap_or(u32::MAX));
    let group = group_size(spec);
    Sizes {
        lws: lws_min_count(replicas, group, existing),
        group,
    }
}

/// Returns the `minCount` of a gang that spans a LeaderWorkerSet. That is the number of pods that
/// are guaranteed to exist, even while a rollout changes the group size. A higher count could block
/// the gang indefinitely.
///
/// `existing` holds the sizes of the current groups, and `size` is the desired size. An existing
/// group counts with the smaller of its own size and `size`. A missing group counts with the
/// smallest size in use. With 3 replicas of size 3 and existing groups of 3 and 2, the result is 3
/// + 2 + 2.
pub(super) fn lws_min_count(replicas: u32, size: u32, existing: &[u32]) -> u32 {
    let mut guaranteed: Vec<u32> = existing.iter().map(|group| size.min(*group)).collect();
    guaranteed.sort_unstable();
    let desired = usize::try_from(replicas).unwrap_or(usize::MAX);
    let missing = u32::try_from(desired.saturating_sub(guaranteed.len())).unwrap_or(u32::MAX);
    let smallest = guaranteed.first().copied().unwrap_or(size);
    let sum = guaranteed
        .iter()
        .take(desired)
        .fold(missing.saturating_mul(smallest), |sum, group| {
            sum.saturating_add(*group)
        });
    // `minCount` is a positive int32.
    sum.clamp(1, i32::MAX.unsigned_abs())
}

fn gang(is_gang: bool, min_count: u32) -> PodGroupPolicy {
    if is_gang {
        PodGroupPolicy::Gang {
            min_count: min_count.max(1),
        }
    } else {
        PodGroupPolicy::Basic
    }
}

/// Returns the policy of a PodGroup that covers a whole set or group. The API calls this a
/// [`CompositePolicy`], as opposed to the [`LeafPolicy`] of only the leader or the workers.
fn set_or_group_policy(
    policy: Option<&CompositePolicy>,
    is_gang_by_default: bool,
    count: u32,
) -> PodGroupPolicy {
    let is_gang = policy.map_or(is_gang_by_default, |policy| policy.gang.is_some());
    gang(is_gang, count)
}

/// Returns the policy of the PodGroup for only the leader or only the workers. Ignores an explicit
/// `minCount`, because validation requires it to equal their pod `count`.
fn role_policy(policy: Option<&LeafPolicy>, count: u32) -> PodGroupPolicy {
    gang(policy.is_some_and(|config| config.gang.is_some()), count)
}

fn topology(constraints: Option<&SchedulingConstraints>) -> Vec<String> {
    let Some(listed) = constraints.and_then(|config| config.topology.as_ref()) else {
        return Vec::new();
    };
    listed
        .iter()
        .map(|constraint| constraint.key.clone())
        .collect()
}

fn disruption(mode: &DisruptionMode) -> Disruption {
    if mode.all.is_some() {
        Disruption::All
    } else {
        Disruption::Single
    }
}

fn claim(claim: &SharedResourceClaim) -> GangClaim {
    GangClaim {
        name: claim.name.clone(),
        claim: claim.resource_claim_name.clone(),
        template: claim.resource_claim_template_name.clone(),
    }
}
