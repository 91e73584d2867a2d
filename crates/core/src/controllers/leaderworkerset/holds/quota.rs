//! Removes placeholders that keep a successor out of a ResourceQuota.
//!
//! A placeholder counts against the quota like the pod that it stands in for. A pod that the quota
//! rejects causes no watch event, so while one is missing, a dry run asks whether it would fit.

use std::sync::Arc;

use jiff::Timestamp;

use super::review::HoldVerdict;
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::controllers::node_hold::{HeldRank, ObservedHold, is_live, steps};
use crate::model::{Kind, Lws, Pod, Target};
use crate::plan::denial::ApiDenial;
use crate::plan::events::{Action, Event};
use crate::plan::outcome::Outcome;
use crate::plan::{Intent, OnError, Purpose, Reason, Step};
use crate::resources::placeholder::placeholder;

/// A pod that should exist, and the placeholders to delete if the quota has no room for it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct QuotaCheck {
    is_leader: bool,
    placeholders: Vec<Arc<Pod>>,
}

impl QuotaCheck {
    /// Returns the check for the oldest hold whose successor lacks a pod, if there are placeholders.
    pub fn decide(
        snapshot: &LwsSnapshot,
        verdicts: &[(&ObservedHold, HoldVerdict<'_>)],
        now: Timestamp,
    ) -> Option<Self> {
        if snapshot.holds.placeholders.is_empty() {
            return None;
        }
        verdicts.iter().find_map(|(hold, verdict)| {
            let (is_leader, missing) = match verdict {
                HoldVerdict::AwaitSuccessor if is_leader_due(hold) => (true, leader_rank(hold)),
                // Another role may need the quota before the rollout can continue.
                HoldVerdict::AwaitRollout if hold.is_vacated(now) => (true, leader_rank(hold)),
                HoldVerdict::HandOver => (false, missing_workers(hold)?),
                _ => return None,
            };
            // The missing pods can take the place of their own placeholders. If they have none, the
            // others give way too.
            let mut placeholders: Vec<_> = missing
                .iter()
                .filter_map(|rank| rank.placeholder.clone())
                .collect();
            if placeholders.is_empty() {
                placeholders.clone_from(&snapshot.holds.placeholders);
            }
            Some(Self {
                is_leader,
                placeholders,
            })
        })
    }

    /// Builds the dry run of a pod with the size of the missing one.
    pub fn dry_run(&self, lws: &Lws) -> Step {
        let group = &lws.spec.leader_worker_template;
        let template = if self.is_leader {
            group.leader_template()
        } else {
            &group.worker_template
        };
        let name = format!("{}-hold-check", lws.key().name);
        let target = Target::new(Kind::Pod, lws.key().sibling(&name));
        let intent = Intent::dry_run(target, placeholder(lws, &name, template, ""), event(lws));
        Step::new(Reason::QuotaNeeded, intent)
            .purpose(Purpose::QuotaCheck)
            .on_error(OnError::Tolerate)
    }

    /// Builds the deletions, if the `outcome` of the `executed` steps shows an exceeded quota.
    pub fn cleanup(&self, lws: &Lws, executed: &[Step], outcome: &Outcome) -> Vec<Step> {
        let is_full = outcome.results_of(executed).any(|(step, result)| {
            step.purpose == Some(Purpose::QuotaCheck)
                && result.denial().is_some_and(ApiDenial::exceeds_quota)
        });
        if !is_full {
            return Vec::new();
        }
        self.placeholders
            .iter()
            .map(|pod| {
                steps::delete_placeholder(pod, Reason::QuotaNeeded).event_on_success(event(lws))
            })
            .collect()
    }
}

/// Returns whether Kubernetes tries to create the successor's leader. A StatefulSet needs the name of
/// the old one, whereas a ReplicaSet only waits until it terminates.
fn is_leader_due(hold: &ObservedHold) -> bool {
    match hold.predecessor() {
        Some(leader) => hold.index.is_none() && !is_live(leader),
        None => true,
    }
}

fn leader_rank(hold: &ObservedHold) -> Vec<&HeldRank> {
    hold.ranks.iter().take(1).collect()
}

/// Returns the held ranks of the workers that the successor lacks, or `None` if it lacks none.
fn missing_workers(hold: &ObservedHold) -> Option<Vec<&HeldRank>> {
    if !hold.expects_workers {
        return None;
    }
    let size = hold.successor.as_ref()?.group_size()?;
    let missing: Vec<_> = (0..size)
        .zip(&hold.ranks)
        .map(|(_, rank)| rank)
        .filter(|rank| rank.successor.is_none())
        .collect();
    if missing.is_empty() {
        return None;
    }
    Some(missing)
}

fn event(lws: &Lws) -> Event {
    let note = "Deleted a placeholder, because the quota has no room for a replacement pod";
    Event::warning(lws, "FailedHoldNodes", Action::Delete, note)
}
