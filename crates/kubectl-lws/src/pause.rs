//! Pauses and resumes sets of both kinds, and explains why a rollout is not progressing.
//!
//! The pause is stored in an annotation, because clients that use upstream's API types would drop
//! an unknown field.

use anyhow::{Result, bail};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::Patch;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSet};
use lws_model::{Meta, state};
use lws_status::message::CANARY_STOP;
use serde_json::{Value, json};

use crate::cluster::{Cluster, Kind};
use crate::names::{self, ObjectName};
use crate::objects;
use crate::update::Update;

/// The explanation of a pause in the output of `status` and `rollout status`.
pub const PAUSED: &str = "the rollout is paused";

/// The settings with which the user blocks the rollouts of a set.
pub struct PauseState {
    name: ObjectName,
    metadata: ObjectMeta,
    pub is_paused: bool,
    /// The rollout partition. `None` unless the set is a LeaderWorkerSet with
    /// `groupIdentity: Ordinal`.
    partition: Option<i32>,
}

impl PauseState {
    /// Reads the pause settings of a set. Fails for a LeaderWorkerSet that belongs to a
    /// DisaggregatedSet.
    pub async fn fetch(cluster: &Cluster, name: &ObjectName) -> Result<Self> {
        Ok(match name.kind {
            Kind::LeaderWorkerSet => Self::of_lws(&get_standalone_lws(cluster, name).await?),
            Kind::DisaggregatedSet => {
                let object = cluster.api::<DisaggregatedSet>().get(&name.name).await?;
                Self::of_ds(&objects::with_complete_spec(object)?.metadata)
            }
        })
    }

    pub fn of_lws(object: &LeaderWorkerSet) -> Self {
        Self {
            name: name_of(Kind::LeaderWorkerSet, &object.metadata),
            metadata: object.metadata.clone(),
            is_paused: state::is_lws_paused(&Meta::filtered(&object.metadata)),
            partition: match object.spec.group_identity() {
                GroupIdentity::Ordinal => Some(object.spec.partition()),
                GroupIdentity::Hash => None,
            },
        }
    }

    pub fn of_ds(metadata: &ObjectMeta) -> Self {
        Self {
            name: name_of(Kind::DisaggregatedSet, metadata),
            metadata: metadata.clone(),
            is_paused: state::is_ds_paused(&Meta::filtered(metadata)),
            partition: None,
        }
    }

    /// Plans the patch that pauses the rollouts of the set.
    pub fn pause(&self) -> Result<Update> {
        if self.is_paused {
            bail!("{} is already paused", self.name.name);
        }
        Ok(self.update(true, json!({}), "paused".to_owned()))
    }

    /// Plans the patch that lets a rollout continue down to the partition `requested`.
    ///
    /// If the set is both paused and partitioned, resuming keeps the partition unless another one
    /// is requested. A second `resume` then updates all groups.
    pub fn resume(&self, requested: i32) -> Result<Update> {
        let (name, current) = (&self.name.name, self.partition.unwrap_or(0));
        if requested > 0 && self.partition.is_none() {
            bail!("only a LeaderWorkerSet with Ordinal identity has a partition");
        }
        if self.is_paused && requested == 0 {
            let summary = match current {
                0 => "resumed".to_owned(),
                _ => format!("resumed down to partition {current}"),
            };
            return Ok(self.update(false, json!({}), summary));
        }
        if !self.is_paused && current == 0 {
            bail!("{name} is not paused");
        }
        if !self.is_paused && requested >= current {
            bail!("the partition of {name} is already {current}");
        }
        let limits = json!({"partition": requested});
        let strategy = json!({"type": "RollingUpdate", "rollingUpdateConfiguration": limits});
        let summary = format!("resumed: partition {current} -> {requested}");
        Ok(self.update(
            false,
            json!({"spec": {"rolloutStrategy": strategy}}),
            summary,
        ))
    }

