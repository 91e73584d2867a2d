//! A reconcile under way, and what was decided in it.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::names::label;
use lws_core::disaggregatedset;
use lws_core::group::{self, GroupPlan};
use lws_core::intent::{Plan, Step};
use lws_core::leaderworkerset::{self, SetPlan};
use lws_core::model::ObjectKey;
use lws_core::run::{Outcome, Request, Run};

use super::Controller;
use crate::apiserver::Response;

/// A request on its way.
#[derive(Clone, Debug)]
pub enum Flight {
    /// The next request is to be sent.
    Idle,
    /// Sent, not yet taken by the API server.
    Sent(Request),
    /// Taken; the answer is on its way.
    Committed(Response),
}

#[derive(Clone, Debug)]
pub(super) enum Decided {
    Set(Box<(leaderworkerset::Snapshot, SetPlan)>),
    Group(GroupPlan),
    Roles(
        Arc<disaggregatedset::Snapshot>,
        Box<disaggregatedset::SetPlan>,
    ),
}

/// A reconcile under way.
#[derive(Clone, Debug)]
pub struct Work {
    /// Whose.
    pub controller: Controller,
    /// Its key.
    pub key: ObjectKey,
    /// The request.
    pub flight: Flight,
    /// Number of the request among all of the run, from 1.
    pub request: u64,
    /// Up to which version the watch of pods had told when it was decided.
    pub pods_seen: u64,
    /// FM-18: its answer takes until then.
    pub slow_until: Duration,
    pub(super) decided: Decided,
    pub(super) run: Run,
    pub(super) first: Option<Outcome>,
}

impl Work {
    /// The step that is performed.
    pub fn step(&self) -> Option<&Step> {
        self.run.step()
    }

    /// Key of the revision that the leader set had when this was decided.
    pub fn seen_revision(&self) -> Option<&str> {
        match &self.decided {
            Decided::Set(decided) => decided
                .0
                .leader_set
                .as_ref()
                .map(|set| set.meta.label(label::REVISION)),
            Decided::Group(_) | Decided::Roles(..) => None,
        }
    }

    /// The DisaggregatedSet as it was when this was decided.
    pub fn seen_roles(&self) -> Option<&Arc<disaggregatedset::Snapshot>> {
        match &self.decided {
            Decided::Roles(snapshot, _) => Some(snapshot),
            Decided::Set(_) | Decided::Group(_) => None,
        }
    }

    pub(super) fn plan(&self) -> &Plan {
        match &self.decided {
            Decided::Set(decided) => &decided.1.plan,
            Decided::Group(decided) => &decided.plan,
            Decided::Roles(_, decided) => &decided.plan,
        }
    }
}

/// What was decided, for the judge.
pub enum Decision<'a> {
    /// A plan for a set.
    Set(&'a leaderworkerset::Snapshot, &'a [Step]),
    /// The report on a set.
    Report(&'a leaderworkerset::Snapshot, &'a [Step]),
    /// A plan for a group.
    Group(&'a group::GroupSnapshot, &'a [Step]),
    /// A plan for a DisaggregatedSet, or the report on it.
    Roles(&'a disaggregatedset::Snapshot, &'a [Step], Timestamp),
}
