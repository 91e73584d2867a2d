//! Reads the revisions of a LeaderWorkerSet or DisaggregatedSet into a [`History`].

use std::sync::Arc;

use anyhow::Result;
use k8s_openapi::api::apps::v1::ControllerRevision;
use kube::api::Patch;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::{LeaderWorkerSet, LeaderWorkerSetSpec};
use lws_api::names::label;
use lws_api::record::StatusRecord;
use lws_disaggregatedset::children::DsChildren;
use lws_disaggregatedset::revision::{history as ds_history, undo_patch};
use lws_leaderworkerset::template::history as lws_history;
use lws_model::membership::retain_members;
use lws_model::{Ds, Lws, Pod, Revision, state, wire};
use lws_resources::revision::revision_data;
use serde_json::Value;

use super::{Entry, History};
use crate::cluster::{Cluster, Kind};
use crate::names::ObjectName;
use crate::objects;
use crate::rollout::{effective_partition, get_standalone_lws};

/// Reads the history of an object.
pub async fn fetch(cluster: &Cluster, name: &ObjectName) -> Result<History> {
    let selector = name.selector();
    let revisions = to_model::<ControllerRevision, Revision>(cluster.list(&selector).await?);
    match name.kind {
        Kind::LeaderWorkerSet => {
            let lws = Lws::from(get_standalone_lws(cluster, name).await?);
            let selector = format!("{selector},{}=0", label::WORKER_INDEX);
            let mut leaders = to_model::<wire::WirePod, Pod>(cluster.list(&selector).await?);
            retain_members(&lws, &mut leaders, |pod| pod.meta.clone());
            Ok(from_lws(&lws, &revisions, &leaders))
        }
        Kind::DisaggregatedSet => {
            let children = to_model::<LeaderWorkerSet, Lws>(cluster.list(&selector).await?);
            let ds = cluster.api::<DisaggregatedSet>().get(&name.name).await?;
            let ds = Ds::from(objects::with_complete_spec(ds)?);
            let children = DsChildren::owned_by(&ds.meta.uid, children.iter());
            Ok(from_ds(&ds, &children, &revisions))
        }
    }
}

/// Converts API objects to the reduced types that the controller works on.
fn to_model<K, T: From<K>>(objects: Vec<K>) -> Vec<Arc<T>> {
    objects.into_iter().map(T::from).map(Arc::new).collect()
}

fn from_lws(lws: &Lws, revisions: &[Arc<Revision>], leaders: &[Arc<Pod>]) -> History {
    let stored = lws_history::entries(lws, revisions, leaders);
    let current = stored
        .iter()
        .filter(|it| it.is_current)
        .map(|it| it.revision.key());
    let previous = previous(&lws.status.record, current);
    let entries = stored.iter().map(|entry| Entry {
        revision: entry.revision.number,
        hash: entry.revision.key().to_owned(),
        is_current: entry.is_current,
        is_in_use: entry.groups > 0,
        is_previous: previous == Some(entry.revision.key()),
        change_cause: entry.revision.change_cause().map(str::to_owned),
        templates: Ok(templates(&entry.spec)),
        undo: Ok(Patch::Json(lws_history::undo_patch(lws, entry))),
    });
    History {
        entries: entries.collect(),
        live: templates(&lws.spec),
        partition: effective_partition(&lws.spec),
        is_paused: state::is_lws_paused(&lws.meta),
    }
}

/// Returns the hash of the latest revision that has finished its rollout, other than the `current`
/// ones.
fn previous<'a>(record: &StatusRecord, current: impl Iterator<Item = &'a str>) -> Option<&str> {
    let current = Vec::from_iter(current);
    let mut finished = record.finished_revisions.iter().map(String::as_str);
    finished.find(|it| !current.contains(it))
}

/// Returns the fields that a revision stores, without the strategic merge `$patch` directives.
fn templates(spec: &LeaderWorkerSetSpec) -> Value {
    let mut data = revision_data(spec);
    if let Some(Value::Object(spec)) = data.get_mut("spec") {
        for field in spec.values_mut().filter_map(Value::as_object_mut) {
            field.remove("$patch");
        }
    }
    data
}

fn from_ds(ds: &Ds, children: &DsChildren, revisions: &[Arc<Revision>]) -> History {
    let stored = ds_history::list(ds, children, revisions);
    let current = stored.iter().find(|entry| entry.is_current);
    let previous = previous(
        &ds.status.record,
        current.iter().map(|it| it.revision.as_str()),
    );
    let entries = stored.iter().map(|entry| Entry {
        revision: entry.number,
        hash: entry.revision.clone(),
        is_current: entry.is_current,
        is_in_use: entry.is_in_use,
        is_previous: previous == Some(&entry.revision),
        change_cause: entry
            .object
            .as_deref()
            .and_then(Revision::change_cause)
            .map(str::to_owned),
        templates: entry.templates().map_err(|error| error.to_string()),
        undo: undo_patch(ds, children, entry)
            .map(Patch::Merge)
            .map_err(|error| error.to_string()),
    });
    History {
        entries: entries.collect(),
        live: current
            .and_then(|entry| entry.templates().ok())
            .unwrap_or_default(),
        partition: 0,
        is_paused: state::is_ds_paused(&ds.meta),
    }
}
