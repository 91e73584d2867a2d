//! Turns sub-role changes into annotations on the child and labels on its pods.

use lws_api::names::{annotation, ds_annotation, ds_label};

use super::PlanBuilder;
use crate::controllers::disaggregatedset::children::Child;
use crate::controllers::disaggregatedset::plan::slices::SliceWrites;
use crate::controllers::disaggregatedset::readiness::ChildGroup;
use crate::controllers::disaggregatedset::slice::Scale;
use crate::controllers::disaggregatedset::sub_roles::{ChildPatch, Counts, SubRoleState, SyncStep};
use crate::model::{Kind, Pod};
use crate::plan::batch::BATCH_SIZE;
use crate::plan::metadata_patch::{Changes, MetadataPatch};
use crate::plan::scheduling_gate::COST_WHILE_GATED;
use crate::plan::{Intent, Reason, Step};

/// The deletion cost of a leader that its ReplicaSet should remove first.
const LOWEST_COST: &str = "-2147483648";

impl<'a> PlanBuilder<'a> {
    /// Adds the writes of `step`. Counts and `spec.replicas` share a patch, so they always agree.
    pub(super) fn add_sub_role_writes(
        &self,
        child: &'a Child,
        step: &SyncStep,
        emits_event: bool,
        slice: &mut SliceWrites<'a, '_>,
    ) {
        if let Some(observation) = self.snapshot.observation(child) {
            let changed = SubRoleState::keyed(child, observation).filter(|(key, _)| {
                step.relabeled.contains_key(key) || step.marks.contains_key(key)
            });
            for (key, group) in changed.take(BATCH_SIZE) {
                if let Some(to) = step.relabeled.get(&key) {
                    for relabel in label(group, to.as_deref()) {
                        slice.push(relabel);
                    }
                }
                if let Some(is_surplus) = step.marks.get(&key) {
                    let leader = &group.leader;
                    let annotations = if *is_surplus {
                        mark_for_removal(leader)
                    } else {
                        unmark(leader)
                    };
                    slice.push(patch(leader, &MetadataPatch::Annotations(annotations)));
                }
            }
        }
        let Some(write) = &step.write else { return };
        let counts = MetadataPatch::Annotations(annotations(child, write)).body();
        slice.patches.merge(child, &counts, Reason::ChildDiffers);
        let from = child.replicas().into();
        if write.replicas != from {
            let scale = Scale {
                from,
                to: write.replicas,
                emits_event,
            };
            self.scale(child, scale, slice);
        }
    }
}

/// Relabels the pods of a group. The leader comes last, because its label is authoritative.
fn label(group: &ChildGroup, to: Option<&str>) -> Vec<Step> {
    let labels = MetadataPatch::Labels([(ds_label::SUBROLE, to.map(str::to_owned))].into());
    let pods = group.workers.iter().chain([&group.leader]);
    pods.filter(|pod| pod.meta.label(ds_label::SUBROLE) != to.unwrap_or_default())
        .map(|pod| patch(pod, &labels))
        .collect()
}

/// Returns the annotations that lower the deletion cost of a leader and save the current one. It is
/// saved as `none` if unset, and as `gated` if it applies only while the leader has its scheduling
/// gate.
fn mark_for_removal(leader: &Pod) -> Changes {
    let original = match leader.meta.annotation(annotation::POD_DELETION_COST) {
        "" => "none",
        COST_WHILE_GATED if leader.is_gated() => "gated",
        cost => cost,
    };
    cost_annotations(Some(LOWEST_COST), Some(original))
}

/// Returns the annotations that restore the deletion cost, unless another client has changed it.
fn unmark(leader: &Pod) -> Changes {
    let current = leader.meta.annotations.get(annotation::POD_DELETION_COST);
    let cost = match leader
        .meta
        .annotation(ds_annotation::ORIGINAL_DELETION_COST)
    {
        _ if current != Some(LOWEST_COST) => current,
        "gated" => leader.is_gated().then_some(COST_WHILE_GATED),
        original => original.parse::<i32>().is_ok().then_some(original),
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
    Step::new(Reason::GroupReassigned, intent)
}

/// Returns the changed annotations, with `None` for those to remove.
fn annotations(child: &Child, write: &ChildPatch) -> Changes {
    let initial = write.initial.map(|number| number.to_string());
    let counts = write.current_counts.as_ref().map(Counts::to_json);
    let baseline = write.baseline.as_ref().map(Counts::to_json);
    let floor = write.ready_floor.as_ref();
    let plan = write.plan.as_ref().map(|plan| plan.to_plan_json(floor));
    let desired = [
        (ds_annotation::INITIAL_REPLICAS, initial),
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

    use serde_json::{Value, json};

    use super::*;

    use crate::testing::pod;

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
