//! Collects the writes of a reconcile, and protects them against a stale cache.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use crate::controllers::disaggregatedset::output::DsPlan;
use crate::controllers::disaggregatedset::scalers::Scalers;
use crate::controllers::disaggregatedset::snapshot::DsSnapshot;
use crate::model::{Ds, Kind, Target};
use crate::plan::events::Event;
use crate::plan::ownership::{ExpectedController, check_owner};
use crate::plan::{Intent, OnAlreadyExists, Plan, Step};

/// The writes, events and errors of one reconcile, in the order in which they are added.
pub(crate) struct DsWrites<'a> {
    pub(super) snapshot: &'a DsSnapshot,
    pub(super) plan: Plan,
    /// See [`DsPlan::ignored_children`].
    pub ignored_children: Option<Vec<Arc<str>>>,
    /// The message of the first scaler or child whose name is taken.
    pub name_conflict: Option<String>,
    /// A role or sub-role may lose groups or claims, which depends on the replicas of the scalers.
    // Test: `scale_up_by_a_scaler_is_not_reverted`.
    pub(super) shrinks_a_role: bool,
    risk: StaleSpecRisk,
}

/// The effect that the writes of a reconcile would have if the cached DisaggregatedSet were stale.
///
/// After a failover of the manager, the cache can hold the children of a newer spec or scaler than
/// the cached one, and they would be deleted, retired or reverted.
// Tests: `added_slice_is_not_deleted`, `scale_up_is_not_reverted`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StaleSpecRisk {
    /// The writes only create objects, which takes nothing away.
    Harmless,
    /// The first write that is not a creation goes to the DisaggregatedSet itself. It would fail
    /// and abort the reconcile.
    Guarded,
    /// An existing object would be changed or deleted, or a PVC left behind.
    Destructive,
}

impl<'a> DsWrites<'a> {
    pub fn new(snapshot: &'a DsSnapshot) -> Self {
        Self {
            snapshot,
            plan: Plan::default(),
            ignored_children: None,
            name_conflict: None,
            shrinks_a_role: false,
            risk: StaleSpecRisk::Harmless,
        }
    }

    /// Builds the plan, which starts with the checks that its [`StaleSpecRisk`] requires.
    ///
    /// The checks are built last, because they depend on whether any write is needed at all. Each
    /// write declares its risk when it is added, so no step is inspected.
    pub fn into_checked_plan(self, scalers: &Scalers, requeue_after: Option<Duration>) -> Plan {
        let mut steps = self.staleness_checks(scalers);
        steps.extend(self.plan.steps);
        Plan {
            steps,
            requeue_after,
            ..self.plan
        }
    }

    /// Builds the plan of a reconcile that only adopts. It writes no status, because the adoption
    /// changes what the next snapshot counts.
    pub fn into_adoption(self) -> DsPlan {
        DsPlan {
            plan: self.plan,
            blocked: Vec::new(),
            status_input: None,
            ignored_children: self.ignored_children,
            scale_delays: self.snapshot.scale_delays.clone(),
        }
    }

    pub(super) fn ds(&self) -> &'a Ds {
        &self.snapshot.ds
    }

    /// Appends a step that creates an object.
    pub(super) fn push_creation(&mut self, step: Step) {
        self.plan.steps.push(step);
    }

    /// Appends a step that changes or deletes an existing object other than the DisaggregatedSet.
    pub(super) fn push_change(&mut self, step: Step) {
        self.record_risk(StaleSpecRisk::Destructive);
        self.plan.steps.push(step);
    }

    /// Appends a patch or check of the DisaggregatedSet, or a step that follows one.
    pub(super) fn push_guarded(&mut self, step: Step) {
        self.record_risk(StaleSpecRisk::Guarded);
        self.plan.steps.push(step);
    }

    /// Records the risk of the next write. The first one that is not harmless decides, because a
    /// guard protects only the writes after it.
    pub(super) fn record_risk(&mut self, risk: StaleSpecRisk) {
        if self.risk == StaleSpecRisk::Harmless {
            self.risk = risk;
        }
    }

    /// Emits `event`. The status repeats the `message` of the first conflict.
    pub(super) fn report_name_conflict(&mut self, event: Event, message: String) {
        if self.name_conflict.is_none() {
            self.name_conflict = Some(message);
        }
        self.plan.events.push(event);
    }

    /// Returns the steps that abort the reconcile if the desired state in the cache is stale.
    fn staleness_checks(&self, scalers: &Scalers) -> Vec<Step> {
        let mut checks = match self.risk {
            StaleSpecRisk::Harmless => return Vec::new(),
            StaleSpecRisk::Guarded => Vec::new(),
            StaleSpecRisk::Destructive => {
                vec![check_owner(Kind::DisaggregatedSet, &self.ds().meta)]
            }
        };
        if self.shrinks_a_role {
            for (_, scaler) in scalers.usable() {
                checks.push(check_owner(Kind::RoleScaler, &scaler.meta));
            }
        }
        checks
    }
}

/// Builds the creation of an object that `ds` controls. `foreign` is the error to report if another
/// owner's object has the name.
pub(super) fn create_owned(
    ds: &Ds,
    kind: Kind,
    name: &str,
    body: Value,
    foreign: String,
) -> Intent {
    let key = ds.key().sibling(name);
    let controller = ExpectedController::of(Kind::DisaggregatedSet, &ds.meta);
    let on_already_exists = OnAlreadyExists::AcceptIfControlled {
        controller,
        foreign,
    };
    Intent::create(Target::new(kind, key), body, on_already_exists)
}
