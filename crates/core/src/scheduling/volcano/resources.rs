//! The Volcano PodGroup of one group.

use lws_api::leaderworkerset::{LeaderWorkerSetSpec, StartupPolicy};
use lws_api::names::{annotation, label};
use serde::Serialize;
use serde_json::Value;

use super::names::is_member;
use crate::model::{Kind, Lws, Pod};
use crate::plan::events::Reference;
use crate::plan::ownership::{ExpectedController, controller};
use crate::resources::requests::Requests;
use crate::resources::{custom_resource, group_size, lws_labels, owned_metadata, string_map};

/// A desired PodGroup.
#[derive(Clone, Debug)]
pub(super) struct DesiredVolcanoGroup<'a> {
    pub lws: &'a Lws,
    /// The spec at the group's revision.
    pub spec: &'a LeaderWorkerSetSpec,
    pub name: &'a str,
    /// The group index label of the pods.
    pub group: &'a str,
    /// The revision label of the pods.
    pub revision: &'a str,
    pub owner: Owner<'a>,
    /// The object that receives the event if a PodGroup of another owner holds the name.
    pub regarding: Reference,
}

/// The controller of a PodGroup.
#[derive(Clone, Copy, Debug)]
pub(super) enum Owner<'a> {
    /// The PodGroup is garbage collected with its leader.
    Leader(&'a Pod),
    /// The PodGroup is created before its leader.
    Lws(&'a Lws),
}

impl Owner<'_> {
    /// Returns the controller reference that the PodGroup must have.
    pub fn expected(self) -> ExpectedController {
        match self {
            Self::Leader(leader) => ExpectedController::of(Kind::Pod, &leader.meta),
            Self::Lws(lws) => controller(lws),
        }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PodGroupSpec<'a> {
    min_member: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    min_resources: Option<Requests>,
    #[serde(skip_serializing_if = "Option::is_none")]
    queue: Option<&'a str>,
}

/// Builds the PodGroup. It inherits the queue and the Volcano annotations of the LeaderWorkerSet.
pub(super) fn volcano_group(input: &DesiredVolcanoGroup<'_>) -> Value {
    let lws = input.lws;
    let (owner_kind, owner, is_gang) = match input.owner {
        // A leader created before Volcano was enabled does not reference the PodGroup, so a full
        // gang could not form. Its workers are scheduled individually.
        Owner::Leader(leader) => (Kind::Pod, &leader.meta, is_member(leader)),
        Owner::Lws(lws) => (Kind::LeaderWorkerSet, &lws.meta, true),
    };
    let labels = [
        (label::GROUP_INDEX, input.group),
        (label::REVISION, input.revision),
    ];
    let mut metadata = owned_metadata(input.name, lws_labels(lws, &labels), owner_kind, owner);
    let inherited = string_map(
        lws.meta
            .annotations
            .iter()
            .filter(|(key, _)| key.starts_with(annotation::VOLCANO_PREFIX)),
    );
    if !inherited.is_empty() {
        metadata.annotations = Some(inherited);
    }
    let (min_member, min_resources) = if is_gang {
        (
            min_member(input.spec),
            Some(Requests::for_group(input.spec)),
        )
    } else {
        (1, None)
    };
    let spec = PodGroupSpec {
        min_member,
        min_resources,
        queue: lws.meta.annotations.get(annotation::VOLCANO_QUEUE_NAME),
    };
    custom_resource(Kind::VolcanoPodGroup, metadata, spec)
}

/// Returns `spec.minMember`.
///
/// If workers are created only once the leader is scheduled or ready, waiting for them would
/// deadlock. An explicit `spec.scheduling` always requests the full gang.
fn min_member(spec: &LeaderWorkerSetSpec) -> u32 {
    let is_leader_first =
        spec.startup_policy() == StartupPolicy::LeaderReady || spec.group_topology().is_some();
    if spec.scheduling.is_none() && is_leader_first {
        1
    } else {
        group_size(spec)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{leader, lws};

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
            spec: &lws.spec,
            name: "lws-1-dd6699c7c",
            group: "1",
            revision: "dd6699c7c",
            owner: Owner::Leader(&leader),
            regarding: lws.into(),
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
