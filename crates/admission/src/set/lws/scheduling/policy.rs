//! Validates the policy, constraints, disruption mode and resource claims of the one [`Level`] that
//! `spec.scheduling` configures.

use lws_api::scheduling::{
    CompositePolicy, DisruptionMode, LeafPolicy, RoleScheduling, Scheduling, SchedulingConstraints,
    SharedResourceClaim, TopologyConstraint,
};
use lws_model::{ErrorList, Level};
use serde::Serialize;

use super::PATH;
use crate::formats::{is_dns1123_label, is_dns1123_subdomain, is_qualified_name};

/// The pods that one PodGroup covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CoveredPods {
    Lws,
    Group,
    Leader,
    Workers,
}

/// A `schedulingPolicy` of any level.
#[derive(Debug, Serialize)]
#[serde(untagged)]
enum ConfiguredPolicy {
    /// A *composite* policy: that of the whole LeaderWorkerSet or of each group.
    SetOrGroup(CompositePolicy),
    /// A *leaf* policy: that of only the leader or only the workers.
    LeaderOrWorkers(LeafPolicy),
}

impl ConfiguredPolicy {
    /// Returns whether `basic` and `gang` are set.
    fn variants(&self) -> [bool; 2] {
        match self {
            Self::SetOrGroup(policy) => [policy.basic.is_some(), policy.gang.is_some()],
            Self::LeaderOrWorkers(policy) => [policy.basic.is_some(), policy.gang.is_some()],
        }
    }
}

/// The part of `spec.scheduling` that configures one PodGroup template.
#[derive(Debug)]
pub(super) struct PodGroupConfig {
    pub scope: CoveredPods,
    policy: Option<ConfiguredPolicy>,
    constraints: Option<SchedulingConstraints>,
    disruption_mode: Option<DisruptionMode>,
    claims: Vec<SharedResourceClaim>,
}

impl PodGroupConfig {
    /// Returns the configurations of the active `level`: two if the leader and the workers are
    /// scheduled separately, and otherwise one.
    pub fn active(scheduling: &Scheduling, level: Level) -> Vec<Self> {
        let scheduling = scheduling.clone();
        let replica = scheduling.replica.unwrap_or_default();
        let role = |scope, role: RoleScheduling| Self {
            scope,
            policy: role
                .scheduling_policy
                .map(ConfiguredPolicy::LeaderOrWorkers),
            constraints: role.scheduling_constraints,
            disruption_mode: role.disruption_mode,
            claims: role.resource_claims.unwrap_or_default(),
        };
        match level {
            Level::Set => vec![Self {
                scope: CoveredPods::Lws,
                policy: scheduling
                    .scheduling_policy
                    .map(ConfiguredPolicy::SetOrGroup),
                constraints: scheduling.scheduling_constraints,
                disruption_mode: scheduling.disruption_mode,
                claims: Vec::new(),
            }],
            Level::Replica => vec![Self {
                scope: CoveredPods::Group,
                policy: replica.scheduling_policy.map(ConfiguredPolicy::SetOrGroup),
                constraints: replica.scheduling_constraints,
                disruption_mode: replica.disruption_mode,
                claims: Vec::new(),
            }],
            Level::Role => vec![
                role(CoveredPods::Leader, replica.leader.unwrap_or_default()),
                role(CoveredPods::Workers, replica.worker.unwrap_or_default()),
            ],
        }
    }

    /// Returns whether the effective policy is `gang`. That is the default only for a PodGroup that
    /// covers one whole group.
    pub fn is_gang(&self) -> bool {
        let [basic, gang] = self
            .policy
            .as_ref()
            .map_or([false; 2], ConfiguredPolicy::variants);
        gang || (!basic && self.scope == CoveredPods::Group)
    }

    /// Returns the path and value of `minCount` or `minGroupCount`, if it is set.
    pub fn min_count(&self) -> Option<(String, i32)> {
        let (field, count) = match self.policy.as_ref()? {
            ConfiguredPolicy::SetOrGroup(policy) => {
                ("minGroupCount", policy.gang.as_ref()?.min_group_count?)
            }
            ConfiguredPolicy::LeaderOrWorkers(policy) => {
                ("minCount", policy.gang.as_ref()?.min_count?)
            }
        };
        Some((self.path(&format!("schedulingPolicy.gang.{field}")), count))
    }

