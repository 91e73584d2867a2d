//! Random edits that affect gang scheduling.

use lws_api::names::label as labels;
use serde_json::{Value, json};

use crate::actors::scheduler::min_count;
use crate::actors::{label, number, owners};
use crate::apiserver::{Key, Kind, Store};
use crate::random::Rng;

/// Generates a third-party patch of a Workload or PodGroup.
pub fn tamper(store: &Store, rng: &mut Rng) -> Option<(Key, Value)> {
    let managed = |kind| {
        let all = store.list(kind);
        all.filter(|(_, object)| !label(object, labels::NAME).is_empty())
    };
    let all: Vec<_> = managed(Kind::PodGroup)
        .chain(managed(Kind::Workload))
        .collect();
    let (key, object) = rng.try_choose(&all).copied()?;
    let count = rng.i64(1..=4);
    let patch = match (key.kind, rng.u64(..4)) {
        (Kind::Workload, 0) => json!({"metadata": {"labels": {labels::NAME: "other"}}}),
        (Kind::Workload, _) => {
            let mut templates = object["spec"]["podGroupTemplates"].clone();
            let gang = templates.pointer_mut("/0/schedulingPolicy/gang");
            gang?["minCount"] = json!(count);
            json!({"spec": {"podGroupTemplates": templates}})
        }
        (_, 1) => {
            let kept: Vec<&Value> = owners(object).filter(|o| o["kind"] != "Workload").collect();
            json!({"metadata": {"ownerReferences": kept}})
        }
        (_, 2) => json!({"metadata": {"labels": {labels::GROUP_INDEX: "7"}}}),
        (_, _) => {
            min_count(object)?;
            json!({"spec": {"schedulingPolicy": {"gang": {"minCount": count}}}})
        }
    };
    Some((key.clone(), patch))
}

/// Generates an edit of `spec.scheduling` or the group size. Admission rejects most of them.
pub fn edit(lws: &Value, rng: &mut Rng) -> Value {
    let size = rng.i64(2..=3);
    let has_min_count = number(
        lws,
        "/spec/scheduling/replica/worker/schedulingPolicy/gang/minCount",
    ) > 0;
    match rng.u64(..4) {
        0 => json!({"scheduling": null}),
        1 => json!({"scheduling": {"schedulingPolicy": {"basic": {}}}}),
        2 => json!({"scheduling": {"replica": {"schedulingPolicy": {"gang": {}}}}}),
        _ if has_min_count => {
            let gang = json!({"schedulingPolicy": {"gang": {"minCount": size - 1}}});
            json!({"leaderWorkerTemplate": {"size": size}, "scheduling": {"replica": {"worker": gang}}})
        }
        _ => json!({"leaderWorkerTemplate": {"size": size}}),
    }
}
