//! `status.record` of LeaderWorkerSets and DisaggregatedSets: the facts that later reconciles decide
//! by. The conditions only display them.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rollout_state::RolloutState;

/// What the controller observed when it last wrote the status.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct StatusRecord {
    /// Phase of the rollout.
    #[schemars(with = "String")]
    pub phase: RolloutPhase,
    /// Whether a pause, a partition or a canary keeps old groups from being replaced.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub held: bool,
    /// Time since which the set has had groups that its rollout must replace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub update_start_time: Option<Time>,
    /// Whether the desired groups are available.
    pub available: bool,
    /// Time at which available last changed. Absent until the set has been available.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub availability_time: Option<Time>,
    /// Why an object of a LeaderWorkerSet cannot be written.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub write_failure: Option<WriteFailure>,
    /// Time since which a LeaderWorkerSet has lacked quota, or the ResourceClaim of a pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub over_quota_time: Option<Time>,
    /// Time since which a LeaderWorkerSet's new revision has lacked capacity, although the old one
    /// occupies none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unscheduled_time: Option<Time>,
    /// Whether the set is replacing a group for an eviction.
    pub surge_eviction: bool,
    /// The last two revisions whose rollout has finished, the latest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub finished_revisions: Vec<String>,
    /// The last two revisions in which a DisaggregatedSet has served with all roles, the latest
    /// first. An empty name means that no earlier revision has served.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub served_revisions: Vec<String>,
}

/// Phase of a rollout.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RolloutPhase {
    /// Another controller wrote the status, or nobody has yet.
    #[default]
    Unknown,
    /// No old group remains to be replaced.
    Idle,
    /// The rollout has not begun, because a group is being replaced for an eviction.
    Waiting,
    /// Old groups are being replaced.
    Updating,
    /// The rollout has missed `progressDeadlineSeconds`.
    DeadlineExceeded,
    /// The API server rejects the new template in a dry run.
    Rejected,
    /// A desired group may not restart again.
    Exhausted,
}

/// Reason for which an object cannot be written.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteFailure {
    /// The API server denies the creation of an object.
    CreateDenied,
    /// The creation of an object fails, because an admission webhook cannot be reached.
    WebhookUnreachable,
    /// The ResourceClaim of a pod is not being created.
    ClaimMissing,
    /// Any other write fails.
    Other,
}

impl StatusRecord {
    /// Returns whether no lws controller has recorded anything.
    pub fn is_unknown(&self) -> bool {
        self.phase == RolloutPhase::Unknown
    }

    /// Returns the state of the set's rollout.
    pub fn rollout(&self) -> RolloutState {
        RolloutState::new(self.is_updating() || self.held, self)
    }

    /// Returns whether groups remain to be replaced, even if the rollout is stalled.
    pub fn is_updating(&self) -> bool {
        self.update_start_time.is_some()
    }

    /// Returns whether the set is or has ever been available.
    pub fn has_been_available(&self) -> bool {
        self.availability_time.is_some()
    }
}

impl RolloutPhase {
    /// Returns whether the set cannot reach its spec without the user.
    pub fn is_stalled(self) -> bool {
        match self {
            Self::DeadlineExceeded | Self::Rejected | Self::Exhausted => true,
            Self::Unknown | Self::Idle | Self::Waiting | Self::Updating => false,
        }
    }
}
