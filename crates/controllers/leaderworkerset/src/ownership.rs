//! Corrects the ownership of the children of a LeaderWorkerSet (LWS), after a restore from a
//! backup, a deletion with `--cascade=orphan`, or a migration from upstream.

pub(super) mod claims;
mod duplicates;

use std::collections::BTreeMap;

use lws_api::leaderworkerset::PodTerminationPolicy;
use lws_api::names::label;
use lws_model::identity::parse_ordinal;
use lws_model::membership::is_leader;
use lws_model::{CompactMap, Kind, Lws, Meta, Pod, Service, StatefulSet, state};
use lws_plan::ownership::{
    adopt_by_lws, adopt_or_delete, delete_orphan, group_name, is_worker_sts, orphaned_service_group,
};
use lws_plan::{Intent, OnError, Purpose, Reason, Step};
use lws_policies::claim_retention::is_deleted_with;
use lws_resources::claims::retain_always;
use lws_resources::service::shared_selector;
use lws_resources::stored_revisions::eligible;
use serde_json::{Map, Value, json};

use super::context::LwsContext;
use super::leader_workload::{WorkloadOwnership, workload_kind};
use super::snapshot::LwsSnapshot;
use super::template::revisions::is_adoptable;

/// The writes that repair worker StatefulSets, enforce claim retention, adopt or delete orphans,
/// and delete duplicates.
#[derive(Default)]
pub(super) struct Corrections {
    pub steps: Vec<Step>,
    /// Whether the cached LWS must be checked for staleness first. It may just have been deleted,
    /// and must then not become the owner of any object.
    pub needs_current_spec: bool,
}

impl Corrections {
    pub fn decide(context: &LwsContext<'_>) -> Self {
        let (snapshot, lws) = (context.snapshot, context.lws);
        let has_claims = !lws.spec.leader_worker_template.claim_templates().is_empty();
        let workload_adopts = match context.workload {
            // If another owner has the StatefulSet or Deployment of this name, change nothing.
            // Objects with our labels may belong to that owner.
            // Test: `orphan_is_kept_while_the_leader_workload_is_foreign`.
            WorkloadOwnership::Foreign => return Self::default(),
            // Check that the LWS still exists before creating its StatefulSet or Deployment. If the
            // LWS is gone, the garbage collector would delete the new workload and any leaders that
            // it adopted, and leave its PersistentVolumeClaims behind.
            // Tests: `workload_that_would_adopt_leaders_is_created_only_for_a_current_lws`,
            // `workload_that_would_create_claims_is_created_only_for_a_current_lws`.
            WorkloadOwnership::Missing => has_claims || !snapshot.leaders.is_empty(),
            WorkloadOwnership::Owned(_) => false,
        };
        let steps: Vec<Step> = snapshot
            .stateful_sets
            .values()
            .filter_map(|sts| repair_worker_sts(lws, sts))
            .chain(claims::plan(snapshot))
            .chain(resolve_orphans(snapshot))
            .chain(
                duplicates::find(snapshot)
                    .into_iter()
                    .map(|it| it.step(lws)),
            )
            .map(|step| step.purpose(Purpose::LwsChild).warn_on_failure(lws))
            .collect();
        Self {
            needs_current_spec: workload_adopts || !steps.is_empty(),
            steps,
        }
    }
}

/// If another program's finalizer holds a deleted role, or a deleted set with
/// `podTerminationPolicy: Parallel`, deletes the leader StatefulSet or Deployment. Otherwise the
/// old groups would keep running beside their replacements.
///
/// The garbage collector would make the same deletion, so leaders still stop before their workers.
// Tests: `deleted_child_stops_its_groups_while_only_another_program_keeps_it`,
// `deleted_child_keeps_a_workload_that_is_orphaned_or_terminating_or_owns_a_claim`,
// `deleted_set_without_a_parent_keeps_its_groups`.
pub(super) fn stop_child_held_by_finalizer(snapshot: &LwsSnapshot) -> Option<Step> {
    let lws = &*snapshot.lws;
    let is_child = lws
        .meta
        .controller_of_kind(Kind::DisaggregatedSet)
        .is_some();
    let is_parallel = lws.spec.pod_termination_policy() == PodTerminationPolicy::Parallel;
    if !(is_child || is_parallel) || !lws.meta.stalls_collection() {
        return None;
    }
    let workload = snapshot.leader_workload()?.meta;
    if !workload.is_controlled_by(&lws.meta.uid) || workload.is_terminating() {
        return None;
    }
    if snapshot
        .claims
        .iter()
        .any(|claim| is_deleted_with(lws, claim))
    {
        return None;
    }
    // Require an unchanged resource version, because the workload may have been orphaned since it
    // was cached.
    let intent = Intent::delete_unchanged(workload_kind(lws), workload);
    Some(Step::new(Reason::OwnerHeldByFinalizer, intent))
}

