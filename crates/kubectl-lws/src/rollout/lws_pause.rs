//! Pauses and resumes a LeaderWorkerSet, and explains why its rollout stands still.

use anyhow::{Result, bail};
use kube::ResourceExt;
use kube::api::Patch;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_core::model::{Meta, state};
use serde_json::{Value, json};

use super::effective_partition;
use crate::update::Update;

pub fn is_paused(object: &LeaderWorkerSet) -> bool {
    state::is_lws_paused(&Meta::filtered(&object.metadata))
}

/// Plans the patch that pauses the rollouts of a set.
pub fn pause(object: &LeaderWorkerSet) -> Result<Update> {
    if is_paused(object) {
        bail!("{} is already paused", object.name_any());
    }
    let (key, value) = state::encode_lws_paused();
    let patch = json!({"metadata": {"annotations": {key: value}}});
    Ok(update(object, patch, "paused".to_owned()))
}

/// Plans the patch that lets a rollout continue down to `partition`.
///
/// A pause can be on top of a canary. Ending it keeps the partition of the spec unless another one
/// is requested, so a second `resume` is needed to update all groups.
pub fn resume(object: &LeaderWorkerSet, partition: i32) -> Result<Update> {
    let (name, current) = (object.name_any(), effective_partition(&object.spec));
    let (key, _) = state::encode_lws_paused();
    let mut patch = json!({"metadata": {"annotations": {key: null}}});
    match (is_paused(object), current) {
        (true, 0) if partition == 0 => return Ok(update(object, patch, "resumed".to_owned())),
        (true, _) if partition == 0 => {
            return Ok(update(
                object,
                patch,
                format!("resumed down to partition {current}"),
            ));
        }
        (true, _) => {}
        (false, 0) => bail!("{name} is not paused"),
        (false, _) if partition >= current => bail!("the partition of {name} is already {current}"),
        (false, _) => {}
    }
    let strategy =
        json!({"type": "RollingUpdate", "rollingUpdateConfiguration": {"partition": partition}});
    json_patch::merge(&mut patch, &json!({"spec": {"rolloutStrategy": strategy}}));
    Ok(update(
        object,
        patch,
        format!("resumed: partition {current} -> {partition}"),
    ))
}

/// Makes a merge patch depend on the version of the set from which it was derived.
fn update(object: &LeaderWorkerSet, mut patch: Value, summary: String) -> Update {
    let meta = &object.metadata;
    let version = json!({"uid": meta.uid, "resourceVersion": meta.resource_version});
    json_patch::merge(&mut patch, &json!({"metadata": version}));
    Update {
        patch: Some(Patch::Merge(patch)),
        summary,
    }
}

/// Fails if a pause or a partition would keep groups from restarting.
pub fn ensure_not_paused(object: &LeaderWorkerSet) -> Result<()> {
    let extent = match effective_partition(&object.spec) {
        _ if is_paused(object) => String::new(),
        0 => return Ok(()),
        partition => format!(" at partition {partition}"),
    };
    bail!(
        "it is paused{extent}; run `kubectl lws rollout resume {} -n {}` first",
        object.name_any(),
        object.namespace().unwrap_or_default()
    )
}

/// Explains why a rollout replaces no group, if it is paused or has stopped after its deadline.
/// `workload` is the metadata of the leader StatefulSet or Deployment.
pub fn describe_stop(object: &LeaderWorkerSet, workload: Option<&Meta>) -> Option<&'static str> {
    if is_paused(object) {
        return Some(
            "rollouts are paused; no group is replaced until `kubectl lws rollout resume`",
        );
    }
    if workload.is_some_and(state::is_rollout_stalled) {
        return Some(
            "the rollout replaces no further group until its new groups are available; undo it, \
             or start it again with `kubectl lws rollout restart`",
        );
    }
    None
}

#[cfg(test)]
mod tests {
    use lws_api::names::annotation::PAUSED;

    use super::*;
    use crate::fixtures::{from_json, lws_manifest, merged};

    fn lws(paused: &str, partition: i32) -> LeaderWorkerSet {
        let limits = json!({"rollingUpdateConfiguration": {"partition": partition}});
        let metadata = json!({
            "namespace": "demo", "uid": "u", "resourceVersion": "7", "annotations": {PAUSED: paused},
        });
        let patch = json!({"metadata": metadata, "spec": {"rolloutStrategy": limits}});
        from_json(merged(lws_manifest("v1", "replicas: 4").object, patch))
    }

    fn body(update: Update) -> Value {
        let Some(Patch::Merge(body)) = update.patch else {
            panic!("expected a merge patch");
        };
        body
    }

    #[test]
    fn pause_sets_only_the_annotation() {
        let metadata = json!({"uid": "u", "resourceVersion": "7", "annotations": {PAUSED: "true"}});
        assert_eq!(
            body(pause(&lws("false", 0)).unwrap()),
            json!({"metadata": metadata})
        );
        assert!(pause(&lws("true", 0)).is_err());
    }

    #[test]
    fn resume_ends_a_pause_before_it_lowers_a_partition() {
        let partition = "/spec/rolloutStrategy/rollingUpdateConfiguration/partition";
        for (paused, current, requested, written) in [
            ("true", 0, 0, None),
            ("true", 3, 0, None),
            ("true", 0, 3, Some(3)),
            ("false", 3, 0, Some(0)),
            ("false", 3, 1, Some(1)),
        ] {
            let body = body(resume(&lws(paused, current), requested).unwrap());
            assert_eq!(body["metadata"]["annotations"], json!({PAUSED: null}));
            assert_eq!(body.pointer(partition).and_then(Value::as_i64), written);
        }
        for (current, requested, part) in [(0, 0, "not paused"), (3, 3, "already 3")] {
            let error = resume(&lws("false", current), requested).unwrap_err();
            assert!(error.to_string().contains(part), "{error}");
        }
    }

    #[test]
    fn restart_is_rejected_while_paused() {
        assert!(ensure_not_paused(&lws("false", 0)).is_ok());
        for (paused, partition) in [("true", 0), ("false", 1)] {
            let error = ensure_not_paused(&lws(paused, partition)).unwrap_err();
            assert!(
                error.to_string().contains("rollout resume llm -n demo"),
                "{error}"
            );
        }
    }
}
