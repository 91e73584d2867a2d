//! Writes the objects that a LeaderWorkerSet (LWS) owns, whatever its `groupIdentity`: the
//! ControllerRevision, the leader workload, the shared Service and the PodDisruptionBudget.

use jiff::Timestamp;
use lws_api::leaderworkerset::SubdomainPolicy;
use serde_json::Value;

use super::builder::{LEFTOVER_REQUEUE_DELAY, LwsPlanBuilder};
use super::context::LwsContext;
use super::events;
use super::leader_workload::{Applied, LeaderWorkload, TemplateHashes, WorkloadOwnership};
use super::overruled::{self, Controls};
use super::revisions::{RevisionObject, RevisionReason};
use super::stored_template::{TemplateWrite, hash, stored_hash, template_of};
use crate::controllers::claim_retention::RetentionPolicy;
use crate::controllers::disruption::PdbWrite;
use crate::model::{Kind, Service, Target};
use crate::plan::events::Event;
use crate::plan::ownership::{Ownership, check_owner, classify, controller};
use crate::plan::{
    Intent, OnAlreadyExists, OnError, Precondition, Purpose, Reason, Step, Subresource, WriteId,
};
use crate::resources;
use crate::resources::service::{repair, shared_selector, shared_service};

/// The planned write of the leader workload.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct WorkloadWrite {
    /// False if the write is unnecessary or blocked.
    pub is_planned: bool,
    /// The hash of the desired object, with which the next reconcile can skip an identical apply.
    desired_hash: u64,
    /// The hash of the desired pod template.
    desired_template: u64,
    /// The hash of the stored pod template, if the write leaves it as it is.
    kept_template: Option<u64>,
    controls: Controls,
}

impl WorkloadWrite {
    /// Builds the record of this write, which returned `response`, decoded as `stored`.
    pub(super) fn record(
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
            overruled: self.controls.overruled_in(response, now),
        };
        let templates = TemplateHashes {
            desired: self.desired_template,
            // If a write that kept the template returns another one, that has yet to be checked.
            stored: self.kept_template.unwrap_or(applied.template_hash),
        };
        (applied, templates)
    }
}

/// Creates the current revision if it is missing. A failure skips the remaining writes, because
/// workers are built from the revision that their leader refers to.
pub(super) fn create_revision(context: &LwsContext<'_>, builder: &mut LwsPlanBuilder<'_>) {
    let lws = context.lws;
    let RevisionObject::New(new) = &context.revision.object else {
        return;
    };
    let key = &context.revision.key;
    let target = Target::new(Kind::ControllerRevision, lws.key().sibling(&new.name));
    let body = resources::revision::revision(lws, &new.name, key, new.number, &new.data);
    let event = events::creating_revision(lws, new.reason, key, context.revision_reference());
    let on_already_exists = OnAlreadyExists::AcceptIfSameData {
        controller: controller(lws),
    };
    let intent = Intent::create(target, body, on_already_exists);
    let step = Step::new(Reason::RevisionMissing, intent)
        .purpose(Purpose::LwsChild)
        .event_on_success(event)
        .event_on_failure(events::revision_not_created(lws));
    // After a controller failover, the cache may lack both a new revision and the edit of the LWS
    // that caused it. The outdated template would then be stored under the key of the new one.
    if new.reason == RevisionReason::Missing {
        builder.check_spec();
    }
    builder.push(step.on_error(OnError::SkipToStatus));
}

/// The desired leader workload, and the change that it requires.
pub(super) struct WorkloadVerdict<'a> {
    change: WorkloadChange<'a>,
    desired: Value,
    write: WorkloadWrite,
}

enum WorkloadChange<'a> {
    Unchanged,
    Create,
    Apply(LeaderWorkload<'a>),
    /// The workload cannot be created, with the explanation for the user.
    Blocked(String),
}

impl WorkloadVerdict<'_> {
    /// Returns whether the workload is to be created or applied.
    pub fn needs_write(&self) -> bool {
        self.write.is_planned
    }
}

