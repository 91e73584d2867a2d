//! `spec.placementPolicy` of a LeaderWorkerSet.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::{empty_as_absent, remove_description, rules};

/// Exclusive placement of groups and subgroups.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("x-kubernetes-validations" = rules::placement()))]
pub struct GroupPlacement {
    /// ExclusiveTopology: each group runs in one topology domain, without other groups of its
    /// namespace. None: no constraint, unless the LeaderWorkerSet has the annotation
    /// leaderworkerset.sigs.k8s.io/exclusive-topology.
    #[serde(
        rename = "type",
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "None"))]
    pub type_: Option<GroupPlacementType>,
    /// Node label key. Nodes with the same value form one topology domain, such as a rack. Required
    /// with ExclusiveTopology, and must be empty with None.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topology: Option<String>,
    /// Gives each subgroup its own topology domain. Requires leaderWorkerTemplate.subGroupPolicy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sub_group: Option<SubGroupPlacement>,
}

/// Exclusive placement of subgroups.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("x-kubernetes-validations" = rules::placement()))]
pub struct SubGroupPlacement {
    /// ExclusiveTopology: each subgroup runs in one topology domain, without other subgroups of its
    /// namespace. None: no constraint, unless the LeaderWorkerSet has the annotation
    /// leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology.
    #[serde(
        rename = "type",
        deserialize_with = "empty_as_absent",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(extend("default" = "None"))]
    pub type_: Option<GroupPlacementType>,
    /// Node label key. Nodes with the same value form one topology domain, such as a rack. Required
    /// with ExclusiveTopology, and must be empty with None.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topology: Option<String>,
}

/// The exclusivity of the topology domain of a group or subgroup.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
#[schemars(transform = remove_description)]
pub enum GroupPlacementType {
    /// No constraint.
    None,
    /// One group or subgroup per topology domain.
    ExclusiveTopology,
}

impl GroupPlacement {
    /// Returns the canonical policy for two topology keys, or `None` if both are absent or empty.
    pub fn exclusive(group: Option<&str>, subgroup: Option<&str>) -> Option<Self> {
        let [group, subgroup] = [group, subgroup].map(|key| key.filter(|key| !key.is_empty()));
        if group.is_none() && subgroup.is_none() {
            return None;
        }
        Some(Self {
            type_: Some(match group {
                Some(_) => GroupPlacementType::ExclusiveTopology,
                None => GroupPlacementType::None,
            }),
            topology: group.map(str::to_owned),
            sub_group: subgroup.map(|key| SubGroupPlacement {
                type_: Some(GroupPlacementType::ExclusiveTopology),
                topology: Some(key.to_owned()),
            }),
        })
    }

    /// Returns the topology key if groups are placed exclusively.
    pub fn group_topology(&self) -> Option<&str> {
        exclusive_key(self.type_, self.topology.as_deref())
    }

    /// Returns the topology key if subgroups are placed exclusively.
    pub fn subgroup_topology(&self) -> Option<&str> {
        let level = self.sub_group.as_ref()?;
        exclusive_key(level.type_, level.topology.as_deref())
    }
}

fn exclusive_key(type_: Option<GroupPlacementType>, key: Option<&str>) -> Option<&str> {
    match type_ {
        Some(GroupPlacementType::ExclusiveTopology) => key,
        Some(GroupPlacementType::None) | None => None,
    }
}
