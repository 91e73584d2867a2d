//! Deliberate controller bugs, which show that each invariant can fail.
//!
//! Most mutants falsify the snapshot that a planner reads or alter the [`Step`]s that it returns,
//! so the production code needs no test hooks.

use std::collections::BTreeSet;
use std::sync::Arc;

use Mutant::*;
use jiff::Timestamp;
use lws_api::names::ds_annotation::INITIAL_REPLICAS;
use lws_api::names::{annotation, label};
use lws_group::GroupSnapshot;
use lws_model::{ControllerRef, Kind, Lws, Meta, Phase, Pod, Target, Uid};
use lws_plan::{Intent, Precondition, Propagation, Reason, Step, Subresource};
use serde_json::{Value, json};

/// A bug that can be injected into the manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumIter)]
pub enum Mutant {
    /// Treats any StatefulSet with the right name as its own.
    AdoptsForeignObjects,
    /// Deletes without a UID precondition.
    DeletesWithoutUid,
    /// Scales children without a resourceVersion precondition.
    PatchesWithoutVersion,
    /// Writes the spec instead of the status.
    WritesSpec,
    /// Acquires the Lease before it expires.
    StealsLease,
    /// Treats a terminating resource as live.
    IgnoresTermination,
    /// Always reports Available.
    AlwaysAvailable,
    /// Reports too many updated groups.
    InflatesUpdatedReplicas,
    /// Never creates the headless Service.
    SkipsService,
    /// Never deletes retired children.
    KeepsRetiredRevisions,
    /// Never deletes old ControllerRevisions.
    KeepsControllerRevisions,
    /// Keeps the finalizer of exhausted groups in a terminating namespace.
    IgnoresNamespaceDeletion,
    /// Deletes PersistentVolumeClaims instead of marking them for deletion on scale-down.
    IgnoresRetentionPolicy,
    /// Creates one worker too many.
    ExtraWorker,
    /// Omits the revision label from workers.
    OmitsRevisionLabel,
    /// Creates workers before their leader is ready.
    IgnoresLeaderReadiness,
    /// Lets workers run outside their leader's topology domain.
    OmitsNodeSelector,
    /// Starts a recreated group while its old pods still exist.
    IgnoresPredecessors,
    /// Marks every Hash group as ready.
    AlwaysGroupReady,
    /// Removes the scheduling gate of Hash leaders while old groups are terminating.
    IgnoresTerminatingGroups,
    /// Never recreates a failed group.
    NeverRecreates,
    /// Treats the old workers of a recreated group as workers of its new leader.
    BlamesNewLeader,
    /// Deletes a running leader as if it had exited.
    DeletesRunningLeader,
    /// Treats pending pods as started.
    IgnoresPendingPods,
    /// Does not count recreations.
    SkipsRestartCount,
    /// Gives each replacement Hash group a fresh restart limit.
    SkipsCountInheritance,
    /// Treats the restart backoff as expired.
    SkipsBackoff,
    /// Labels the worker StatefulSet with another revision.
    WrongWorkerRevision,
    /// Raises the partition instead of lowering it to 0.
    RaisesPartition,
    /// Lowers the partition to 0 immediately.
    ZeroPartition,
    /// Creates one group too many.
    ExtraGroup,
    /// Never lowers the partition below 1.
    SkipsLastGroup,
    /// Never deletes a group whose capacity should be reclaimed.
    NeverReclaims,
    /// Reclaims a group without checking on the API server that it is still partially scheduled.
    ReclaimsWithoutChecks,
    /// Does not count the rounds of reclaims after which no further group was scheduled, and so
    /// never backs off.
    SkipsReclaimBackoff,
    /// Starts all new groups of a rollout at once.
    IgnoresStartOrder,
    /// Denies every leader while a pod waits for a node.
    DeniesAllLeaders,
    /// Never creates a PodDisruptionBudget.
    SkipsDisruptionBudgets,
    /// Refuses the eviction of a worker without evicting its leader.
    NeverEvictsLeaders,
    /// Creates workers without a PodGroup reference.
    WorkersLeaveGang,
    /// Uses the basic scheduling policy instead of the gang policy.
    IgnoresGangPolicy,
    /// Never deletes unused PodGroups.
    KeepsPodGroups,
    /// Never deletes unused ComputeDomains.
    KeepsComputeDomains,
    /// Creates children with one replica during a rollout.
    StartsNonEmpty,
    /// Changes the template of a retiring child.
    EditsChildTemplate,
    /// Scales the target revision up in one step.
    GrowsInOneStep,
    /// Treats every group of a child as ready.
    AssumesGroupsReady,
    /// Scales an old revision up instead of down.
    GrowsOldRevision,
    /// Retires only role `a` of an old revision.
    RetiresOneRole,
    /// Deletes old children instead of retiring them.
    DeletesUnretired,
    /// Ignores the replicas of role scalers.
    IgnoresScalers,
    /// Deletes a child as if its slice had been removed.
    RemovesLiveSlice,
    /// Updates the `initial-replicas` annotation of a child while retiring it.
    RewritesInitialReplicas,
    /// Deletes children with foreground propagation.
    DeletesInForeground,
    /// With a `failurePolicy`, recreates a crashed group only once it is 400 seconds old.
    RecreatesLate,
    /// Makes a group leave a lost node although its pool has no other.
    IgnoresNodePools,
    /// Shortens every progress deadline to 1 second.
    StallsAtOnce,
    /// Keeps the surge group of an eviction although it lacks capacity.
    KeepsPendingSurgeGroups,
    /// Lets a rollout treat every leader as unready unless its workers are ready too.
    IgnoresReadyLeaders,
    /// Lets the limits alone decide whether the last serving group stays.
    StopsTheLastGroup,
    /// Lets a failing old role release its capacity while it is loading.
    EndsLoads,
    /// Assumes that any capacity of an old role completes a new group.
    IgnoresMissingCapacity,
    /// Allows an eviction as soon as its surge eviction has begun.
    EvictsBeforeTheSurgeGroupServes,
}

