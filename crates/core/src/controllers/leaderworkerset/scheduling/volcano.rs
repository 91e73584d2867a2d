//! PodGroups of Volcano, as far as the set has a part in them (VOL-13 … VOL-16).
//!
//! Without `spec.scheduling`, and with Hash identity, they are made for leaders that are there, by the controller of groups.

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::label;
use lws_api::scheduling::Scheduling;

use super::{Gangs, Prepared};
use crate::cache::Cache;
use crate::controllers::leaderworkerset::plan_builder::Pass;
use crate::controllers::leaderworkerset::revision::{by_key, eligible, restore};
use crate::controllers::leaderworkerset::rollout::Parameters;
use crate::model::{Kind, Lws, Pod};
use crate::plan::batch::{CreateBatch, NEXT_BATCH_DELAY};
use crate::plan::events::Reference;
use crate::scheduling::volcano::{
    Blocked, Owner, Wanted, check, create, is_member, judge, name, name_for, unexpected_owner,
};
use crate::scheduling::{Fault, Reason};

/// The number of missing leaders whose PodGroups are created in advance.
///
/// The others get theirs once they exist, and Volcano keeps them pending until then. A pod quota
/// therefore also limits PodGroups.
const LOOKAHEAD: usize = 16;

/// A group index that needs a PodGroup.
struct Slot<'a> {
    index: u32,
    /// The revision that the leader has, or will be created from.
    revision: String,
    leader: Option<&'a Pod>,
}

impl Gangs {
    pub(super) fn of_volcano(lws: &Lws, cache: &Cache) -> Self {
        let (key, all) = (lws.key(), cache.volcano_groups());
        let of_leaders = cache
            .leaders_of(key)
            .filter_map(|leader| all.get(&leader.key().sibling(&name_for(leader))));
        let volcano_groups: BTreeMap<_, _> = all
            .of(key)
            .chain(of_leaders)
            .map(|group| (group.key().name.clone(), group.clone()))
            .collect();
        let is_named = |name: &&Arc<str>| all.is_named(&key.sibling(name));
        Self {
            environment: cache.environment(),
            named: volcano_groups.keys().filter(is_named).cloned().collect(),
            unneeded: volcano_groups
                .values()
                .filter_map(|group| {
                    let since = all.unneeded_since(group.key(), &group.meta.uid)?;
                    Some((group.key().name.clone(), since))
                })
                .collect(),
            volcano_groups,
            ..Self::default()
        }
    }

    /// GATE-4, VOL-15, of a Hash leader. One that is no member was made before Volcano was configured.
    pub(super) fn has_volcano_group_of(&self, leader: &Pod, lws: &Lws) -> bool {
        if !is_member(leader) {
            return lws.spec.scheduling.is_none();
        }
        let stored = self.volcano_groups.get(leader.volcano_group());
        stored.is_some_and(|stored| judge(stored, Owner::Leader(leader)).is_ok())
    }
}

impl<'a> Pass<'a> {
    /// VOL-14: a PodGroup for each leader that there is going to be, and no others.
    pub(super) fn volcano(
        &mut self,
        scheduling: &Scheduling,
        slots: Option<Parameters>,
        now: Timestamp,
        prepared: &mut Prepared,
    ) -> Result<(), Fault> {
        let gangs = &self.snapshot.gangs;
        if !gangs.environment.served.pod_group {
            return Err(Fault::volcano_not_served());
        }
        check(scheduling)?;
        let Some(slots) = slots else {
            return Ok(());
        };
        let (mut desired, mut faults) = (BTreeSet::new(), Vec::new());
        let mut batch = CreateBatch::default();
        for slot in self.slots(slots.replicas, slots.partition) {
            let name = name(
                &self.lws.key().name,
                &slot.index.to_string(),
                &slot.revision,
            );
            faults.extend(self.fill(&slot, &name, &mut batch, prepared).err());
            desired.insert(name);
        }
        let stored = gangs.volcano_groups.values().map(|group| &group.meta);
        self.clean_up(Kind::VolcanoPodGroup, stored, &desired, now, prepared);
        Fault::joined(faults).map_or(Ok(()), Err)
    }

