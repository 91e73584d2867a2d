//! Translates `spec.scheduling` into the PodGroup templates of a Workload.

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::scheduling::{
    CompositePolicy, DisruptionMode, LeafPolicy, RoleScheduling, Scheduling, SchedulingConstraints,
    SharedResourceClaim,
};

use super::min_count::lws_min_count;
use crate::model::{Claim, Disruption, Level, PodGroupPolicy, PodGroupSettings};
use crate::resources::group_size;
use crate::scheduling::SchedulingError;

/// A desired PodGroup template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredTemplate {
    /// The name within the Workload: `lws`, `replica`, `leader` or `worker`.
    pub name: &'static str,
    /// The scheduling settings.
    pub settings: PodGroupSettings,
}

/// Gang sizes, in pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sizes {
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
pub(crate) fn templates(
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
/// `exhausted` groups exceeded `maxGroupRestarts` and are not recreated. If the gang waited for
/// their pods, no other group could be scheduled again.
pub(crate) fn sizes(spec: &LeaderWorkerSetSpec, existing: &[u32], exhausted: usize) -> Sizes {
    let replicas = u32::try_from(spec.replicas()).unwrap_or_default();
    let replicas = replicas.saturating_sub(u32::try_from(exhausted).unwrap_or(u32::MAX));
    let group = group_size(spec);
    Sizes {
        lws: lws_min_count(replicas, group, existing),
        group,
    }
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

fn set_or_group_policy(
    policy: Option<&CompositePolicy>,
    is_gang_by_default: bool,
    count: u32,
) -> PodGroupPolicy {
    let is_gang = policy.map_or(is_gang_by_default, |policy| policy.gang.is_some());
    gang(is_gang, count)
}

/// Returns the policy of a role, which is the leader or the workers. An explicit `minCount` is
/// ignored, because validation requires it to equal the role's pod count.
fn role_policy(policy: Option<&LeafPolicy>, count: u32) -> PodGroupPolicy {
    gang(policy.is_some_and(|config| config.gang.is_some()), count)
}

fn topology(constraints: Option<&SchedulingConstraints>) -> Vec<String> {
    let listed = constraints.and_then(|config| config.topology.as_ref());
    listed
        .into_iter()
        .flatten()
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

fn claim(claim: &SharedResourceClaim) -> Claim {
    Claim {
        name: claim.name.clone(),
        claim: claim.resource_claim_name.clone(),
        template: claim.resource_claim_template_name.clone(),
    }
}
