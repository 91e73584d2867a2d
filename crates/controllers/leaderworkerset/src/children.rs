//! Writes the objects that a LeaderWorkerSet (LWS) owns, whatever its `groupIdentity`: the
//! ControllerRevision, the leader workload, the shared Service and the PodDisruptionBudget.

use lws_api::leaderworkerset::SubdomainPolicy;
use lws_model::{Kind, Lws, RetentionPolicy, Target};
use lws_plan::events::Event;
use lws_plan::ownership::{Ownership, check_owner, classify, controller};
use lws_plan::{
    Intent, OnAlreadyExists, OnError, Plan, Precondition, Purpose, Reason, Step, WriteId,
};
use lws_policies::disruption::budget::PdbWrite;
use lws_policies::removal::Removal;
use lws_resources::leader_sts::on_delete_patch;
use lws_resources::service::{
    SERVICE_UNUSABLE, explain_unusable, repair, shared_selector, shared_service,
};
use serde_json::{Value, json};

use super::context::LwsContext;
use super::events;
use super::leader_workload::LeaderWorkload;
use super::leader_workload::verdict::{Workaround, WorkloadChange, WorkloadVerdict};
use super::steps::{LEFTOVER_REQUEUE_DELAY, report_blocked};
use super::template::revisions::RevisionObject;

/// Creates the current revision if it is missing. A failure skips the remaining writes, because
/// workers are built from the revision that their leader refers to.
pub(super) fn create_revision(context: &LwsContext<'_>, plan: &mut Plan) {
    let lws = context.lws;
    let RevisionObject::New(new) = &context.revision.object else {
        return;
    };
    let key = &context.revision.key;
    let target = Target::new(Kind::ControllerRevision, lws.key().sibling(&new.name));
    let body = lws_resources::revision::revision(lws, &new.name, key, new.number, &new.data);
    let event = events::creating_revision(lws, new.reason, key, context.revision_reference());
    let on_already_exists = OnAlreadyExists::AcceptIfSameData {
        controller: controller(lws),
    };
    let intent = Intent::create(target, body, on_already_exists);
    let step = Step::new(Reason::RevisionMissing, intent)
        .purpose(Purpose::LwsChild)
        .event_on_success(event)
        .event_on_failure(events::revision_not_created(lws));
    plan.steps.push(step.on_error(OnError::SkipToStatus));
}

/// Writes the leader StatefulSet or Deployment, and the shared Service.
pub(super) fn write_workload(
    context: &LwsContext<'_>,
    plan: &mut Plan,
    verdict: WorkloadVerdict<'_>,
) {
    let (lws, kind) = (context.lws, context.kind);
    match verdict.change {
        WorkloadChange::Unchanged => {}
        WorkloadChange::Create => {
            check_before_creating_claims(context, plan);
            create_workload(context, plan, verdict.desired);
        }
        WorkloadChange::Apply(workload) => {
            apply_workload(context, plan, workload, verdict.desired, verdict.on_update);
        }
        WorkloadChange::Blocked(error) => {
            let id = WriteId {
                purpose: Purpose::LeaderWorkload,
                target: Target::of(kind, &lws.meta),
                is_create: true,
            };
            report_blocked(plan, id, events::leaders_not_created(lws, kind), error);
        }
    }
    ensure_service(context, plan);
}

/// Builds the writes for a [`Workaround`]: a change that the StatefulSet or Deployment controller
/// would not make by itself.
pub(super) fn workaround_steps(lws: &Lws, workaround: &Workaround<'_>) -> Vec<Step> {
    let steps = match workaround {
        // Switch to `OnDelete` with a patch. Server-side apply cannot remove `rollingUpdate` while
        // another field manager, such as a backup tool, also owns that field.
        Workaround::SwitchToOnDelete(sts) => {
            let intent = Intent::patch_unchanged(Kind::StatefulSet, &sts.meta, on_delete_patch());
            vec![Step::new(Reason::GroupBlocksRollout, intent)]
        }
        Workaround::ReplaceLeaders(sts, leaders) => Removal::BlocksRollout(sts).steps(lws, leaders),
        Workaround::RemoveLeaders(sts, leaders) => Removal::ScaledDown(sts).steps(lws, leaders),
        Workaround::ShrinkReplicaSet(replica_set, replicas) => {
            let body = json!({"spec": {"replicas": replicas}});
            let intent = Intent::patch_unchanged(Kind::ReplicaSet, &replica_set.meta, body);
            let step = Step::new(Reason::ReplicaSetUnready, intent);
            vec![step.purpose(Purpose::LwsChild).warn_on_failure(lws)]
        }
    };
    let steps = steps.into_iter();
    steps
        .map(|step| step.on_error(OnError::SkipToStatus))
        .collect()
}