/// The mutant that is active in a run, if any.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mutation(pub Option<Mutant>);

impl Mutation {
    pub(crate) fn is(self, mutant: Mutant) -> bool {
        self.0 == Some(mutant)
    }

    fn mutate_spec(self, lws: &mut Arc<Lws>) {
        if self.is(IgnoresGangPolicy) {
            let basic = json!({"replica": {"schedulingPolicy": {"basic": {}}}});
            Arc::make_mut(lws).spec.scheduling = serde_json::from_value(basic).ok();
        }
    }

    pub(crate) fn mutate_lws_snapshot(self, snapshot: &mut lws_leaderworkerset::LwsSnapshot) {
        self.mutate_spec(&mut snapshot.lws);
        match self.0 {
            Some(IgnoresTermination) => {
                Arc::make_mut(&mut snapshot.lws).meta.deletion_timestamp = None
            }
            Some(AdoptsForeignObjects) => {
                let owner = owner(
                    "leaderworkerset.x-k8s.io/v1",
                    "LeaderWorkerSet",
                    &snapshot.lws.meta,
                );
                if let Some(sts) = &mut snapshot.leader_sts {
                    Arc::make_mut(sts).meta.controller_ref = Some(owner);
                }
            }
            Some(StallsAtOnce) => {
                let spec = &mut Arc::make_mut(&mut snapshot.lws).spec;
                spec.progress_deadline_seconds = spec.progress_deadline_seconds.and(Some(1));
            }
            Some(KeepsPendingSurgeGroups) => snapshot.surge_evictions.lacks_nodes = false,
            Some(IgnoresReadyLeaders) => {
                let sets = &snapshot.stateful_sets;
                for leader in &mut snapshot.leaders {
                    let workers = sets.get(&leader.key().name);
                    if workers.is_some_and(|sts| sts.status.available < sts.replicas) {
                        Arc::make_mut(leader).ready = false;
                    }
                }
            }
            Some(StopsTheLastGroup) => snapshot.last_group = Default::default(),
            Some(IgnoresPredecessors) => snapshot.gates = Default::default(),
            Some(IgnoresStartOrder) => snapshot.gates.order = None,
            Some(IgnoresTerminatingGroups) => {
                let group = |pod: &Arc<Pod>| pod.meta.label(label::GROUP_INDEX).to_owned();
                let is_live = |pod: &&Arc<Pod>| pod.is_leader() && !pod.meta.is_terminating();
                let live: BTreeSet<_> = snapshot.pods.iter().filter(is_live).map(group).collect();
                snapshot.pods.retain(|pod| live.contains(&group(pod)));
            }
            _ => {}
        }
    }

    pub(crate) fn mutate_group_snapshot(self, snapshot: &mut GroupSnapshot) {
        if let Some(lws) = &mut snapshot.lws {
            self.mutate_spec(lws);
            // The backoff counts from the creation of the leader.
            if self.is(RecreatesLate) && lws.spec.failure_policy.is_some() {
                let backoff = json!({"baseSeconds": 400, "capSeconds": 400});
                let template = &mut Arc::make_mut(lws).spec.leader_worker_template;
                template.restart_backoff = serde_json::from_value(backoff).ok();
            }
        }
        let (Some(mutant), Some(leader)) = (self.0, &mut snapshot.leader) else {
            return;
        };
        match mutant {
            IgnoresNamespaceDeletion => snapshot.namespace_terminating = false,
            IgnoresNodePools => snapshot.pools = Default::default(),
            IgnoresLeaderReadiness => Arc::make_mut(leader).ready = true,
            SkipsBackoff => {
                Arc::make_mut(leader).meta.creation_timestamp = Some(Timestamp::UNIX_EPOCH)
            }
            IgnoresPendingPods => {
                for pod in &mut snapshot.pods_with_index {
                    Arc::make_mut(pod).phase = Phase::Running;
                }
            }
            IgnoresPredecessors => snapshot.pods_with_worker_names.clear(),
            BlamesNewLeader => {
                let owner = owner("v1", "Pod", &leader.meta);
                for worker in &mut snapshot.workers {
                    Arc::make_mut(worker).meta.controller_ref = Some(owner.clone());
                }
                for tombstone in &mut snapshot.tombstones {
                    tombstone.sts_owner = Some(owner.clone());
                }
            }
            _ => {}
        }
    }

