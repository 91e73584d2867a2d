//! Decides whether the leader StatefulSet or Deployment of a LeaderWorkerSet (LWS) must be written.

use jiff::Timestamp;
use lws_model::{Pod, ReplicaSet, RetentionPolicy, StatefulSet, Timers};
use lws_plan::events::Event;
use serde_json::Value;

use super::mutated_write::{self, RolloutFields};
use super::{Applied, LeaderWorkload, TemplateHashes, WorkloadOwnership};
use crate::context::LwsContext;
use crate::events;
use crate::template::stored_template::{TemplateWrite, hash, stored_hash, template_of};

/// The desired leader StatefulSet or Deployment, and the writes needed to reach it.
pub(crate) struct WorkloadVerdict<'a> {
    pub change: WorkloadChange<'a>,
    pub desired: Value,
    /// The planned write, or `None` if a write is unnecessary or blocked.
    pub write: Option<WorkloadWrite>,
    /// The events to emit after a successful apply.
    pub on_update: Vec<Event>,
    /// Whether applying `desired` can make Kubernetes delete groups, even with an unchanged
    /// template.
    pub removes_groups: bool,
    /// The leaders of unneeded surge groups. They get a low `pod-deletion-cost`, so that their
    /// ReplicaSet deletes them first when it scales down.
    pub unneeded_surge_groups: Vec<&'a Pod>,
    pub workarounds: Vec<Workaround<'a>>,
}

/// A write that the StatefulSet or Deployment controller would not make by itself, although the
/// rollout or scaling needs it.
pub(crate) enum Workaround<'a> {
    /// Switch the StatefulSet to `OnDelete`, under which even a leader below the partition is
    /// recreated from the new template.
    SwitchToOnDelete(&'a StatefulSet),
    /// Delete these old leaders, so that the StatefulSet recreates them from the new template.
    ReplaceLeaders(&'a StatefulSet, Vec<&'a Pod>),
    /// Delete these leaders, whose index is beyond the StatefulSet's `replicas`.
    RemoveLeaders(&'a StatefulSet, Vec<&'a Pod>),
    /// Scale the ReplicaSet down to this size, which keeps its ready groups.
    ShrinkReplicaSet(&'a ReplicaSet, u32),
}

pub(crate) enum WorkloadChange<'a> {
    Unchanged,
    Create,
    Apply(LeaderWorkload<'a>),
    /// The workload cannot be created, with the explanation for the user.
    Blocked(String),
}

impl WorkloadVerdict<'_> {
    /// Returns whether these writes would do harm if the cached LWS were stale. If so, the
    /// reconcile first checks its resource version.
    // Tests: `scale_up_is_not_reverted`, `paused_rollout_is_not_advanced`,
    // `unready_old_group_is_not_replaced`.
    pub fn needs_current_spec(&self, context: &LwsContext<'_>) -> bool {
        let for_write = match &self.change {
            WorkloadChange::Unchanged | WorkloadChange::Blocked(_) => false,
            // The LWS may just have been deleted. A new StatefulSet would be garbage collected, but
            // the PersistentVolumeClaims that it creates meanwhile would be left without an owner.
            WorkloadChange::Create => RetentionPolicy::new(&context.lws.spec).when_deleted,
            // Adopting an orphan needs a current LWS, which may just have been deleted with
            // `--cascade=orphan`. The garbage collector would then delete the adopted workload,
            // which the user meant to keep.
            // Test: `orphaned_deployment_is_adopted`.
            WorkloadChange::Apply(workload) if workload.meta.controller_ref.is_none() => true,
            WorkloadChange::Apply(_) => self.removes_groups || context.revision.template_changed,
        };
        for_write
            || self.workarounds.iter().any(|workaround| match workaround {
                Workaround::ReplaceLeaders(..) | Workaround::ShrinkReplicaSet(..) => true,
                Workaround::SwitchToOnDelete(_) | Workaround::RemoveLeaders(..) => false,
            })
    }
}

