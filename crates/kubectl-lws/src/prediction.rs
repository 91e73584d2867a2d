//! The forecasts that `forecast`, `status` and `preview` print.
//!
//! [`fetch`] reads the cluster, and [`lws_forecast`] predicts. [`render`] formats the details of a
//! set, and [`advice`] its remedies. `status` and `preview` end with a [`Section`].

pub mod advice;
pub mod fetch;
pub mod outcome;
pub mod render;

use std::slice::from_ref;

use futures::future::try_join_all;
use lws_forecast::{self as forecast, Forecast, Manager, NoForecast, Subject};
use lws_model::json::str_at;
use serde::Serialize;
use serde_json::Value;

use self::fetch::{Patience, Reading};
use crate::cluster::{Cluster, Connection, Kind};
use crate::manifest::Manifest;
use crate::names::ObjectName;
use crate::output::Colors;

/// The forecasts of several sets. It defines the JSON and YAML output of `forecast`.
#[derive(Serialize)]
pub struct Report {
    pub manager: Manager,
    pub sets: Vec<Entry>,
}

/// A set and its forecast.
#[derive(Clone, Debug, Serialize)]
pub struct Entry {
    pub kind: Kind,
    pub namespace: String,
    pub name: String,
    /// Whether the forecast describes a stored set, as opposed to a manifest.
    #[serde(skip)]
    is_applied: bool,
    #[serde(flatten)]
    pub prediction: Prediction,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Prediction {
    Forecast(Box<Forecast>),
    NoForecast(NoForecast),
}

pub fn subject<'a>(
    set: &'a Manifest,
    is_applied: bool,
    rolls_from: Option<&'a Value>,
) -> Subject<'a> {
    Subject {
        kind: set.kind.into(),
        object: &set.object,
        is_applied,
        rolls_from,
    }
}

impl Report {
    /// Makes the forecasts. `subjects` describes each of the `sets`.
    pub fn new(
        sets: &[Manifest],
        subjects: &[Subject<'_>],
        reading: &Reading,
        drained: &[String],
    ) -> Self {
        let forecasts = forecast::forecast(subjects, &reading.cluster, drained);
        let mut entries = Vec::new();
        for ((set, subject), forecast) in sets.iter().zip(subjects).zip(forecasts) {
            entries.push(Entry {
                kind: set.kind,
                namespace: set.namespace().unwrap_or_default().to_owned(),
                name: set.name().to_owned(),
                is_applied: subject.is_applied,
                prediction: match forecast {
                    Ok(forecast) => Prediction::Forecast(Box::new(forecast)),
                    Err(reason) => Prediction::NoForecast(reason),
                },
            });
        }
        Self {
            manager: reading.manager,
            sets: entries,
        }
    }

    /// Removes the sets that have no forecast for this reason.
    pub fn omit(&mut self, reason: NoForecast) {
        let is_omitted =
            |it: &Entry| matches!(it.prediction, Prediction::NoForecast(it) if it == reason);
        self.sets.retain(|it| !is_omitted(it));
    }
}

impl Entry {
    pub fn is(&self, set: &Manifest) -> bool {
        (self.kind, self.name.as_str()) == (set.kind, set.name())
            && self.namespace == str_at(&set.object, "/metadata/namespace")
    }

    /// Returns the arguments of kubectl that select the set, such as `lws/llm -n demo`, followed by
    /// the connection `flags`.
    fn target(&self, flags: &str) -> String {
        match self.namespace.as_str() {
            "" => format!("{}/{}{flags}", self.kind.short_name(), self.name),
            namespace => ObjectName::new(self.kind, &self.name).to_args(namespace) + flags,
        }
    }
}

/// The forecast with which the output of `status` or `preview` ends.
#[derive(Clone, Debug)]
pub struct Section {
    entry: Entry,
    manager: Manager,
    /// The connection flags that printed commands repeat.
    flags: String,
}

impl Serialize for Section {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.entry.prediction {
            Prediction::Forecast(forecast) => forecast.serialize(serializer),
            Prediction::NoForecast(_) => serializer.serialize_none(),
        }
    }
}

impl Section {
    /// Makes the forecast for each stored set, from one reading of the cluster. A set gets `None`
    /// if it has no forecast, or if the cluster cannot be read.
    pub async fn for_stored(
        connection: &Connection,
        cluster: &Cluster,
        names: &[ObjectName],
    ) -> Vec<Option<Self>> {
        let read = async {
            let sets = try_join_all(names.iter().map(|name| fetch::set(cluster, name))).await?;
            let reading = fetch::read(&cluster.client, &sets, Patience::Short).await?;
            let subjects = Vec::from_iter(sets.iter().map(|set| subject(set, true, None)));
            anyhow::Ok(Report::new(&sets, &subjects, &reading, &[]))
        };
        let Ok(Report { manager, sets }) = read.await else {
            return vec![None; names.len()];
        };
        let section = |entry| Self::from_entry(entry, manager, connection.cluster_flags());
        sets.into_iter().map(section).collect()
    }

    /// Makes the forecast for a manifest after admission. `rolls_from` is the stored set that the
    /// manifest would replace, if that starts a rollout.
    pub fn for_manifest(
        set: &Manifest,
        rolls_from: Option<&Value>,
        reading: &Reading,
        flags: String,
    ) -> Option<Self> {
        let subjects = [subject(set, false, rolls_from)];
        let mut report = Report::new(from_ref(set), &subjects, reading, &[]);
        Self::from_entry(report.sets.pop()?, reading.manager, flags)
    }

    /// Like [`Self::for_manifest`], but without contacting a cluster.
    pub fn offline(set: &Manifest, rolls_from: Option<&Value>) -> Option<Self> {
        Self::for_manifest(set, rolls_from, &Reading::offline(), String::new())
    }

    fn from_entry(entry: Entry, manager: Manager, flags: String) -> Option<Self> {
        matches!(entry.prediction, Prediction::Forecast(_)).then_some(Self {
            entry,
            manager,
            flags,
        })
    }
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
    /// Appends the forecast to the `text` of the report, wrapped to `width` columns. A stored set
    /// gets only the outcomes, and a manifest also the remedies.
    pub fn render(&self, text: String, width: usize, colors: Colors) -> String {
        let Some(Section {
            entry,
            manager,
            flags,
        }) = &self.forecast
        else {
            return text;
        };
        let render = if entry.is_applied {
            render::summary
        } else {
            render::details
        };
        format!("{text}\n{}", render(entry, *manager, flags, width, colors))
    }
}
