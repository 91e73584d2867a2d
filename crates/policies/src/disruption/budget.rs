//! Reconciles the PodDisruptionBudgets that enforce `disruptionPolicy`. A LeaderWorkerSet has one
//! budget, and a DisaggregatedSet has one for each role.
//!
//! [`DisruptionBudgets`] is the snapshot. `coverage` classifies each budget, `writes` decides what
//! to change, `step` builds those writes, and `update_condition` reports the result. `scope`
//! computes the spec of a budget, and `user_budgets` finds the pods that it must not select. See
//! `docs/design/evictions.md`.

mod scope;
mod user_budgets;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::policy::v1::PodDisruptionBudgetSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::names::{ds_label, label};
use lws_cache::Cache;
use lws_model::{Creator, Ds, Kind, Lws, Meta, Pdb, Target, Timers};
use lws_plan::batch::BATCH_SIZE;
use lws_plan::events::{Action, Event, Reference};
use lws_plan::ownership::{
    ExpectedController, Ownership, adopt, check_owner, classify, controller_reference,
};
use lws_plan::{Intent, OnAlreadyExists, OnError, Precondition, Reason, Step};
use lws_resources::string_map;
use lws_status::conditions::{ConditionDetail, announce};

use self::scope::BudgetScope;
use self::user_budgets::UserBudgets;
use crate::disruption::budget_spec;

/// The condition that is true while exactly one PodDisruptionBudget covers each pod.
pub const DISRUPTION_PROTECTED: &str = "DisruptionProtected";
/// The reason of [`DISRUPTION_PROTECTED`] if the policy is enforced as specified.
pub const BUDGET_MANAGED: &str = "BudgetManaged";

/// The PodDisruptionBudgets that a LeaderWorkerSet or DisaggregatedSet (the `owner`) needs, and the
/// existing budgets that may select its pods.
#[derive(Clone, Debug, PartialEq)]
pub struct DisruptionBudgets {
    owner_kind: Kind,
    owner: Meta,
    /// The groups that each needed budget covers, by the name of the budget.
    scopes: BTreeMap<String, BudgetScope>,
    /// The budgets that the owner controls, by name.
    owned: BTreeMap<Arc<str>, Arc<Pdb>>,
    /// The other budgets of the namespace. Not read if the owner needs no budget.
    others: Vec<Arc<Pdb>>,
}

