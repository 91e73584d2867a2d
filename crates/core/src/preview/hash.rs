//! Predicts the effect of a spec change on a LeaderWorkerSet with `groupIdentity: Hash`.
//!
//! The Deployment chooses the order of the groups, so only totals are predicted. It deletes unready
//! groups first, and then as many ready ones as `maxUnavailable` allows.

use lws_api::names::label;

use super::ordinal::{LwsPreviewError, is_new_template, limits_and_workload};
use crate::controllers::leaderworkerset::LwsSnapshot;
use crate::controllers::leaderworkerset::context::current_revision;
use crate::controllers::leaderworkerset::hash::baseline::baseline;
use crate::controllers::leaderworkerset::leader_workload::LeaderWorkload;
use crate::controllers::leaderworkerset::limits::RolloutLimits;
use crate::model::{GroupView, Kind, Lws, Pod};

/// The numbers of groups that a change affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HashPreview {
    /// The template differs from the Deployment's.
    pub template_changed: bool,
    /// Groups that are recreated from the new template.
    pub replaced: u32,
    /// Groups that a higher `replicas` adds, or that are missing.
    pub created: u32,
    /// Groups that are removed, unready ones first.
    pub removed: u32,
    /// Groups that are ready at the start.
    pub ready: u32,
    /// Minimum number of ready groups, assuming that none fails.
    pub min_ready: u32,
    /// Maximum number of groups, excluding terminating ones.
    pub max_groups: u32,
}

impl HashPreview {
    /// Previews the creation of a LeaderWorkerSet.
    pub fn for_new_lws(limits: RolloutLimits) -> Self {
        Self::new(limits, false, HashGroupCounts::default(), None)
    }

    /// Previews a change from `old` to `new`, assuming that all groups are ready.
    pub fn from_steady_state(limits: RolloutLimits, old: &Lws, new: &Lws) -> Self {
        let template_changed = is_new_template(old, new);
        let groups = u32::try_from(old.spec.replicas()).unwrap_or_default();
        let groups = HashGroupCounts {
            all: groups,
            ready: groups,
            updated: if template_changed { 0 } else { groups },
        };
        Self::new(limits, template_changed, groups, Some(groups.all))
    }

    /// Previews a change to a running LeaderWorkerSet. `snapshot.lws` holds the proposed spec.
    ///
    /// # Errors
    /// Fails if the Deployment has another owner or is being deleted, or if the rollout limits are
    /// invalid.
    pub fn from_snapshot(snapshot: &LwsSnapshot) -> Result<Self, LwsPreviewError> {
        let lws = &*snapshot.lws;
        let deployment = snapshot.deployment.as_deref().map(LeaderWorkload::from);
        let (limits, workload) = limits_and_workload(lws, deployment)?;
        let Some(workload) = workload else {
            return Ok(Self::for_new_lws(limits));
        };
        let revision = current_revision(snapshot, Kind::Deployment, Some(workload));
        let leaders = snapshot.leaders.iter().map(|leader| &**leader);
        let groups =
            HashGroupCounts::from_leaders(leaders.filter(|leader| leader.is_hash()), &revision.key);
        let baseline = baseline(snapshot, limits, &revision);
        Ok(Self::new(
            limits,
            revision.template_changed,
            groups,
            baseline,
        ))
    }

    /// Computes the preview. `baseline` is the number of groups before the rollout.
    fn new(
        limits: RolloutLimits,
        template_changed: bool,
        groups: HashGroupCounts,
        baseline: Option<u32>,
    ) -> Self {
        let desired = limits.desired_replicas;
        let kept = groups.all.min(desired);
        let replaced = kept.saturating_sub(groups.updated);
        let is_rolled = replaced > 0;
        let required_ready = if is_rolled {
            limits.floor(baseline)
        } else {
            desired
        };
        let surge = if is_rolled { limits.max_surge } else { 0 };
        Self {
            template_changed,
            replaced,
            created: desired - kept,
            removed: groups.all - kept,
            ready: groups.ready,
            min_ready: groups.ready.min(required_ready),
            max_groups: groups.all.max(desired + surge),
        }
    }
}

/// Numbers of groups that are not terminating.
#[derive(Clone, Copy, Debug, Default)]
struct HashGroupCounts {
    all: u32,
    ready: u32,
    updated: u32,
}

