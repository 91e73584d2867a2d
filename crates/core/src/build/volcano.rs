//! PodGroups of Volcano (VOL-4 … VOL-7).

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::{annotation, label};
use serde_json::{Map, Value, json};

use super::owner_reference;
use super::requests::Requests;
use crate::intent::Kind;
use crate::model::{Lws, Meta};

/// A PodGroup as it is created.
#[derive(Clone, Copy, Debug)]
pub struct VolcanoGroupBody<'a> {
    /// The set.
    pub lws: &'a Lws,
    /// Its spec as of the revision of the group.
    pub spec: &'a LeaderWorkerSetSpec,
    /// Name of the PodGroup.
    pub name: &'a str,
    /// Label `lws/group-index` of the pods.
    pub group: &'a str,
    /// Label `lws/template-revision-hash` of the pods.
    pub revision: &'a str,
    /// Pods that are placed together, or none is.
    pub min_member: u32,
    /// It is to keep room for the whole group.
    pub reserves: bool,
    /// Kind and metadata of the controller.
    pub owner: (Kind, &'a Meta),
}

/// A PodGroup.
pub fn volcano_group(group: &VolcanoGroupBody<'_>) -> Value {
    let VolcanoGroupBody {
        lws,
        spec,
        name,
        group,
        revision,
        min_member,
        reserves,
        owner: (kind, owner),
    } = group;
    let mut metadata = Map::from_iter([
        ("name".to_owned(), json!(name)),
        ("namespace".to_owned(), json!(&*lws.key().namespace)),
        (
            "labels".to_owned(),
            json!({label::NAME: &*lws.key().name, label::GROUP_INDEX: group, label::REVISION: revision}),
        ),
        ("ownerReferences".to_owned(), owner_reference(*kind, owner)),
    ]);
    let inherited = inherited(lws);
    if !inherited.is_empty() {
        metadata.insert("annotations".to_owned(), Value::Object(inherited));
    }
    let mut members = Map::from_iter([("minMember".to_owned(), json!(min_member))]);
    let requests = Requests::of_group(spec).as_json();
    if *reserves {
        members.insert("minResources".to_owned(), Value::Object(requests));
    }
    if let Some(queue) = lws.meta.annotations.get(annotation::VOLCANO_QUEUE_NAME) {
        members.insert("queue".to_owned(), json!(queue));
    }
    json!({
        "apiVersion": Kind::VolcanoPodGroup.api_version(),
        "kind": Kind::VolcanoPodGroup.name(),
        "metadata": metadata,
        "spec": members,
    })
}

/// VOL-6.
fn inherited(lws: &Lws) -> Map<String, Value> {
    let all = lws.meta.annotations.iter();
    all.filter(|(key, _)| key.starts_with(annotation::VOLCANO_PREFIX))
        .map(|(key, value)| (key.to_owned(), value.into()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::group_size;
    use crate::build::tests::lws;

    fn set(size: i64, leader: Option<&str>, worker: &str) -> Lws {
        let template = |cpu: &str| {
            let requests = json!({"requests": {"cpu": cpu}});
            json!({"spec": {"containers": [{"name": "c", "image": "i", "resources": requests}]}})
        };
        let mut group = json!({"size": size, "workerTemplate": template(worker)});
        if let Some(cpu) = leader {
            group["leaderTemplate"] = template(cpu);
        }
        lws(json!({
            "apiVersion": "leaderworkerset.x-k8s.io/v1", "kind": "LeaderWorkerSet",
            "metadata": {"name": "lws", "namespace": "ns", "uid": "set", "annotations": {
                "scheduling.volcano.sh/queue-name": "q1", "volcano.sh/network-topology-mode": "hard", "team": "a",
            }},
            "spec": {"replicas": 2, "leaderWorkerTemplate": group},
        }))
    }

    fn body(lws: &Lws) -> Value {
        let mut leader = lws.meta.clone();
        leader.key = lws.key().sibling("lws-1");
        leader.uid = "leader".into();
        volcano_group(&VolcanoGroupBody {
            lws,
            spec: &lws.spec,
            name: "lws-1-dd6699c7c",
            group: "1",
            revision: "dd6699c7c",
            min_member: group_size(&lws.spec),
            reserves: true,
            owner: (Kind::Pod, &leader),
        })
    }

    #[test]
    fn gang_vol_4_vol_5_vol_6_vol_7_the_whole_object() {
        assert_eq!(
            body(&set(3, Some("1"), "2")),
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
    fn gang_vol_5_requests_of_the_whole_group() {
        for (size, leader, worker, members, cpu) in [
            (3, Some("1"), "2", 3, "5"),
            (2, None, "2", 2, "4"),
            (1, Some("1"), "2", 1, "1"),
            (4, Some("500m"), "500m", 4, "2"),
        ] {
            let spec = body(&set(size, leader, worker))["spec"].clone();
            assert_eq!(spec["minMember"], members);
            assert_eq!(spec["minResources"], json!({"cpu": cpu}));
        }
    }

    #[test]
    fn gang_vol_6_what_is_not_there_is_left_out() {
        let mut lws = set(2, None, "x");
        lws.meta.annotations = Default::default();
        let body = body(&lws);
        assert_eq!(body["metadata"].get("annotations"), None);
        assert_eq!(body["spec"], json!({"minMember": 2, "minResources": {}}));
    }
}