    /// VOL-16: sees to the PodGroup of one leader.
    fn fill(
        &mut self,
        slot: &Slot<'_>,
        name: &str,
        batch: &mut CreateBatch,
        prepared: &mut Prepared,
    ) -> Result<(), Fault> {
        let owner = Owner::Set(self.lws);
        let regarding: Reference = slot.leader.map_or_else(|| self.lws.into(), Into::into);
        if let Some(stored) = self.snapshot.gangs.volcano_groups.get(name) {
            return judge(stored, owner).map_err(|blocked| {
                if let Blocked::Foreign(fault) = &blocked {
                    let notice = unexpected_owner(regarding, fault.message.clone());
                    self.plan.notices.push(notice);
                }
                blocked.fault().clone()
            });
        }
        if batch.is_full() {
            prepared.is_unfinished = true;
            self.wake(NEXT_BATCH_DELAY);
            return Ok(());
        }
        let step = create(&Wanted {
            lws: self.lws,
            spec: &*self.spec_of(&slot.revision)?,
            name,
            group: &slot.index.to_string(),
            revision: &slot.revision,
            owner,
            regarding,
        });
        batch.record(&step);
        self.push_prepared(Some(step), Reason::PodGroupCreateFailed, prepared);
        Ok(())
    }

    /// Lists the indexes below `replicas` that have a leader or a PodGroup, or get a leader next.
    fn slots(&self, replicas: u32, partition: u32) -> Vec<Slot<'a>> {
        let snapshot = self.snapshot;
        let leaders: BTreeMap<u32, &Pod> = snapshot
            .leaders
            .iter()
            .rev()
            .filter_map(|leader| Some((leader.meta.group_index()?, &**leader)))
            .collect();
        let stored = snapshot.gangs.volcano_groups.values();
        let indexes: BTreeSet<u32> = (0..replicas)
            .filter(|index| !leaders.contains_key(index))
            .take(LOOKAHEAD)
            .chain(leaders.keys().copied())
            .chain(stored.filter_map(|group| group.meta.group_index()))
            .collect();

        let current = self.revision.key.as_str();
        let previous = eligible(&snapshot.revisions, &self.lws.meta.uid)
            .filter(|revision| revision.key() != current)
            .max_by_key(|revision| revision.number)
            .map_or(current, |revision| revision.key());
        let slot = |&index: &u32| {
            let leader = leaders.get(&index).copied();
            let revision = match leader.map(|leader| leader.meta.label(label::REVISION)) {
                _ if index >= partition => current,
                None | Some("") => previous,
                Some(own) => own,
            };
            Slot {
                index,
                revision: revision.to_owned(),
                leader,
            }
        };
        indexes.range(..replicas).map(slot).collect()
    }

    /// The spec as of a revision.
    fn spec_of(&self, key: &str) -> Result<Cow<'a, LeaderWorkerSetSpec>, Fault> {
        let stored = by_key(&self.snapshot.revisions, &self.lws.meta.uid, key)
            .filter(|_| key != self.revision.key);
        match stored {
            Some(revision) => restore(self.lws, revision)
                .map(Cow::Owned)
                .map_err(|error| Fault::new(Reason::Invalid, error.to_string())),
            None => Ok(Cow::Borrowed(&self.lws.spec)),
        }
    }

    /// NAT-60: what is wrong with the PodGroups of single leaders, in their order.
    pub(super) fn volcano_findings(&self) -> Option<Fault> {
        let mut leaders: Vec<_> = self.live_leaders().collect();
        leaders.sort_by_key(|leader| leader.meta.group_index());
        let faults = leaders.into_iter().filter_map(|leader| {
            if !is_member(leader) {
                return Some(Fault::names_no_group(&leader.key().name));
            }
            let stored = self
                .snapshot
                .gangs
                .volcano_groups
                .get(leader.volcano_group())?;
            let owner = if leader.is_hash() {
                Owner::Leader(leader)
            } else {
                Owner::Set(self.lws)
            };
            Some(judge(stored, owner).err()?.fault().clone())
        });
        Fault::joined(faults.collect())
    }
}
