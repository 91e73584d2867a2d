//! The last section of `status` and `preview`, which predicts the effect of a drain, a rollout or a
//! failure.
//!
//! [`fetch`] reads the cluster, [`lws_core::forecast`] predicts, and [`render`] formats the result.

mod fetch;
mod render;

use lws_core::forecast::{Forecast, Subject, forecast};
use lws_core::model::json::str_at;
use serde::Serialize;
use serde_json::Value;

use crate::cluster::{Cluster, Connection, Kind};
use crate::names::ObjectName;
use crate::output::Colors;

/// A forecast, with the information needed to print commands for its set.
#[derive(Clone, Debug, Serialize)]
pub struct Section {
    #[serde(flatten)]
    forecast: Forecast,
    /// The arguments of kubectl that select the set, such as `lws/llm -n demo`.
    #[serde(skip)]
    target: String,
    /// Whether the forecast describes a stored set, as opposed to a manifest.
    #[serde(skip)]
    is_applied: bool,
}

/// A report with an additional `forecast` key in JSON and YAML.
#[derive(Serialize)]
pub struct WithForecast<T> {
    #[serde(flatten)]
    pub report: T,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forecast: Option<Section>,
}

impl<T> WithForecast<T> {
    /// Appends the forecast to the `text` of the report, wrapped to `width` columns.
    pub fn render(&self, text: String, width: usize, colors: Colors) -> String {
        let Some(section) = &self.forecast else {
            return text;
        };
        let commands = render::Commands {
            target: &section.target,
            is_applied: section.is_applied,
        };
        format!(
            "{text}\n{}",
            render::render(&section.forecast, commands, width, colors)
        )
    }
}

impl Section {
    /// Makes the forecast for a stored set. Returns `None` unless the set is `Available`.
    pub async fn for_stored(
        connection: &Connection,
        cluster: &Cluster,
        name: &ObjectName,
    ) -> Option<Self> {
        let stored = cluster.dynamic_api(name.kind).get(&name.name).await.ok()?;
        let object = serde_json::to_value(stored.object).ok()?;
        if str_at(&object, "/status/state") != "Available" {
            return None;
        }
        Self::in_cluster(connection, cluster, name.kind, &object, true, None).await
    }

    /// Makes the forecast for a manifest without contacting a cluster. `object` is the manifest
    /// with defaults applied.
    pub fn offline(
        kind: Kind,
        object: &Value,
        rolls_from: Option<&Value>,
        namespace: Option<&str>,
    ) -> Option<Self> {
        let subject = Subject {
            kind: kind.into(),
            object,
            pods: &[],
            is_applied: false,
            rolls_from,
        };
        Some(Self {
            forecast: forecast(subject, None)?,
            target: target(kind, object, namespace),
            is_applied: false,
        })
    }

    /// Makes the forecast for `object`. `is_applied` is true if it is a stored set, and false if it
    /// is the result of a dry run. `rolls_from` is the stored set that `object` would replace, if
    /// that starts a rollout.
    pub async fn in_cluster(
        connection: &Connection,
        cluster: &Cluster,
        kind: Kind,
        object: &Value,
        is_applied: bool,
        rolls_from: Option<&Value>,
    ) -> Option<Self> {
        let namespace = str_at(object, "/metadata/namespace");
        let selector = format!("{}={}", kind.name_label(), str_at(object, "/metadata/name"));
        let (pods, capacity) = fetch::fetch(&cluster.client, namespace, &selector).await;
        let subject = Subject {
            kind: kind.into(),
            object,
            pods: &pods,
            is_applied,
            rolls_from,
        };
        Some(Self {
            forecast: forecast(subject, capacity.as_ref())?,
            target: target(kind, object, Some(namespace)) + &connection.cluster_flags(),
            is_applied,
        })
    }
}

fn target(kind: Kind, object: &Value, namespace: Option<&str>) -> String {
    let set = format!("{}/{}", kind.short_name(), str_at(object, "/metadata/name"));
    match namespace {
        Some(namespace) => format!("{set} -n {namespace}"),
        None => set,
    }
}

#[cfg(test)]
mod tests;