/// Decides how the leader workload becomes `desired`.
pub(super) fn assess_workload<'a>(
    context: &LwsContext<'a>,
    mut desired: Value,
    template: TemplateWrite,
    now: Timestamp,
) -> WorkloadVerdict<'a> {
    let (lws, kind) = (context.lws, context.kind);
    // A template with unsupported values must not be rolled out, so keep the stored one.
    let is_paused = lws.unsupported.blocks_rollout();
    if is_paused
        && let Some(stored) = context
            .workload
            .owned()
            .and_then(|workload| workload.template)
        && let Some(template) = desired.pointer_mut("/spec/template")
    {
        *template = crate::revision::without_nulls(&stored.unpack());
    }
    template.annotate(context, &mut desired);
    if let Some(cause) = context.parked_by {
        cause.record(&mut desired);
    }
    let desired_hash = hash(Some(&desired));
    let change = match context.workload {
        WorkloadOwnership::Owned(workload)
            if workload.is_unchanged_since(context.snapshot.applied.as_ref(), desired_hash)
                && !overruled::is_retry_due(context, now) =>
        {
            WorkloadChange::Unchanged
        }
        WorkloadOwnership::Owned(workload) => WorkloadChange::Apply(workload),
        WorkloadOwnership::Missing if is_paused => {
            WorkloadChange::Blocked(lws.unsupported.message())
        }
        WorkloadOwnership::Missing => WorkloadChange::Create,
        WorkloadOwnership::Foreign => {
            WorkloadChange::Blocked(events::workload_name_conflict(lws, kind))
        }
    };
    let write = WorkloadWrite {
        is_planned: matches!(change, WorkloadChange::Create | WorkloadChange::Apply(_)),
        desired_hash,
        desired_template: hash(template_of(&desired)),
        kept_template: match (&change, template) {
            (WorkloadChange::Apply(workload), TemplateWrite::Keep) => {
                Some(stored_hash(context, *workload))
            }
            _ => None,
        },
        controls: Controls::of(&desired),
    };
    if let WorkloadChange::Apply(workload) = &change {
        template.keep_stored_values(*workload, &mut desired);
    }
    WorkloadVerdict {
        change,
        desired,
        write,
    }
}

/// Carries out `verdict`. `on_update` holds the events to emit after a successful apply, and
/// `removes_groups` says whether it lets Kubernetes delete groups even if the template is
/// unchanged.
pub(super) fn write_workload(
    context: &LwsContext<'_>,
    builder: &mut LwsPlanBuilder<'_>,
    verdict: WorkloadVerdict<'_>,
    on_update: Vec<Event>,
    removes_groups: bool,
) -> WorkloadWrite {
    let (lws, kind) = (context.lws, context.kind);
    match verdict.change {
        WorkloadChange::Unchanged => {}
        WorkloadChange::Create => {
            check_before_creating_claims(context, builder);
            create_workload(context, builder, verdict.desired);
        }
        WorkloadChange::Apply(workload) => {
            check_before_adoption(context, builder, workload);
            if removes_groups || context.revision.template_changed {
                builder.require_current_spec();
            }
            apply_workload(context, builder, workload, verdict.desired, on_update);
        }
        WorkloadChange::Blocked(error) => {
            let id = WriteId {
                purpose: Purpose::LeaderWorkload,
                target: Target::of(kind, &lws.meta),
                is_create: true,
            };
            builder.report_blocked(id, events::leaders_not_created(lws, kind), error);
        }
    }
    verdict.write
}

/// Verifies that the cached LWS is current before it adopts `workload`. The LWS may just have
/// been deleted with `--cascade=orphan`, and the garbage collector would delete the leaders that
/// the user meant to keep.
fn check_before_adoption(
    context: &LwsContext<'_>,
    builder: &mut LwsPlanBuilder<'_>,
    workload: LeaderWorkload<'_>,
) {
    let lws = context.lws;
    if workload.meta.is_controlled_by(&lws.meta.uid) {
        return;
    }
    let intent = Intent::assert_unchanged(Kind::LeaderWorkerSet, &lws.meta, Subresource::Status);
    builder.push(Step::new(Reason::LeaderWorkloadOrphaned, intent));
    builder.mark_spec_checked();
}

/// Verifies that a set with `whenDeleted: Delete` still exists before its leader workload is
/// created. The workload may be missing because the garbage collector has just deleted it. A new
/// one would be collected too, but the claims that it creates meanwhile would never get an owner.
fn check_before_creating_claims(context: &LwsContext<'_>, builder: &mut LwsPlanBuilder<'_>) {
    let lws = context.lws;
    if !RetentionPolicy::new(&lws.spec).when_deleted {
        return;
    }
    let retention = context.snapshot.retention.as_ref();
    match retention.and_then(|retention| retention.parent.as_ref()) {
        Some(ds) => builder.push(check_owner(Kind::DisaggregatedSet, &ds.meta)),
        None => builder.require_current_spec(),
    }
}

fn create_workload(context: &LwsContext<'_>, builder: &mut LwsPlanBuilder<'_>, body: Value) {
    let (lws, kind) = (context.lws, context.kind);
    let on_already_exists = OnAlreadyExists::AcceptIfControlled {
        controller: controller(lws),
        foreign: events::workload_name_conflict(lws, kind),
    };
    let intent = Intent::create_for_apply(Target::of(kind, &lws.meta), body, on_already_exists);
    let step = Step::new(Reason::LeaderWorkloadMissing, intent)
        .purpose(Purpose::LeaderWorkload)
        .event_on_success(events::created_leaders(
            lws,
            kind,
            context.revision_reference(),
        ))
        .event_on_failure(events::leaders_not_created(lws, kind))
        .on_error(OnError::Continue);
    builder.push(step);
}

