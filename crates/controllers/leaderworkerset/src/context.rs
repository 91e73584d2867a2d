//! Derives from a snapshot what every step of a reconcile depends on: the ownership of the leader
//! workload, the rollout limits and the current revision.

use lws_api::leaderworkerset::PodTerminationPolicy;
use lws_api::names::label;
use lws_api::record::RolloutPhase;
use lws_model::{Kind, Lws, Meta, PodGroupRef, Uid, state};
use lws_plan::events::Reference;
use lws_resources::leader_template::LeaderTemplate;
use lws_resources::stored_revisions::by_key;
use serde_json::Value;

use super::leader_workload::{LeaderWorkload, WorkloadOwnership, workload_kind};
use super::limits::{InvalidLimit, RolloutLimits};
use super::snapshot::LwsSnapshot;
use super::stop::cause::StopCause;
use super::template::compute_domains;
use super::template::revisions::{self, CurrentRevision, RevisionObject};

/// A snapshot of a LeaderWorkerSet (LWS), with the revision that the reconcile works towards.
pub(crate) struct LwsContext<'a> {
    pub snapshot: &'a LwsSnapshot,
    pub lws: &'a Lws,
    /// The kind of the [`LeaderWorkload`]: StatefulSet or Deployment.
    pub kind: Kind,
    pub workload: WorkloadOwnership<'a>,
    pub limits: RolloutLimits,
    pub revision: CurrentRevision,
    /// Whether a changed template is not rolled out because the spec has unsupported values. If so,
    /// `revision` is the revision that is already running.
    pub defers_template: bool,
    /// Whether the user has paused the rollout.
    pub is_paused: bool,
    /// Why the rollout is paused or stalled. Set only if it was scaled to 0 replicas, and
    /// `revision` is therefore the old revision.
    pub kept_stop: Option<StopCause>,
    /// Whether a changed template is not rolled out yet, because a group is being replaced. If so,
    /// `revision` is the revision that is already running.
    pub awaits_replacement: bool,
    /// The name prefix of the ComputeDomains of `revision`, if its groups get any.
    domain_prefix: Option<String>,
}

/// Why a reconcile cannot plan any write.
#[derive(Debug)]
pub(crate) enum Blocked {
    /// The leader StatefulSet or Deployment is terminating or awaits garbage collection.
    Leftover,
    /// `maxUnavailable` or `maxSurge` is invalid.
    InvalidLimit(InvalidLimit),
}

impl<'a> LwsContext<'a> {
    /// Determines who owns the leader StatefulSet or Deployment, and which revision to run.
    pub fn new(snapshot: &'a LwsSnapshot) -> Result<Self, Blocked> {
        let lws = &*snapshot.lws;
        let kind = workload_kind(lws);
        let workload = WorkloadOwnership::classify(lws, snapshot.leader_workload())
            .ok_or(Blocked::Leftover)?;
        let limits = RolloutLimits::from_spec(&lws.spec).map_err(Blocked::InvalidLimit)?;
        let desired = current_revision(snapshot, kind, workload.owned());
        let (revision, defers_template) = match workload.owned() {
            Some(running) if desired.template_changed && lws.unsupported.blocks_rollout() => {
                (running_revision(snapshot, running, desired.object), true)
            }
            _ => (desired, false),
        };
        Ok(Self {
            domain_prefix: compute_domains::prefix_of(snapshot, workload.owned(), &revision),
            snapshot,
            lws,
            kind,
            workload,
            limits: snapshot.last_group.adjust(limits, &revision.key),
            revision,
            defers_template,
            is_paused: state::is_lws_paused(&lws.meta),
            kept_stop: None,
            awaits_replacement: false,
        })
    }

    /// Returns the ControllerRevision as the related object of an event.
    pub fn revision_reference(&self) -> Reference {
        match &self.revision.object {
            RevisionObject::Existing(revision) => {
                Reference::revision(revision.meta.key.clone(), revision.meta.uid.clone())
            }
            RevisionObject::New(new) => {
                Reference::revision(self.lws.key().sibling(&new.name), Uid::default())
            }
        }
    }

    /// Returns the inputs of the desired leader pod template.
    pub fn leader_template<'s>(&'s self, pod_group: Option<&'s PodGroupRef>) -> LeaderTemplate<'s> {
        LeaderTemplate {
            lws: self.lws,
            revision_key: &self.revision.key,
            parallel_termination: self.parallel_termination(),
            pod_group,
            domain_prefix: self.domain_prefix.as_deref(),
        }
    }

