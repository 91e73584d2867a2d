//! Pauses the leader Deployment while its rollout is [stopped](StopCause) (paused or past its
//! deadline), and directs scaling to the revision that serves.
//!
//! Kubernetes scales the ReplicaSets of a paused Deployment in proportion to their sizes, whether
//! they serve or not. If one ReplicaSet is shrunk, Kubernetes gives the freed replicas to the
//! largest. So lws shrinks the ReplicaSets without a ready group, before a scale-down and after a
//! scale-up.
//!
//! For example, with 3 ready old groups and a new one that fails:
//!
//! | Scaled to | The controller writes | Old | New |
//! |---|---|---:|---:|
//! | 2 | New ReplicaSet: 0 | 4 | 0 |
//! | | Deployment: 2 | 2 | 0 |
//! | 8 instead | Deployment: 8 | 6 | 2 |
//! | | New ReplicaSet: 1 | 7 | 1 |
//!
//! After a scale-up, a new ReplicaSet that serves is shrunk in the same way: see [`canary`].
//!
//! Leaders that exist only between two of these writes keep their scheduling gate.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::names::label;
use lws_model::numbers::{count, unsigned};
use lws_model::{Deployment, IntOrPercent, Pod, ReplicaSet, Round, Timers, state};
use lws_plan::metadata_patch::MetadataPatch;
use serde::Deserialize;
use serde_json::Value;

use crate::context::LwsContext;
use crate::leader_workload::mutated_write;
use crate::leader_workload::verdict::Workaround;
use crate::limits::RolloutLimits;
use crate::snapshot::LwsSnapshot;
use crate::stop::NewGroups;
use crate::stop::cause::StopCause;

/// How to scale the Deployment and its ReplicaSets while the rollout is paused or past its
/// deadline.
pub(super) struct HashStop<'a> {
    pub cause: StopCause,
    scaling: Scaling,
    /// The ReplicaSets that have replicas, oldest first.
    replica_sets: Vec<(&'a ReplicaSet, ReplicaSetShare)>,
}

impl<'a> HashStop<'a> {
    /// Returns why the rollout is stopped, or `None` if it is not, or if there is no rollout.
    pub fn cause(context: &LwsContext<'_>, timers: &Timers) -> Option<StopCause> {
        // Without old groups, pausing the Deployment would protect nothing, so leave it running.
        // Test: `deployment_is_paused_only_while_it_has_old_groups`.
        if context.workload.owned().is_none() || !has_old_replicas(context) {
            return None;
        }
        StopCause::assess(context, new_groups(context, timers), timers)
    }

    /// Decides how to scale the Deployment of a stopped rollout. The `eviction_surge` groups that
    /// replace evicted ones are added like those of a scale-up.
    pub fn decide(context: &LwsContext<'a>, cause: StopCause, eviction_surge: u32) -> Option<Self> {
        let snapshot = context.snapshot;
        let deployment = snapshot.deployment.as_deref()?;
        let limits = RolloutLimits {
            desired_replicas: context
                .limits
                .desired_replicas
                .saturating_add(eviction_surge),
            ..context.limits
        };
        let replica_sets: Vec<_> = active(snapshot)
            .into_iter()
            .map(|replica_set| (replica_set, ReplicaSetShare::of(replica_set, context)))
            .collect();
        // If an admission webhook altered the last write, the Deployment may not be paused. Its
        // controller would then undo any resize of a ReplicaSet, so scale only the Deployment.
        // Test: `scale_down_is_left_to_kubernetes_after_a_mutated_write`.
        let scaling = if mutated_write::last(context).is_some() {
            Scaling::to(limits.desired_replicas)
        } else {
            let shares: Vec<_> = replica_sets.iter().map(|(_, share)| *share).collect();
            Scaling::decide(limits, StoredScale::of(deployment, &shares), &shares)
        };
        Some(Self {
            cause,
            scaling,
            replica_sets,
        })
    }

    /// Returns `spec.replicas` of the desired Deployment.
    pub fn replicas(&self) -> u32 {
        self.scaling.replicas
    }