fn apply_workload(
    context: &LwsContext<'_>,
    builder: &mut LwsPlanBuilder<'_>,
    workload: LeaderWorkload<'_>,
    body: Value,
    on_update: Vec<Event>,
) {
    let upgrade_managed_fields =
        workload.needs_managed_fields_upgrade || workload.meta.controller_ref.is_none();
    // A step follows from the previous one, which the cache may lack: the initial LIST can be older
    // than the last write, and a manager that has lost the Lease can still have a request in
    // flight. So the apply is conditional, like the updates of Kubernetes' Deployment controller.
    // An adoption is guarded by the resource version of the LWS instead.
    let precondition = if workload.meta.controller_ref.is_some() {
        Precondition::unchanged(workload.meta)
    } else {
        Precondition::same_object(workload.meta)
    };
    let target = Target::of(context.kind, &context.lws.meta);
    let intent = Intent::apply(target, precondition, body, upgrade_managed_fields);
    let step = Step::new(Reason::LeaderWorkloadDiffers, intent)
        .events_on_success(on_update)
        .purpose(Purpose::LeaderWorkload)
        .event_on_failure(events::leaders_not_updated(context.lws, context.kind))
        .on_error(OnError::Continue);
    builder.push(step);
}

/// Creates or repairs the headless Service that all groups share. An equivalent one that a user
/// created is used unchanged.
pub(super) fn ensure_service(context: &LwsContext<'_>, builder: &mut LwsPlanBuilder<'_>) {
    let lws = context.lws;
    // An existing Service is kept after a policy change, because old groups still use it.
    if lws.spec.subdomain_policy() != SubdomainPolicy::Shared {
        return;
    }
    let Some(service) = &context.snapshot.service else {
        return create_service(context, builder);
    };
    match classify(&service.meta, &controller(lws)) {
        Ownership::Owned if !service.meta.is_terminating() => {
            repair_service(context, builder, service)
        }
        Ownership::Owned | Ownership::Leftover => builder.requeue_after(LEFTOVER_REQUEUE_DELAY),
        Ownership::Foreign if service.is_reusable_for(&shared_selector(lws)) => {}
        Ownership::Foreign => builder.report_blocked(
            WriteId {
                purpose: Purpose::SharedService,
                target: Target::of(Kind::Service, &lws.meta),
                is_create: true,
            },
            events::service_not_created(lws),
            events::service_name_conflict(lws),
        ),
    }
}

fn create_service(context: &LwsContext<'_>, builder: &mut LwsPlanBuilder<'_>) {
    let lws = context.lws;
    let target = Target::of(Kind::Service, &lws.meta);
    let on_already_exists = OnAlreadyExists::AcceptIfSelectorMatches {
        controller: controller(lws),
        selector: shared_selector(lws),
        foreign: events::service_name_conflict(lws),
    };
    let intent = Intent::create(target, shared_service(lws), on_already_exists);
    write_service(context, builder, Reason::ServiceMissing, intent);
}

fn repair_service(context: &LwsContext<'_>, builder: &mut LwsPlanBuilder<'_>, service: &Service) {
    let Some(body) = repair(service, &shared_selector(context.lws)) else {
        return;
    };
    let intent = Intent::patch_unchanged(Kind::Service, &service.meta, body);
    write_service(context, builder, Reason::ServiceDiffers, intent);
}

fn write_service(
    context: &LwsContext<'_>,
    builder: &mut LwsPlanBuilder<'_>,
    reason: Reason,
    intent: Intent,
) {
    let step = Step::new(reason, intent)
        .purpose(Purpose::SharedService)
        .event_on_failure(events::service_not_created(context.lws))
        .on_error(OnError::Continue);
    builder.push(step);
}

/// Makes the PodDisruptionBudget match `disruptionPolicy`.
pub(super) fn reconcile_disruption_budget(
    context: &LwsContext<'_>,
    builder: &mut LwsPlanBuilder<'_>,
) {
    let Some(pdbs) = &context.snapshot.pdbs else {
        return;
    };
    let replicas = u32::try_from(context.lws.spec.replicas()).ok();
    for write in pdbs.writes(|_| replicas) {
        match write {
            PdbWrite::CheckOwner => {
                builder.push(pdbs.step(write));
                builder.mark_spec_checked();
            }
            PdbWrite::Create(..) | PdbWrite::Adopt(_) => {
                builder.push(pdbs.step(write).purpose(Purpose::LwsChild));
            }
            PdbWrite::Update(..) | PdbWrite::Delete(_) => {
                // A stale spec could weaken the budget.
                builder.require_current_spec();
                builder.push(pdbs.step(write).purpose(Purpose::LwsChild));
            }
        }
    }
}

/// Reports a template change that is not rolled out because the spec has unsupported values.
pub(super) fn report_withheld_template(context: &LwsContext<'_>, builder: &mut LwsPlanBuilder<'_>) {
    builder.report_blocked(
        WriteId {
            purpose: Purpose::LeaderWorkload,
            target: Target::of(context.kind, &context.lws.meta),
            is_create: false,
        },
        events::leaders_not_updated(context.lws, context.kind),
        context.lws.unsupported.message(),
    );
}
