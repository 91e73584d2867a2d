//! Reconciles the PodDisruptionBudgets that enforce `disruptionPolicy`. Their *owner* is a
//! LeaderWorkerSet or a DisaggregatedSet.
//!
//! A *scope* is the leader pods that one budget selects: those of a LeaderWorkerSet, or those of
//! one role in one slice (one copy of all roles) of a DisaggregatedSet, across revisions. See
//! `docs/design/evictions.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::policy::v1::PodDisruptionBudgetSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use lws_api::leaderworkerset::DisruptionPolicy;
use lws_api::names::{ds_label, label};

use crate::cache::Cache;
use crate::model::{Ds, Kind, Lws, Meta, Pdb, Pod, Target};
use crate::plan::batch::BATCH_SIZE;
use crate::plan::conditions::{Cause, put};
use crate::plan::events::{Action, Event, Reference};
use crate::plan::ownership::{
    ExpectedController, Ownership, adopt, check_owner, classify, controller_reference,
    leader_selector,
};
use crate::plan::{Intent, OnAlreadyExists, OnError, Reason, Step};
use crate::resources::{disruption_budget, string_map};

/// The condition that is true while a PodDisruptionBudget covers every scope.
pub const DISRUPTION_PROTECTED: &str = "DisruptionProtected";
/// The reason of [`DISRUPTION_PROTECTED`] if the policy is enforced as specified.
pub const BUDGET_MANAGED: &str = "BudgetManaged";

/// The scopes of an owner, and the PodDisruptionBudgets that may select their pods.
#[derive(Clone, Debug, PartialEq)]
pub struct Budgets {
    owner_kind: Kind,
    owner: Meta,
    /// Scopes by the name of their budget.
    scopes: BTreeMap<String, Scope>,
    /// The budgets that the owner controls, by name.
    owned: BTreeMap<Arc<str>, Arc<Pdb>>,
    /// The other budgets of the namespace. Empty if there is no scope.
    others: Vec<Arc<Pdb>>,
}

#[derive(Clone, Debug, PartialEq)]
struct Scope {
    /// The DisaggregatedSet role, or an empty string.
    role: String,
    policy: DisruptionPolicy,
    selector: BTreeMap<String, String>,
    leaders_by_lws: Vec<(Arc<Lws>, Vec<Arc<Pod>>)>,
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

impl Scope {
    fn add(&mut self, lws: &Arc<Lws>, cache: &Cache) {
        self.leaders_by_lws
            .push((lws.clone(), cache.leaders_of(lws.key()).cloned().collect()));
    }

