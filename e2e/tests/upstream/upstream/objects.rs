//! Turns the objects of a cluster into fields that can be compared with those of another cluster.

use std::collections::BTreeMap;

use anyhow::Result;
use lws_api::names::{annotation, label};
use lws_e2e::{Kind, Object};
use serde_json::{Value, json};

use super::testbed::{Testbed, namespace_of};

const KINDS: [Kind; 8] = [
    Kind::Lws,
    Kind::DisaggregatedSet,
    Kind::Scaler,
    Kind::Revision,
    Kind::Service,
    Kind::StatefulSet,
    Kind::Deployment,
    Kind::Pod,
];
/// The ends of the paths whose values differ between any two runs, or are only wording.
const VARYING: [&str; 11] = [
    "/uid",
    "/resourceVersion",
    "/generation",
    "/observedGeneration",
    "/creationTimestamp",
    "/managedFields",
    "/lastTransitionTime",
    "/message",
    "/nodeName",
    "/controller-revision-hash",
    "/pod-template-hash",
];

/// The place of a value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Field {
    pub namespace: String,
    /// The object's kind, or `Create` or `Update` for the result of admission.
    pub kind: String,
    pub name: String,
    pub path: String,
}

/// The values of each field, sorted. A field has several if Hash groups have the same placeholder.
#[derive(Default)]
pub struct Fields(pub BTreeMap<Field, Vec<String>>);

impl Fields {
    /// Adds all objects of the sets in a cluster.
    pub async fn add_objects(&mut self, testbed: &Testbed) -> Result<()> {
        let placeholders = placeholders(&testbed.list(Kind::Pod).await?);
        for kind in KINDS {
            for object in testbed.list(kind).await? {
                if object.at("/metadata/ownerReferences/0/kind") == "StatefulSet"
                    && kind == Kind::Revision
                {
                    continue;
                }
                let namespace = namespace_of(object.json());
                let mut text = object.json().to_string();
                for (random, placeholder) in placeholders.get(namespace).into_iter().flatten() {
                    text = text.replace(random, placeholder);
                }
                let mut object: Value = serde_json::from_str(&text)?;
                if !matches!(kind, Kind::Lws | Kind::DisaggregatedSet | Kind::Scaler) {
                    object["status"] = Value::Null;
                }
                let name = object["metadata"]["name"].as_str().unwrap_or_default();
                self.add(namespace, &kind.resource().kind, name, &object);
            }
        }
        Ok(())
    }

    /// Adds the leaves of `value`.
    pub fn add(&mut self, namespace: &str, kind: &str, name: &str, value: &Value) {
        let mut leaves = Vec::new();
        flatten(String::new(), value, &mut leaves);
        for (path, value) in leaves {
            let field = Field {
                namespace: namespace.to_owned(),
                kind: kind.to_owned(),
                name: name.to_owned(),
                path,
            };
            let values = self.0.entry(field).or_default();
            values.push(value);
            values.sort();
        }
    }
}

/// Returns for each namespace the texts that differ between any two runs, with their placeholders.
fn placeholders(pods: &[Object]) -> BTreeMap<String, Vec<(String, &'static str)>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for pod in pods {
        let mut texts = vec![(pod.annotation(annotation::WORKER_UIDS), "WORKERS")];
        let volumes = pod.at("/spec/volumes").as_array().into_iter().flatten();
        let tokens = volumes.filter_map(|it| {
            it["name"]
                .as_str()
                .filter(|it| it.starts_with("kube-api-access"))
        });
        texts.extend(tokens.map(|name| (Some(name), "TOKEN")));
        texts.push((pod.at("/spec/nodeSelector/rack").as_str(), "RACK"));
        if pod.annotation(annotation::GROUP_IDENTITY) == Some("Hash") {
            let key = pod.label(label::GROUP_KEY);
            texts.push((pod.label(label::SUBGROUP_KEY), "SUBGROUP"));
            texts.push((key, "GROUP"));
            texts.push((key.and_then(|key| key.get(..8)), "GROUP"));
            if pod.is_leader() {
                texts.push((pod.name().get(pod.name().len() - 6..), "-LEADER"));
                texts.push((pod.label("pod-template-hash"), "REPLICASET"));
            }
        }
        let texts = texts
            .into_iter()
            .filter_map(|(text, it)| Some((text?.to_owned(), it)));
        all.entry(namespace_of(pod.json()).to_owned())
            .or_default()
            .extend(texts);
    }
    // One text can contain another, as `rack-10` contains `rack-1`.
    for texts in all.values_mut() {
        texts.sort_by_key(|(text, _)| std::cmp::Reverse(text.len()));
    }
    all
}

/// Lists the leaves of `value` with their paths. The path of a list item has its name or type if it
/// has one, so that an added item is one difference. The order of variables is a leaf of its own.
fn flatten(path: String, value: &Value, leaves: &mut Vec<(String, String)>) {
    if VARYING.iter().any(|end| path.ends_with(end)) {
        return;
    }
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            for (name, value) in fields {
                flatten(format!("{path}/{name}"), value, leaves);
            }
        }
        Value::Array(items) => {
            if path.ends_with("/env") {
                let names = Vec::from_iter(items.iter().map(|item| &item["name"]));
                leaves.push((path.clone(), json!(names).to_string()));
            }
            for (index, item) in items.iter().enumerate() {
                let key = item["name"].as_str().or(item["type"].as_str());
                let key = key.map_or_else(|| index.to_string(), str::to_owned);
                flatten(format!("{path}[{key}]"), item, leaves);
            }
        }
        Value::String(text) => leaves.push((path, text.clone())),
        Value::Bool(_) | Value::Number(_) => leaves.push((path, value.to_string())),
    }
}
