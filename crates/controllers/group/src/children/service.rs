//! The per-group headless Service of `subdomainPolicy: UniquePerReplica`.

use std::time::Duration;

use lws_api::leaderworkerset::SubdomainPolicy;
use lws_model::{Kind, Service, Target, Timers};
use lws_plan::events::{Action, Event};
use lws_plan::ownership::{Ownership, classify};
use lws_plan::{Intent, OnAlreadyExists, Reason, Step};
use lws_resources::service::{
    SERVICE_UNUSABLE, explain_unusable, repair, replica_selector, replica_service,
};
use serde_json::Value;

use super::obstacle::{Obstacle, check_child_name};
use crate::context::GroupContext;

/// A write that the group's Service needs.
pub(super) enum ServiceWrite<'a> {
    Create,
    /// A merge patch that restores only the fields that DNS resolution between the pods depends on.
    Repair(&'a Service, Value),
}

/// Returns the write that the group's Service needs, if any. Fails if the Service is not usable
/// yet, so that the workers wait.
pub(super) fn assess<'a>(
    group: &GroupContext<'a>,
    timers: &Timers,
) -> Result<Option<ServiceWrite<'a>>, Obstacle> {
    match group.spec.subdomain_policy() {
        SubdomainPolicy::Shared => return Ok(None),
        SubdomainPolicy::UniquePerReplica => {}
    }
    if group.leader.subdomain.is_empty() {
        return Err(Obstacle::missing_address(group.leader));
    }
    let Some(service) = &group.snapshot.service else {
        check_child_name(group, "subdomain", &group.leader.subdomain)?;
        return Ok(Some(ServiceWrite::Create));
    };
    match classify(&service.meta, &group.controller()) {
        Ownership::Owned if !service.meta.is_terminating() => {
            let patch = repair(service, &replica_selector(group.lws, group.leader));
            Ok(patch.map(|patch| ServiceWrite::Repair(service, patch)))
        }
        Ownership::Owned | Ownership::Leftover => {
            timers.requeue(Duration::from_secs(1));
            Err(Obstacle::Pending)
        }
        Ownership::Foreign => Ok(None),
    }
}

/// Returns a warning if the Service belongs to another tool, and the workers cannot use it.
pub(super) fn warning(group: &GroupContext<'_>) -> Option<Event> {
    let service = group.snapshot.service.as_ref()?;
    if group.spec.subdomain_policy() == SubdomainPolicy::Shared
        || classify(&service.meta, &group.controller()) != Ownership::Foreign
    {
        return None;
    }
    let note = explain_unusable(service, group.lws, Some(group.leader))?;
    Some(group.warning(SERVICE_UNUSABLE, Action::Update, note))
}

impl ServiceWrite<'_> {
    pub(super) fn step(self, group: &GroupContext<'_>) -> Step {
        match self {
            Self::Create => create(group),
            Self::Repair(service, patch) => {
                let intent = Intent::patch_unchanged(Kind::Service, &service.meta, patch);
                Step::new(Reason::ServiceDiffers, intent)
            }
        }
    }
}

fn create(group: &GroupContext<'_>) -> Step {
    let key = group.leader.key().sibling(&group.leader.subdomain);
    let body = replica_service(group.lws, group.leader);
    let intent = Intent::create(
        Target::new(Kind::Service, key),
        body,
        OnAlreadyExists::AcceptAny,
    );
    let failure = group.failed_create("Failed to create headless service for error");
    Step::new(Reason::ServiceMissing, intent).event_on_failure(failure)
}
