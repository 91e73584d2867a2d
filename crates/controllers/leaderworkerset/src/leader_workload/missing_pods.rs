//! Finds the missing pods of a LeaderWorkerSet that would exceed a ResourceQuota.
//!
//! Kubernetes reports a rejected pod in an event, but may drop that event. A rollout under a full
//! quota cannot continue until lws knows of the rejection, so lws also reads the quota's status.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::template::PodTemplate;
use lws_model::{Kind, Uid};
use lws_plan::quota::GroupUsage;
use lws_resources::requests::Requests;
use serde_json::Value;

use crate::snapshot::LwsSnapshot;

/// The workloads that lack a pod. Each pod is assumed to have the template of the current spec.
#[derive(Debug)]
pub struct MissingPods {
    /// One entry for leaders and one for workers: the quota usage of one pod, and the UIDs of the
    /// workloads that lack such a pod.
    by_template: [(GroupUsage, Vec<Uid>); 2],
}

impl MissingPods {
    /// Selects the StatefulSets and ReplicaSets that lack a pod. `incomplete` maps each owner to
    /// the kind of object that it lacks.
    pub fn new(snapshot: &LwsSnapshot, incomplete: &BTreeMap<Uid, Kind>) -> Self {
        let worker_sets: BTreeSet<&Uid> = snapshot
            .stateful_sets
            .values()
            .filter(|sts| sts.key() != snapshot.lws.key())
            .map(|sts| &sts.meta.uid)
            .collect();
        let (workers, leaders): (Vec<Uid>, Vec<Uid>) = incomplete
            .iter()
            .filter(|(_, kind)| **kind == Kind::Pod)
            .map(|(uid, _)| uid.clone())
            .partition(|uid| worker_sets.contains(uid));
        let template = &snapshot.lws.spec.leader_worker_template;
        Self {
            by_template: [
                (pod_usage(template.leader_template()), leaders),
                (pod_usage(&template.worker_template), workers),
            ],
        }
    }

    /// Iterates over the UIDs of the StatefulSets and ReplicaSets that lack a pod.
    pub fn owners(&self) -> impl Iterator<Item = &Uid> {
        self.by_template.iter().flat_map(|(_, owners)| owners)
    }

    /// Returns a message for each workload whose pod does not fit into one of `quotas`, a
    /// ResourceQuotaList. It can stand in for the message of a `FailedCreate` event.
    pub fn denials(&self, quotas: &Value) -> BTreeMap<Uid, String> {
        let mut messages = BTreeMap::new();
        for (usage, owners) in &self.by_template {
            if let Some(denial) = usage.denial(quotas) {
                messages.extend(owners.iter().map(|uid| (uid.clone(), denial.clone())));
            }
        }
        messages
    }
}

fn pod_usage(template: &PodTemplate) -> GroupUsage {
    GroupUsage {
        pods: 1,
        requests: Requests::for_pod(template).into_strings(),
        priority_class: template.priority_class_name().map(str::to_owned),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lws_fixtures::default_lws;
    use serde_json::json;

    use super::*;
    use crate::CreateFailure;
    use crate::tests::fixture::two_ready_groups;

    #[test]
    fn full_quota_explains_only_the_missing_pods_that_need_it() {
        let requesting = |resource: &str| {
            let container = json!({"name": "main", "resources": {"limits": {resource: "1"}}});
            PodTemplate::new(json!({"spec": {"containers": [container]}}))
        };
        let mut snapshot = two_ready_groups(default_lws());
        let template = &mut Arc::make_mut(&mut snapshot.lws).spec.leader_worker_template;
        template.leader_template = Some(requesting("cpu"));
        template.worker_template = requesting("nvidia.com/gpu");
        let leaders = Uid::from("leader-workload");
        let workers = snapshot.stateful_sets["demo-1"].meta.uid.clone();
        let incomplete = BTreeMap::from([
            (leaders.clone(), Kind::Pod),
            (workers.clone(), Kind::Pod),
            (Uid::from("leader-pod"), Kind::Service),
        ]);
        let missing = MissingPods::new(&snapshot, &incomplete);
        assert_eq!(missing.owners().count(), 2);

        for (resource, owner) in [("cpu", leaders), ("requests.nvidia.com/gpu", workers)] {
            let status = json!({"hard": {resource: "9"}, "used": {resource: "9"}});
            let quotas = json!({"items": [{"metadata": {"name": "team"}, "status": status}]});
            let mut denials = missing.denials(&quotas);
            let failure = CreateFailure::new(Kind::Pod, denials.remove(&owner).unwrap());
            assert!(failure.denial.exceeds_quota(), "{failure:?}");
            assert!(denials.is_empty(), "{denials:?}");
        }
    }
}