/// Which PodDisruptionBudget currently covers the pods of a LeaderWorkerSet or role.
enum Coverage<'a> {
    Missing(UserBudgets<'a>),
    Owned(&'a Pdb, UserBudgets<'a>),
    /// lws's budget exists, but has no owner, for example after a restore from a backup or a
    /// deletion with `--cascade=orphan`.
    Orphaned(&'a Pdb),
    /// The budget of a deleted owner with the same name awaits garbage collection.
    Leftover,
    /// The user's own budgets select every pod, so lws needs no budget.
    UserProvided(UserBudgets<'a>),
    /// An unrelated budget has the name that lws needs.
    NameConflict,
}

/// A write to one of a set's PodDisruptionBudgets.
pub enum PdbWrite<'a> {
    /// Creates the budget with this name and these labels.
    Create(
        &'a str,
        &'a BTreeMap<String, String>,
        PodDisruptionBudgetSpec,
    ),
    /// Checks with the API server that the cached owner is still current. Precedes each adoption.
    CheckOwner,
    /// Makes the set the owner of this budget.
    Adopt(&'a Pdb),
    /// Replaces the spec of this budget.
    Update(&'a Pdb, PodDisruptionBudgetSpec),
    /// Deletes this budget.
    Delete(&'a Pdb),
}

impl DisruptionBudgets {
    /// Reads the budgets of a LeaderWorkerSet. Returns `None` if it neither has nor needs one.
    pub fn for_lws(lws: &Arc<Lws>, cache: &Cache) -> Option<Self> {
        let controller = lws.meta.controller_ref.as_ref();
        let is_child = controller.is_some_and(|owner| owner.kind == Kind::DisaggregatedSet.name());
        let mut scopes = BTreeMap::new();
        // A child of a DisaggregatedSet gets no budget, because the budget of its role covers it.
        // Test: `child_of_a_disaggregated_set_has_no_pdb_of_its_own`.
        if !is_child && let Some(policy) = &lws.spec.disruption_policy {
            let labels = string_map([(label::NAME, &lws.key().name)]);
            let scope = BudgetScope::observe("", policy, labels, vec![lws.clone()], cache);
            scopes.insert(format!("{}-groups", lws.key().name), scope);
        }
        Self::new(Kind::LeaderWorkerSet, &lws.meta, scopes, cache)
    }

    /// Reads the budgets of a DisaggregatedSet. Returns `None` if it neither has nor needs one.
    pub fn for_ds(ds: &Ds, cache: &Cache) -> Option<Self> {
        let name = &*ds.key().name;
        let mut roles = BTreeMap::new();
        for lws in cache.children_of(ds.key()) {
            // Skip a terminating LeaderWorkerSet, because its groups are going away. The budget of
            // a removed role is therefore deleted with the role's last LeaderWorkerSet.
            // Test: `removed_role_keeps_its_budget_while_it_has_children`.
            if let Some(policy) = ds.disruption_policy_of(lws)
                && !lws.meta.is_terminating()
            {
                let role = lws.meta.label(ds_label::ROLE);
                let (_, children) = roles.entry(role).or_insert((policy, Vec::new()));
                children.push(lws.clone());
            }
        }
        let mut scopes = BTreeMap::new();
        for (role, (policy, children)) in roles {
            let labels = string_map([(ds_label::NAME, name), (ds_label::ROLE, role)]);
            let scope = BudgetScope::observe(role, policy, labels, children, cache);
            scopes.insert(format!("{name}-{role}-groups"), scope);
        }
        Self::new(Kind::DisaggregatedSet, &ds.meta, scopes, cache)
    }

    fn new(
        owner_kind: Kind,
        owner: &Meta,
        scopes: BTreeMap<String, BudgetScope>,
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
        Reference::of(self.owner_kind, &self.owner)
    }

    /// Finds out which budget covers the pods of `scope`. `name` is the name for lws's own budget.
    ///
    /// A budget that lws created may have no owner, or a deleted one. That case is checked first,
    /// so that it is not mistaken for a user's budget. If the user's budgets select every pod, lws
    /// deletes its own.
    // Tests: `repairs_only_its_own_pdb_and_adopts_only_an_orphan`,
    // `own_pdb_is_deleted_if_a_users_pdb_selects_all_pods`.
    fn coverage<'a>(&'a self, name: &str, scope: &'a BudgetScope) -> Coverage<'a> {
        let same_name = self.others.iter().find(|pdb| *pdb.meta.key.name == *name);
        if let Some(pdb) = same_name {
            let is_labeled = scope
                .labels
                .iter()
                .all(|(key, value)| pdb.meta.label(key) == value);
            let selects_scope = pdb
                .selector()
                .is_some_and(|selector| selector.requires(&scope.labels));
            let is_ours = pdb.meta.creator != Creator::OtherTool;
            if pdb.meta.is_adoptable() && is_ours && is_labeled && selects_scope {
                return Coverage::Orphaned(pdb);
            }
            if classify(&pdb.meta, &self.controller()) == Ownership::Leftover {
                return Coverage::Leftover;
            }
        }
        let users = UserBudgets::find(scope, &self.others);
        if users.own_members.is_none() {
            return Coverage::UserProvided(users);
        }
        match self.owned.get(name) {
            Some(pdb) => Coverage::Owned(pdb, users),
            None if same_name.is_some() => Coverage::NameConflict,
            None => Coverage::Missing(users),
        }
    }

    /// Returns the budgets to create, adopt, update or delete. `replicas` returns the desired
    /// number of groups of a role in all slices, or `None` if that is unknown.
    pub fn writes(
        &self,
        replicas: impl Fn(&str) -> Option<u32>,
        timers: &Timers,
    ) -> Vec<PdbWrite<'_>> {
        let mut writes = Vec::new();
        let mut needed = BTreeSet::new();
        for (name, scope) in &self.scopes {
            let desired = |users: &UserBudgets<'_>| {
                let is_excluded = |group: &_| users.is_excluded(group);
                scope.spec(
                    replicas(&scope.role)?,
                    users.own_members?,
                    is_excluded,
                    timers,
                )
            };
            match self.coverage(name, scope) {
                Coverage::Missing(users) => {
                    if let Some(spec) = desired(&users) {
                        writes.push(PdbWrite::Create(name, &scope.labels, spec));
                    }
                }
                Coverage::Owned(pdb, users) => {
                    needed.insert(name.as_str());
                    // While the desired number of groups is unknown, leave the budget unchanged.
                    if let Some(spec) = desired(&users).filter(|spec| pdb.spec.unpack() != *spec) {
                        writes.push(PdbWrite::Update(pdb, spec));
                    }
                }
                Coverage::Orphaned(pdb) => {
                    writes.extend([PdbWrite::CheckOwner, PdbWrite::Adopt(pdb)]);
                }
                Coverage::Leftover | Coverage::UserProvided(_) | Coverage::NameConflict => {}
            }
        }
        let obsolete = self
            .managed()
            .filter(|pdb| !needed.contains(&*pdb.meta.key.name) && !pdb.meta.is_terminating());
        writes.extend(obsolete.map(PdbWrite::Delete));
        // Limit the writes per reconcile. Their watch events trigger another reconcile for the
        // rest.
        writes.truncate(BATCH_SIZE);
        writes
    }

    /// Returns the budgets that this controller created. Another controller may give its own budget
    /// the same owner, so this checks the name and a label.
    // Test: `only_a_pdb_that_the_controller_created_is_deleted_with_the_policy`.
    fn managed(&self) -> impl Iterator<Item = &Pdb> {
        let name_label = match self.owner_kind {
            Kind::DisaggregatedSet => ds_label::NAME,
            _ => label::NAME,
        };
        self.owned.values().map(Arc::as_ref).filter(move |pdb| {
            pdb.meta.key.name.ends_with("-groups")
                && *pdb.meta.label(name_label) == *self.owner.key.name
        })
    }

    /// Turns one of the [`writes`](Self::writes) into a step.
    pub fn step(&self, write: PdbWrite<'_>) -> Step {
        let kind = Kind::PodDisruptionBudget;
        let (pdb, step) = match write {
            PdbWrite::CheckOwner => return check_owner(self.owner_kind, &self.owner),
            PdbWrite::Create(name, labels, spec) => return self.create(name, labels, spec),
            PdbWrite::Adopt(pdb) => {
                let owner = controller_reference(self.owner_kind, &self.owner);
                (pdb, adopt(kind, &pdb.meta, vec![owner]))
            }
            PdbWrite::Update(pdb, spec) => {
                // Send the patch without a resourceVersion precondition, which would usually fail.
                // The pod events that cause this update also change the budget's status.
                let precondition = Precondition::same_object(&pdb.meta);
                let body = budget_spec::patch(&pdb.spec.unpack(), &spec);
                let intent = Intent::patch(Target::of(kind, &pdb.meta), precondition, body);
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

    fn create(
        &self,
        name: &str,
        labels: &BTreeMap<String, String>,
        spec: PodDisruptionBudgetSpec,
    ) -> Step {
        let body = budget_spec::pdb(name, labels, spec, self.owner_kind, &self.owner);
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

    /// Returns the reason and message of the `DisruptionProtected` condition. If the set has
    /// several budgets, the worst state is reported. Returns `None` if the set needs no budget.
    fn protection(&self) -> Option<(Protection, String)> {
        self.scopes
            .iter()
            .map(|(name, scope)| self.protection_of(name, scope))
            .min()
    }

    fn protection_of(&self, name: &str, scope: &BudgetScope) -> (Protection, String) {
        if budget_spec::min_available(&scope.policy, 0).is_none() {
            let message = "disruptionPolicy allows a number or percentage in at most one field";
            return (Protection::InvalidPolicy, message.to_owned());
        }
        let pending = |name: &str, state: &str| {
            let message = format!("PodDisruptionBudget {name} is not {state} yet");
            (Protection::BudgetPending, message)
        };
        let users = match self.coverage(name, scope) {
            Coverage::NameConflict => return (Protection::NameConflict, name_conflict(name)),
            Coverage::Missing(_) | Coverage::Leftover => return pending(name, "created"),
            Coverage::Orphaned(_) => return pending(name, "adopted"),
            Coverage::Owned(pdb, users) if has_wrong_selector(pdb, scope, &users) => {
                return pending(name, "updated");
            }
            Coverage::UserProvided(_) if self.owned.contains_key(name) => {
                return pending(name, "deleted");
            }
            Coverage::Owned(_, users) | Coverage::UserProvided(users) => users,
        };
        let Some(user) = users.name else {
            let message = "Evictions are limited by disruptionPolicy";
            return (Protection::BudgetManaged, message.to_owned());
        };
        let selects = format!("PodDisruptionBudget {user} selects pods of this set");
        match users.miscovered_pod(scope) {
            None => (
                Protection::BudgetUserProvided,
                format!("{selects}, so its limit applies to them instead of disruptionPolicy"),
            ),
            Some((pod, 0)) => (
                Protection::BudgetConflict,
                format!(
                    "{selects} but only part of a group, which leaves pod {} without a budget",
                    pod.key().name
                ),
            ),
            Some((pod, budgets)) => (
                Protection::BudgetConflict,
                format!(
                    "{selects}, and pod {} cannot be evicted because {budgets} budgets select it",
                    pod.key().name
                ),
            ),
        }
    }
}

/// Returns whether lws's own `pdb` selects a pod that a user's budget selects too, or misses a pod
/// that it should select. Groups that the selector omits by `group-key` are ignored, because that
/// list changes all the time.
fn has_wrong_selector(pdb: &Pdb, scope: &BudgetScope, users: &UserBudgets<'_>) -> bool {
    let Some(selector) = pdb.selector() else {
        return true;
    };
    let for_any_group = selector.without_expressions_on(label::GROUP_KEY);
    scope.members().any(|pod| {
        let labels = &pod.meta.labels;
        if users.count(pod) > 0 {
            return selector.matches(|key| labels.get(key));
        }
        users.is_own_member(pod) && !for_any_group.matches(|key| labels.get(key))
    })
}

/// The reasons of [`DISRUPTION_PROTECTED`], from worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
enum Protection {
    InvalidPolicy,
    NameConflict,
    BudgetConflict,
    BudgetPending,
    BudgetUserProvided,
    BudgetManaged,
}

impl Protection {
    /// Returns whether a budget is in force, even if it is not the one that the policy asks for.
    fn limits_evictions(self) -> bool {
        matches!(self, Self::BudgetUserProvided | Self::BudgetManaged)
    }

    /// Returns whether `disruptionPolicy` does not apply in full until the user changes something.
    fn ignores_policy(self) -> bool {
        !matches!(self, Self::BudgetPending | Self::BudgetManaged)
    }
}

fn name_conflict(name: &str) -> String {
    format!("PodDisruptionBudget {name} already exists and is not controlled by this set")
}

/// Updates the `DisruptionProtected` condition. Returns a warning event if the condition has
/// changed, and `disruptionPolicy` does not apply in full.
pub fn update_condition(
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
