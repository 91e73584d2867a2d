//! A running reconcile, and the hooks that inject bugs ([`crate::mutants`]) and check invariants.
//!
//! A reconcile reads a [`Snapshot`] of the cache and computes a plan, which is a list of writes
//! ([`Step`]s).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::names::label;
use lws_cache::Cache;
use lws_leaderworkerset::{CreateFailure, incomplete_owners};
use lws_model::ObjectKey;
use lws_plan::Step;
use lws_plan::events::Event;
use lws_plan::executor::{Executor, Request};
use lws_runtime::{Reconcile, Snapshot};

use super::Controller;
use crate::apiserver::Response;
use crate::mutants::Mutation;

/// The state of a reconcile's current request.
#[derive(Clone, Debug)]
pub enum RequestState {
    /// The next request is to be sent.
    Idle,
    /// The request has not reached the API server yet.
    Sent(Request),
    /// The API server has processed the request, and the response is in flight.
    Committed(Response),
}

/// The part of a reconcile: its main writes, or the status update that follows them.
#[derive(Clone, Copy)]
pub(super) enum Phase {
    Plan,
    Status,
}

/// Starts a reconcile, after letting the injected bug alter the snapshot.
pub(super) fn plan(mut snapshot: Snapshot, mutation: Mutation, at: Timestamp) -> Reconcile {
    match &mut snapshot {
        Snapshot::LeaderWorkerSet(lws) => mutation.mutate_lws_snapshot(Arc::make_mut(lws)),
        Snapshot::Group(group) => mutation.mutate_group_snapshot(Arc::make_mut(group)),
        Snapshot::DisaggregatedSet(ds) => mutation.mutate_ds_snapshot(Arc::make_mut(ds)),
        Snapshot::Capacity(_) | Snapshot::ComputeDomain(_) | Snapshot::LeftoverClaims(_) => {}
    }
    Reconcile::new(snapshot, at)
}

/// A reconcile that has computed its plan and is executing the requests.
#[derive(Clone, Debug)]
pub struct RunningReconcile {
    /// The controller whose queue the key came from.
    pub controller: Controller,
    /// The key that is being reconciled.
    pub key: ObjectKey,
    /// The state of the current request.
    pub request_state: RequestState,
    /// The sequence number of the current request in the simulation, starting at 1.
    pub request: u64,
    /// The version of the pod watch when the snapshot was taken.
    pub pod_watch_version: u64,
    /// The version of the API server at that time.
    pub store_version: u64,
    /// The end of the injected latency.
    pub slow_until: Duration,
    /// The unmutated snapshot, against which invariants are checked.
    pub(super) snapshot: Snapshot,
    pub(super) reconcile: Reconcile,
}

impl RunningReconcile {
    /// Returns the current step.
    pub fn step(&self) -> Option<&Step> {
        self.reconcile.executor.step()
    }

    /// Returns the revision of the leader StatefulSet in the snapshot.
    pub fn observed_revision(&self) -> Option<&str> {
        match &self.snapshot {
            Snapshot::LeaderWorkerSet(snapshot) => snapshot
                .leader_sts
                .as_ref()
                .map(|sts| sts.meta.label(label::REVISION)),
            _ => None,
        }
    }

    /// Returns the snapshot, if this reconciles a DisaggregatedSet.
    pub fn ds_snapshot(&self) -> Option<&Arc<lws_disaggregatedset::DsSnapshot>> {
        match &self.snapshot {
            Snapshot::DisaggregatedSet(snapshot) => Some(snapshot),
            _ => None,
        }
    }

    /// Returns the failure that the manager would find among the events of the namespace.
    pub(super) fn create_failure(
        &self,
        cache: &Cache,
        denials: &BTreeMap<String, &'static str>,
    ) -> Option<CreateFailure> {
        let Snapshot::LeaderWorkerSet(snapshot) = &self.snapshot else {
            return None;
        };
        if denials.is_empty() {
            return None;
        }
        let mut owners = incomplete_owners(snapshot, cache).into_iter();
        owners.find_map(|(uid, kind)| {
            let message = *denials.get(uid.as_str())?;
            Some(CreateFailure::new(kind, message.to_owned()))
        })
    }

    /// Lets the injected bug change the steps that were just planned, and passes them to `check`.
    pub(super) fn mutate_and_check(
        &mut self,
        phase: Phase,
        mutation: Mutation,
        at: Timestamp,
        check: &mut impl FnMut(Decision<'_>),
    ) {
        let planned: Vec<_> = self.reconcile.executor.steps().cloned().collect();
        let steps = match &self.snapshot {
            Snapshot::DisaggregatedSet(ds) => mutation.mutate_ds_plan(ds, &planned),
            _ => mutation.mutate_plan(&planned),
        };
        let events = &self.reconcile.planned().plan().events;
        match (&self.snapshot, phase) {
            (Snapshot::LeaderWorkerSet(lws), Phase::Plan) => check(Decision::Lws(lws, &steps, at)),
            (Snapshot::LeaderWorkerSet(lws), Phase::Status) => {
                check(Decision::LwsStatus(lws, &steps))
            }
            (Snapshot::Group(group), _) => check(Decision::Group(group, &steps)),
            (Snapshot::DisaggregatedSet(ds), _) => check(Decision::Ds(ds, &steps, events, at)),
            // Their invariants are checked on the stored objects.
            (
                Snapshot::Capacity(_) | Snapshot::ComputeDomain(_) | Snapshot::LeftoverClaims(_),
                _,
            ) => {}
        }
        self.reconcile.executor = Executor::new(steps);
    }
}

/// Planned steps and their snapshot, for checking invariants.
pub enum Decision<'a> {
    /// A plan for a LeaderWorkerSet.
    Lws(&'a lws_leaderworkerset::LwsSnapshot, &'a [Step], Timestamp),
    /// The status writes of a LeaderWorkerSet.
    LwsStatus(&'a lws_leaderworkerset::LwsSnapshot, &'a [Step]),
    /// A plan for a group.
    Group(&'a lws_group::GroupSnapshot, &'a [Step]),
    /// A plan or the status writes of a DisaggregatedSet, with the events of the plan.
    Ds(
        &'a lws_disaggregatedset::DsSnapshot,
        &'a [Step],
        &'a [Event],
        Timestamp,
    ),
}