    /// Returns whether `leader` keeps its scheduling gate, because its ReplicaSet may be about to
    /// shrink.
    pub fn defers(&self, leader: &Pod) -> bool {
        self.scaling.unready_limit.is_some()
            && self.replica_sets.iter().any(|(replica_set, share)| {
                (share.is_unready() || share.is_new)
                    && leader.meta.is_controlled_by(&replica_set.meta.uid)
            })
    }

    /// Annotates the desired Deployment with the reason why the rollout is stopped, and with the
    /// size limit for unready ReplicaSets.
    pub fn record(&self, deployment: &mut Value) {
        self.cause.record(deployment);
        if let Some(groups) = self.scaling.unready_limit {
            let patch = MetadataPatch::annotations([state::encode_unready_limit(groups)]);
            json_patch::merge(deployment, &patch.body());
        }
    }

    /// Returns the write that shrinks a ReplicaSet, if scaling has left one with too many replicas.
    pub fn shrink(&self) -> Option<Workaround<'a>> {
        let Shrink { position, replicas } = self.scaling.shrink?;
        let (replica_set, _) = self.replica_sets.get(position)?;
        Some(Workaround::ShrinkReplicaSet(replica_set, replicas))
    }
}

/// Returns whether a ReplicaSet with an outdated template has replicas. The revision label alone
/// cannot tell, because `kubectl rollout restart` of the Deployment keeps the revision.
pub(super) fn has_old_replicas(context: &LwsContext<'_>) -> bool {
    match active(context.snapshot).as_slice() {
        [] => false,
        [only] => only.meta.label(label::REVISION) != context.revision.key,
        [_, _, ..] => true,
    }
}

/// Returns whether several ReplicaSets have replicas. Kubernetes then runs `maxSurge` more groups
/// in a paused Deployment.
pub(super) fn has_several_revisions(snapshot: &LwsSnapshot) -> bool {
    active(snapshot).len() > 1
}

/// Returns whether a scale-down by one replica would delete a serving group in favor of one that
/// does not serve. Kubernetes takes the replica from the largest ReplicaSet, or the oldest of the
/// largest.
pub(super) fn would_lose_serving_group(context: &LwsContext<'_>) -> bool {
    let replica_sets = active(context.snapshot).into_iter().rev();
    let shares = Vec::from_iter(replica_sets.map(|it| ReplicaSetShare::of(it, context)));
    let largest = shares.iter().max_by_key(|it| it.replicas);
    sum(shares.iter().map(|it| it.ready)) <= context.limits.desired_replicas
        && largest.is_some_and(|it| it.ready >= it.replicas)
}

/// Returns the ReplicaSets that have replicas, oldest first.
fn active(snapshot: &LwsSnapshot) -> Vec<&ReplicaSet> {
    let mut active: Vec<&ReplicaSet> = snapshot
        .replica_sets
        .values()
        .map(|replica_set| &**replica_set)
        .filter(|replica_set| replica_set.replicas > 0)
        .collect();
    active.sort_by_key(|replica_set| replica_set.meta.creation_timestamp);
    active
}

fn new_groups(context: &LwsContext<'_>, timers: &Timers) -> NewGroups {
    let (snapshot, key) = (context.snapshot, &context.revision.key);
    let requested = active(snapshot)
        .into_iter()
        .filter(|replica_set| replica_set.meta.label(label::REVISION) == key)
        .map(|replica_set| unsigned(replica_set.replicas))
        .fold(0, u32::saturating_add);
    let available = snapshot.ready_leaders().filter(|leader| {
        leader.meta.label(label::REVISION) == key
            && !snapshot.availability.is_waiting(leader, timers)
    });
    NewGroups {
        // A paused Deployment can scale one ReplicaSet above `spec.replicas`. The extra leaders
        // stay gated, so do not count them.
        requested: requested.min(context.limits.desired_replicas),
        available: count(available),
    }
}

/// The size and readiness of one ReplicaSet, in groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ReplicaSetShare {
    replicas: u32,
    ready: u32,
    /// Whether the ReplicaSet has the revision that is being rolled out.
    is_new: bool,
}