    /// Fails if a pause or a partition would keep groups from restarting.
    pub fn ensure_not_paused(&self) -> Result<()> {
        let partition = self.partition.unwrap_or(0);
        let extent = if self.is_paused {
            String::new()
        } else if partition != 0 {
            format!(" at partition {partition}")
        } else {
            return Ok(());
        };
        let namespace = self.metadata.namespace.as_deref().unwrap_or_default();
        let set = self.name.to_args(namespace);
        bail!("its rollout is paused{extent}; run `kubectl lws rollout resume {set}` first")
    }

    /// Extends a merge patch to set or remove the pause annotation. Also adds the UID and
    /// `resourceVersion`, so that the patch fails if the set has changed.
    fn update(&self, pauses: bool, mut patch: Value, summary: String) -> Update {
        let (key, value) = match self.name.kind {
            Kind::LeaderWorkerSet => state::encode_lws_paused(),
            Kind::DisaggregatedSet => state::encode_ds_paused(),
        };
        let value = if pauses { Some(value) } else { None };
        let metadata = json!({
            "uid": self.metadata.uid,
            "resourceVersion": self.metadata.resource_version,
            "annotations": {key: value},
        });
        // Insert the metadata directly, because `json_patch::merge` would drop the null that
        // removes the pause annotation.
        if let Some(fields) = patch.as_object_mut() {
            fields.insert("metadata".to_owned(), metadata);
        }
        Update {
            patch: Some(Patch::Merge(patch)),
            summary,
            details: String::new(),
        }
    }
}

/// Reads a LeaderWorkerSet. Fails if a DisaggregatedSet manages its rollout.
pub async fn get_standalone_lws(cluster: &Cluster, name: &ObjectName) -> Result<LeaderWorkerSet> {
    let object = objects::with_complete_spec(cluster.api().get(&name.name).await?)?;
    if let Some(parent) = names::parent(&object) {
        bail!(
            "its rollout is managed by {parent}; use {}",
            parent.to_args(&cluster.namespace)
        );
    }
    Ok(object)
}

fn name_of(kind: Kind, metadata: &ObjectMeta) -> ObjectName {
    ObjectName {
        kind,
        name: metadata.name.clone().unwrap_or_default(),
    }
}

/// Explains why a rollout replaces no more groups: it is paused, or it missed
/// `progressDeadlineSeconds`. `workload` is the metadata of the leader StatefulSet or Deployment.
pub fn describe_stop(object: &LeaderWorkerSet, workload: Option<&Meta>) -> Option<&'static str> {
    if PauseState::of_lws(object).is_paused {
        return Some(PAUSED);
    }
    if workload.is_some_and(state::is_rollout_stalled) {
        return Some(
            "the rollout replaces no further group until its new groups are available; undo it, \
             or start it again with `kubectl lws rollout restart`",
        );
    }
    None
}

/// Explains why a DisaggregatedSet's rollout waits, if it is paused, if a canary stops it, or if
/// slices are waiting because of `maxConcurrentSlices`.
pub fn describe_wait(object: &DisaggregatedSet) -> Option<String> {
    if PauseState::of_ds(&object.metadata).is_paused {
        return Some(PAUSED.to_owned());
    }
    let status = object.status.as_ref()?;
    // Upstream's controller also writes `status.canary`, but no record.
    if status.canary.is_some() && !status.record.is_unknown() {
        return Some(CANARY_STOP.to_owned());
    }
    let waiting = &status.waiting_slices;
    let indexes: Vec<String> = waiting.iter().map(ToString::to_string).collect();
    match indexes.as_slice() {
        [] => None,
        [index] => Some(format!("slice {index} waits for other slices to update")),
        _ => Some(format!(
            "slices {} wait for other slices to update",
            indexes.join(", ")
        )),
    }
}

#[cfg(test)]
mod tests {
    use lws_api::names::{annotation, ds_annotation};

