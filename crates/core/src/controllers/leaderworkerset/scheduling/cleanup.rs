//! PodGroups that nothing needs any more (NAT-44, VOL-14).
//!
//! A PodGroup can show before the pods that name it, so it is deleted only once it has been found unneeded for a while, without a break.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::names::label;

use super::Prepared;
use crate::controllers::leaderworkerset::plan_builder::Pass;
use crate::controllers::leaderworkerset::snapshot::Snapshot;
use crate::model::{Kind, Level, Meta, Target};
use crate::plan::{IfFailed, Intent, Propagation, Step, Why};
use crate::scheduling::{Part, carried, pod_group_name};

/// How long a PodGroup must have been unneeded.
const PATIENCE: Duration = Duration::from_secs(30);

impl Pass<'_> {
    /// `stored` are all PodGroups, `desired` the names of those that are wanted although no pod may name them yet.
    pub(super) fn clean_up<'m>(
        &mut self,
        kind: Kind,
        stored: impl Iterator<Item = &'m Meta>,
        desired: &BTreeSet<String>,
        now: Timestamp,
        prepared: &mut Prepared,
    ) {
        let (gangs, lws) = (&self.snapshot.gangs, self.lws);
        let unneeded = stored.filter(|group| {
            group.is_controlled_by(&lws.meta.uid)
                && !group.is_terminating()
                && !desired.contains(&*group.key.name)
                && !gangs.named.contains(&group.key.name)
        });
        let has_unseen_leader = unseen_leader_check(self.snapshot);
        for group in unneeded {
            prepared.unneeded.push(group.uid.clone());
            let since = gangs.unneeded.get(&group.key.name);
            match left(since.copied(), now) {
                Some(left) => self.wake(left),
                None if has_unseen_leader(group) => {}
                None => {
                    self.push(delete(kind, group));
                }
            }
        }
    }

    /// Names of native PodGroups that are wanted although no pod may name them yet.
    pub(super) fn desired(&self, level: Level, workload: &str) -> BTreeSet<String> {
        let leaders = &self.snapshot.leaders;
        match level {
            Level::Set if self.lws.spec.replicas() > 0 => {
                BTreeSet::from([pod_group_name(workload, Part::Set, "", "")])
            }
            // Leaders name theirs themselves.
            Level::Set | Level::Replica => BTreeSet::new(),
            Level::Role => leaders
                .iter()
                .map(|leader| Part::Workers.of_group(carried(leader, workload), leader))
                .collect(),
        }
    }
}

/// Returns a check of whether the StatefulSets point to an uncached leader that may use a PodGroup.
///
/// A replica that takes over with a stalled pod watch would otherwise delete the PodGroups that
/// its predecessor created. The event that resolves the difference triggers a reconcile.
fn unseen_leader_check(snapshot: &Snapshot) -> impl Fn(&Meta) -> bool {
    let leaders: BTreeSet<_> = snapshot.leaders.iter().map(|pod| &pod.meta.uid).collect();
    let reported = snapshot
        .leader_set
        .as_ref()
        .map_or(0, |sts| sts.status.replicas);
    let is_behind = usize::try_from(reported).is_ok_and(|count| count > snapshot.leaders.len());
    let leaderless: BTreeSet<&str> = snapshot
        .stateful_sets
        .values()
        .filter(|sts| {
            let owner = sts.meta.owner.as_ref();
            owner.is_some_and(|owner| owner.kind == "Pod" && !leaders.contains(&owner.uid))
        })
        .map(|sts| sts.meta.label(label::GROUP_INDEX))
        .collect();
    move |group| is_behind || leaderless.contains(group.label(label::GROUP_INDEX))
}

/// How long to wait yet; `None` if it has been long enough.
fn left(since: Option<Timestamp>, now: Timestamp) -> Option<Duration> {
    let waited = since.map_or(Duration::ZERO, |since| {
        Duration::try_from(now.duration_since(since)).unwrap_or_default()
    });
    PATIENCE.checked_sub(waited).filter(|left| !left.is_zero())
}

fn delete(kind: Kind, group: &Meta) -> Step {
    let intent = Intent::Delete {
        target: Target {
            kind,
            key: group.key.clone(),
        },
        uid: group.uid.clone(),
        resource_version: Some(group.resource_version.clone()),
        propagation: Propagation::Background,
    };
    Step::new(Why::PodGroupObsolete, intent).if_failed(IfFailed::Continue)
}
