//! Creates and deletes one ComputeDomain.

use std::sync::Arc;
use std::time::Duration;

use lws_api::names::{COMPUTE_DOMAIN_FINALIZER, ds_label, label};
use lws_cache::Cache;
use lws_model::state::compute_domain;
use lws_model::{ComputeDomain, Kind, Lws, ObjectKey, Pod, Target};
use lws_plan::events::{Action, Event};
use lws_plan::{Intent, OnAlreadyExists, Plan, Reason, Requirement, Step};
use serde_json::json;

use crate::awaited_domain::slice_owner;

/// How often to retry the deletion of a ComputeDomain. The pod that prevents the deletion may not
/// be watched, so no event would trigger a retry.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);

/// A ComputeDomain that exists or is needed, and what refers to it.
#[derive(Clone, Debug, PartialEq)]
pub struct DomainSnapshot {
    key: ObjectKey,
    /// The ComputeDomain with this name, regardless of its owner.
    stored: Option<Arc<ComputeDomain>>,
    /// The set that needs the ComputeDomain. `None` if the domain already exists.
    demand: Option<Demand>,
    /// Whether any pod, or the template of a LeaderWorkerSet in a DisaggregatedSet, refers to the
    /// domain.
    is_referenced: bool,
    /// Whether a pod that refers to the domain is bound to a node and has not terminated.
    has_running_pod: bool,
}

/// A set that is not being deleted, and whose pods need a domain.
#[derive(Clone, Debug, PartialEq)]
enum Demand {
    Group {
        lws: Arc<Lws>,
        leader: Arc<Pod>,
    },
    Slice {
        child: Arc<Lws>,
        /// A leader pod that waits for the domain. If the domain cannot be created, the event
        /// refers to this pod.
        leader: Option<Arc<Pod>>,
    },
}

