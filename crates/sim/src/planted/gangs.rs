//! Known bugs where pods are scheduled in gangs, and what they do to plans and to what they are made from.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::annotation;
use lws_core::group::GroupSnapshot;
use lws_core::intent::{Intent, Kind, Step, Why};
use lws_core::leaderworkerset::Snapshot;
use lws_core::model::{Owner, PodGroup};
use serde_json::{Value, json};

/// A bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    /// No PodGroups of groups are made.
    NoPodGroups,
    /// PodGroups that nothing needs stay.
    KeepsPodGroups,
    /// A PodGroup that no pod was seen to name goes at once (NAT-44).
    NoPatience,
    /// PodGroups count as needed by nobody.
    NamesIgnored,
    /// A leader is let go before its predecessors are gone (NAT-48).
    GateIgnored,
    /// A gate is never lifted.
    GateStays,
    /// A PodGroup asks for one pod more.
    OneTooMany,
    /// Counts are never changed.
    CountsStay,
    /// Workers are told nothing of the gang.
    WorkersAlone,
    /// Workers are told the Workload without the incarnation (NAT-35).
    IncarnationLost,
    /// PodGroups that end count as live (NAT-45).
    EndIgnored,
    /// A PodGroup of the right name counts as ours (NAT-38).
    AdoptsAnything,
    /// References to the Workload are not added (NAT-40).
    OwnersStay,
    /// PodGroup events wake nobody.
    DeafToPodGroups,
    /// Workload events wake nobody.
    DeafToWorkloads,
}

impl Defect {
    /// All of them.
    pub const ALL: [Self; 15] = [
        Self::NoPodGroups,
        Self::KeepsPodGroups,
        Self::NoPatience,
        Self::NamesIgnored,
        Self::GateIgnored,
        Self::GateStays,
        Self::OneTooMany,
        Self::CountsStay,
        Self::WorkersAlone,
        Self::IncarnationLost,
        Self::EndIgnored,
        Self::AdoptsAnything,
        Self::OwnersStay,
        Self::DeafToPodGroups,
        Self::DeafToWorkloads,
    ];
}

/// The steps of a plan or report as the bug has them.
pub(super) fn spoil(defect: Defect, steps: &[Step]) -> Vec<Step> {
    let kept = steps.iter().filter(|step| match defect {
        Defect::NoPodGroups => step.why != Why::PodGroupMissing,
        Defect::KeepsPodGroups => step.why != Why::PodGroupObsolete,
        Defect::GateStays => step.why != Why::GateLifted,
        Defect::CountsStay => !matches!(step.why, Why::PodGroupDiffers | Why::WorkloadDiffers),
        _ => true,
    });
    kept.cloned()
        .map(|mut step| {
            spoil_step(defect, &mut step);
            step
        })
        .collect()
}

fn spoil_step(defect: Defect, step: &mut Step) {
    let why = step.why;
    match &mut step.intent {
        Intent::Create { body, .. } => {
            let mut new = (**body).clone();
            spoil_body(defect, why, &mut new);
            *body = Arc::new(new);
        }
        Intent::Patch { target, body, .. } if target.kind == Kind::PodGroup => {
            if let (Defect::OwnersStay, Some(meta)) = (defect, body["metadata"].as_object_mut()) {
                meta.remove("ownerReferences");
            }
        }
        Intent::Patch { .. }
        | Intent::Apply { .. }
        | Intent::DryRun { .. }
        | Intent::SetCondition { .. }
        | Intent::Delete { .. } => {}
    }
}

fn spoil_body(defect: Defect, why: Why, body: &mut Value) {
    if let (Defect::OneTooMany, Why::PodGroupMissing) = (defect, why)
        && let Some(count) = body.pointer_mut("/spec/schedulingPolicy/gang/minCount")
    {
        *count = json!(count.as_i64().unwrap_or(0) + 1);
    }
    if why != Why::WorkerSetMissing {
        return;
    }
    let annotations = body.pointer_mut("/spec/template/metadata/annotations");
    let Some(annotations) = annotations.and_then(Value::as_object_mut) else {
        return;
    };
    match defect {
        Defect::WorkersAlone => {
            annotations.remove(annotation::WORKLOAD_AWARE_SCHEDULING);
        }
        Defect::IncarnationLost => {
            let name = annotations.get_mut(annotation::WORKLOAD_NAME);
            if let Some(Value::String(name)) = name {
                name.truncate(name.find('.').unwrap_or(name.len()));
            }
        }
        _ => {}
    }
}

/// What a group is decided from, as the bug sees it.
pub(super) fn blur(defect: Defect, seen: &mut GroupSnapshot) {
    let leader = seen.leader.as_ref().map(|leader| leader.meta.uid.clone());
    match defect {
        Defect::GateIgnored => seen
            .peers
            .retain(|pod| Some(&pod.meta.uid) == leader.as_ref()),
        Defect::EndIgnored => seen.gangs.pod_groups.values_mut().for_each(revive),
        _ => {}
    }
}

fn revive(group: &mut Arc<PodGroup>) {
    Arc::make_mut(group).meta.deleted = None;
}

/// What a set is decided from, as the bug sees it.
pub(super) fn blur_set(defect: Defect, seen: &mut Snapshot) {
    let gangs = &mut seen.gangs;
    match defect {
        Defect::NoPatience | Defect::NamesIgnored => {
            if defect == Defect::NamesIgnored {
                gangs.named.clear();
            }
            let all = gangs.pod_groups.keys().cloned();
            gangs.unneeded = all.map(|name| (name, Timestamp::UNIX_EPOCH)).collect();
        }
        Defect::EndIgnored => gangs.pod_groups.values_mut().for_each(revive),
        Defect::AdoptsAnything => {
            let owner = Owner {
                api_version: "leaderworkerset.x-k8s.io/v1".into(),
                kind: "LeaderWorkerSet".into(),
                name: seen.lws.meta.key.name.clone(),
                uid: seen.lws.meta.uid.clone(),
            };
            for group in gangs.pod_groups.values_mut() {
                Arc::make_mut(group).meta.owner = Some(owner.clone());
            }
        }
        _ => {}
    }
}
