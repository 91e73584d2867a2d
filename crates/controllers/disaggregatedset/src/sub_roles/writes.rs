//! Turns sub-role changes into annotations on the child and labels on its pods.

use lws_api::names::{annotation, ds_annotation, ds_label};
use lws_model::{Kind, Pod, state};
use lws_plan::batch::BATCH_SIZE;
use lws_plan::metadata_patch::{Changes, MetadataPatch};
use lws_plan::scheduling_gate::COST_WHILE_GATED;
use lws_plan::{Intent, Purpose, Reason, Step};

use super::counts::SubRoleCounts;
use super::saved_cost::SavedCost;
use super::state::SubRoleState;
use super::sync::{ChildPatch, SyncStep};
use crate::children::DsChild;
use crate::readiness::{ChildGroup, Observation};

/// The deletion cost of a leader that its ReplicaSet should remove first.
const LOWEST_COST: &str = "-2147483648";

/// Returns the pod patches of `step`, for at most `BATCH_SIZE` groups.
pub fn pod_patches(child: &DsChild, observation: &Observation, step: &SyncStep) -> Vec<Step> {
    let changed = SubRoleState::keyed(child, observation)
        .filter(|(key, _)| step.relabeled.contains_key(key) || step.marks.contains_key(key));
    let mut patches = Vec::new();
    for (key, group) in changed.take(BATCH_SIZE) {
        if let Some(to) = step.relabeled.get(&key) {
            patches.extend(label(group, to.as_deref()));
        }
        if let Some(is_surplus) = step.marks.get(&key) {
            let leader = &group.leader;
            let annotations = if *is_surplus {
                mark_for_removal(leader)
            } else {
                unmark(leader)
            };
            patches.push(patch(leader, &MetadataPatch::Annotations(annotations)));
        }
    }
    patches
}

/// Returns the patches that set the sub-role label on a group's pods. The leader comes last,
/// because its label determines the group's sub-role.
// Test: `labels_workers_first_and_skips_matching_pods`.
fn label(group: &ChildGroup, to: Option<&str>) -> Vec<Step> {
    let labels = MetadataPatch::Labels([(ds_label::SUBROLE, to.map(str::to_owned))].into());
    group
        .workers
        .iter()
        .chain([&group.leader])
        .filter(|pod| pod.meta.label(ds_label::SUBROLE) != to.unwrap_or_default())
        .map(|pod| patch(pod, &labels))
        .collect()
}

/// Returns the annotations that lower the deletion cost of a leader and save the current one.
fn mark_for_removal(leader: &Pod) -> Changes {
    let original = match leader.meta.annotation(annotation::POD_DELETION_COST) {
        "" => SavedCost::Unset,
        COST_WHILE_GATED if leader.is_gated() => SavedCost::WhileGated,
        cost => SavedCost::Value(cost),
    };
    cost_annotations(Some(LOWEST_COST), Some(original.encode()))
}

/// Returns the annotations that restore the deletion cost, unless another client has changed it.
// Test: `saves_and_restores_the_deletion_cost`.
fn unmark(leader: &Pod) -> Changes {
    let current = leader.meta.annotations.get(annotation::POD_DELETION_COST);
    if current != Some(LOWEST_COST) {
        return cost_annotations(current, None);
    }
    let cost = match SavedCost::read(leader) {
        Some(SavedCost::WhileGated) if leader.is_gated() => Some(COST_WHILE_GATED),
        Some(SavedCost::Value(cost)) if cost.parse::<i32>().is_ok() => Some(cost),
        _ => None,
    };
    cost_annotations(cost, None)
}

fn cost_annotations(cost: Option<&str>, original: Option<&str>) -> Changes {
    let [cost, original] = [cost, original].map(|value| value.map(str::to_owned));
    Changes::from([
        (annotation::POD_DELETION_COST, cost),
        (ds_annotation::ORIGINAL_DELETION_COST, original),
    ])
}

fn patch(pod: &Pod, metadata: &MetadataPatch) -> Step {
    let intent = Intent::patch_unchanged(Kind::Pod, &pod.meta, metadata.body());
    Step::new(Reason::GroupReassigned, intent).purpose(Purpose::DsUpdate)
}

/// Returns the changed annotations, with `None` for those to remove.
pub fn annotations(child: &DsChild, write: &ChildPatch) -> Changes {
    let initial = match write.initial.map(state::encode_initial_replicas) {
        Some((key, value)) => (key, Some(value)),
        None => (ds_annotation::INITIAL_REPLICAS, None),
    };
    let counts = write.current_counts.as_ref().map(SubRoleCounts::to_json);
    let baseline = write.baseline.as_ref().map(SubRoleCounts::to_json);
    let floor = write.ready_floor.as_ref();
    let plan = write.plan.as_ref().map(|plan| plan.to_plan_json(floor));
    let desired = [
        initial,
        (ds_annotation::SUBROLE_REPLICAS, counts),
        (ds_annotation::INITIAL_SUBROLE_REPLICAS, baseline),
        (ds_annotation::SUBROLE_PLAN, plan),
        (ds_annotation::SUBROLE_SCALE_PLAN, None),
    ];
    desired
        .into_iter()
        .filter(|(key, value)| child.annotation(key) != value.as_deref())
        .collect()
}

#[cfg(test)]
mod tests {

    use lws_fixtures::pod;
    use serde_json::{Value, json};

    use super::*;

    const COST: &str = annotation::POD_DELETION_COST;
    const ORIGINAL: &str = ds_annotation::ORIGINAL_DELETION_COST;

    fn leader(annotations: &Value, is_gated: bool) -> Pod {
        let leader = pod("x-0").annotations(annotations.clone());
        if is_gated {
            leader.gated().build()
        } else {
            leader.build()
        }
    }

    #[test]
    fn saves_and_restores_the_deletion_cost() {
        for (before, was_gated, saved, is_gated, restored) in [
            (json!({}), false, "none", false, None),
            (json!({COST: "7"}), false, "7", false, Some("7")),
            (json!({COST: "-100"}), false, "-100", false, Some("-100")),
            (json!({COST: "-100"}), true, "gated", true, Some("-100")),
            (json!({COST: "-100"}), true, "gated", false, None),
        ] {
            let marked = json!(mark_for_removal(&leader(&before, was_gated)));
            assert_eq!(marked, json!({COST: "-2147483648", ORIGINAL: saved}));
            assert_eq!(
                json!(unmark(&leader(&marked, is_gated))),
                json!({COST: restored, ORIGINAL: null})
            );
        }
        let edited = leader(&json!({COST: "3", ORIGINAL: "7"}), false);
        assert_eq!(json!(unmark(&edited)), json!({COST: "3", ORIGINAL: null}));
    }
}
