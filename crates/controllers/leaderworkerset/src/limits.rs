//! Resolves `maxUnavailable`, `maxSurge` and the partition of a LeaderWorkerSet to numbers of
//! groups, for both kinds of `groupIdentity`.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_model::numbers::unsigned;
use lws_model::{IntOrPercent, Round};

/// The largest value of an `int32` API field.
pub(super) const API_MAX: u32 = i32::MAX.unsigned_abs();

/// The rolling update configuration, resolved to numbers of groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RolloutLimits {
    /// `spec.replicas`.
    pub desired_replicas: u32,
    /// The partition in the spec. Groups below it keep their revision.
    pub user_partition: u32,
    /// `maxUnavailable`, rounded down.
    pub max_unavailable: u32,
    /// `maxUnavailable`, if it is a percentage that allows progress.
    pub unavailable_percent: Option<u32>,
    /// `maxSurge`, rounded up and capped at the desired replicas.
    pub max_surge: u32,
    /// The lowest [floor](Self::floor): 1 while the last serving group must stay, and otherwise 0.
    pub min_serving: u32,
}

/// An invalid `maxUnavailable` or `maxSurge`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: invalid value {value:?}: neither a number nor a percentage")]
pub struct InvalidLimit {
    field: &'static str,
    value: String,
}

impl RolloutLimits {
    /// Resolves the limits of a spec. Negative values count as zero.
    ///
    /// # Errors
    /// Fails if a limit is a string that is not a percentage.
    pub fn from_spec(spec: &LeaderWorkerSetSpec) -> Result<Self, InvalidLimit> {
        let desired_replicas = unsigned(spec.replicas());
        let unavailable = resolve(
            "maxUnavailable",
            &spec.max_unavailable(),
            desired_replicas,
            Round::Down,
        )?;
        let max_surge = resolve("maxSurge", &spec.max_surge(), desired_replicas, Round::Up)?
            .min(desired_replicas);
        // If both limits round to zero, no group could be replaced. So allow one unavailable group,
        // as a Deployment does.
        let cannot_progress = unavailable == 0 && max_surge == 0 && desired_replicas > 0;
        let max_unavailable = if cannot_progress { 1 } else { unavailable };
        Ok(Self {
            desired_replicas,
            user_partition: unsigned(spec.partition()),
            max_unavailable,
            unavailable_percent: match &spec.max_unavailable() {
                IntOrString::Int(_) => None,
                _ if cannot_progress => None,
                percent => IntOrPercent::resolve(percent, 100, Round::Down),
            },
            max_surge,
            min_serving: 0,
        })
    }

    /// Returns the *floor*: how many groups must stay ready in a rollout that started with
    /// `baseline` groups.
    ///
    /// A scale-up during the rollout does not raise the floor, because the added groups may be
    /// unable to start until old groups are deleted.
    pub fn floor(self, baseline: Option<u32>) -> u32 {
        let groups = baseline.unwrap_or(u32::MAX).min(self.desired_replicas);
        let unavailable = self
            .unavailable_percent
            .map_or(self.max_unavailable, |percent| {
                u32::try_from(u64::from(percent) * u64::from(groups) / 100).unwrap_or(u32::MAX)
            });
        groups.saturating_sub(unavailable).max(self.min_serving)
    }

    /// Raises `baseline`, the recorded group count before a rollout, to the number of `ready`
    /// groups. The result is at most the desired replicas.
    pub(crate) fn raise_baseline(self, baseline: u32, ready: u32) -> u32 {
        baseline.max(ready).min(self.desired_replicas)
    }

    /// Returns the desired replicas plus `maxSurge`.
    pub fn max_replicas(self) -> u32 {
        self.desired_replicas
            .saturating_add(self.max_surge)
            .min(API_MAX)
    }

    /// Returns how many groups to run, including surge groups. `unready` counts the desired groups
    /// that are missing, unready or old.
    ///
    /// Near the end of a rollout, only `unready - maxUnavailable` surge groups remain.
    pub fn replicas_for(self, unready: u32) -> u32 {
        if unready > self.max_surge {
            return self.max_replicas();
        }
        self.desired_replicas
            .saturating_add(unready.saturating_sub(self.max_unavailable))
            .min(API_MAX)
    }

    /// Returns `maxUnavailable` for the leader StatefulSet.
    ///
    /// It includes `maxSurge`, because the StatefulSet counts starting surge leaders as
    /// unavailable, and would otherwise delay updates. lws enforces the user's limit through the
    /// partition.
    pub fn sts_max_unavailable(self) -> u32 {
        self.max_unavailable
            .saturating_add(self.max_surge)
            .clamp(1, API_MAX)
    }
}

fn resolve(
    field: &'static str,
    value: &IntOrString,
    total: u32,
    round: Round,
) -> Result<u32, InvalidLimit> {
    IntOrPercent::resolve(value, total, round).ok_or_else(|| InvalidLimit {
        field,
        value: match value {
            IntOrString::Int(number) => number.to_string(),
            IntOrString::String(text) => text.clone(),
        },
    })
}