/// Patches a worker StatefulSet to remove what the upstream controller (kubernetes-sigs/lws) copied
/// from the LWS:
///
/// - The claim retention policy.
/// - The tracking labels and annotations of deployment tools such as Argo CD.
///
/// The pod template is unchanged, so no pod restarts.
// Test: `deployment_tool_metadata_is_not_inherited_and_is_removed_from_existing_workers`.
fn repair_worker_sts(lws: &Lws, sts: &StatefulSet) -> Option<Step> {
    let removals = |lws_metadata: &CompactMap| -> Map<String, Value> {
        sts.tool_keys
            .iter()
            .filter(|key| lws_metadata.get(key).is_some())
            .map(|key| (key.to_string(), Value::Null))
            .collect()
    };
    let (labels, annotations) = (removals(&lws.meta.labels), removals(&lws.meta.annotations));
    if labels.is_empty() && annotations.is_empty() && !sts.deletes_claims {
        return None;
    }
    let is_owned = match &sts.meta.controller_ref {
        Some(owner) => owner.kind == Kind::Pod.name() && !sts.meta.is_terminating(),
        None => sts.meta.is_adoptable(),
    };
    if !is_owned || !is_worker_sts(sts, lws.key()) {
        return None;
    }
    let body = json!({
        "metadata": {"labels": labels, "annotations": annotations},
        "spec": {"persistentVolumeClaimRetentionPolicy": retain_always()},
    });
    let intent = Intent::patch_unchanged(Kind::StatefulSet, &sts.meta, body);
    // If this patch fails, skip the rollout, because replacing the group would still delete its
    // PersistentVolumeClaims.
    // Test: `rollout_waits_for_the_repair_of_a_live_worker_stateful_set_that_deletes_claims`.
    let on_error = if sts.deletes_claims {
        OnError::SkipToStatus
    } else {
        OnError::Continue
    };
    Some(Step::new(Reason::WorkerStsDiffers, intent).on_error(on_error))
}

/// Returns the writes that adopt or delete the orphans of an LWS.
///
/// An orphan belongs to the LWS only if it has the name, labels and selector that the controller
/// would give it. If a group's leader is missing, the rest of the group is deleted, and is
/// recreated if a restore brings the leader back.
///
/// The leader workload and the gang scheduling Workload are adopted by the code that creates them.
/// Pods are adopted by their StatefulSet or ReplicaSet.
// Test: `adopts_or_deletes_only_orphans_of_this_lws`.
fn resolve_orphans(snapshot: &LwsSnapshot) -> Vec<Step> {
    let (lws, orphans) = (&*snapshot.lws, &snapshot.orphans);
    let leaders = leaders(snapshot);
    let revisions = eligible(&snapshot.revisions, &lws.meta.uid)
        .filter(|revision| is_adoptable(lws, revision))
        .map(|revision| adopt_by_lws(Kind::ControllerRevision, &revision.meta, lws));
    let services = orphans
        .services
        .iter()
        .filter_map(|service| adopt_or_delete_service(snapshot, &leaders, service));
    let stateful_sets = orphans
        .stateful_sets
        .iter()
        .filter_map(|sts| adopt_or_delete_worker_sts(snapshot, &leaders, sts));
    let workers = orphans
        .pods
        .iter()
        .filter_map(|pod| delete_unadoptable_worker(snapshot, &leaders, pod));
    let report = |step: Step| match step.reason {
        Reason::OrphanObsolete => step.report_deletion(
            lws,
            "OrphanDeleted",
            "it has no owner and matches no leader",
        ),
        _ => step,
    };
    revisions
        .chain(services)
        .chain(stateful_sets.chain(workers).map(report))
        .chain(snapshot.gangs.resolve_orphans(lws, &leaders))
        .map(|step| step.on_error(OnError::Continue))
        .collect()
}

