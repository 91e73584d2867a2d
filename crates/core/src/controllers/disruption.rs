//! Reconciles the PodDisruptionBudgets that enforce `disruptionPolicy`, for both kinds of set.
//!
//! [`DisruptionBudgets`] is the snapshot. `coverage` classifies the budget of each scope, `writes`
//! decides what to change, `step` builds those writes, and `update_condition` reports the result.
//! See `docs/design/evictions.md`.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::policy::v1::PodDisruptionBudgetSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::leaderworkerset::DisruptionPolicy;
use lws_api::names::{ds_label, label};

use crate::cache::Cache;
use crate::model::{Ds, GroupView, Kind, Lws, Meta, Pdb, Pod, Target};
use crate::plan::batch::BATCH_SIZE;
use crate::plan::events::{Action, Event, Reference};
use crate::plan::ownership::{
    ExpectedController, Ownership, adopt, check_owner, classify, controller_reference,
    leader_selector,
};
use crate::plan::{Intent, OnAlreadyExists, OnError, Reason, Step};
use crate::resources::worker_sts::worker_sts_name;
use crate::resources::{disruption_budget, string_map};
use crate::status::conditions::{ConditionDetail, announce};

/// The condition that is true while a PodDisruptionBudget covers every scope.
pub const DISRUPTION_PROTECTED: &str = "DisruptionProtected";
/// The reason of [`DISRUPTION_PROTECTED`] if the policy is enforced as specified.
pub const BUDGET_MANAGED: &str = "BudgetManaged";
/// The maximum number of leaders that a budget leaves out. The cache drops a selector that has more
/// than 1,000 terms.
const MAX_EXCLUDED: usize = 900;

/// The PodDisruptionBudgets that an *owner*, a LeaderWorkerSet or a DisaggregatedSet, needs, and
/// the existing ones that may select its pods.
#[derive(Clone, Debug, PartialEq)]
pub struct DisruptionBudgets {
    owner_kind: Kind,
    owner: Meta,
    /// Scopes by the name of their budget.
    scopes: BTreeMap<String, Scope>,
    /// The budgets that the owner controls, by name.
    owned: BTreeMap<Arc<str>, Arc<Pdb>>,
    /// The other budgets of the namespace. Empty if there is no scope.
    others: Vec<Arc<Pdb>>,
}

/// The leader pods that one budget selects: those of a LeaderWorkerSet, or those of one role in one
/// slice of a DisaggregatedSet, across revisions.
#[derive(Clone, Debug, PartialEq)]
struct Scope {
    /// The DisaggregatedSet role, or an empty string.
    role: String,
    policy: DisruptionPolicy,
    selector: BTreeMap<String, String>,
    leaders_by_lws: Vec<(Arc<Lws>, Vec<Arc<Pod>>)>,
    /// The group keys of the [overcounted](is_overcounted) leaders. The budget leaves them out, so
    /// that they neither count as available nor block a drain.
    excluded: BTreeSet<String>,
}