impl ReplicaSetShare {
    fn of(replica_set: &ReplicaSet, context: &LwsContext<'_>) -> Self {
        let leaders = context.snapshot.ready_leaders();
        let ready = leaders.filter(|leader| leader.meta.is_controlled_by(&replica_set.meta.uid));
        Self {
            replicas: unsigned(replica_set.replicas),
            ready: count(ready),
            is_new: replica_set.meta.label(label::REVISION) == context.revision.key,
        }
    }

    fn is_unready(self) -> bool {
        self.ready == 0
    }
}

/// The replica count of the existing Deployment, and the progress of its last resize.
#[derive(Clone, Copy, Debug)]
struct StoredScale {
    replicas: u32,
    /// The total replicas to which lws shrinks the ReplicaSets without a ready group, after a
    /// scale-up has grown them.
    unready_limit: Option<u32>,
    /// Whether the Deployment is paused and Kubernetes has finished distributing its replicas over
    /// the ReplicaSets.
    is_distributed: bool,
}

impl StoredScale {
    fn of(deployment: &Deployment, shares: &[ReplicaSetShare]) -> Self {
        let replicas = unsigned(deployment.replicas);
        // If several ReplicaSets have replicas, Kubernetes distributes `replicas + maxSurge` over
        // them.
        let surge = match shares {
            [_, _, ..] => max_surge(deployment).unwrap_or_default(),
            [] | [_] => 0,
        };
        let distributed = sum(shares.iter().map(|share| share.replicas));
        Self {
            replicas,
            unready_limit: state::unready_limit(&deployment.meta),
            is_distributed: deployment.is_paused
                && deployment.status.observed_generation >= deployment.meta.generation
                && distributed == replicas.saturating_add(surge),
        }
    }
}

fn max_surge(deployment: &Deployment) -> Option<u32> {
    let stored = deployment.strategy.pointer("/rollingUpdate/maxSurge")?;
    let limit = IntOrString::deserialize(stored).ok()?;
    IntOrPercent::resolve(&limit, unsigned(deployment.replicas), Round::Up)
}

/// The next change to the Deployment or a ReplicaSet on the way to the desired replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Scaling {
    /// `spec.replicas` of the Deployment.
    replicas: u32,
    /// The total replicas to which lws shrinks the ReplicaSets without a ready group, after a
    /// scale-up has grown them. Stored as [`state::unready_limit`].
    unready_limit: Option<u32>,
    shrink: Option<Shrink>,
}

/// A scale-down of one ReplicaSet. `position` is its index among the ReplicaSets that have
/// replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Shrink {
    position: usize,
    replicas: u32,
}

impl Scaling {
    /// Scales the Deployment to `replicas`, and leaves their distribution over the ReplicaSets to
    /// Kubernetes.
    fn to(replicas: u32) -> Self {
        Self {
            replicas,
            unready_limit: None,
            shrink: None,
        }
    }

    fn decide(limits: RolloutLimits, stored: StoredScale, shares: &[ReplicaSetShare]) -> Self {
        let desired = limits.desired_replicas;
        // When scaling to 0, or if no group is ready, there is no serving group to protect. Leave
        // scaling to Kubernetes.
        // Test: `nothing_shrinks_without_scaling_or_without_a_serving_group`.
        if desired == 0 || shares.iter().all(|share| share.is_unready()) {
            return Self::to(desired);
        }
        // Kubernetes spreads a scale-up over all ReplicaSets. Record the current size of the
        // ReplicaSets without a ready group, to shrink them back afterwards.
        // Test: `scale_up_gives_the_added_groups_to_a_replica_set_that_serves`.
        if desired > stored.replicas {
            let unready_limit = match unready_replicas(shares) {
                0 => canary(shares).map(|(_, new)| stored.unready_limit.unwrap_or(new.replicas)),
                unready => stored.unready_limit.or(Some(unready)),
            };
            return Self {
                unready_limit,
                ..Self::to(desired)
            };
        }
        let mut limit = stored.unready_limit;
        // In a scale-down, ready groups have priority. The ReplicaSets without a ready group get
        // only the replicas that are left over.
        // Test: `scale_down_keeps_unready_groups_that_displace_no_serving_one`.
        if desired < stored.replicas {
            let serving = sum(shares.iter().map(|share| share.ready)).min(desired);
            let capacity = limits.max_replicas().saturating_sub(serving);
            limit = Some(limit.map_or(capacity, |limit| limit.min(capacity)));
        }
        let Some(limit) = limit else {
            return Self::to(desired);
        };
        let waiting = Self {
            unready_limit: stored.unready_limit,
            ..Self::to(stored.replicas)
        };
        // Wait until Kubernetes has resized the ReplicaSets after the previous write. It scales
        // them in proportion to their sizes, so outdated sizes could send replicas to the wrong
        // revision.
        // Test: `unready_replica_set_shrinks_only_once_kubernetes_has_distributed_the_replicas`.
        if !stored.is_distributed {
            return waiting;
        }
        match Shrink::decide(shares, limit)
            .or_else(|| Shrink::of_canary(shares, stored.unready_limit?))
        {
            None => Self::to(desired),
            shrink @ Some(_) => Self { shrink, ..waiting },
        }
    }
}