fn adopt_or_delete_service(
    snapshot: &LwsSnapshot,
    leaders: &Leaders<'_>,
    service: &Service,
) -> Option<Step> {
    let (lws, meta) = (&*snapshot.lws, &service.meta);
    if meta.key == *lws.key() {
        if !service.is_orphan_with(&shared_selector(lws)) {
            return None;
        }
        return Some(adopt_by_lws(Kind::Service, meta, lws));
    }
    let index = orphaned_service_group(service, lws.key())?;
    adopt_or_delete(Kind::Service, meta, leaders.get(index).copied())
}

fn adopt_or_delete_worker_sts(
    snapshot: &LwsSnapshot,
    leaders: &Leaders<'_>,
    sts: &StatefulSet,
) -> Option<Step> {
    if !is_worker_sts(sts, snapshot.lws.key()) {
        return None;
    }
    let leader = leaders
        .get(sts.meta.label(label::GROUP_INDEX))
        .copied()
        .filter(|leader| can_join(leader, &sts.meta, &sts.template_annotations));
    adopt_or_delete(Kind::StatefulSet, &sts.meta, leader)
}

/// Deletes an ownerless worker pod, unless the worker StatefulSet of its leader can adopt it.
// Tests: `deletes_only_orphaned_workers_that_cannot_join_a_leader`,
// `orphan_is_kept_if_it_has_another_owner_or_could_take_claims_with_it`.
fn delete_unadoptable_worker(
    snapshot: &LwsSnapshot,
    leaders: &Leaders<'_>,
    pod: &Pod,
) -> Option<Step> {
    let meta = &pod.meta;
    let index = meta.label(label::GROUP_INDEX);
    let (parent, _) = parse_ordinal(&meta.key.name)?;
    let belongs_to_lws = meta.is_adoptable()
        && !pod.is_leader()
        && parent == group_name(snapshot.lws.key(), index)
        && !meta.label(label::GROUP_KEY).is_empty()
        && !meta.label(label::REVISION).is_empty();
    if !belongs_to_lws {
        return None;
    }
    match leaders.get(index) {
        Some(leader) if can_join(leader, meta, &meta.annotations) => None,
        _ => Some(delete_orphan(Kind::Pod, meta)),
    }
}

/// Returns whether existing workers can run with `leader`.
///
/// They cannot if `leader` still has its scheduling gate, because they were then created for a
/// previous leader. They must also have the address of `leader`, which changes in a restore into
/// another namespace.
// Test: `orphaned_workers_join_only_a_started_leader_that_they_were_created_for`.
fn can_join(leader: &Pod, workers: &Meta, annotations: &CompactMap) -> bool {
    let address = format!(
        "{}.{}.{}",
        leader.hostname,
        leader.subdomain,
        leader.key().namespace
    );
    !leader.is_gated()
        && [label::GROUP_KEY, label::REVISION]
            .iter()
            .all(|key| workers.label(key) == leader.meta.label(key))
        && state::leader_address(annotations).is_none_or(|found| found == address)
        && state::workload_name(annotations) == state::workload_name(&leader.meta)
        && state::compute_domain::name(annotations) == state::compute_domain::name(&leader.meta)
}

/// Leader pods by group index.
type Leaders<'a> = BTreeMap<&'a str, &'a Pod>;

fn leaders(snapshot: &LwsSnapshot) -> Leaders<'_> {
    let mut leaders = Leaders::new();
    // Include ownerless leaders, because a backup tool can restore a leader before its ReplicaSet.
    // Test: `orphan_is_adopted_by_a_hash_leader_that_was_restored_before_its_replica_set`.
    let restored = snapshot
        .orphans
        .pods
        .iter()
        .filter(|pod| is_leader(&snapshot.lws, &pod.meta));
    for leader in snapshot.leaders.iter().chain(restored) {
        let index = leader.meta.label(label::GROUP_INDEX);
        // Test: `orphan_is_adopted_by_a_leader_of_another_name_only_with_hash_identity`.
        if leader.is_hash() || *leader.key().name == group_name(snapshot.lws.key(), index) {
            leaders.entry(index).or_insert(leader);
        }
    }
    leaders
}
