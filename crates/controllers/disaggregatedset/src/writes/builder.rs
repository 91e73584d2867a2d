//! Collects the writes of a reconcile, and protects them against a stale cache.

use std::sync::Arc;

use lws_model::{Ds, Kind, Target};
use lws_plan::events::Event;
use lws_plan::ownership::{ExpectedController, check_owner};
use lws_plan::{Intent, OnAlreadyExists, Plan, Step};
use serde_json::Value;

use crate::output::DsPlan;
use crate::scalers::Scalers;
use crate::snapshot::DsSnapshot;

/// The writes, events and errors of one reconcile, in the order in which they are added.
pub(crate) struct DsWrites<'a> {
    pub(super) snapshot: &'a DsSnapshot,
    pub(super) plan: Plan,
    /// The names of the children without a valid slice label, if that list has changed since the
    /// last warning.
    pub ignored_children: Option<Vec<Arc<str>>>,
    /// The error message for the first scaler or child whose name is already in use.
    pub name_conflict: Option<String>,
    /// Whether a write may remove groups or claims. If so, the plan first verifies that the cached
    /// scalers are current.
    // Test: `scale_up_by_a_scaler_is_not_reverted`.
    pub(super) shrinks_a_role: bool,
    risk: StaleSpecRisk,
}

/// The harm that a reconcile's writes could do if the cached DisaggregatedSet were stale.
///
/// After a controller failover, the cached children can be newer than the cached spec or scalers.
/// Acting on the old spec would delete, scale down or revert those children.
// Tests: `added_slice_is_not_deleted`, `scale_up_is_not_reverted`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StaleSpecRisk {
    /// The writes only create objects, so a stale spec does no harm.
    Harmless,
    /// The plan needs no added staleness check, because it already patches or checks the
    /// DisaggregatedSet before any destructive write. With a stale cache, that step conflicts and
    /// aborts the reconcile.
    Guarded,
    /// The writes could change or delete an existing object, or leave a PVC behind. The cached spec
    /// must be verified first.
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

    /// Builds the plan. If a stale cache could make its writes harmful, the plan starts by
    /// verifying that the cached objects are current.
    pub fn into_checked_plan(self, scalers: &Scalers) -> Plan {
        let mut steps = self.staleness_checks(scalers);
        steps.extend(self.plan.steps);
        Plan { steps, ..self.plan }
    }

    /// Builds the plan of a reconcile that only adopts objects. It writes no status, because the
    /// counts are incomplete until the adoption is observed.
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

    /// Appends a step without adding a check that the cached DisaggregatedSet is up to date. The
    /// step must itself fail on a stale DisaggregatedSet, or follow a step that does.
    pub(super) fn push_guarded(&mut self, step: Step) {
        self.record_risk(StaleSpecRisk::Guarded);
        self.plan.steps.push(step);
    }

    /// Records what harm the next write could do if the cache is stale. Only the first risk other
    /// than `Harmless` is kept, because it determines whether the plan must start with a staleness
    /// check.
    pub(super) fn record_risk(&mut self, risk: StaleSpecRisk) {
        if self.risk == StaleSpecRisk::Harmless {
            self.risk = risk;
        }
    }

    /// Emits `event`, and keeps the `message` of the first name conflict for the status.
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

/// Builds the request that creates an object controlled by `ds`. `foreign` is the error message to
/// use if an object with another owner already has the name.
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
