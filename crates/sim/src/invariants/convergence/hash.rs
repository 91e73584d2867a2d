//! Convergence checks for Hash identity.

use std::sync::Arc;

use lws_api::names::{REPLACEMENT_GATE, annotation as names, label as labels};
use serde_json::Value;

use super::{Converged, Invariant, Violation, violated};
use crate::actors::deployment::resolve;
use crate::actors::{annotation, controller, is_leader, is_ready, label, number, uid};
use crate::apiserver::{Kind, is_terminating, str_at};

impl Converged<'_> {
    /// Checks that exactly the desired groups exist, all ready and updated.
    pub(super) fn check_hash(&self) -> Result<(), Violation> {
        let replicas = self.int_at("/spec/replicas");
        let Some(deployment) = self.store.get(&self.named(Kind::Deployment, "")) else {
            return Err(violated(Invariant::Converges, "there is no Deployment"));
        };
        let current_replicas = number(deployment, "/spec/replicas");
        if current_replicas != replicas {
            return Err(violated(
                Invariant::Converges,
                format!("{current_replicas} groups of {replicas}"),
            ));
        }
        if self.is_broken() || self.has_orphans() {
            return self.children_of_leaders(false);
        }
        if self.has_exhausted() {
            self.degraded(replicas)?;
            return self.children_of_leaders(false);
        }
        let leaders: Vec<_> = self.pods().filter(|pod| is_leader(pod)).collect();
        if i64::try_from(leaders.len()) != Ok(replicas) {
            return Err(violated(
                Invariant::Converges,
                format!("{} leaders of {replicas}", leaders.len()),
            ));
        }
        let size = self.int_at("/spec/leaderWorkerTemplate/size");
        let pods = i64::try_from(self.pods().count()).unwrap_or(0);
        if pods != replicas * size {
            return Err(violated(
                Invariant::Converges,
                format!("{pods} pods, not {replicas} × {size}"),
            ));
        }
        for leader in leaders {
            self.whole_group(leader, label(deployment, labels::REVISION), size)?;
        }
        self.children_of_leaders(true)?;
        self.revisions(0)?;
        self.status(replicas)
    }

    /// Checks that exhausted groups are reported, and that the others serve within
    /// `maxUnavailable`.
    fn degraded(&self, replicas: i64) -> Result<(), Violation> {
        let is_retained = |pod: &Value| annotation(pod, names::RESTART_BUDGET_EXHAUSTED) == "true";
        let count = |holds: &dyn Fn(&Value) -> bool| {
            let leaders = self.pods().filter(|pod| is_leader(pod) && holds(pod));
            i64::try_from(leaders.count()).unwrap_or(0)
        };
        let kept = count(&is_retained);
        let serving = count(&|pod| is_ready(pod) && !is_terminating(pod));
        let unavailable =
            &self.lws["spec"]["rolloutStrategy"]["rollingUpdateConfiguration"]["maxUnavailable"];
        let missing = resolve(unavailable, replicas, false).max(1);
        let conditions = self.lws["status"]["conditions"].as_array();
        let mut conditions = conditions.into_iter().flatten();
        let is_reported = conditions.any(|c| c["type"] == "Degraded" && c["status"] == "True");
        if kept > replicas || serving < replicas - kept - missing || !is_reported {
            let message = format!(
                "{kept} of {replicas} groups are exhausted, {serving} serve, Degraded: {is_reported}"
            );
            return Err(violated(Invariant::Converges, message));
        }
        Ok(())
    }

    /// Returns whether orphaned pods exist. They block replacements and keep a rollout from
    /// finishing, so full convergence cannot be expected.
    fn has_orphans(&self) -> bool {
        self.labeled().any(|pod| controller(pod).is_none())
    }

    fn whole_group(&self, leader: &Arc<Value>, key: &str, size: i64) -> Result<(), Violation> {
        let name = str_at(leader, "/metadata/name").unwrap_or_default();
        let index = label(leader, labels::GROUP_INDEX);
        let pods: Vec<_> = self
            .pods()
            .filter(|pod| label(pod, labels::GROUP_INDEX) == index)
            .collect();
        let wrong =
            |property, what: &str| Err(violated(property, format!("group of {name} {what}")));
        let gates = leader["spec"]["schedulingGates"].as_array();
        if gates.is_some_and(|gates| gates.iter().any(|gate| gate["name"] == REPLACEMENT_GATE)) {
            return wrong(Invariant::Converges, "is gated");
        }
        if i64::try_from(pods.len()) != Ok(size)
            || !pods.iter().all(|pod| is_ready(pod) && !is_terminating(pod))
        {
            return wrong(
                Invariant::Converges,
                &format!("has {} pods of {size}, or not all are ready", pods.len()),
            );
        }
        let is_new = |pod: &Value| {
            label(pod, labels::REVISION) == key && annotation(pod, names::SIZE) == size.to_string()
        };
        if !pods.iter().all(|pod| is_new(pod)) {
            return wrong(
                Invariant::RolloutCompletes,
                &format!("is not of revision {key}"),
            );
        }
        let sets = self.store.list(Kind::StatefulSet);
        let own = sets.filter(|(_, set)| controller(set).is_some_and(|c| c["uid"] == uid(leader)));
        match (own.count(), size) {
            (0, 1) | (1, 2..) => Ok(()),
            (sets, _) => wrong(
                Invariant::Converges,
                &format!("has {sets} worker StatefulSets"),
            ),
        }
    }

    /// Checks the number of StatefulSets and Services. Without `exact`, Services may be missing.
    fn children_of_leaders(&self, exact: bool) -> Result<(), Violation> {
        let leaders = self.labeled().filter(|pod| is_leader(pod)).count();
        let of = |kind| {
            let all = self.store.list(kind);
            all.filter(|(_, object)| label(object, labels::NAME) == &*self.key.name)
                .count()
        };
        let sets = of(Kind::StatefulSet);
        if sets > leaders {
            return Err(violated(
                Invariant::NoExtraObjects,
                format!("{sets} StatefulSets of {leaders} leaders"),
            ));
        }
        let unique =
            str_at(self.lws, "/spec/networkConfig/subdomainPolicy") == Some("UniquePerReplica");
        let (services, desired) = (of(Kind::Service), if unique { leaders } else { 1 });
        let is_expected = if exact {
            services == desired
        } else {
            services <= desired
        };
        if is_expected {
            Ok(())
        } else {
            let message = format!("{services} Services instead of {desired}");
            Err(violated(Invariant::Converges, message))
        }
    }
}