impl HashGroupCounts {
    fn from_leaders<'a>(leaders: impl Iterator<Item = &'a Pod>, revision: &str) -> Self {
        let mut groups = Self::default();
        for leader in leaders.filter(|leader| !leader.meta.is_terminating()) {
            groups.all += 1;
            groups.ready += u32::from(GroupView::of_leader(leader).is_ready_in_deployment());
            groups.updated += u32::from(leader.meta.label(label::REVISION) == revision);
        }
        groups
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::controllers::leaderworkerset::tests::fixture::{key_of, without_children};
    use crate::model::Phase;
    use crate::testing::{Builder, demo, pod};

    fn hash_lws() -> Builder<Lws> {
        demo().hash_identity().size(2)
    }

    /// Previews a change of `replicas`, and optionally of the template, while all groups are ready.
    fn preview(lws: Builder<Lws>, from: i32, to: i32, template: Template) -> HashPreview {
        let size = match template {
            Template::Same => 2,
            Template::New => 3,
        };
        let old = lws.clone().replicas(from).build();
        let new = lws.replicas(to).size(size).build();
        let limits = RolloutLimits::from_spec(&new.spec).unwrap();
        HashPreview::from_steady_state(limits, &old, &new)
    }

    enum Template {
        Same,
        New,
    }

    /// The rollout of 4 ready groups, one at a time and without surge.
    const ROLLOUT_OF_FOUR: HashPreview = HashPreview {
        template_changed: true,
        replaced: 4,
        created: 0,
        removed: 0,
        ready: 4,
        min_ready: 3,
        max_groups: 4,
    };

    /// The preview of 4 ready groups that nothing affects.
    const FOUR_UNCHANGED: HashPreview = HashPreview {
        template_changed: false,
        replaced: 0,
        min_ready: 4,
        ..ROLLOUT_OF_FOUR
    };

    #[test]
    fn rollout_stays_within_max_surge_and_max_unavailable() {
        let rollout = |lws| preview(lws, 4, 4, Template::New);
        assert_eq!(
            rollout(hash_lws().max_surge(0).max_unavailable(1)),
            ROLLOUT_OF_FOUR
        );
        assert_eq!(
            rollout(hash_lws().max_surge(1).max_unavailable(0)),
            HashPreview {
                min_ready: 4,
                max_groups: 5,
                ..ROLLOUT_OF_FOUR
            }
        );
        assert_eq!(
            rollout(hash_lws().max_surge("50%").max_unavailable("50%")),
            HashPreview {
                min_ready: 2,
                max_groups: 6,
                ..ROLLOUT_OF_FOUR
            }
        );
        assert_eq!(
            rollout(hash_lws().max_surge(0).max_unavailable(0)),
            ROLLOUT_OF_FOUR
        );
    }

    #[test]
    fn rollout_with_scaling_takes_its_floor_from_the_smaller_size() {
        let lws = |unavailable: i32| hash_lws().max_surge(0).max_unavailable(unavailable);
        let scaled_up = HashPreview {
            created: 2,
            max_groups: 6,
            ..ROLLOUT_OF_FOUR
        };
        assert_eq!(preview(lws(1), 4, 6, Template::New), scaled_up);
        assert_eq!(
            preview(lws(3), 4, 6, Template::New),
            HashPreview {
                min_ready: 1,
                ..scaled_up
            }
        );
        assert_eq!(
            preview(lws(1), 6, 4, Template::New),
            HashPreview {
                removed: 2,
                ready: 6,
                max_groups: 6,
                ..ROLLOUT_OF_FOUR
            }
        );
    }

    #[test]
    fn scaling_alone_replaces_no_group() {
        let lws = || hash_lws().max_surge(0).max_unavailable(1);
        assert_eq!(preview(lws(), 4, 4, Template::Same), FOUR_UNCHANGED);
        assert_eq!(
            preview(lws(), 4, 6, Template::Same),
            HashPreview {
                created: 2,
                max_groups: 6,
                ..FOUR_UNCHANGED
            }
        );
        assert_eq!(
            preview(lws(), 6, 4, Template::Same),
            HashPreview {
                removed: 2,
                ready: 6,
                max_groups: 6,
                ..FOUR_UNCHANGED
            }
        );
    }

    #[test]
    fn leader_is_ready_whenever_the_deployment_counts_it() {
        let mut leader = pod("a").ready().build();
        leader.phase = Phase::Pending;
        assert_eq!(
            HashGroupCounts::from_leaders([&leader].into_iter(), "").ready,
            1
        );
    }

    #[test]
    fn new_lws_only_creates_groups() {
        let lws = hash_lws()
            .replicas(3)
            .max_surge(1)
            .max_unavailable(0)
            .build();
        let preview = HashPreview::from_snapshot(&without_children(lws)).unwrap();
        let expected = HashPreview {
            created: 3,
            max_groups: 3,
            ..HashPreview::default()
        };
        assert_eq!(preview, expected);
    }

    #[test]
    fn terminating_leaders_are_not_counted() {
        let lws = hash_lws()
            .replicas(3)
            .max_surge(0)
            .max_unavailable(1)
            .build();
        let key = key_of(&lws);
        let pod = |revision: &str, is_ready: bool| {
            pod("a")
                .labels(json!({label::REVISION: revision}))
                .size(3)
                .ready_if(is_ready)
                .build()
        };
        let mut terminating = pod("old", true);
        terminating.meta.deletion_timestamp = Some(jiff::Timestamp::UNIX_EPOCH);
        let leaders = [pod("old", true), pod(&key, false), terminating];
        let groups = HashGroupCounts::from_leaders(leaders.iter(), &key);
        let preview = HashPreview::new(
            RolloutLimits::from_spec(&lws.spec).unwrap(),
            false,
            groups,
            None,
        );
        let expected = HashPreview {
            template_changed: false,
            replaced: 1,
            created: 1,
            removed: 0,
            ready: 1,
            min_ready: 1,
            max_groups: 3,
        };
        assert_eq!(preview, expected);
    }
}