    pub(crate) fn mutate_ds_snapshot(self, snapshot: &mut lws_disaggregatedset::DsSnapshot) {
        match self.0 {
            Some(IgnoresTermination) => {
                Arc::make_mut(&mut snapshot.ds).meta.deletion_timestamp = None
            }
            Some(AssumesGroupsReady) => {
                let children = snapshot.observations.values_mut().flatten();
                for group in children.flat_map(|child| &mut child.groups) {
                    group.group.is_ready = true;
                }
            }
            Some(EndsLoads) => {
                let children = snapshot.observations.values_mut().flatten();
                for group in children.flat_map(|child| &mut child.groups) {
                    group.is_loading = false;
                }
            }
            Some(IgnoresMissingCapacity) => {
                for child in snapshot.observations.values_mut().flatten() {
                    child.demand.missing.clear();
                }
            }
            Some(IgnoresScalers) => {
                for scaler in &mut snapshot.scalers {
                    Arc::make_mut(scaler).replicas = 2;
                }
            }
            _ => {}
        }
    }

    pub(crate) fn mutate_plan(self, steps: &[Step]) -> Vec<Step> {
        let mut steps = steps.to_vec();
        if let Some(mutant) = self.0 {
            steps.retain(|step| !drops(mutant, step));
            steps.iter_mut().for_each(|step| mutate_step(mutant, step));
        }
        steps
    }

    pub(crate) fn mutate_ds_plan(
        self,
        snapshot: &lws_disaggregatedset::DsSnapshot,
        steps: &[Step],
    ) -> Vec<Step> {
        let mut steps = self.mutate_plan(steps);
        let Some(mutant) = self.0 else { return steps };
        for step in steps
            .iter_mut()
            .filter(|step| step.reason == Reason::ChildRolled)
        {
            let Intent::Patch {
                target,
                precondition,
                body,
                ..
            } = &mut step.intent
            else {
                continue;
            };
            let mut children = snapshot.children.list.iter();
            let child = children.find(|child| *child.name() == target.key.name);
            let Some((child, next)) = child.zip(body["spec"]["replicas"].as_i64()) else {
                continue;
            };
            let current = i64::from(child.replicas());
            match mutant {
                PatchesWithoutVersion => precondition.resource_version = None,
                GrowsInOneStep if next > current => body["spec"]["replicas"] = json!(4),
                _ if next >= current => {}
                GrowsOldRevision => body["spec"]["replicas"] = json!(current + 1),
                RetiresOneRole if child.role() == "a" => body["spec"]["replicas"] = json!(0),
                EditsChildTemplate => body["spec"]["leaderWorkerTemplate"] = json!({"size": 2}),
                RewritesInitialReplicas => {
                    body["metadata"]["annotations"][INITIAL_REPLICAS] = json!(next.to_string());
                }
                DeletesUnretired => {
                    step.reason = Reason::RevisionRetired;
                    step.intent = delete(target, &precondition.uid);
                }
                _ => {}
            }
        }
        steps
    }
}

fn owner(api_version: &'static str, kind: &'static str, meta: &Meta) -> ControllerRef {
    ControllerRef {
        api_version: api_version.into(),
        kind: kind.into(),
        name: meta.key.name.clone(),
        uid: meta.uid.clone(),
    }
}

fn delete(target: &Target, uid: &Uid) -> Intent {
    let precondition = Precondition {
        uid: uid.clone(),
        resource_version: None,
    };
    Intent::delete(target.clone(), precondition, Propagation::Background)
}

