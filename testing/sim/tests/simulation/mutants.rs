//! Shows that every invariant can fail, by injecting deliberate controller bugs (mutants).

use std::collections::BTreeSet;

use lws_sim::invariants::Invariant::{self, *};
use lws_sim::level::SAMPLE;
use lws_sim::mutants::Mutant::{self, *};
use lws_sim::mutants::Mutation;
use lws_sim::scenarios::{self, incidents};
use lws_sim::world::simulate;
use strum::IntoEnumIterator;

/// Each mutant, the invariant that it violates, and a scenario in which it does.
#[rustfmt::skip]
const DETECTIONS: &[(Mutant, Invariant, &str)] = &[
    (AdoptsForeignObjects, Ownership, "ordinal/foreign_leader_statefulset"),
    (DeletesWithoutUid, Preconditions, "ordinal/failing_pods"),
    (PatchesWithoutVersion, Preconditions, "ds/random_rollout"),
    (WritesSpec, SpecUnchanged, "ordinal/rollout"),
    (StealsLease, SingleWriter, "managers/only_the_lease_holder_writes"),
    (IgnoresTermination, NoCreateWhileTerminating, "ordinal/terminating_lws_gets_no_children"),
    (IgnoresTermination, NoCreateWhileTerminating, "ds/terminating_ds_gets_no_children"),
    (AlwaysAvailable, AccurateStatus, "ordinal/rollout"),
    (AlwaysAvailable, AccurateStatus, "ds/rollout_without_surge"),
    (InflatesUpdatedReplicas, UpdatedReplicas, "ordinal/rollout"),
    (SkipsService, Converges, "ordinal/rollout"),
    (SkipsService, Converges, "hash/rollout_without_surge"),
    (KeepsRetiredRevisions, Converges, "ds/rollout_without_surge"),
    (KeepsControllerRevisions, NoExtraObjects, "ordinal/rollout"),
    (IgnoresNamespaceDeletion, DeletionCompletes, "ordinal/namespace_deletion_with_exhausted_group"),
    (IgnoresRetentionPolicy, ClaimRetention, "ownership/scale_down_retain_delete"),
    (ExtraWorker, GroupShape, "ordinal/rollout"),
    (OmitsRevisionLabel, PodContract, "ordinal/rollout"),
    (IgnoresLeaderReadiness, WorkerStartup, "ordinal/failing_pods"),
    (OmitsNodeSelector, WorkerStartup, "ordinal/exclusive_placement"),
    (IgnoresPredecessors, NoNameConflicts, "ordinal/terminating_pods_hold_their_names"),
    (AlwaysGroupReady, GroupReadiness, "hash/scale_down_removes_the_broken_group"),
    (IgnoresTerminatingGroups, ReplacementGate, "hash/replacement_waits_for_termination"),
    (NeverRecreates, FailedGroupRecreated, "ordinal/worker_force_deleted"),
    (BlamesNewLeader, RecreateOnlyAfterFailure, "ordinal/leader_deleted"),
    (DeletesRunningLeader, JustifiedPodDeletion, "ordinal/worker_force_deleted"),
    (IgnoresPendingPods, PendingGroupKept, "ordinal/failing_pods"),
    (SkipsRestartCount, RestartLimit, "ordinal/restart_limit"),
    (SkipsCountInheritance, RestartLimit, "hash/replacement_inherits_restart_count"),
    (SkipsBackoff, RestartBackoff, "ordinal/restart_backoff"),
    (WrongWorkerRevision, RevisionConsistency, "ordinal/rollout"),
    (RaisesPartition, PartitionNeverRises, "ordinal/rollout"),
    (ZeroPartition, MaxUnavailable, "ordinal/rollout"),
    (IgnoresReadyLeaders, ReadyLeadersKept, "corrections/broken_sidecar_without_capacity_for_the_surge"),
    (ExtraGroup, MaxSurge, "ordinal/rollout"),
    (ExtraGroup, MaxSurge, "hash/rollout_without_surge"),
    (SkipsLastGroup, RolloutCompletes, "ordinal/rollout"),
    (NeverReclaims, GroupsThatFitServe, "reclaims/ordinal_leader_ready"),
    (ReclaimsWithoutChecks, JustifiedPodDeletion, "reclaims/ordinal_capacity_appears_while_the_pod_watch_stalls"),
    (StopsTheLastGroup, LastGroupKept, "defaults/scale_up_with_a_new_image"),
    (EndsLoads, LoadKept, "loads/third_start_outlasts_an_update_that_hangs"),
    (IgnoresMissingCapacity, CapacityCompletesGroup, "loads/missing_image_frees_nothing_for_an_update_that_does_not_fit"),
    (SkipsReclaimBackoff, NoRepeatedDeletion, "reclaims/ordinal_no_rack_fits"),
    (SkipsReclaimBackoff, NoRepeatedDeletion, "reclaims/hash_no_rack_fits"),
    (IgnoresStartOrder, StartLimit, "combined/random"),
    (DeniesAllLeaders, RecoveryFirst, "combined/random"),
    (SkipsDisruptionBudgets, DisruptionBudget, "drains/two_drains_at_once"),
    (SkipsDisruptionBudgets, DisruptionBudget, "drains/preemption_with_other_victims"),
    (NeverEvictsLeaders, DrainsEnd, "drains/drains_while_the_manager_is_down"),
    (WorkersLeaveGang, GangMembership, "gang/second_group_waits_for_capacity"),
    (IgnoresGangPolicy, SchedulingObjects, "gang/min_count_follows_size"),
    (KeepsPodGroups, PodGroupLifetime, "gang/pod_groups_follow_scaling"),
    (KeepsComputeDomains, ComputeDomainLifetime, "compute_domains/ordinal_recreation"),
    (StartsNonEmpty, ChildCreation, "ds/rollout_without_surge"),
    (EditsChildTemplate, ChildTemplateUnchanged, "ds/rollout_without_surge"),
    (GrowsInOneStep, RoleLimits, "ds/rollout_without_surge"),
    (AssumesGroupsReady, RoleLimits, "ds/broken_role_is_repaired"),
    (GrowsOldRevision, RolesAdvanceTogether, "ds/rollout_without_surge"),
    (RetiresOneRole, WholeRevisions, "ds/one_role_never_runs_alone"),
    (DeletesUnretired, RetireBeforeDelete, "ds/rollout_without_surge"),
    (IgnoresScalers, RoleReplicas, "ds/switching_scaling_mode_keeps_replicas"),
    (RemovesLiveSlice, SliceIsolation, "ds/rollout_without_surge"),
    (RewritesInitialReplicas, InitialReplicas, "ds/rollout_without_surge"),
    (DeletesInForeground, LeaderStopsFirst, "ds/removal_stops_the_leader_first"),
    (IgnoresPredecessors, ReplacementGate, "gang/recreated_group_gets_a_new_pod_group"),
];

