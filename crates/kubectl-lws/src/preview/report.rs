//! The result of a preview. These types define the JSON and YAML output.

use anyhow::Result;
use lws_forecast::restart::normalize;
use lws_model::state;
use serde::Serialize;
use serde_json::Value;

use super::decode::{ds, lws};
use crate::cluster::Kind;
use crate::manifest::Manifest;
use crate::prediction::WithForecast;

pub(super) const PAUSE_WARNING: &str =
    "the set is paused; groups are replaced only after `kubectl lws rollout resume`";

/// The predicted effect of applying one object.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub kind: Kind,
    pub name: String,
    pub against: Against,
    /// The rejection message, if the object is invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub denial: Option<String>,
    /// Warnings from admission, from the dry run of the pods, and about a pause.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Paths of the changed spec fields.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<String>,
    /// Whether a rollout replaces the groups. It is set only for a valid update.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restarts_pods: Option<bool>,
}

/// The source of the object that the manifest is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Against {
    /// There is nothing to compare with, because the object is new.
    Nothing,
    /// The object in the cluster.
    LiveObject,
    /// The object in the `--from` file.
    OtherFile,
}

impl Report {
    /// Returns the report for a valid manifest of a new object.
    pub fn new(manifest: &Manifest, warnings: Vec<String>) -> Self {
        Self {
            kind: manifest.kind,
            name: manifest.name().to_owned(),
            against: Against::Nothing,
            denial: None,
            warnings,
            changes: Vec::new(),
            restarts_pods: None,
        }
    }

    /// Completes the report for a manifest that is rejected, and therefore gets no forecast.
    pub fn denied(mut self, denial: String) -> WithForecast<Self> {
        self.denial = Some(denial);
        WithForecast {
            report: self,
            forecast: None,
        }
    }

    /// Adds the effects of a valid update from `old` to `new`.
    pub fn add_update(&mut self, old: &Value, new: &Value, restarts_pods: bool) -> Result<()> {
        self.changes = changes(old, new);
        self.restarts_pods = Some(restarts_pods);
        let is_paused = match self.kind {
            Kind::LeaderWorkerSet => state::is_lws_paused(&lws(new.clone())?.meta),
            Kind::DisaggregatedSet => state::is_ds_paused(&ds(new.clone())?.meta),
        };
        if restarts_pods && is_paused {
            self.warnings.push(PAUSE_WARNING.to_owned());
        }
        Ok(())
    }
}

/// Returns the paths of changed fields directly under `spec` and `spec.leaderWorkerTemplate`.
pub(super) fn changes(old: &Value, new: &Value) -> Vec<String> {
    // Normalize both specs, because a typed client or webhook can serialize the same template
    // differently.
    // Test: `another_form_of_the_same_template_is_no_change`.
    let [old, new] = [old, new].map(|set| normalize(set.get("spec").unwrap_or(&Value::Null)));
    let mut paths = Vec::new();
    for (path, pointer) in [
        ("spec", ""),
        ("spec.leaderWorkerTemplate", "/leaderWorkerTemplate"),
    ] {
        let fields = |spec: &Value| spec.pointer(pointer).and_then(Value::as_object).cloned();
        let (old, new) = (
            fields(&old).unwrap_or_default(),
            fields(&new).unwrap_or_default(),
        );
        let names = old
            .keys()
            .chain(new.keys().filter(|name| !old.contains_key(*name)));
        let differing = names.filter(|name| old.get(*name) != new.get(*name));
        paths.extend(differing.map(|name| format!("{path}.{name}")));
    }
    if paths
        .iter()
        .any(|path| path.starts_with("spec.leaderWorkerTemplate."))
    {
        paths.retain(|path| path != "spec.leaderWorkerTemplate");
    }
    paths
}