    /// Returns whether the leader template gets the annotation for
    /// `podTerminationPolicy: Parallel`. The annotation keeps the policy in effect after the LWS is
    /// deleted.
    ///
    /// An existing revision keeps its value, because changing the annotation would restart its
    /// pods. In a rollback, the value is read from the remaining leaders of the restored revision.
    fn parallel_termination(&self) -> bool {
        let is_current = |meta: &Meta| meta.label(label::REVISION) == self.revision.key;
        if let Some(workload) = self.workload.owned()
            && is_current(workload.meta)
        {
            return workload.has_parallel_termination();
        }
        let leaders = &self.snapshot.leaders;
        if let Some(leader) = leaders.iter().find(|leader| is_current(&leader.meta)) {
            return state::has_parallel_termination(&leader.meta.annotations);
        }
        self.lws.spec.pod_termination_policy() == PodTerminationPolicy::Parallel
    }

    /// While the API server rejects the new template, returns the [group count before the
    /// rollout](LeaderWorkload::baseline), from which `maxUnavailable` is subtracted. If the same
    /// edit added replicas, they raise this count only once they are ready.
    pub fn pending_baseline(&self) -> Option<u32> {
        if !self.reports_rejection() {
            return None;
        }
        let workload = self.workload.owned()?;
        let recorded = workload.baseline().or(workload.desired_replicas())?;
        Some(recorded.max(u32::try_from(self.lws.status.ready_replicas).unwrap_or_default()))
    }

    /// Returns whether the status reports that the dry run of a template has failed.
    pub fn reports_rejection(&self) -> bool {
        self.lws.status.dry_run_failure.is_some()
            || self.lws.status.record.phase == RolloutPhase::Rejected
    }
}

/// Returns the revision of the live spec, and whether it differs from the one that `workload` runs.
pub(crate) fn current_revision(
    snapshot: &LwsSnapshot,
    kind: Kind,
    workload: Option<LeaderWorkload<'_>>,
) -> CurrentRevision {
    if workload.is_some_and(|workload| compute_domains::is_dormant(snapshot, workload)) {
        let without_domains = snapshot.lws.with_group_domains(false);
        let revision = revision_of(&without_domains, snapshot, kind, workload);
        // An earlier controller ignored the annotation that requests ComputeDomains. Apply it only
        // to a template that has no revision yet. A rollback would otherwise get a new revision
        // key, and restart the groups that it should keep.
        if !revision.template_changed || matches!(revision.object, RevisionObject::Existing(_)) {
            return revision;
        }
    }
    revision_of(&snapshot.lws, snapshot, kind, workload)
}

fn revision_of(
    lws: &Lws,
    snapshot: &LwsSnapshot,
    kind: Kind,
    workload: Option<LeaderWorkload<'_>>,
) -> CurrentRevision {
    let key = workload.map(|workload| workload.meta.label(label::REVISION));
    let leader = workload.map(|workload| workload.template_annotations);
    revisions::current(lws, &snapshot.revisions, key, leader, || {
        workload.is_none_or(|workload| workload.matches_template(&template(lws, kind, &workload)))
    })
}

/// Returns the revision that `workload` runs. Uses `fallback` if its ControllerRevision is missing.
fn running_revision(
    snapshot: &LwsSnapshot,
    workload: LeaderWorkload<'_>,
    fallback: RevisionObject,
) -> CurrentRevision {
    let key = workload.meta.label(label::REVISION);
    let object = match by_key(&snapshot.revisions, &snapshot.lws.meta.uid, key) {
        Some(stored) => RevisionObject::Existing(stored.clone()),
        None => fallback,
    };
    CurrentRevision {
        key: key.to_owned(),
        template_changed: false,
        object,
    }
}

/// Builds the leader template from the live spec, labeled with the workload's revision.
fn template(lws: &Lws, kind: Kind, workload: &LeaderWorkload<'_>) -> Value {
    let domain_prefix = if state::compute_domain::is_per_group(&lws.meta) {
        compute_domains::prefix(lws, Some(workload.template_annotations))
    } else {
        None
    };
    let leaders = LeaderTemplate {
        lws,
        revision_key: workload.meta.label(label::REVISION),
        parallel_termination: workload.has_parallel_termination(),
        // Leave out the gang scheduling annotations. They are derived from other fields, so they
        // cannot reveal a template change.
        pod_group: None,
        domain_prefix: domain_prefix.as_deref(),
    };
    match kind {
        Kind::Deployment => lws_resources::leader_deployment::template(&leaders),
        _ => lws_resources::leader_sts::template(&leaders),
    }
}
