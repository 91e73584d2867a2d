//! Holds back edits of a leader StatefulSet's template until the controller can roll them out.
//!
//! In steady state the partition is 0, so after `kubectl rollout restart` the StatefulSet
//! controller would delete leaders immediately, ignoring their workers and `maxUnavailable: 0`.

use json_patch::Patch;
use lws_api::names::label;
use serde_json::{Value, json};

use crate::model::Kind;

const PARTITION: &str = "/spec/updateStrategy/rollingUpdate/partition";

/// Raises the partition above all leaders if the template changes without a new revision.
pub fn mutate(new: &Value, old: &Value) -> Option<Patch> {
    let owners = new.pointer("/metadata/ownerReferences")?.as_array()?;
    let is_managed = owners
        .iter()
        .any(|owner| owner["controller"] == true && owner["kind"] == Kind::LeaderWorkerSet.name());
    let is_edited = revision(new) == revision(old)
        && new.pointer("/spec/template") != old.pointer("/spec/template");
    let replicas = old.pointer("/spec/replicas")?.as_i64()?;
    if !is_managed || !is_edited || new.pointer(PARTITION)?.as_i64()? >= replicas {
        return None;
    }
    serde_json::from_value(json!([{"op": "replace", "path": PARTITION, "value": replicas}])).ok()
}

fn revision(sts: &Value) -> Option<&Value> {
    sts.pointer("/metadata/labels")?.get(label::REVISION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_edit_without_a_new_revision_raises_the_partition() {
        let old = json!({
            "metadata": {
                "labels": {label::REVISION: "a"},
                "ownerReferences": [{"kind": "LeaderWorkerSet", "controller": true}],
            },
            "spec": {"replicas": 3, "updateStrategy": {"rollingUpdate": {"partition": 0}}},
        });
        let strategy = |rolling| json!({"spec": {"updateStrategy": {"rollingUpdate": rolling}}});
        for (change, partition) in [
            (json!({}), Some(3)),
            (json!({"spec": {"template": null}}), Some(0)),
            (
                json!({"metadata": {"labels": {label::REVISION: "b"}}}),
                Some(0),
            ),
            (json!({"metadata": {"ownerReferences": []}}), Some(0)),
            (strategy(json!({"partition": 5})), Some(5)),
            (strategy(Value::Null), None),
        ] {
            let mut new = old.clone();
            new["spec"]["template"] = json!({"metadata": {"annotations": {"restartedAt": "now"}}});
            json_patch::merge(&mut new, &change);
            let patch = mutate(&new, &old).unwrap_or_default();
            json_patch::patch(&mut new, &patch).unwrap();
            assert_eq!(
                new.pointer(PARTITION).and_then(Value::as_i64),
                partition,
                "{change}"
            );
        }
    }
}