/// Each mutant that violates no invariant, and an experiment that ends worse with that mutant.
#[rustfmt::skip]
const REGRESSIONS: &[(Mutant, &str)] = &[
    (RecreatesLate, "differential/young_group_is_recreated_at_once"),
    (IgnoresNodePools, "differential/group_stays_on_the_only_node_of_its_pool"),
    (StallsAtOnce, "differential/deadline_does_not_stop_a_rollout_that_advances"),
    (KeepsPendingSurgeGroups, "differential/surge_group_leaves_the_quota_to_a_crashed_group"),
    (EvictsBeforeTheSurgeGroupServes, "incidents/drain"),
];

#[test]
fn every_mutant_and_invariant_is_listed() {
    for mutant in Mutant::iter() {
        let is_listed = DETECTIONS.iter().any(|row| row.0 == mutant)
            || REGRESSIONS.iter().any(|row| row.0 == mutant);
        assert!(is_listed, "{mutant:?}");
    }
    for invariant in Invariant::iter() {
        assert!(
            DETECTIONS.iter().any(|row| row.1 == invariant),
            "{invariant:?}"
        );
    }
}

#[test]
#[ignore = "suite seeds: searches the seeds of each mutant"]
fn every_mutant_violates_its_invariant() {
    let mut undetected = Vec::new();
    for (mutant, invariant, name) in DETECTIONS {
        let scenario = scenarios::find(name);
        let mut others = BTreeSet::new();
        let seed = (0..scenario.full_seeds.min(200)).find(|seed| {
            let original = scenario.case(*seed).setup;
            let mut mutated = original.clone();
            mutated.mutation = Mutation(Some(*mutant));
            let Err(violation) = simulate(&mutated).1 else {
                return false;
            };
            others.insert(format!("{violation:?}"));
            // A run that also fails without the mutant proves nothing.
            violation.invariant == *invariant && simulate(&original).1.is_ok()
        });
        match seed {
            Some(seed) => println!("{mutant:?} violates {invariant:?} in {name}:{seed}"),
            None => undetected.push(format!("{mutant:?} in {name} caused only {others:?}")),
        }
    }
    assert!(undetected.is_empty(), "{undetected:#?}");
}

#[test]
#[ignore = "suite seeds: runs each experiment until its loss is certain"]
fn every_mutant_ends_worse_than_the_control() {
    let mut undetected = Vec::new();
    for (mutant, name) in REGRESSIONS {
        let fails = |seed: u64| {
            let mut case = scenarios::find(name).case(seed);
            case.setup.mutation = Mutation(Some(*mutant));
            case.verify(&simulate(&case.setup).0).is_err()
        };
        // The quick or the sparse level plays these seeds without the mutant.
        if !SAMPLE.into_iter().any(fails) {
            undetected.push(mutant);
        }
    }
    assert!(undetected.is_empty(), "{undetected:?}");
}

#[test]
#[ignore = "suite seeds: plays the table of incidents without each policy"]
fn table_of_incidents_needs_each_policy() {
    for policy in ["failurePolicy", "disruptionPolicy", "capacityPolicy"] {
        let fails = |row: &incidents::Row| {
            // These seeds have the manifest as it is.
            let mut cases = [0, 3, 6].into_iter().map(|it| row.case(it, Some(policy)));
            cases.any(|case| case.verify(&simulate(&case.setup).0).is_err())
        };
        assert!(incidents::table().iter().any(fails), "{policy}");
    }
}
