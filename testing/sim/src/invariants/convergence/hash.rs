//! Convergence checks for Hash identity.

use lws_api::names::{annotation as annotations, label as labels};
use serde_json::Value;

use super::{Converged, Invariant, Violation};
use crate::actors::deployment::resolve;
use crate::actors::kubelet::is_condition_true;
use crate::actors::{annotation, controller, is_leader, label, number, uid};
use crate::apiserver::{Kind, str_at};
use crate::invariants::objects::{controller_uid, has_replacement_gate, is_exhausted, is_serving};

impl Converged<'_> {
    /// Checks that exactly the desired groups exist, all ready and updated.
    pub(super) fn check_hash(&self) -> Result<(), Violation> {
        let replicas = number(self.lws, "/spec/replicas");
        let Some(deployment) = self.store.get(&self.child_key(Kind::Deployment, "")) else {
            return Invariant::Converges.fail("there is no Deployment");
        };
        let current_replicas = number(deployment, "/spec/replicas");
        if current_replicas != replicas {
            return Invariant::Converges
                .fail(format!("{current_replicas} groups, expected {replicas}"));
        }
        if self.is_broken() || self.has_orphans() {
            return self.check_hash_children(false);
        }
        if self.has_exhausted() {
            self.check_degraded(replicas)?;
            return self.check_hash_children(false);
        }
        let leaders: Vec<_> = self.pods().filter(|pod| is_leader(pod)).collect();
        if i64::try_from(leaders.len()) != Ok(replicas) {
            return Invariant::Converges
                .fail(format!("{} leaders, expected {replicas}", leaders.len()));
        }
        let size = number(self.lws, "/spec/leaderWorkerTemplate/size");
        let pods = i64::try_from(self.pods().count()).unwrap_or(0);
        if pods != replicas * size {
            return Invariant::Converges.fail(format!("{pods} pods, not {replicas} × {size}"));
        }
        for leader in leaders {
            self.check_hash_group(leader, label(deployment, labels::REVISION), size)?;
        }
        self.check_hash_children(true)?;
        self.check_revisions(0)?;
        self.check_status(replicas)
    }

    /// Checks that exhausted groups are reported, and that at most `maxUnavailable` of the others
    /// are unready.
    fn check_degraded(&self, replicas: i64) -> Result<(), Violation> {
        let leaders = || self.pods().filter(|pod| is_leader(pod));
        let exhausted = leaders().filter(|pod| is_exhausted(pod)).count() as i64;
        let serving = leaders().filter(|pod| is_serving(pod)).count() as i64;
        let unavailable =
            &self.lws["spec"]["rolloutStrategy"]["rollingUpdateConfiguration"]["maxUnavailable"];
        let max_unavailable = resolve(unavailable, replicas, false).max(1);
        let is_reported = is_condition_true(self.lws, "Degraded");
        if exhausted > replicas || serving < replicas - exhausted - max_unavailable || !is_reported
        {
            let message = format!(
                "{exhausted} of {replicas} exhausted, {serving} ready, Degraded: {is_reported}"
            );
            return Invariant::Converges.fail(message);
        }
        Ok(())
    }

    /// Returns whether orphaned pods exist. They block replacements and keep a rollout from
    /// finishing, so full convergence cannot be expected.
    fn has_orphans(&self) -> bool {
        self.labeled(Kind::Pod).any(|pod| controller(pod).is_none())
    }

    fn check_hash_group(&self, leader: &Value, revision: &str, size: i64) -> Result<(), Violation> {
        let name = str_at(leader, "/metadata/name").unwrap_or_default();
        let index = label(leader, labels::GROUP_INDEX);
        let pods: Vec<_> = self
            .pods()
            .filter(|pod| label(pod, labels::GROUP_INDEX) == index)
            .collect();
        if has_replacement_gate(leader) {
            return Invariant::Converges.fail(format!("{name} still has its scheduling gate"));
        }
        if i64::try_from(pods.len()) != Ok(size) || !pods.iter().all(|pod| is_serving(pod)) {
            return Invariant::Converges.fail(format!(
                "group {name} has {} pods of {size}, or not all are ready",
                pods.len()
            ));
        }
        let is_updated = |pod: &Value| {
            label(pod, labels::REVISION) == revision
                && annotation(pod, annotations::SIZE) == size.to_string()
        };
        if !pods.iter().all(|pod| is_updated(pod)) {
            return Invariant::RolloutCompletes
                .fail(format!("group {name} does not have revision {revision}"));
        }
        let stateful_sets = self.store.list(Kind::StatefulSet);
        let own = stateful_sets.filter(|(_, sts)| controller_uid(sts) == Some(uid(leader)));
        match (own.count(), size) {
            (0, 1) | (1, 2..) => Ok(()),
            (stateful_sets, _) => Invariant::Converges.fail(format!(
                "group {name} has {stateful_sets} worker StatefulSets"
            )),
        }
    }

    /// Checks the number of StatefulSets and Services. Without `exact`, Services may be missing.
    fn check_hash_children(&self, exact: bool) -> Result<(), Violation> {
        let leaders = self.labeled(Kind::Pod).filter(|pod| is_leader(pod)).count();
        let stateful_sets = self.labeled(Kind::StatefulSet).count();
        if stateful_sets > leaders {
            return Invariant::NoExtraObjects.fail(format!(
                "{stateful_sets} StatefulSets for {leaders} leaders"
            ));
        }
        let unique =
            str_at(self.lws, "/spec/networkConfig/subdomainPolicy") == Some("UniquePerReplica");
        let services = self.labeled(Kind::Service).count();
        let desired = if unique { leaders } else { 1 };
        if services > desired || (exact && services < desired) {
            return Invariant::Converges.fail(format!("{services} Services instead of {desired}"));
        }
        Ok(())
    }
}