/// Decides whether to create, apply or leave the leader StatefulSet or Deployment, so that it
/// matches `desired`. The caller adds the fields that are specific to either kind.
pub(crate) fn assess_workload<'a>(
    context: &LwsContext<'a>,
    mut desired: Value,
    template: TemplateWrite,
    timers: &Timers,
) -> WorkloadVerdict<'a> {
    let (lws, kind) = (context.lws, context.kind);
    // A template with unsupported values must not be rolled out, so keep the stored one.
    let is_unsupported = lws.unsupported.blocks_rollout();
    if is_unsupported
        && let Some(stored) = context
            .workload
            .owned()
            .and_then(|workload| workload.template)
        && let Some(template) = desired.pointer_mut("/spec/template")
    {
        *template = lws_resources::templates::without_nulls(&stored.unpack());
    }
    template.annotate(context, &mut desired);
    if let Some(cause) = context.kept_stop {
        cause.record(&mut desired);
    }
    let desired_hash = hash(Some(&desired));
    let is_retry_due = mutated_write::is_retry_due(context, timers);
    let change = match context.workload {
        WorkloadOwnership::Owned(workload)
            if workload.is_unchanged_since(context.snapshot.applied.as_ref(), desired_hash)
                && !is_retry_due =>
        {
            WorkloadChange::Unchanged
        }
        WorkloadOwnership::Owned(workload) => WorkloadChange::Apply(workload),
        WorkloadOwnership::Missing if is_unsupported => {
            WorkloadChange::Blocked(lws.unsupported.message())
        }
        WorkloadOwnership::Missing => WorkloadChange::Create,
        WorkloadOwnership::Foreign => {
            WorkloadChange::Blocked(events::workload_name_conflict(lws, kind))
        }
    };
    let write = WorkloadWrite {
        desired_hash,
        desired_template: hash(template_of(&desired)),
        kept_template: match (&change, template) {
            (WorkloadChange::Apply(workload), TemplateWrite::Keep) => {
                Some(stored_hash(context, *workload))
            }
            _ => None,
        },
        rollout_fields: RolloutFields::of(&desired),
    };
    if let WorkloadChange::Apply(workload) = &change {
        template.prepare_apply(context, *workload, &mut desired);
    }
    WorkloadVerdict {
        write: match change {
            WorkloadChange::Create | WorkloadChange::Apply(_) => Some(write),
            WorkloadChange::Unchanged | WorkloadChange::Blocked(_) => None,
        },
        change,
        desired,
        on_update: Vec::new(),
        removes_groups: false,
        unneeded_surge_groups: Vec::new(),
        workarounds: Vec::new(),
    }
}

/// The planned write of the leader workload.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct WorkloadWrite {
    /// The hash of the desired object, with which the next reconcile can skip an identical apply.
    desired_hash: u64,
    /// The hash of the desired pod template.
    desired_template: u64,
    /// The hash of the stored pod template, if the write leaves it as it is.
    kept_template: Option<u64>,
    rollout_fields: RolloutFields,
}

impl WorkloadWrite {
    /// Returns what later reconciles need to know about this write. `response` is the workload that
    /// the API server returned, and `stored` is its decoded form.
    pub(crate) fn record(
        &self,
        stored: LeaderWorkload<'_>,
        response: &Value,
        now: Timestamp,
    ) -> (Applied, TemplateHashes) {
        let applied = Applied {
            desired_hash: self.desired_hash,
            uid: stored.meta.uid.clone(),
            generation: stored.meta.generation,
            metadata_hash: stored.metadata_hash,
            template_hash: hash(template_of(response)),
            mutated_field: self.rollout_fields.first_mutated_in(response, now),
        };
        let templates = TemplateHashes {
            desired: self.desired_template,
            // If the write was meant to keep the template, record the hash from before the write.
            // The next reconcile then notices if a webhook changed the template.
            stored: self.kept_template.unwrap_or(applied.template_hash),
        };
        (applied, templates)
    }
}
