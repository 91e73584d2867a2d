//! The Volcano PodGroup of one group.

use lws_api::leaderworkerset::{LeaderWorkerSetSpec, StartupPolicy};
use lws_api::names::label;
use lws_model::{Kind, Lws, Pod, VolcanoGroup};
use lws_resources::affinity::leader_topology;
use lws_resources::requests::Requests;
use lws_resources::{custom_resource, group_size, lws_labels, owned_metadata, string_map};
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::annotations::{NetworkTopology, VolcanoAnnotations};
use super::names::is_member;
use super::priority::{priority_class, provisional_class};
use crate::snapshot::GangSnapshot;

/// The pod labels that Volcano copies to the PodGroups that it creates itself.
const POD_LABELS: [&str; 2] = ["volcano.sh/preemptable", "volcano.sh/cooldown-time"];

/// A desired PodGroup.
#[derive(Clone, Debug)]
pub(super) struct DesiredVolcanoGroup<'a> {
    pub lws: &'a Lws,
    pub gangs: &'a GangSnapshot,
    /// The spec at the group's revision.
    pub spec: &'a LeaderWorkerSetSpec,
    pub name: &'a str,
    /// The owner of the PodGroup.
    pub leader: &'a Pod,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PodGroupSpec<'a> {
    min_member: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    min_resources: Option<Requests>,
    #[serde(skip_serializing_if = "Option::is_none")]
    queue: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    priority_class_name: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    network_topology: Option<NetworkTopology>,
}

/// Builds the PodGroup.
pub(super) fn volcano_group(input: &DesiredVolcanoGroup<'_>) -> Value {
    let (lws, group) = (input.lws, &input.spec.leader_worker_template);
    let leader = &input.leader.meta;
    let mut labels =
        Vec::from([label::GROUP_INDEX, label::REVISION].map(|key| (key, leader.label(key))));
    let [on_leader, on_worker] =
        [group.leader_template(), &group.worker_template].map(|pod| pod.labels());
    for key in POD_LABELS {
        if let Some(value) = on_leader.get(key).or(on_worker.get(key)) {
            labels.push((key, value));
        }
    }
    let mut metadata = owned_metadata(input.name, lws_labels(lws, &labels), Kind::Pod, leader);
    let ds = input.gangs.ds.iter();
    let annotations = VolcanoAnnotations::merge(
        lws.meta.annotations.iter(),
        group,
        ds.flat_map(|ds| ds.meta.annotations.iter()),
    );
    let inherited = string_map(annotations.inherited());
    if !inherited.is_empty() {
        metadata.annotations = Some(inherited);
    }
    let spec = PodGroupSpec {
        min_member: if input.is_gang() {
            min_member(input.spec)
        } else {
            1
        },
        min_resources: input.min_resources(),
        queue: annotations.queue().map(|(_, name)| name),
        priority_class_name: priority_class(input.spec, &input.gangs.priority_classes),
        // Ignore invalid topology annotations. They were stored without validation, and must not
        // stop the group.
        network_topology: annotations.network_topology().unwrap_or_default(),
    };
    custom_resource(Kind::VolcanoPodGroup, metadata, spec)
}

/// Builds the merge patch that adds the priority class and `minResources` to a PodGroup that lacks
/// them, such as one created by upstream. Returns `None` if nothing is missing. Also replaces a
/// class that lws [chose provisionally](provisional_class), but never one that another client
/// chose.
///
/// The queue and the topology are never patched. Volcano could evict a running group to enforce the
/// quota of another queue, or be unable to replace a pod within a new topology.
pub(super) fn missing_fields(
    input: &DesiredVolcanoGroup<'_>,
    stored: &VolcanoGroup,
) -> Option<Value> {
    let mut spec = Map::new();
    let class = priority_class(input.spec, &input.gangs.priority_classes);
    let current = stored.priority_class.as_str();
    let is_replaceable = current.is_empty() || provisional_class(input.spec) == Some(current);
    if is_replaceable && current != class.unwrap_or_default() {
        spec.insert("priorityClassName".to_owned(), json!(class));
    }
    if let Some(requests) = input.min_resources()
        && requests.resource_count() > stored.resource_count
    {
        spec.insert("minResources".to_owned(), json!(requests));
    }
    if spec.is_empty() {
        return None;
    }
    Some(json!({"spec": spec}))
}

