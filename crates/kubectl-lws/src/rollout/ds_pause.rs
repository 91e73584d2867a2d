//! Pauses and resumes a DisaggregatedSet, and explains why its rollout stands still.

use anyhow::{Result, bail};
use kube::ResourceExt;
use kube::api::Patch;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_core::model::{Meta, state};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::names::ObjectName;
use crate::objects;
use crate::update::Update;

/// Plans the patch that pauses a DisaggregatedSet or, if `pauses` is false, resumes it.
pub async fn plan(cluster: &Cluster, name: &ObjectName, pauses: bool) -> Result<Update> {
    let object = cluster.api::<DisaggregatedSet>().get(&name.name).await?;
    set_paused(&objects::with_complete_spec(object)?, pauses)
}

fn set_paused(object: &DisaggregatedSet, pauses: bool) -> Result<Update> {
    let name = object.name_any();
    let (key, value) = state::encode_ds_paused();
    let (value, summary) = match (pauses, is_paused(object)) {
        (true, true) => bail!("{name} is already paused"),
        (false, false) => bail!("{name} is not paused"),
        (true, false) => (json!(value), "paused"),
        (false, true) => (Value::Null, "resumed"),
    };
    let metadata = json!({"uid": object.metadata.uid, "annotations": {key: value}});
    Ok(Update {
        patch: Some(Patch::Merge(json!({"metadata": metadata}))),
        summary: summary.to_owned(),
    })
}

/// Fails if a pause would keep groups from restarting.
pub fn ensure_not_paused(object: &DisaggregatedSet) -> Result<()> {
    if is_paused(object) {
        bail!(
            "it is paused; run `kubectl lws rollout resume dset/{} -n {}` first",
            object.name_any(),
            object.namespace().unwrap_or_default()
        );
    }
    Ok(())
}

/// Names what holds back all or part of a rollout at the user's request.
pub fn describe_wait(object: &DisaggregatedSet) -> Option<String> {
    if is_paused(object) {
        return Some("rollouts are paused".to_owned());
    }
    let waiting = &object.status.as_ref()?.waiting_slices;
    let indexes: Vec<String> = waiting.iter().map(ToString::to_string).collect();
    match indexes.as_slice() {
        [] => None,
        [index] => Some(format!("slice {index} waits for its turn")),
        _ => Some(format!("slices {} wait for their turn", indexes.join(", "))),
    }
}

fn is_paused(object: &DisaggregatedSet) -> bool {
    state::is_ds_paused(&Meta::all(&object.metadata))
}

#[cfg(test)]
mod tests {
    use lws_api::names::ds_annotation::PAUSED;

    use super::*;

    fn object(paused: &str, waiting: &[i32]) -> DisaggregatedSet {
        let metadata = json!({"name": "llm", "uid": "u", "annotations": {PAUSED: paused}});
        let status = json!({"waitingSlices": waiting});
        serde_json::from_value(json!({"metadata": metadata, "spec": {}, "status": status})).unwrap()
    }

    #[test]
    fn pause_sets_the_annotation_and_resume_removes_it() {
        for (stored, pauses, value) in
            [("false", true, json!("true")), ("true", false, json!(null))]
        {
            let patch = json!({"metadata": {"uid": "u", "annotations": {PAUSED: value}}});
            let update = set_paused(&object(stored, &[]), pauses).unwrap();
            assert_eq!(update.patch, Some(Patch::Merge(patch)));
            assert!(set_paused(&object(stored, &[]), !pauses).is_err());
            assert_eq!(ensure_not_paused(&object(stored, &[])).is_ok(), pauses);
        }
    }

    #[test]
    fn wait_names_the_pause_or_the_waiting_slices() {
        for (paused, waiting, expected) in [
            ("false", &[][..], None),
            ("true", &[][..], Some("rollouts are paused")),
            ("false", &[2][..], Some("slice 2 waits for its turn")),
            (
                "false",
                &[1, 2][..],
                Some("slices 1, 2 wait for their turn"),
            ),
        ] {
            assert_eq!(describe_wait(&object(paused, waiting)).as_deref(), expected);
        }
    }
}
