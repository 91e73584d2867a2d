//! Predicts the effect of a spec change on a LeaderWorkerSet with `groupIdentity: Hash`.
//!
//! The Deployment chooses the order of the groups, so only totals are predicted. It deletes unready
//! groups first, and then as many ready ones as `maxUnavailable` allows.

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::label;

use super::ordinal::{PreviewError, is_new_template, limits_and_workload};
use crate::controllers::leaderworkerset::Snapshot;
use crate::controllers::leaderworkerset::hash::baseline::baseline;
use crate::controllers::leaderworkerset::leader_workload::LeaderWorkload;
use crate::controllers::leaderworkerset::plan_builder::current_revision;
use crate::controllers::leaderworkerset::rollout::RolloutLimits;
use crate::model::{Kind, Pod};

/// The numbers of groups that a change affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HashPreview {
    /// The template differs from the Deployment's.
    pub template_changed: bool,
    /// Groups that are recreated.
    pub replaced: u32,
    /// Groups that are added.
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
    pub fn from_steady_state(
        limits: RolloutLimits,
        old: &LeaderWorkerSetSpec,
        new: &LeaderWorkerSetSpec,
    ) -> Self {
        let template_changed = is_new_template(old, new);
        let groups = u32::try_from(old.replicas()).unwrap_or_default();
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
    pub fn from_snapshot(snapshot: &Snapshot) -> Result<Self, PreviewError> {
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
            groups.ready += u32::from(leader.is_running_and_ready());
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
    use crate::model::Lws;
    use crate::testing::{Builder, demo, pod};

    fn hash_lws() -> Builder<Lws> {
        demo().hash_identity().size(2)
    }

    /// Returns `[replaced, created, removed, min_ready, max_groups]`.
    fn counts(preview: HashPreview) -> [u32; 5] {
        [
            preview.replaced,
            preview.created,
            preview.removed,
            preview.min_ready,
            preview.max_groups,
        ]
    }

    #[test]
    fn previews_changes_from_steady_state() {
        // `expected` is the result of `counts`.
        for (before, after, template_changed, surge, unavailable, expected) in [
            (4, 4, true, json!(0), json!(1), [4, 0, 0, 3, 4]),
            (4, 4, true, json!(1), json!(0), [4, 0, 0, 4, 5]),
            (4, 4, true, json!("50%"), json!("50%"), [4, 0, 0, 2, 6]),
            (4, 4, true, json!(0), json!(0), [4, 0, 0, 3, 4]),
            (4, 6, true, json!(0), json!(3), [4, 2, 0, 1, 6]),
            (4, 6, true, json!(0), json!(1), [4, 2, 0, 3, 6]),
            (6, 4, true, json!(0), json!(1), [4, 0, 2, 3, 6]),
            (4, 4, false, json!(0), json!(1), [0, 0, 0, 4, 4]),
            (4, 6, false, json!(0), json!(1), [0, 2, 0, 4, 6]),
            (6, 4, false, json!(0), json!(1), [0, 0, 2, 4, 6]),
        ] {
            let case = format!("{before} to {after}, surge {surge}, unavailable {unavailable}");
            let lws = hash_lws().max_surge(surge).max_unavailable(unavailable);
            let old = lws.clone().replicas(before).build();
            let new = lws
                .replicas(after)
                .size(if template_changed { 3 } else { 2 })
                .build();
            let limits = RolloutLimits::from_spec(&new.spec).unwrap();
            let preview = HashPreview::from_steady_state(limits, &old.spec, &new.spec);
            assert_eq!(preview.template_changed, template_changed);
            assert_eq!(counts(preview), expected, "{case}");
        }
    }

    #[test]
    fn new_lws_only_creates_groups() {
        let lws = hash_lws()
            .replicas(3)
            .max_surge(1)
            .max_unavailable(0)
            .build();
        let preview = HashPreview::from_snapshot(&without_children(lws)).unwrap();
        assert_eq!(counts(preview), [0, 3, 0, 0, 3]);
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
        assert_eq!(counts(preview), [1, 1, 0, 1, 3]);
    }
}
