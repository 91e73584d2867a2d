//! The denial of pods by a ResourceQuota, a policy or the pod webhook, and the retries after it.

use lws_admission::pod::led_lws;
use lws_api::names::annotation::CREATE_RETRY;
use lws_api::names::label::NAME;
use lws_cache::Triggers;
use lws_leaderworkerset::LeaderDenial;
use lws_model::ObjectKey;
use serde_json::Value;

use super::World;
use crate::actors::capacity::Capacity;
use crate::actors::kubelet::{FORBIDDEN, MISSING_ACCOUNT};
use crate::actors::{annotation, is_leader, label, number};
use crate::apiserver::{Commit, Key};
use crate::invariants::capacity::lacks_capacity;
use crate::invariants::objects::controller_uid;
use crate::mutants::Mutant;

/// The message with which admission denies a pod of the [`MISSING_ACCOUNT`].
pub(super) const ACCOUNT_NOT_FOUND: &str =
    "error looking up service account: serviceaccount \"missing\" not found";

impl World {
    /// Returns whether admission denies a pod. A denial leaves a `FailedCreate` event.
    pub(super) fn denies_pod(&mut self, key: &Key, pod: &Value) -> bool {
        if self.setup.capacity == Capacity::Unlimited && !self.setup.has_scheduler() {
            return false;
        }
        let message = if pod["spec"]["containers"][0]["image"] == FORBIDDEN {
            "the image is not allowed"
        } else if pod["spec"]["serviceAccountName"] == MISSING_ACCOUNT {
            ACCOUNT_NOT_FOUND
        } else if !self.setup.capacity.can_create_pod(&self.store) || self.webhook_denies(key, pod)
        {
            "exceeded quota: pods"
        } else {
            return false;
        };
        self.denials
            .extend(controller_uid(pod).map(|uid| (uid.to_owned(), message)));
        // The manager polls for such events while a pod is missing.
        for manager in self.processes.iter_mut().flatten() {
            let triggers = Triggers {
                lws: [ObjectKey::new(&key.namespace, label(pod, NAME))].into(),
                ..Triggers::default()
            };
            manager.runtime.enqueue(triggers, self.now);
        }
        true
    }

    /// Asks the webhook of a manager, whose cache may be stale.
    pub(super) fn webhook_denies(&self, key: &Key, pod: &Value) -> bool {
        if self.setup.mutation.is(Mutant::DeniesAllLeaders) {
            return is_leader(pod) && lacks_capacity(&self.store);
        }
        if self.setup.mutation.is(Mutant::IgnoresStartOrder) {
            return false;
        }
        let Some(manager) = self.processes.iter().flatten().next() else {
            return false;
        };
        let cache = manager.runtime.cache();
        let lws = led_lws(pod, &key.namespace).and_then(|lws| cache.lws(&lws));
        lws.and_then(|lws| LeaderDenial::of(lws, cache, self.store.now()).message_for(pod))
            .is_some()
    }

    /// Lets a workload that is backing off try again if `commit` is meant to cause that. Kubernetes
    /// reacts to more changes, but no rollout should depend on them.
    pub(super) fn retry_after_change(&mut self, commit: &Commit) {
        if self.setup.capacity == Capacity::Unlimited && !self.setup.has_scheduler() {
            return;
        }
        let Some((_, until)) = self.failed_creates.get_mut(&commit.key) else {
            return;
        };
        let generation = |workload: &Value| number(workload, "/metadata/generation");
        let is_changed = commit.before.as_ref().is_none_or(|before| {
            generation(before) != generation(&commit.object)
                || annotation(before, CREATE_RETRY) != annotation(&commit.object, CREATE_RETRY)
        });
        if is_changed {
            *until = self.now;
        }
    }
}