/// The budget that a scope currently has.
enum Coverage<'a> {
    Missing,
    Owned(&'a Pdb),
    /// A restore or an orphaning deletion left the budget without an owner.
    Orphaned(&'a Pdb),
    /// The budget of a deleted owner with the same name awaits garbage collection.
    Leftover,
    /// A user's budget selects leaders. It takes precedence, because the API server refuses to
    /// evict a pod that two budgets select.
    UserProvided(&'a Pdb),
    /// An unrelated budget has the name.
    NameConflict,
}

/// A write that the budgets of an owner need.
pub(super) enum PdbWrite<'a> {
    /// Creates the budget with this name.
    Create(&'a str, PodDisruptionBudgetSpec),
    /// Checks that the cached owner is current. It precedes each adoption.
    CheckOwner,
    Adopt(&'a Pdb),
    Update(&'a Pdb, PodDisruptionBudgetSpec),
    Delete(&'a Pdb),
}

impl<'a> PdbWrite<'a> {
    /// Returns the write that gives `pdb` the `desired` spec. One that selects other labels is
    /// deleted, and a later reconcile recreates it.
    fn update(pdb: &'a Pdb, desired: PodDisruptionBudgetSpec) -> Option<Self> {
        let stored = pdb.spec.unpack();
        let labels = |spec: &PodDisruptionBudgetSpec| spec.selector.clone()?.match_labels;
        if labels(&stored) != labels(&desired) {
            return Self::delete(pdb);
        }
        if stored == desired {
            return None;
        }
        Some(Self::Update(pdb, desired))
    }

    fn delete(pdb: &'a Pdb) -> Option<Self> {
        if pdb.meta.is_terminating() {
            return None;
        }
        Some(Self::Delete(pdb))
    }
}

impl Scope {
    fn add(&mut self, lws: &Arc<Lws>, cache: &Cache) {
        self.leaders_by_lws
            .push((lws.clone(), cache.leaders_of(lws.key()).cloned().collect()));
        for leader in cache.leaders_of(lws.key()) {
            if self.excluded.len() < MAX_EXCLUDED
                && is_overcounted(leader, cache)
                && let Some(group) = leader.meta.labels.get(label::GROUP_KEY)
            {
                self.excluded.insert(group.to_owned());
            }
        }
    }

    /// Returns whether `pdb` selects a leader. Cached pods lack the user's labels, so those are
    /// taken from the template.
    fn overlaps(&self, pdb: &Pdb) -> bool {
        let Some(selector) = pdb.selector() else {
            return false;
        };
        self.leaders_by_lws.iter().any(|(lws, leaders)| {
            let template = lws.spec.leader_worker_template.leader_template();
            let labels = LazyCell::new(|| template.labels());
            let common = |key: &str| {
                let value = self.selector.get(key).or_else(|| labels.get(key));
                value.map(String::as_str)
            };
            // Without leaders, the answer is about the ones that will be created.
            if leaders.is_empty() {
                return selector.matches(common);
            }
            leaders.iter().any(|leader| {
                selector.matches(|key| leader.meta.labels.get(key).or_else(|| common(key)))
            })
        })
    }
}

/// Returns whether Kubernetes counts `leader` as healthy although its group is not ready. A leader
/// that is older than the policy lacks the `group-ready` readiness gate, which would prevent that.
fn is_overcounted(leader: &Pod, cache: &Cache) -> bool {
    if leader.has_group_gate || leader.meta.is_terminating() || !leader.is_running_and_ready() {
        return false;
    }
    let workers = cache
        .stateful_set(&leader.key().sibling(worker_sts_name(leader)))
        .map(|sts| cache.with_ready_workers(sts));
    !GroupView::new(leader, workers.as_deref()).is_ready()
}

impl DisruptionBudgets {
    /// Reads the state of a LeaderWorkerSet. Returns `None` if it neither has nor needs a budget.
    pub(super) fn for_lws(lws: &Arc<Lws>, cache: &Cache) -> Option<Self> {
        let controller = lws.meta.controller_ref.as_ref();
        let is_child = controller.is_some_and(|owner| owner.kind == Kind::DisaggregatedSet.name());
        let mut scopes = BTreeMap::new();
        // The budgets of a DisaggregatedSet cover its children.
        if !is_child && let Some(policy) = lws.spec.disruption_policy.clone() {
            let mut scope = Scope {
                role: String::new(),
                policy,
                selector: leader_selector(lws.key()),
                leaders_by_lws: Vec::new(),
                excluded: BTreeSet::new(),
            };
            scope.add(lws, cache);
            scopes.insert(format!("{}-groups", lws.key().name), scope);
        }
        Self::new(Kind::LeaderWorkerSet, &lws.meta, scopes, cache)
    }

    /// Reads the state of a DisaggregatedSet. Returns `None` if it neither has nor needs a budget.
    pub(super) fn for_ds(ds: &Ds, cache: &Cache) -> Option<Self> {
        let name = &*ds.key().name;
        let mut scopes = BTreeMap::new();
        for lws in cache.children_of(ds.key()) {
            let Some(policy) = ds.disruption_policy_of(lws) else {
                continue;
            };
            let (slice, role) = (
                lws.meta.label(ds_label::SLICE),
                lws.meta.label(ds_label::ROLE),
            );
            let scope = scopes
                .entry(format!("{name}-{slice}-{role}-groups"))
                .or_insert_with(|| Scope {
                    role: role.to_owned(),
                    policy: policy.clone(),
                    selector: string_map([
                        (ds_label::NAME, name),
                        (ds_label::SLICE, slice),
                        (ds_label::ROLE, role),
                        (label::WORKER_INDEX, "0"),
                    ]),
                    leaders_by_lws: Vec::new(),
                    excluded: BTreeSet::new(),
                });
            scope.add(lws, cache);
        }
        Self::new(Kind::DisaggregatedSet, &ds.meta, scopes, cache)
    }

    fn new(
        owner_kind: Kind,
        owner: &Meta,
        scopes: BTreeMap<String, Scope>,
        cache: &Cache,
    ) -> Option<Self> {
        let owned: BTreeMap<_, _> = cache
            .pdbs_controlled_by(&owner.uid)
            .filter(|pdb| pdb.meta.key.namespace == owner.key.namespace)
            .map(|pdb| (pdb.meta.key.name.clone(), pdb.clone()))
            .collect();
        if scopes.is_empty() && owned.is_empty() {
            return None;
        }
        let others = if scopes.is_empty() {
            Vec::new()
        } else {
            cache
                .pdbs_in(&owner.key.namespace)
                .filter(|pdb| !pdb.meta.is_controlled_by(&owner.uid))
                .cloned()
                .collect()
        };
        Some(Self {
            owner_kind,
            owner: owner.clone(),
            scopes,
            owned,
            others,
        })
    }

    fn controller(&self) -> ExpectedController {
        ExpectedController::of(self.owner_kind, &self.owner)
    }

    fn reference(&self) -> Reference {
        Reference {
            target: Target::new(self.owner_kind, self.owner.key.clone()),
            uid: self.owner.uid.clone(),
        }
    }

    /// Classifies the budget of `scope`, which is to have this `name`.
    ///
    /// An orphan or a leftover also selects the leaders, so those come first: either would pass for
    /// a user's budget. A user's budget in turn comes before the owned one, which is then deleted.
    fn coverage(&self, name: &str, scope: &Scope) -> Coverage<'_> {
        let same_name = self.others.iter().find(|pdb| *pdb.meta.key.name == *name);
        if let Some(pdb) = same_name {
            let is_labeled = scope
                .selector
                .iter()
                .all(|(key, value)| pdb.meta.label(key) == value);
            if pdb.meta.is_adoptable() && is_labeled && scope.overlaps(pdb) {
                return Coverage::Orphaned(pdb);
            }
            if classify(&pdb.meta, &self.controller()) == Ownership::Leftover {
                return Coverage::Leftover;
            }
        }
        if let Some(pdb) = self.others.iter().find(|pdb| scope.overlaps(pdb)) {
            return Coverage::UserProvided(pdb);
        }
        match self.owned.get(name) {
            Some(pdb) => Coverage::Owned(pdb),
            None if same_name.is_some() => Coverage::NameConflict,
            None => Coverage::Missing,
        }
    }

    /// Decides on the writes. `replicas` maps a role to its desired groups per slice, if they are
    /// known.
    pub(super) fn writes(&self, replicas: impl Fn(&str) -> Option<u32>) -> Vec<PdbWrite<'_>> {
        let mut writes = Vec::new();
        let mut needed = BTreeSet::new();
        for (name, scope) in &self.scopes {
            let desired = replicas(&scope.role)
                .and_then(|replicas| disruption_budget::min_available(&scope.policy, replicas))
                .map(|min| disruption_budget::spec(&scope.selector, &scope.excluded, min));
            match self.coverage(name, scope) {
                Coverage::Missing => {
                    if let Some(spec) = desired {
                        writes.push(PdbWrite::Create(name, spec));
                    }
                }
                Coverage::Owned(pdb) => {
                    needed.insert(name.as_str());
                    // While the desired size is unknown, the last limit stays in force.
                    if let Some(spec) = desired {
                        writes.extend(PdbWrite::update(pdb, spec));
                    }
                }
                Coverage::Orphaned(pdb) => {
                    writes.extend([PdbWrite::CheckOwner, PdbWrite::Adopt(pdb)]);
                }
                Coverage::Leftover | Coverage::UserProvided(_) | Coverage::NameConflict => {}
            }
        }
        // Another controller may give its own budget the same owner, so check the name and label.
        let obsolete = self.owned.iter().filter(|(name, pdb)| {
            !needed.contains(&***name)
                && name.ends_with("-groups")
                && pdb.meta.label(label::WORKER_INDEX) == "0"
        });
        writes.extend(obsolete.filter_map(|(_, pdb)| PdbWrite::delete(pdb)));
        // The watch events of these writes trigger the reconcile that does the rest.
        writes.truncate(BATCH_SIZE);
        writes
    }

    /// Builds the step that carries out `write`.
    pub(super) fn step(&self, write: PdbWrite<'_>) -> Step {
        let kind = Kind::PodDisruptionBudget;
        let (pdb, step) = match write {
            PdbWrite::CheckOwner => return check_owner(self.owner_kind, &self.owner),
            PdbWrite::Create(name, spec) => return self.create(name, spec),
            PdbWrite::Adopt(pdb) => {
                let owner = controller_reference(self.owner_kind, &self.owner);
                (pdb, adopt(kind, &pdb.meta, vec![owner]))
            }
            PdbWrite::Update(pdb, spec) => {
                let intent =
                    Intent::patch_unchanged(kind, &pdb.meta, disruption_budget::patch(&spec));
                (pdb, Step::new(Reason::PdbDiffers, intent))
            }
            PdbWrite::Delete(pdb) => {
                let intent = Intent::delete_unchanged(kind, &pdb.meta);
                (pdb, Step::new(Reason::PdbObsolete, intent))
            }
        };
        let warning = self.warning("FailedUpdate", Action::Update, &pdb.meta.key.name);
        step.event_on_failure(warning).on_error(OnError::Continue)
    }

    fn create(&self, name: &str, spec: PodDisruptionBudgetSpec) -> Step {
        let body = disruption_budget::pdb(name, spec, self.owner_kind, &self.owner);
        let target = Target::new(Kind::PodDisruptionBudget, self.owner.key.sibling(name));
        let on_already_exists = OnAlreadyExists::AcceptIfControlled {
            controller: self.controller(),
            foreign: name_conflict(name),
        };
        let intent = Intent::create(target, body, on_already_exists);
        Step::new(Reason::PdbMissing, intent)
            .event_on_failure(self.warning("FailedCreate", Action::Create, name))
            .on_error(OnError::Continue)
    }

    /// Builds the event for a failed write of the budget `name`.
    fn warning(&self, reason: &'static str, action: Action, name: &str) -> Event {
        let note = format!("Failed to reconcile PodDisruptionBudget {name}");
        Event::warning(self.reference(), reason, action, note)
    }

    /// Returns the condition reason and message of the least protected scope, or `None` if there is
    /// no scope.
    fn protection(&self) -> Option<(Protection, String)> {
        let scopes = self.scopes.iter().map(|(name, scope)| {
            if disruption_budget::min_available(&scope.policy, 0).is_none() {
                let message = "disruptionPolicy needs a number or percentage in exactly one field";
                return (Protection::InvalidPolicy, message.to_owned());
            }
            match self.coverage(name, scope) {
                Coverage::NameConflict => (Protection::NameConflict, name_conflict(name)),
                Coverage::Missing | Coverage::Leftover => (
                    Protection::BudgetPending,
                    format!("PodDisruptionBudget {name} is not created yet"),
                ),
                Coverage::UserProvided(pdb) => (
                    Protection::BudgetUserProvided,
                    format!(
                        "PodDisruptionBudget {} selects leaders, so its limit applies instead of \
                         disruptionPolicy",
                        pdb.meta.key.name
                    ),
                ),
                Coverage::Owned(_) | Coverage::Orphaned(_) => (
                    Protection::BudgetManaged,
                    "Evictions are limited by disruptionPolicy".to_owned(),
                ),
            }
        });
        scopes.min()
    }
}

/// The reasons of [`DISRUPTION_PROTECTED`], from worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
enum Protection {
    InvalidPolicy,
    NameConflict,
    BudgetPending,
    BudgetUserProvided,
    BudgetManaged,
}

impl Protection {
    /// Returns whether a budget is in force, even if it is not the one that the policy asks for.
    fn limits_evictions(self) -> bool {
        matches!(self, Self::BudgetUserProvided | Self::BudgetManaged)
    }

    /// Returns whether `disruptionPolicy` has no effect until the user changes something.
    fn ignores_policy(self) -> bool {
        matches!(
            self,
            Self::InvalidPolicy | Self::NameConflict | Self::BudgetUserProvided
        )
    }
}

fn name_conflict(name: &str) -> String {
    format!("PodDisruptionBudget {name} already exists and is not controlled by this set")
}

/// Updates [`DISRUPTION_PROTECTED`]. Returns a warning if it changed and the policy is ignored.
pub(super) fn update_condition(
    budgets: Option<&DisruptionBudgets>,
    conditions: &mut Vec<Condition>,
    now: Timestamp,
) -> Option<Event> {
    let (Some(budgets), Some((protection, message))) =
        (budgets, budgets.and_then(DisruptionBudgets::protection))
    else {
        conditions.retain(|condition| condition.type_ != DISRUPTION_PROTECTED);
        return None;
    };
    let detail = ConditionDetail::new(protection.into(), message);
    let is_new = announce(
        conditions,
        DISRUPTION_PROTECTED,
        protection.limits_evictions(),
        &detail,
        budgets.owner.generation,
        now,
    );
    if !is_new || !protection.ignores_policy() {
        return None;
    }
    Some(Event::warning(
        budgets.reference(),
        "DisruptionPolicyIgnored",
        Action::Ignore,
        detail.message,
    ))
}

#[cfg(test)]
mod tests;