    use super::*;
    use crate::fixtures::{from_json, lws_manifest, merged};

    fn metadata(key: &str, paused: &str) -> Value {
        json!({
            "name": "llm", "namespace": "demo", "uid": "u", "resourceVersion": "7",
            "annotations": {key: paused},
        })
    }

    fn lws(paused: &str, partition: i32) -> PauseState {
        let limits = json!({"rollingUpdateConfiguration": {"partition": partition}});
        let metadata = metadata(annotation::PAUSED, paused);
        let patch = json!({"metadata": metadata, "spec": {"rolloutStrategy": limits}});
        let object: LeaderWorkerSet =
            from_json(merged(lws_manifest("v1", "replicas: 4").object, patch));
        PauseState::of_lws(&object)
    }

    fn ds(paused: &str, waiting: &[i32]) -> DisaggregatedSet {
        let metadata = metadata(ds_annotation::PAUSED, paused);
        let status = json!({"waitingSlices": waiting});
        serde_json::from_value(json!({"metadata": metadata, "spec": {}, "status": status})).unwrap()
    }

    fn body(update: Result<Update>) -> Value {
        let Some(Patch::Merge(body)) = update.unwrap().patch else {
            panic!("expected a merge patch");
        };
        body
    }

    #[test]
    fn pause_sets_only_the_annotation_and_resume_removes_it() {
        let of_ds = |paused: &str| PauseState::of_ds(&ds(paused, &[]).metadata);
        for (key, running, paused) in [
            (annotation::PAUSED, lws("false", 0), lws("true", 0)),
            (ds_annotation::PAUSED, of_ds("false"), of_ds("true")),
        ] {
            let patch = |value: Option<&str>| {
                let metadata =
                    json!({"uid": "u", "resourceVersion": "7", "annotations": {key: value}});
                json!({"metadata": metadata})
            };
            assert_eq!(body(running.pause()), patch(Some("true")));
            assert_eq!(body(paused.resume(0)), patch(None));
            assert!(paused.pause().is_err() && running.resume(0).is_err());
            assert!(paused.ensure_not_paused().is_err() && running.ensure_not_paused().is_ok());
        }
        assert!(of_ds("true").resume(1).is_err());
    }

    #[test]
    fn resume_ends_a_pause_before_it_lowers_a_partition() {
        let partition = "/spec/rolloutStrategy/rollingUpdateConfiguration/partition";
        for (paused, current, requested, written) in [
            ("true", 3, 0, None),
            ("true", 0, 3, Some(3)),
            ("false", 3, 0, Some(0)),
            ("false", 3, 1, Some(1)),
        ] {
            let body = body(lws(paused, current).resume(requested));
            let annotations = &body["metadata"]["annotations"];
            assert_eq!(*annotations, json!({annotation::PAUSED: null}));
            assert_eq!(body.pointer(partition).and_then(Value::as_i64), written);
        }
        for (current, requested, part) in [(0, 0, "not paused"), (3, 3, "already 3")] {
            let error = lws("false", current).resume(requested).unwrap_err();
            assert!(error.to_string().contains(part), "{error}");
        }
    }

    #[test]
    fn restart_is_rejected_at_a_partition() {
        let error = lws("false", 1).ensure_not_paused().unwrap_err().to_string();
        assert!(
            error.contains("at partition 1") && error.contains("llm -n demo"),
            "{error}"
        );
    }

    #[test]
    fn wait_names_the_pause_or_the_waiting_slices() {
        for (paused, waiting, expected) in [
            ("false", &[][..], None),
            ("true", &[][..], Some(PAUSED)),
            (
                "false",
                &[2][..],
                Some("slice 2 waits for other slices to update"),
            ),
            (
                "false",
                &[1, 2][..],
                Some("slices 1, 2 wait for other slices to update"),
            ),
        ] {
            assert_eq!(describe_wait(&ds(paused, waiting)).as_deref(), expected);
        }
    }
}
