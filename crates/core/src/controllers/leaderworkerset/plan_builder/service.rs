//! Reconciles the headless Service that all groups share.

use std::sync::Arc;

use lws_api::leaderworkerset::SubdomainPolicy;

use super::Pass;
use crate::controllers::leaderworkerset::events;
use crate::controllers::leaderworkerset::plan::LEFTOVER_WAIT;
use crate::model::{Kind, Service};
use crate::plan::ownership::{Ownership, controller, judge};
use crate::plan::{Accept, IfFailed, Intent, Step, Why};
use crate::resources::service::{repair, shared_selector, shared_service};

impl Pass<'_> {
    /// Creates or repairs the Service. An equivalent one that a user created is used unchanged.
    pub(in crate::controllers::leaderworkerset) fn ensure_service(&mut self) {
        // An existing Service is kept after a policy change, because old groups still use it.
        if self.lws.spec.subdomain_policy() != SubdomainPolicy::Shared {
            return;
        }
        let Some(service) = &self.snapshot.service else {
            return self.create_service();
        };
        match judge(&service.meta, &controller(self.lws)) {
            Ownership::Ours if !service.meta.is_terminating() => self.repair_service(service),
            Ownership::Ours | Ownership::Leftover => self.wake(LEFTOVER_WAIT),
            Ownership::Foreign if service.serves(&shared_selector(self.lws)) => {}
            Ownership::Foreign => self.is_blocked(
                events::service_not_created(self.lws),
                events::foreign_service(self.lws),
            ),
        }
    }

    fn create_service(&mut self) {
        let intent = Intent::Create {
            target: self.target(Kind::Service),
            body: Arc::new(shared_service(self.lws)),
            accept: Accept::Serving {
                by: controller(self.lws),
                selector: shared_selector(self.lws),
                foreign: events::foreign_service(self.lws),
            },
            claim: false,
        };
        self.write_service(Why::ServiceMissing, intent);
    }

    fn repair_service(&mut self, service: &Service) {
        let Some(body) = repair(service, &shared_selector(self.lws)) else {
            return;
        };
        let intent = Intent::patch_unchanged(Kind::Service, &service.meta, body);
        self.write_service(Why::ServiceDiffers, intent);
    }

    fn write_service(&mut self, why: Why, intent: Intent) {
        let step = Step::new(why, intent).or_else(events::service_not_created(self.lws));
        self.push(step.if_failed(IfFailed::Continue));
    }
}