/// The action to take on a domain in this reconcile.
enum DomainVerdict<'a> {
    Keep,
    Create(&'a Demand),
    Delete(&'a ComputeDomain),
    /// The finalizer of a terminating domain is removed.
    Finalize(&'a ComputeDomain),
}

impl DomainSnapshot {
    /// Takes a snapshot of the ComputeDomain `key`. Returns `None` if the domain neither exists nor
    /// has to be created.
    pub fn observe(key: &ObjectKey, cache: &Cache) -> Option<Self> {
        if !cache.has_listed_compute_domains() {
            return None;
        }
        let stored = cache.compute_domain(key).cloned();
        let demand = match stored {
            Some(_) => None,
            None => Some(group_demand(key, cache).or_else(|| slice_demand(key, cache))?),
        };
        Some(Self {
            key: key.clone(),
            stored,
            demand,
            is_referenced: cache.pods_in_domain(key).next().is_some()
                || cache.children_in_domain(key).next().is_some(),
            has_running_pod: cache
                .pods_in_domain(key)
                .any(|pod| pod.is_bound() && !pod.is_terminal()),
        })
    }

    fn assess(&self) -> DomainVerdict<'_> {
        let Some(domain) = self.stored.as_deref() else {
            return match &self.demand {
                Some(demand) => DomainVerdict::Create(demand),
                None => DomainVerdict::Keep,
            };
        };
        if domain.meta.is_terminating() {
            // Remove the finalizer once no pod runs in the domain. Do not wait for unscheduled
            // pods, because they in turn wait for the domain to be recreated.
            // Test: `deleted_domain_is_finalized_once_no_pod_runs_in_it`.
            if domain.meta.has_finalizer(COMPUTE_DOMAIN_FINALIZER) && !self.has_running_pod {
                return DomainVerdict::Finalize(domain);
            }
            return DomainVerdict::Keep;
        }
        // Delete a domain that lws created only once nothing refers to it. Terminating pods still
        // use the domain, so it can outlive its set.
        // Tests: `foreign_domain_is_never_changed`,
        // `domain_outlives_its_set_until_the_last_pod_is_gone`.
        if domain.is_managed() && !self.is_referenced {
            return DomainVerdict::Delete(domain);
        }
        DomainVerdict::Keep
    }

    /// Plans the writes that the domain needs.
    pub fn plan(&self) -> Plan {
        let mut plan = Plan::default();
        match self.assess() {
            DomainVerdict::Keep => {}
            DomainVerdict::Create(demand) => plan.steps.push(create(&self.key, demand)),
            DomainVerdict::Delete(domain) => {
                // Before the deletion, ask the API server whether any pod uses the domain. The
                // cache may lack a new pod, and has no pods of other workloads. A mistake is
                // costly: the driver disconnects the pods as soon as the deletion starts.
                // Test: `domain_is_kept_if_the_api_server_has_a_pod_that_the_cache_lacks`.
                let target = Target::of(Kind::ComputeDomain, &domain.meta);
                for intent in [
                    Intent::verify(target.clone(), Requirement::NoPodInDomain),
                    Intent::verify(target, Requirement::NoClaimFrom(self.key.name.clone())),
                    Intent::delete_unchanged(Kind::ComputeDomain, &domain.meta),
                ] {
                    plan.steps
                        .push(Step::new(Reason::ComputeDomainUnused, intent));
                }
                plan.requeue(RECHECK_INTERVAL);
            }
            DomainVerdict::Finalize(domain) => plan.steps.push(finalize(domain)),
        }
        plan
    }
}

fn group_demand(key: &ObjectKey, cache: &Cache) -> Option<Demand> {
    let leader = cache.pods_in_domain(key).find(|pod| {
        pod.is_leader()
            && !pod.meta.is_terminating()
            && compute_domain::name(&pod.meta) == Some(&*key.name)
    })?;
    let lws = cache.lws(&leader.meta.lws_key()?)?;
    if lws.meta.is_terminating() || !cache.is_member(lws, leader) {
        return None;
    }
    Some(Demand::Group {
        lws: lws.clone(),
        leader: leader.clone(),
    })
}

fn slice_demand(key: &ObjectKey, cache: &Cache) -> Option<Demand> {
    let child = cache
        .children_in_domain(key)
        .find(|child| !child.meta.is_terminating())?;
    let leader = cache.leaders_of(child.key()).find(|pod| pod.is_gated());
    Some(Demand::Slice {
        child: child.clone(),
        leader: leader.cloned(),
    })
}

fn create(key: &ObjectKey, demand: &Demand) -> Step {
    let build = lws_resources::compute_domain::compute_domain;
    let (lws, leader, body) = match demand {
        Demand::Group { lws, leader } => {
            let labels = [label::NAME, label::GROUP_INDEX, label::REVISION];
            let body = build(key, &lws.meta.uid, &leader.meta, labels);
            (lws, Some(leader), body)
        }
        Demand::Slice { child, leader } => {
            let (_, owner) = slice_owner(child);
            let labels = [ds_label::NAME, ds_label::SLICE, ds_label::REVISION];
            (
                child,
                leader.as_ref(),
                build(key, owner, &child.meta, labels),
            )
        }
    };
    let note = format!("Failed to create ComputeDomain {}", key.name);
    let mut failure = Event::warning(lws.as_ref(), "FailedCreate", Action::Create, note);
    if let Some(leader) = leader {
        failure = failure.related(leader.as_ref());
    }
    let target = Target::new(Kind::ComputeDomain, key.clone());
    let intent = Intent::create(target, body, OnAlreadyExists::AcceptAny);
    Step::new(Reason::ComputeDomainMissing, intent).event_on_failure(failure)
}

fn finalize(domain: &ComputeDomain) -> Step {
    let mut finalizers: Vec<&str> = domain.meta.finalizers.iter().collect();
    finalizers.retain(|name| *name != COMPUTE_DOMAIN_FINALIZER);
    let body = json!({"metadata": {"finalizers": finalizers}});
    let intent = Intent::patch_unchanged(Kind::ComputeDomain, &domain.meta, body);
    Step::new(Reason::ComputeDomainFinalized, intent)
}
