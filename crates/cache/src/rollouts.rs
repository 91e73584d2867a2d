//! Finds the [`RolloutState`] that applies to a LeaderWorkerSet.

use lws_api::names::ds_label;
use lws_api::record::StatusRecord;
use lws_api::rollout_state::RolloutState;
use lws_model::{Ds, Lws};

use super::change::Delta;
use super::{Cache, Triggers};

impl Cache {
    /// Returns the state of the rollout of the DisaggregatedSet of `lws`, or else of its own.
    pub fn rollout(&self, lws: &Lws) -> RolloutState {
        match self.parent_rollout(lws, |_| true) {
            RolloutState::Idle => lws.status.record.rollout(),
            state => state,
        }
    }

    /// Returns the state of the rollout of the slice of `child`. Another revision counts only if
    /// one of its LeaderWorkerSets in that slice has replicas, and passes `counts`.
    pub fn slice_rollout(&self, child: &Lws, counts: impl Fn(&Lws) -> bool) -> RolloutState {
        let slice = child.meta.label(ds_label::SLICE);
        self.parent_rollout(child, |it| {
            it.meta.label(ds_label::SLICE) == slice && it.spec.replicas() > 0 && counts(it)
        })
    }

    /// The children show old groups sooner than the record of their DisaggregatedSet does.
    fn parent_rollout(&self, child: &Lws, counts: impl Fn(&Lws) -> bool) -> RolloutState {
        let revision = child.meta.label(ds_label::REVISION);
        let is_other = |it: &Lws| it.meta.label(ds_label::REVISION) != revision && counts(it);
        let has_old_groups = self.peers_of(child).any(is_other);
        match self.controlling_ds(child) {
            Some(ds) => RolloutState::new(has_old_groups, &ds.status.record),
            None => RolloutState::new(has_old_groups, &StatusRecord::default()),
        }
    }

    /// Enqueues the children whose evictions may be waiting for the rollout of their
    /// DisaggregatedSet, if the state of that rollout has changed.
    // Test: `held_rollout_triggers_the_children_that_replace_evicted_groups`.
    pub(super) fn trigger_for_rollout(&self, delta: &Delta<Ds>, triggers: &mut Triggers) {
        if let Some(ds) = &delta.new
            && delta.changes(|it| it.status.record.rollout())
        {
            let children = self.children_of(ds.key());
            let waiting = children.filter(|it| it.replacement_wait().is_some());
            triggers.lws.extend(waiting.map(|it| it.key().clone()));
        }
    }
}