impl Shrink {
    /// Undoes the growth of the new revision's ReplicaSet after a scale-up. Shrinks it to `limit`,
    /// its previous size, but not below its ready groups. Returns `None` if no old ReplicaSet would
    /// then be larger, because Kubernetes gives the removed replicas to the largest.
    // Test: `scale_up_does_not_grow_a_new_revision_that_serves`.
    fn of_canary(shares: &[ReplicaSetShare], limit: u32) -> Option<Self> {
        let (position, new) = canary(shares)?;
        let replicas = limit.max(new.ready);
        let has_larger_old = shares.iter().any(|it| !it.is_new && it.replicas > replicas);
        if replicas >= new.replicas || !has_larger_old {
            return None;
        }
        Some(Self { position, replicas })
    }

    /// Shrinks one ReplicaSet without a ready group, if those ReplicaSets have more than `limit`
    /// replicas in total. The oldest shrinks first, so that the new revision keeps a group if
    /// possible.
    fn decide(shares: &[ReplicaSetShare], limit: u32) -> Option<Self> {
        let excess = unready_replicas(shares).saturating_sub(limit);
        if excess == 0 {
            return None;
        }
        let serving = shares.iter().filter(|share| !share.is_unready());
        let largest = serving.map(|share| share.replicas).max()?;
        let (position, unready) = shares
            .iter()
            .enumerate()
            .find(|(_, share)| share.is_unready())?;
        Some(Self {
            position,
            // Kubernetes gives the removed replicas to the largest ReplicaSet, which should be one
            // that serves. So make the unready ReplicaSet smaller than the largest with a ready
            // group.
            // Test: `oldest_unready_replica_set_shrinks_to_below_the_largest_that_serves`.
            replicas: unready
                .replicas
                .saturating_sub(excess)
                .min(largest.saturating_sub(1)),
        })
    }
}

/// Returns the new ReplicaSet and its position, if an old ReplicaSet exists and every ReplicaSet
/// has a ready group.
fn canary(shares: &[ReplicaSetShare]) -> Option<(usize, &ReplicaSetShare)> {
    if unready_replicas(shares) > 0 || shares.iter().all(|share| share.is_new) {
        return None;
    }
    shares.iter().enumerate().find(|(_, share)| share.is_new)
}

fn unready_replicas(shares: &[ReplicaSetShare]) -> u32 {
    let unready = shares.iter().filter(|share| share.is_unready());
    sum(unready.map(|share| share.replicas))
}