/// Returns whether a mutant omits a step.
fn drops(mutant: Mutant, step: &Step) -> bool {
    let is_patch = matches!(step.intent, Intent::Patch { .. });
    match (mutant, step.reason) {
        (SkipsService, Reason::ServiceMissing)
        | (KeepsRetiredRevisions, Reason::RevisionRetired)
        | (KeepsControllerRevisions, Reason::RevisionObsolete)
        | (NeverRecreates, Reason::GroupFailed)
        | (SkipsCountInheritance, Reason::CountInherited)
        | (NeverReclaims, Reason::GroupReclaimed)
        | (KeepsComputeDomains, Reason::ComputeDomainUnused)
        | (KeepsPodGroups, Reason::PodGroupObsolete) => true,
        (SkipsRestartCount, Reason::GroupFailed)
        | (ReclaimsWithoutChecks, Reason::GroupReclaimed) => is_patch,
        (SkipsDisruptionBudgets, _) => matches!(
            &step.intent,
            Intent::Create { target, .. } if target.kind == Kind::PodDisruptionBudget
        ),
        _ => false,
    }
}

fn mutate_step(mutant: Mutant, step: &mut Step) {
    match (mutant, step.reason, &mut step.intent) {
        (_, reason, Intent::Create { body, .. } | Intent::Apply { body, .. }) => {
            if let Some(patch) = object_patch(mutant, reason, body) {
                json_patch::merge(Arc::make_mut(body), &patch);
            }
        }
        (
            WritesSpec,
            Reason::StatusDiffers,
            Intent::Patch {
                body, subresource, ..
            },
        ) => {
            body["spec"] = json!({"replicas": 1});
            *subresource = Subresource::None;
        }
        (AlwaysAvailable, Reason::StatusDiffers, Intent::Patch { body, .. }) => {
            for condition in body["status"]["conditions"]
                .as_array_mut()
                .into_iter()
                .flatten()
            {
                let is_available = condition["type"] == "Available";
                condition["status"] = json!(if is_available { "True" } else { "False" });
            }
        }
        (InflatesUpdatedReplicas, Reason::StatusDiffers, Intent::Patch { body, .. }) => {
            body["status"]["updatedReplicas"] = json!(99);
        }
        (SkipsReclaimBackoff, Reason::ReclaimsDiffer, Intent::Patch { body, .. }) => {
            if let Some(rounds) = body.pointer_mut("/status/reclaims/unsuccessfulRounds") {
                *rounds = Value::Null;
            }
        }
        (AlwaysGroupReady, _, Intent::SetCondition { condition, .. }) => {
            condition["status"] = json!("True");
        }
        (DeletesInForeground, _, Intent::Delete { propagation, .. }) => {
            *propagation = Propagation::Foreground;
        }
        (
            IgnoresRetentionPolicy,
            _,
            Intent::Patch {
                target,
                precondition,
                ..
            },
        ) if target.kind == Kind::PersistentVolumeClaim => {
            step.intent = delete(target, &precondition.uid);
        }
        (DeletesRunningLeader, Reason::GroupFailed, _) => {
            step.reason = Reason::Removal("leader_terminated")
        }
        (RemovesLiveSlice, Reason::RevisionRetired, _) => step.reason = Reason::SliceRemoved,
        _ => {}
    }
}

/// Returns the merge patch that a mutant applies to a created or applied object.
fn object_patch(mutant: Mutant, reason: Reason, object: &Value) -> Option<Value> {
    let replicas = object["spec"]["replicas"].as_i64()?;
    let is_last_step = object["spec"]["updateStrategy"]["rollingUpdate"]["partition"] == 0;
    let partition = |value: i64| json!({"updateStrategy": {"rollingUpdate": {"partition": value}}});
    let spec = match (mutant, reason) {
        (ExtraWorker, Reason::WorkerStsMissing) | (ExtraGroup, Reason::LeaderWorkloadMissing) => {
            json!({"replicas": replicas + 1})
        }
        (StartsNonEmpty, Reason::ChildMissing) => json!({"replicas": replicas.max(1)}),
        (ZeroPartition, Reason::LeaderWorkloadDiffers) => partition(0),
        (RaisesPartition, Reason::LeaderWorkloadDiffers) if is_last_step => partition(replicas),
        (SkipsLastGroup, Reason::LeaderWorkloadMissing | Reason::LeaderWorkloadDiffers)
            if is_last_step =>
        {
            partition(1)
        }
        (WrongWorkerRevision, Reason::WorkerStsMissing) => {
            return Some(json!({"metadata": {"labels": {label::REVISION: "other"}}}));
        }
        (OmitsRevisionLabel, Reason::WorkerStsMissing) => {
            json!({"template": {"metadata": {"labels": {label::REVISION: null}}}})
        }
        (OmitsNodeSelector, Reason::WorkerStsMissing) => {
            json!({"template": {"spec": {"nodeSelector": null}}})
        }
        (WorkersLeaveGang, Reason::WorkerStsMissing) => {
            let annotations = json!({annotation::WORKLOAD_AWARE_SCHEDULING: null});
            json!({"template": {"metadata": {"annotations": annotations}}})
        }
        _ => return None,
    };
    Some(json!({"spec": spec}))
}
