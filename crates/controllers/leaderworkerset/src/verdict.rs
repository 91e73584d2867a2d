//! Decides what a LeaderWorkerSet (LWS) needs in order to run the selected template, before any
//! write is planned.

use lws_api::leaderworkerset::GroupIdentity;
use lws_gangs::{GangReadiness, LwsGangPlan};
use lws_model::Timers;
use lws_policies::disruption::budget::PdbWrite;
use lws_policies::disruption::surge_evictions::Replacements;

use super::context::LwsContext;
use super::hash::verdict::HashRollout;
use super::leader_workload::create_retry::CreateRetry;
use super::leader_workload::verdict::WorkloadVerdict;
use super::ordinal::verdict::OrdinalRollout;
use super::ownership::Corrections;
use super::restart_counts::CountsVerdict;
use super::scheduling;
use super::start::{self, Starts};
use super::template::revisions::{RevisionObject, RevisionReason};
use super::template::template_check;

/// All decisions of one reconcile, in the order in which they are carried out.
pub(super) struct LwsVerdict<'a> {
    /// For each leader with a scheduling gate, whether to remove the gate.
    pub starts: Starts<'a>,
    /// The change to the restart counts.
    pub counts: CountsVerdict,
    /// The writes that adopt, repair or delete the objects that belong to the LWS.
    pub corrections: Corrections,
    /// Whether the template must pass a server-side dry run before it is rolled out.
    pub needs_dry_run: bool,
    /// The plan of the gang scheduling provider, if `spec.scheduling` is set.
    pub gangs: Option<LwsGangPlan>,
    /// The change to the leader StatefulSet or Deployment, or `None` while the gang scheduling
    /// objects are not ready.
    pub workload: Option<WorkloadVerdict<'a>>,
    /// The groups that are being replaced before or after their eviction.
    pub replacements: Replacements,
    /// The changes to the PodDisruptionBudget.
    pub pdbs: Vec<PdbWrite<'a>>,
    /// The workloads that must retry the creation of a rejected pod.
    pub retry: Option<CreateRetry<'a>>,
}

/// The next scaling and rollout step of the leader StatefulSet (Ordinal) or Deployment (Hash).
pub(super) enum LeaderRollout<'a> {
    Ordinal(OrdinalRollout<'a>),
    Hash(HashRollout<'a>),
}

impl<'a> LeaderRollout<'a> {
    pub fn decide(context: &LwsContext<'a>, timers: &Timers) -> Self {
        match context.lws.spec.group_identity() {
            GroupIdentity::Ordinal => Self::Ordinal(OrdinalRollout::decide(context, timers)),
            GroupIdentity::Hash => Self::Hash(HashRollout::decide(context, timers)),
        }
    }
}

impl<'a> LwsVerdict<'a> {
    /// Makes all decisions for the template in `context` and the next step of its `rollout`.
    pub fn decide(context: &LwsContext<'a>, rollout: &LeaderRollout<'a>, timers: &Timers) -> Self {
        let snapshot = context.snapshot;
        let replacements = match rollout {
            LeaderRollout::Ordinal(rollout) => rollout.replacements.clone(),
            LeaderRollout::Hash(rollout) => rollout.replacements.clone(),
        };
        let (starts, counts) = match rollout {
            LeaderRollout::Ordinal(rollout) => {
                let decisions = start::ordinal_start_decisions(snapshot, timers.now);
                let starts = start::decide(snapshot, decisions, &replacements.gated);
                let counts = CountsVerdict::for_ordinal(context, rollout.next.replicas);
                (starts, counts)
            }
            LeaderRollout::Hash(rollout) => {
                let decisions = rollout.start_decisions(context, timers);
                let starts = start::decide(snapshot, decisions, &replacements.gated);
                let counts = CountsVerdict::for_hash(context, &start::starting(&starts));
                (starts, counts)
            }
        };
        let retry = CreateRetry::decide(snapshot, timers.now);
        let gangs = scheduling::assess_gangs(context, timers.now);
        let readiness = gangs
            .as_ref()
            .map_or(&GangReadiness::Ready(None), |it| &it.readiness);
        let workload = match (readiness, rollout) {
            (GangReadiness::Blocked, _) => None,
            (GangReadiness::Ready(pod_group), LeaderRollout::Ordinal(rollout)) => {
                Some(rollout.workload(context, pod_group.as_ref(), retry.as_ref(), timers))
            }
            (GangReadiness::Ready(pod_group), LeaderRollout::Hash(rollout)) => {
                Some(rollout.workload(context, pod_group.as_ref(), retry.as_ref(), timers))
            }
        };
        let pdbs = match &snapshot.pdbs {
            Some(pdbs) => pdbs.writes(|_| u32::try_from(context.lws.spec.replicas()).ok(), timers),
            None => Vec::new(),
        };
        Self {
            starts,
            counts,
            corrections: Corrections::decide(context),
            needs_dry_run: template_check::is_needed(context),
            gangs,
            workload,
            replacements,
            pdbs,
            retry,
        }
    }

    /// Returns whether a decision would do harm if the cached LWS were stale. For example, a new
    /// manager could undo an edit that the previous manager has applied.
    pub fn needs_current_spec(&self, context: &LwsContext<'_>) -> bool {
        // A ControllerRevision may only seem to be missing, because the cache lacks both it and the
        // LWS edit that created it. Recreating it would store the outdated template under the new
        // revision's key.
        let restores_revision = matches!(
            &context.revision.object,
            RevisionObject::New(new) if new.reason == RevisionReason::Missing
        );
        // Updating or deleting the PodDisruptionBudget from a stale spec could weaken it.
        // Test: `added_disruption_budget_is_not_deleted`.
        let changes_pdb = self
            .pdbs
            .iter()
            .any(|it| !matches!(it, PdbWrite::Create(..)));
        restores_revision
            || changes_pdb
            || self.corrections.needs_current_spec
            || self.gangs.as_ref().is_some_and(|it| it.needs_current_spec)
            || self
                .workload
                .as_ref()
                .is_some_and(|it| it.needs_current_spec(context))
    }
}