    pub fn topology(&self) -> &[TopologyConstraint] {
        self.constraints
            .as_ref()
            .and_then(|constraints| constraints.topology.as_deref())
            .unwrap_or_default()
    }

    /// Iterates over the resource claims with their paths.
    pub fn claims(&self) -> impl Iterator<Item = (String, &SharedResourceClaim)> {
        let claims = self.claims.iter().enumerate();
        claims.map(|(index, claim)| (self.path(&format!("resourceClaims[{index}]")), claim))
    }

    fn path(&self, field: &str) -> String {
        let config = match self.scope {
            CoveredPods::Lws => "",
            CoveredPods::Group => ".replica",
            CoveredPods::Leader => ".replica.leader",
            CoveredPods::Workers => ".replica.worker",
        };
        format!("{PATH}{config}.{field}")
    }
}

pub(super) fn check(configs: &[PodGroupConfig], errors: &mut ErrorList) {
    for config in configs {
        check_unions(config, errors);
    }
    for (path, count) in configs.iter().filter_map(PodGroupConfig::min_count) {
        if count < 1 {
            errors.invalid(path, count, "must be at least 1");
        }
    }
    for config in configs {
        check_topology(config, errors);
    }
    for (path, claim) in configs.iter().flat_map(PodGroupConfig::claims) {
        check_claim(&path, claim, errors);
    }
    for config in configs.iter().filter(|config| !config.is_gang()) {
        if let Some(mode) = &config.disruption_mode
            && mode.all.is_some()
        {
            errors.invalid(
                config.path("disruptionMode"),
                mode,
                "all requires the gang policy",
            );
        }
    }
}

fn check_unions(config: &PodGroupConfig, errors: &mut ErrorList) {
    let one_of = |fields| format!("must specify exactly one of {fields}");
    if let Some(policy) = &config.policy {
        let [basic, gang] = policy.variants();
        if basic == gang {
            errors.invalid(
                config.path("schedulingPolicy"),
                policy,
                one_of("basic, gang"),
            );
        }
    }
    if let Some(mode) = &config.disruption_mode
        && mode.single.is_some() == mode.all.is_some()
    {
        errors.invalid(config.path("disruptionMode"), mode, one_of("single, all"));
    }
    for (path, claim) in config.claims() {
        if claim.resource_claim_name.is_some() == claim.resource_claim_template_name.is_some() {
            let detail = one_of("resourceClaimName, resourceClaimTemplateName");
            errors.invalid(path, claim, detail);
        }
    }
}

fn check_topology(config: &PodGroupConfig, errors: &mut ErrorList) {
    let path = config.path("schedulingConstraints.topology");
    let topology = config.topology();
    errors.limit_items(&path, topology.len(), 1);
    for (index, TopologyConstraint { key }) in topology.iter().enumerate() {
        let path = format!("{path}[{index}].key");
        if key.is_empty() {
            errors.required(path, "must not be empty");
        } else if !is_qualified_name(key) {
            errors.invalid(path, key, "must be the key of a node label");
        }
    }
}

fn check_claim(path: &str, claim: &SharedResourceClaim, errors: &mut ErrorList) {
    if claim.name.is_empty() {
        errors.required(format!("{path}.name"), "must not be empty");
    } else if !is_dns1123_label(&claim.name) {
        errors.invalid(format!("{path}.name"), &claim.name, "must be a DNS label");
    }
    for (field, name) in [
        ("resourceClaimName", &claim.resource_claim_name),
        (
            "resourceClaimTemplateName",
            &claim.resource_claim_template_name,
        ),
    ] {
        if !name.as_deref().is_none_or(is_dns1123_subdomain) {
            errors.invalid(format!("{path}.{field}"), name, "must be a DNS subdomain");
        }
    }
}
