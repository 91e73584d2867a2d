//! Keeps `kubectl rollout restart` of a LeaderWorkerSet's StatefulSets within its `maxUnavailable`
//! and `maxSurge`.
//!
//! The StatefulSet controller knows nothing about groups. It would delete leaders regardless of
//! their workers and of `maxUnavailable: 0`, and a worker of every group at the same time.

use json_patch::jsonptr::Pointer;
use json_patch::{Patch, PatchOperation, ReplaceOperation};
use lws_api::names::{annotation, label};
use serde_json::Value;

use crate::model::Kind;

const PARTITION: &str = "/spec/updateStrategy/rollingUpdate/partition";

/// Admits an update of a StatefulSet. Returns the patch to apply, or `None` if nothing changes.
///
/// # Errors
/// Returns the denial message if the update restarts a worker StatefulSet. A partition cannot delay
/// such a restart, because a group is unready while its StatefulSet has an update pending.
pub fn admit_update(new: &Value, old: &Value) -> Result<Option<Patch>, String> {
    if let Some(leader) = controller_name(old, Kind::Pod)
        && restarted_at(new) != restarted_at(old)
    {
        return Err(format!(
            "restarting a worker StatefulSet would bypass the rollout budget; restart the leader \
             StatefulSet or Deployment to replace all groups, or delete pod {leader} to replace \
             this one"
        ));
    }
    Ok(raise_partition(new, old))
}

/// Raises the partition of a leader StatefulSet above all its pods if the template changes but the
/// revision label does not. The LeaderWorkerSet controller then lowers it group by group.
fn raise_partition(new: &Value, old: &Value) -> Option<Patch> {
    controller_name(new, Kind::LeaderWorkerSet)?;
    let is_edited = revision(new) == revision(old)
        && new.pointer("/spec/template") != old.pointer("/spec/template");
    let replicas = old.pointer("/spec/replicas")?.as_i64()?;
    if !is_edited || new.pointer(PARTITION)?.as_i64()? >= replicas {
        return None;
    }
    Some(Patch(vec![PatchOperation::Replace(ReplaceOperation {
        path: Pointer::from_static(PARTITION).to_buf(),
        value: replicas.into(),
    })]))
}

/// Returns the name of the StatefulSet's controller, if it is of this kind.
fn controller_name(sts: &Value, kind: Kind) -> Option<&str> {
    let owners = sts.pointer("/metadata/ownerReferences")?.as_array()?;
    let controller = owners
        .iter()
        .find(|owner| owner["controller"] == true && owner["kind"] == kind.name())?;
    controller["name"].as_str()
}

fn restarted_at(sts: &Value) -> Option<&Value> {
    sts.pointer("/spec/template/metadata/annotations")?
        .get(annotation::RESTARTED_AT)
}

fn revision(sts: &Value) -> Option<&Value> {
    sts.pointer("/metadata/labels")?.get(label::REVISION)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_restart_of_a_worker_stateful_set_is_denied() {
        for (owner, key, is_denied) in [
            ("Pod", annotation::RESTARTED_AT, true),
            ("Pod", "other", false),
            ("LeaderWorkerSet", annotation::RESTARTED_AT, false),
        ] {
            let owners = json!([{"kind": owner, "name": "llm-0", "controller": true}]);
            let old = json!({"metadata": {"ownerReferences": owners}});
            let mut new = old.clone();
            new["spec"]["template"]["metadata"]["annotations"][key] = json!("now");
            let denial = admit_update(&new, &old).err();
            assert_eq!(denial.is_some(), is_denied, "{owner} {key}");
            assert!(denial.is_none_or(|message| message.contains("delete pod llm-0 ")));
            // Workers inherit the annotation from `kubectl lws rollout restart`.
            assert_eq!(admit_update(&new, &new), Ok(None));
        }
    }

    #[test]
    fn only_an_edit_without_a_new_revision_raises_the_partition() {
        let old = json!({
            "metadata": {
                "labels": {label::REVISION: "a"},
                "ownerReferences": [{"kind": "LeaderWorkerSet", "name": "llm", "controller": true}],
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
            let patch = admit_update(&new, &old).unwrap().unwrap_or_default();
            json_patch::patch(&mut new, &patch).unwrap();
            assert_eq!(
                new.pointer(PARTITION).and_then(Value::as_i64),
                partition,
                "{change}"
            );
        }
    }
}
