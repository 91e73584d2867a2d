//! Combines all changes to a child into one patch. A second patch would fail its `resourceVersion`
//! precondition.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use lws_model::Kind;
use lws_plan::events::Event;
use lws_plan::{Intent, OnError, Purpose, Reason, Step};
use serde_json::{Value, json};

use crate::children::DsChild;

/// Pending patches, in the order in which the children were first changed.
#[derive(Default)]
pub(super) struct PendingPatches<'a> {
    order: Vec<&'a DsChild>,
    by_name: BTreeMap<Arc<str>, PendingPatch>,
}

struct PendingPatch {
    body: Value,
    reason: Reason,
    events: Vec<Event>,
}

impl<'a> PendingPatches<'a> {
    /// Merges `body` into the pending patch of `child`. Only the first `reason` is kept.
    pub fn merge(&mut self, child: &'a DsChild, body: &Value, reason: Reason) {
        let patch = match self.by_name.entry(child.name().clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                self.order.push(child);
                entry.insert(PendingPatch {
                    body: json!({}),
                    reason,
                    events: Vec::new(),
                })
            }
        };
        merge_keeping_nulls(&mut patch.body, body);
    }

    /// Adds an event to emit if the patch of `child` succeeds.
    pub fn add_event(&mut self, child: &DsChild, event: Event) {
        if let Some(patch) = self.by_name.get_mut(child.name()) {
            patch.events.push(event);
        }
    }

    /// Returns whether any child has a change.
    pub fn changes_a_child(&self) -> bool {
        !self.order.is_empty()
    }

    /// Returns one step per changed child, as part of `batch`.
    pub fn into_steps(mut self, batch: u32, on_error: OnError) -> Vec<Step> {
        let mut steps = Vec::new();
        for child in self.order {
            let Some(patch) = self.by_name.remove(child.name()) else {
                continue;
            };
            // If the patch changes `spec.replicas`, treat it as failed if the API server leaves the
            // child unchanged. The rollout's later writes rely on the new size.
            let replicas = patch.body.pointer("/spec/replicas");
            let scales = replicas.is_some_and(|replicas| *replicas != child.lws.spec.replicas());
            let intent =
                Intent::patch_unchanged(Kind::LeaderWorkerSet, &child.lws.meta, patch.body);
            let step = Step::new(patch.reason, intent)
                .purpose(Purpose::DsUpdate)
                .requiring_change(scales)
                .events_on_success(patch.events)
                .in_batch(batch)
                .on_error(on_error);
            steps.push(step);
        }
        steps
    }
}

/// Combines two merge patches. Nulls are kept, because they remove fields from the object.
fn merge_keeping_nulls(into: &mut Value, from: &Value) {
    match (into, from) {
        (Value::Object(into), Value::Object(from)) => {
            for (name, field) in from {
                merge_keeping_nulls(into.entry(name).or_insert(Value::Null), field);
            }
        }
        (into, from) => *into = from.clone(),
    }
}
