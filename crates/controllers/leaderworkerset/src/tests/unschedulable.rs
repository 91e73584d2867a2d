//! The status of a set whose groups lack nodes.

use lws_cache::Cache;
use lws_fixtures::{
    CacheExt, NOW, controller_revision, key, leader, lws, node, worker, worker_sts,
};
use lws_resources::revision::revision_data;
use serde_json::json;

use super::fixture::reconcile;
use crate::observe;

#[test]
fn unschedulable_workers_are_reported_with_what_their_groups_occupy() {
    let containers = json!([{"name": "c", "resources": {"limits": {"nvidia.com/gpu": 8}}}]);
    let template = json!({"workerTemplate": {"spec": {"containers": containers}}});
    let spec = json!({"leaderWorkerTemplate": template});
    let set = lws("a").size(3).replicas(4).spec(spec).build();
    let mut cache = Cache::default();
    cache.put(
        controller_revision("a", 1)
            .of_lws("a")
            .revision("r")
            .controlled_by("LeaderWorkerSet", "a", set.meta.uid.as_str())
            .patch(json!({"data": revision_data(&set.spec)})),
    );
    cache.put(set);
    cache.put(node("n"));
    let unschedulable = json!({
        "type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "message": "0/6 nodes are available: 6 Too many pods.", "lastTransitionTime": NOW,
    });
    for (group, bound_pods) in [3, 2, 1, 0].into_iter().enumerate() {
        cache.put(worker_sts("a", group));
        for index in 0..3 {
            let pod = match index {
                0 => leader("a", group).controlled_by("StatefulSet", "a", "leaders"),
                _ => worker("a", group, index),
            };
            let pod = pod.revision("r").size(3);
            cache.put(if index < bound_pods {
                pod.on_node("n")
            } else {
                pod.condition(unschedulable.clone())
            });
        }
    }
    let conditions = reconcile(&observe(&key("a"), &cache).unwrap()).conditions();
    let progressing = conditions.iter().find(|it| it.type_ == "Progressing");
    assert_eq!(progressing.unwrap().reason, "GroupUnschedulable");
    assert_eq!(
        progressing.unwrap().message,
        "3 group(s) cannot be scheduled, and 2 of the groups occupy capacity for 3 pod(s) with 24 \
         nvidia.com/gpu without serving. Add capacity, or set \
         capacityPolicy.schedulingDeadlineSeconds if several groups block each other or a group is \
         tied to too small a domain. The scheduler reports for pod a-1-2: Too many pods"
    );
}
