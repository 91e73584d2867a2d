//! Reconciles the headless Service that all groups share.

use lws_api::leaderworkerset::SubdomainPolicy;

use super::PlanBuilder;
use crate::controllers::leaderworkerset::events;
use crate::controllers::leaderworkerset::plan::LEFTOVER_REQUEUE_DELAY;
use crate::model::{Kind, Service};
use crate::plan::ownership::{Ownership, classify, controller};
use crate::plan::{Intent, OnAlreadyExists, OnError, Purpose, Reason, Step};
use crate::resources::service::{repair, shared_selector, shared_service};

impl PlanBuilder<'_> {
    /// Creates or repairs the Service. An equivalent one that a user created is used unchanged.
    pub(in crate::controllers::leaderworkerset) fn ensure_service(&mut self) {
        // An existing Service is kept after a policy change, because old groups still use it.
        if self.lws.spec.subdomain_policy() != SubdomainPolicy::Shared {
            return;
        }
        let Some(service) = &self.snapshot.service else {
            return self.create_service();
        };
        match classify(&service.meta, &controller(self.lws)) {
            Ownership::Owned if !service.meta.is_terminating() => self.repair_service(service),
            Ownership::Owned | Ownership::Leftover => self.requeue_after(LEFTOVER_REQUEUE_DELAY),
            Ownership::Foreign if service.is_reusable_for(&shared_selector(self.lws)) => {}
            Ownership::Foreign => self.report_blocked(
                Purpose::SharedService,
                events::service_not_created(self.lws),
                events::service_name_conflict(self.lws),
            ),
        }
    }

    fn create_service(&mut self) {
        let target = self.target(Kind::Service);
        let on_already_exists = OnAlreadyExists::AcceptIfSelectorMatches {
            controller: controller(self.lws),
            selector: shared_selector(self.lws),
            foreign: events::service_name_conflict(self.lws),
        };
        let intent = Intent::create(target, shared_service(self.lws), on_already_exists);
        self.write_service(Reason::ServiceMissing, intent);
    }

    fn repair_service(&mut self, service: &Service) {
        let Some(body) = repair(service, &shared_selector(self.lws)) else {
            return;
        };
        let intent = Intent::patch_unchanged(Kind::Service, &service.meta, body);
        self.write_service(Reason::ServiceDiffers, intent);
    }

    fn write_service(&mut self, reason: Reason, intent: Intent) {
        let step = Step::new(reason, intent)
            .purpose(Purpose::SharedService)
            .event_on_failure(events::service_not_created(self.lws))
            .on_error(OnError::Continue);
        self.push(step);
    }
}