fn sum(numbers: impl Iterator<Item = u32>) -> u32 {
    numbers.fold(0, u32::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fixture::limits_for;

    fn serving(replicas: u32) -> ReplicaSetShare {
        ReplicaSetShare {
            replicas,
            ready: replicas,
            is_new: false,
        }
    }

    fn unready(replicas: u32) -> ReplicaSetShare {
        ReplicaSetShare {
            replicas,
            ready: 0,
            is_new: false,
        }
    }

    fn settled(replicas: u32) -> StoredScale {
        StoredScale {
            replicas,
            unready_limit: None,
            is_distributed: true,
        }
    }

    fn shrinking(deployment: u32, position: usize, replicas: u32) -> Scaling {
        Scaling {
            shrink: Some(Shrink { position, replicas }),
            ..Scaling::to(deployment)
        }
    }

    #[test]
    fn scale_down_removes_unready_groups_first() {
        let decide =
            |stored, shares: &[ReplicaSetShare]| Scaling::decide(limits_for(2), stored, shares);
        assert_eq!(
            decide(settled(4), &[serving(3), unready(1)]),
            shrinking(4, 1, 0)
        );
        let unsettled = StoredScale {
            is_distributed: false,
            ..settled(4)
        };
        assert_eq!(decide(unsettled, &[serving(3), unready(1)]), Scaling::to(4));
        assert_eq!(decide(unsettled, &[serving(3)]), Scaling::to(4));
        assert_eq!(decide(settled(4), &[serving(4)]), Scaling::to(2));
    }

    #[test]
    fn scale_down_keeps_unready_groups_that_displace_no_serving_one() {
        let shares = [serving(4), unready(1)];
        let surging = RolloutLimits {
            max_surge: 1,
            ..limits_for(2)
        };
        assert_eq!(
            Scaling::decide(surging, settled(4), &shares),
            Scaling::to(2)
        );
        let shares = [serving(3), unready(3)];
        assert_eq!(
            Scaling::decide(limits_for(5), settled(6), &shares),
            shrinking(6, 1, 2)
        );
    }

    #[test]
    fn scale_up_gives_the_added_groups_to_a_replica_set_that_serves() {
        let decide =
            |stored, shares: &[ReplicaSetShare]| Scaling::decide(limits_for(8), stored, shares);
        let limited = |scaling| Scaling {
            unready_limit: Some(1),
            ..scaling
        };
        assert_eq!(
            decide(settled(4), &[serving(3), unready(1)]),
            limited(Scaling::to(8))
        );
        let scaled = StoredScale {
            unready_limit: Some(1),
            ..settled(8)
        };
        assert_eq!(
            decide(scaled, &[serving(6), unready(2)]),
            limited(shrinking(8, 1, 1))
        );
        assert_eq!(decide(scaled, &[serving(7), unready(1)]), Scaling::to(8));
    }

    #[test]
    fn scale_up_does_not_grow_a_new_revision_that_serves() {
        let new = |replicas, ready| ReplicaSetShare {
            replicas,
            ready,
            is_new: true,
        };
        let first = Scaling::decide(limits_for(8), settled(4), &[serving(3), new(1, 1)]);
        assert_eq!(first.unready_limit, Some(1));
        for (shares, limit, expected) in [
            ([serving(6), new(2, 1)], 1, Some(1)),
            ([serving(7), new(1, 1)], 1, None),
            ([serving(6), new(2, 2)], 1, None),
            // Kubernetes would give the replicas back.
            ([serving(2), new(6, 3)], 3, None),
        ] {
            let stored = StoredScale {
                unready_limit: Some(limit),
                ..settled(8)
            };
            let shrink = Scaling::decide(limits_for(8), stored, &shares).shrink;
            assert_eq!(shrink.map(|it| it.replicas), expected, "{shares:?}");
        }
    }

    #[test]
    fn oldest_unready_replica_set_shrinks_to_below_the_largest_that_serves() {
        let shrink = Shrink::decide(&[serving(2), unready(4), unready(1)], 4);
        assert_eq!(
            shrink,
            Some(Shrink {
                position: 1,
                replicas: 1
            })
        );
    }

    #[test]
    fn nothing_shrinks_without_scaling_or_without_a_serving_group() {
        for (desired, shares) in [
            (4, [serving(2), unready(2)]),
            (0, [serving(2), unready(2)]),
            (2, [unready(3), unready(1)]),
            (8, [unready(3), unready(1)]),
        ] {
            let scaling = Scaling::decide(limits_for(desired), settled(4), &shares);
            assert_eq!(scaling, Scaling::to(desired));
        }
    }
}