impl DesiredVolcanoGroup<'_> {
    /// Returns whether the group is scheduled as a gang. A leader that was created before Volcano
    /// was enabled does not reference the PodGroup, so its workers are scheduled individually.
    fn is_gang(&self) -> bool {
        is_member(self.leader)
    }

    /// Returns `spec.minResources`. It covers the whole group even if `minMember` is 1, so that
    /// Volcano starts a leader only if the queue also has capacity for the workers.
    fn min_resources(&self) -> Option<Requests> {
        if !self.is_gang() {
            return None;
        }
        Some(Requests::for_group(self.spec))
    }
}

/// Returns `spec.minMember`, which is normally the group size.
///
/// It is 1 if workers are created only after the leader is scheduled or ready, because waiting for
/// them would deadlock. An explicit `spec.scheduling` always requests the full gang.
fn min_member(spec: &LeaderWorkerSetSpec) -> u32 {
    let is_leader_first =
        spec.startup_policy() == StartupPolicy::LeaderReady || leader_topology(spec).is_some();
    if spec.scheduling.is_none() && is_leader_first {
        1
    } else {
        group_size(spec)
    }
}

#[cfg(test)]
mod tests {
    use lws_api::names::annotation;
    use lws_fixtures::{leader, lws};

    use super::*;

    fn build_lws(size: i64, leader: Option<&str>, worker: &str) -> Lws {
        let template = |cpu: &str| {
            let requests = json!({"requests": {"cpu": cpu}});
            json!({"spec": {"containers": [{"name": "c", "image": "i", "resources": requests}]}})
        };
        let mut group = json!({"size": size, "workerTemplate": template(worker)});
        if let Some(cpu) = leader {
            group["leaderTemplate"] = template(cpu);
        }
        lws("lws")
            .uid("set")
            .annotation("scheduling.volcano.sh/queue-name", "q1")
            .annotation("volcano.sh/network-topology-mode", "hard")
            .annotation("team", "a")
            .replicas(2)
            .spec(json!({"leaderWorkerTemplate": group}))
            .build()
    }

    fn body(lws: &Lws) -> Value {
        let leader = leader("lws", 1)
            .uid("leader")
            .revision("dd6699c7c")
            .annotation(annotation::VOLCANO_GROUP_NAME, "lws-1-dd6699c7c")
            .build();
        volcano_group(&DesiredVolcanoGroup {
            lws,
            gangs: &GangSnapshot::default(),
            spec: &lws.spec,
            name: "lws-1-dd6699c7c",
            leader: &leader,
        })
    }

    #[test]
    fn builds_pod_group() {
        assert_eq!(
            body(&build_lws(3, Some("1"), "2")),
            json!({
                "apiVersion": "scheduling.volcano.sh/v1beta1", "kind": "PodGroup",
                "metadata": {
                    "name": "lws-1-dd6699c7c", "namespace": "ns",
                    "labels": {
                        "leaderworkerset.sigs.k8s.io/name": "lws", "leaderworkerset.sigs.k8s.io/group-index": "1",
                        "leaderworkerset.sigs.k8s.io/template-revision-hash": "dd6699c7c",
                    },
                    "annotations": {"volcano.sh/network-topology-mode": "hard"},
                    "ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "lws-1", "uid": "leader",
                        "controller": true, "blockOwnerDeletion": true}],
                },
                "spec": {"minMember": 3, "minResources": {"cpu": "5"}, "queue": "q1"},
            })
        );
    }

    #[test]
    fn min_resources_cover_the_whole_group() {
        for (size, leader, worker, min_member, cpu) in [
            (3, Some("1"), "2", 3, "5"),
            (2, None, "2", 2, "4"),
            (1, Some("1"), "2", 1, "1"),
            (4, Some("500m"), "500m", 4, "2"),
        ] {
            let spec = body(&build_lws(size, leader, worker))["spec"].clone();
            assert_eq!(spec["minMember"], min_member);
            assert_eq!(spec["minResources"], json!({"cpu": cpu}));
        }
    }

    #[test]
    fn omits_absent_annotations_and_queue() {
        let mut lws = build_lws(2, None, "x");
        lws.meta.annotations = Default::default();
        let body = body(&lws);
        assert_eq!(body["metadata"].get("annotations"), None);
        assert_eq!(body["spec"], json!({"minMember": 2, "minResources": {}}));
    }
}