/// With `whenDeleted: Delete`, checks that the parent DisaggregatedSet still exists before a leader
/// StatefulSet is created. If it is gone, the new PersistentVolumeClaims would get no owner and
/// never be deleted.
fn check_before_creating_claims(context: &LwsContext<'_>, plan: &mut Plan) {
    if RetentionPolicy::new(&context.lws.spec).when_deleted
        && let Some(retention) = &context.snapshot.retention
        && let Some(ds) = &retention.parent
    {
        plan.steps
            .push(check_owner(Kind::DisaggregatedSet, &ds.meta));
    }
}

fn create_workload(context: &LwsContext<'_>, plan: &mut Plan, body: Value) {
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
    plan.steps.push(step);
}

fn apply_workload(
    context: &LwsContext<'_>,
    plan: &mut Plan,
    workload: LeaderWorkload<'_>,
    body: Value,
    on_update: Vec<Event>,
) {
    let upgrade_managed_fields =
        workload.needs_managed_fields_upgrade || workload.meta.controller_ref.is_none();
    // Require an unchanged resource version, as the Deployment controller does. Otherwise a stale
    // cache, for example after a leader election, could undo the previous rollout step. When
    // adopting an orphan, the resource version of the LWS is checked instead.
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
    plan.steps.push(step);
}

/// Creates or repairs the headless Service that all groups share. If another tool has created
/// a Service of that name, it is left alone, as upstream does.
fn ensure_service(context: &LwsContext<'_>, plan: &mut Plan) {
    let lws = context.lws;
    // After a change of `subdomainPolicy`, keep an existing Service, because old groups still use
    // it.
    if lws.spec.subdomain_policy() != SubdomainPolicy::Shared {
        return;
    }
    let write = |reason, intent| {
        Step::new(reason, intent)
            .purpose(Purpose::SharedService)
            .event_on_failure(events::service_not_created(lws))
            .on_error(OnError::Continue)
    };
    let Some(service) = &context.snapshot.service else {
        let target = Target::of(Kind::Service, &lws.meta);
        let intent = Intent::create(target, shared_service(lws), OnAlreadyExists::AcceptAny);
        plan.steps.push(write(Reason::ServiceMissing, intent));
        return;
    };
    match classify(&service.meta, &controller(lws)) {
        Ownership::Owned if !service.meta.is_terminating() => {
            if let Some(body) = repair(service, &shared_selector(lws)) {
                let intent = Intent::patch_unchanged(Kind::Service, &service.meta, body);
                plan.steps.push(write(Reason::ServiceDiffers, intent));
            }
        }
        Ownership::Owned | Ownership::Leftover => plan.requeue(LEFTOVER_REQUEUE_DELAY),
        Ownership::Foreign => {
            if let Some(note) = explain_unusable(service, lws, None) {
                plan.events
                    .extend(Event::warnings_with_parent(lws, SERVICE_UNUSABLE, &note));
            }
        }
    }
}

/// Makes the PodDisruptionBudget match `disruptionPolicy`.
pub(super) fn write_pdbs(context: &LwsContext<'_>, plan: &mut Plan, writes: Vec<PdbWrite<'_>>) {
    let Some(pdbs) = &context.snapshot.pdbs else {
        return;
    };
    for write in writes {
        // Skip `CheckOwner`, which tests whether the cached LWS is stale. The reconcile already
        // plans that test once for all writes.
        if !matches!(write, PdbWrite::CheckOwner) {
            plan.steps.push(pdbs.step(write).purpose(Purpose::LwsChild));
        }
    }
}

/// Reports a template change that is not rolled out because the spec has unsupported values.
pub(super) fn report_deferred_template(context: &LwsContext<'_>, plan: &mut Plan) {
    report_blocked(
        plan,
        WriteId {
            purpose: Purpose::LeaderWorkload,
            target: Target::of(context.kind, &context.lws.meta),
            is_create: false,
        },
        events::leaders_not_updated(context.lws, context.kind),
        context.lws.unsupported.message(),
    );
}
