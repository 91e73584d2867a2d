//! The per-group headless Service of `subdomainPolicy: UniquePerReplica`.
//!
//! [`Ownership`] defines when an existing Service is owned, leftover or foreign.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use lws_api::leaderworkerset::SubdomainPolicy;

use super::workers::missing_address_error;
use super::{Group, name_conflict, requeue};
use crate::model::{Kind, Service, Target};
use crate::plan::events::Event;
use crate::plan::ownership::{Ownership, classify};
use crate::plan::{Intent, OnAlreadyExists, Plan, Reason, Step};
use crate::resources::service::{repair, replica_selector, replica_service};

/// Creates or repairs the Service. Returns `Break` if it is unusable, because the workers could not
/// resolve their leader.
pub(super) fn ensure(group: &Group<'_>, plan: &mut Plan) -> ControlFlow<()> {
    match group.spec.subdomain_policy() {
        SubdomainPolicy::Shared => return ControlFlow::Continue(()),
        SubdomainPolicy::UniquePerReplica => {}
    }
    if group.leader.subdomain.is_empty() {
        plan.errors.push(missing_address_error(group.leader));
        return ControlFlow::Break(());
    }
    let Some(service) = &group.snapshot.service else {
        group.check_child_name("subdomain", &group.leader.subdomain, plan)?;
        plan.steps.push(create(group));
        return ControlFlow::Continue(());
    };
    match classify(&service.meta, &group.controller()) {
        Ownership::Owned if !service.meta.is_terminating() => {
            plan.steps.extend(repair_step(group, service));
            ControlFlow::Continue(())
        }
        Ownership::Owned | Ownership::Leftover => {
            requeue(plan, Duration::from_secs(1));
            ControlFlow::Break(())
        }
        Ownership::Foreign => {
            let message = conflict_message(group);
            plan.events.push(failure(group).with_cause(&message));
            plan.errors.push(name_conflict(message));
            ControlFlow::Break(())
        }
    }
}

fn create(group: &Group<'_>) -> Step {
    let intent = Intent::Create {
        target: Target::new(
            Kind::Service,
            group.leader.key().sibling(&group.leader.subdomain),
        ),
        body: Arc::new(replica_service(group.lws, group.leader)),
        on_already_exists: OnAlreadyExists::AcceptIfControlled {
            controller: group.controller(),
            foreign: conflict_message(group),
        },
        upgrade_managed_fields: false,
    };
    Step::new(Reason::ServiceMissing, intent).event_on_failure(failure(group))
}

/// Restores only the fields that DNS resolution between the pods depends on.
fn repair_step(group: &Group<'_>, service: &Service) -> Option<Step> {
    let body = repair(service, &replica_selector(group.lws, group.leader))?;
    let intent = Intent::patch_unchanged(Kind::Service, &service.meta, body);
    Some(Step::new(Reason::ServiceDiffers, intent))
}

fn failure(group: &Group<'_>) -> Event {
    group.failed_create("Failed to create headless service for error")
}

fn conflict_message(group: &Group<'_>) -> String {
    let key = group.leader.key();
    format!(
        "service {} is not controlled by Pod {}",
        key.sibling(&group.leader.subdomain),
        key.name
    )
}