    /// Returns whether `pdb` selects a leader. Cached pods lack the user's labels, so those are
    /// taken from the template.
    fn overlaps(&self, pdb: &Pdb) -> bool {
        self.leaders_by_lws.iter().any(|(lws, leaders)| {
            let template = lws.spec.leader_worker_template.leader_template();
            let common = |key: &str| {
                self.selector
                    .get(key)
                    .map(String::as_str)
                    .or_else(|| template.label(key))
            };
            if leaders.is_empty() {
                return pdb.selects(common);
            }
            leaders.iter().any(|leader| {
                pdb.selects(|key| leader.meta.labels.get(key).or_else(|| common(key)))
            })
        })
    }
}

impl Budgets {
    /// Reads the state of a LeaderWorkerSet. Returns `None` if it neither has nor needs a budget.
    pub(super) fn for_lws(lws: &Arc<Lws>, cache: &Cache) -> Option<Self> {
        let controller = lws.meta.controller_ref.as_ref();
        let is_child = controller.is_some_and(|owner| owner.kind == Kind::DisaggregatedSet.name());
        let mut scopes = BTreeMap::new();
        if let Some(policy) = lws.spec.disruption_policy.clone().filter(|_| !is_child) {
            let mut scope = Scope {
                role: String::new(),
                policy,
                selector: leader_selector(lws.key()),
                leaders_by_lws: Vec::new(),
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
        let others = cache
            .pdbs_in(&owner.key.namespace)
            .take_while(|_| !scopes.is_empty())
            .filter(|pdb| !pdb.meta.is_controlled_by(&owner.uid))
            .cloned()
            .collect();
        (!scopes.is_empty() || !owned.is_empty()).then(|| Self {
            owner_kind,
            owner: owner.clone(),
            scopes,
            owned,
            others,
        })
    }

    fn controller(&self) -> ExpectedController {
        ExpectedController {
            kind: self.owner_kind.name(),
            name: self.owner.key.name.to_string(),
            uid: self.owner.uid.clone(),
        }
    }

    fn reference(&self) -> Reference {
        Reference {
            target: Target::new(self.owner_kind, self.owner.key.clone()),
            uid: self.owner.uid.clone(),
        }
    }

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

    /// Plans the writes. `replicas` maps a role to its desired groups per slice, if they are known.
    pub(super) fn plan(&self, replicas: impl Fn(&str) -> Option<u32>) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut needed = BTreeSet::new();
        for (name, scope) in &self.scopes {
            let desired = replicas(&scope.role)
                .and_then(|replicas| disruption_budget::min_available(&scope.policy, replicas))
                .map(|min| disruption_budget::spec(&scope.selector, min));
            match self.coverage(name, scope) {
                Coverage::Missing => steps.extend(desired.map(|spec| self.create(name, spec))),
                Coverage::Owned(pdb) => {
                    needed.insert(name.as_str());
                    steps.extend(desired.and_then(|spec| self.update(pdb, &spec)));
                }
                Coverage::Orphaned(pdb) => {
                    let owner = controller_reference(self.owner_kind, &self.owner);
                    steps.push(check_owner(self.owner_kind, &self.owner));
                    steps.push(self.warn_on_failure(adopt(
                        Kind::PodDisruptionBudget,
                        &pdb.meta,
                        vec![owner],
                    )));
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
        steps.extend(obsolete.filter_map(|(_, pdb)| self.delete(pdb)));
        // The watch events of these writes trigger the reconcile that does the rest.
        steps.truncate(BATCH_SIZE);
        steps
    }

    fn create(&self, name: &str, spec: PodDisruptionBudgetSpec) -> Step {
        let intent = Intent::Create {
            target: Target::new(Kind::PodDisruptionBudget, self.owner.key.sibling(name)),
            body: Arc::new(disruption_budget::budget(
                name,
                spec,
                self.owner_kind,
                &self.owner,
            )),
            on_already_exists: OnAlreadyExists::AcceptIfControlled {
                controller: self.controller(),
                foreign: name_conflict(name),
            },
            upgrade_managed_fields: false,
        };
        self.warn_on_failure(Step::new(Reason::PdbMissing, intent))
    }

    fn update(&self, pdb: &Pdb, desired: &PodDisruptionBudgetSpec) -> Option<Step> {
        if pdb.spec.selector != desired.selector {
            return self.delete(pdb);
        }
        (pdb.spec != *desired).then(|| {
            let intent = Intent::patch_unchanged(
                Kind::PodDisruptionBudget,
                &pdb.meta,
                disruption_budget::patch(desired),
            );
            self.warn_on_failure(Step::new(Reason::PdbDiffers, intent))
        })
    }

    fn delete(&self, pdb: &Pdb) -> Option<Step> {
        let intent = Intent::delete_unchanged(Kind::PodDisruptionBudget, &pdb.meta);
        (!pdb.meta.is_terminating())
            .then(|| self.warn_on_failure(Step::new(Reason::PdbObsolete, intent)))
    }

    /// Makes a failure of `step` emit an event instead of ending the reconcile.
    fn warn_on_failure(&self, step: Step) -> Step {
        let (reason, action) = match step.intent {
            Intent::Create { .. } => ("FailedCreate", Action::Create),
            _ => ("FailedUpdate", Action::Update),
        };
        let note = format!(
            "Failed to reconcile PodDisruptionBudget {}",
            step.intent.target().key.name
        );
        step.event_on_failure(Event::warning(self.reference(), reason, action, note))
            .on_error(OnError::Continue)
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

fn name_conflict(name: &str) -> String {
    format!("PodDisruptionBudget {name} already exists and is not controlled by this set")
}

/// Updates [`DISRUPTION_PROTECTED`]. Returns a warning if it changed and the policy is not in force.
pub(super) fn update_condition(
    budgets: Option<&Budgets>,
    conditions: &mut Vec<Condition>,
    now: Timestamp,
) -> Option<Event> {
    let Some((budgets, (protection, message))) = budgets.zip(budgets.and_then(Budgets::protection))
    else {
        conditions.retain(|condition| condition.type_ != DISRUPTION_PROTECTED);
        return None;
    };
    let Cause { reason, message } = Cause::new(protection.into(), message);
    let is_new = conditions
        .iter()
        .all(|old| old.type_ != DISRUPTION_PROTECTED || old.message != message);
    let is_protected = protection >= Protection::BudgetUserProvided;
    let condition = Condition {
        type_: DISRUPTION_PROTECTED.to_owned(),
        status: if is_protected { "True" } else { "False" }.to_owned(),
        reason,
        message: message.clone(),
        observed_generation: Some(budgets.owner.generation),
        last_transition_time: Time(now),
    };
    put(conditions, condition);
    let is_ignored = !matches!(
        protection,
        Protection::BudgetPending | Protection::BudgetManaged
    );
    (is_new && is_ignored).then(|| {
        Event::warning(
            budgets.reference(),
            "DisruptionPolicyIgnored",
            Action::Ignore,
            message,
        )
    })
}

#[cfg(test)]
mod tests;
