//! The objects of a converged namespace, normalized so that two clusters can be compared.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{ObjectName, mask};
use crate::apiserver::{FOREGROUND, Kind, finalizers, is_terminating, str_at};

/// Stable aliases for the UIDs, revision names and generated names observed in a cluster. For
/// example, `s@2` is the second revision of the StatefulSet `s`, and `g-*1` the first generated
/// name.
#[derive(Clone, Debug, Default)]
pub struct Aliases {
    uids: BTreeMap<ObjectName, Vec<String>>,
    revisions: BTreeMap<String, String>,
    generated: BTreeMap<String, String>,
}

/// Objects by kind and name, without the fields that may differ between clusters.
#[derive(Clone, Debug, PartialEq)]
pub struct View(pub BTreeMap<String, Value>);

impl View {
    /// Masks and normalizes objects.
    pub fn new(objects: &[(ObjectName, Value)], aliases: &mut Aliases) -> Self {
        let (live, terminating) = (
            uids(objects, |_| true),
            uids(objects, is_in_foreground_deletion),
        );
        let objects: Vec<_> = objects
            .iter()
            .filter(|(id, object)| !is_racy(id, object, &terminating))
            .collect();
        aliases.record(&objects);
        let masked = objects.iter().map(|(id, object)| {
            let mut object = object.clone();
            if id.kind == Kind::StatefulSet {
                remove_timing_dependent_fields(&mut object);
            }
            mask::apply(id.kind, &mut object);
            aliases.replace(id, &mut object, &live);
            let name = format!("{} {}", id.kind.name(), aliases.name(&id.name));
            (name, object)
        });
        Self(masked.collect())
    }
}

fn uids(objects: &[(ObjectName, Value)], belongs: impl Fn(&Value) -> bool) -> BTreeSet<&str> {
    let objects = objects.iter().filter(|(_, object)| belongs(object));
    objects
        .filter_map(|(_, object)| str_at(object, "/metadata/uid"))
        .collect()
}

/// Returns whether an object is in foreground deletion.
fn is_in_foreground_deletion(object: &Value) -> bool {
    is_terminating(object) && finalizers(object).contains(&FOREGROUND)
}

/// Returns whether an object's existence depends on timing. During foreground deletion of a
/// StatefulSet, the garbage collector deletes its revisions while the StatefulSet controller
/// recreates them.
fn is_racy(id: &ObjectName, object: &Value, terminating: &BTreeSet<&str>) -> bool {
    id.kind == Kind::ControllerRevision
        && str_at(object, "/metadata/ownerReferences/0/uid")
            .is_some_and(|uid| terminating.contains(uid))
}

/// Removes timing-dependent fields: the revisions of a terminating StatefulSet, and the generation
/// of a leader StatefulSet, which depends on how many groups become ready between reconciles.
fn remove_timing_dependent_fields(sts: &mut Value) {
    let is_deleting = is_in_foreground_deletion(sts);
    let is_leader_sts =
        str_at(sts, "/metadata/ownerReferences/0/kind") == Some(Kind::LeaderWorkerSet.name());
    let mut remove_fields = |parent: &str, fields: &[&str]| {
        if let Some(parent) = sts.get_mut(parent).and_then(Value::as_object_mut) {
            parent.retain(|name, _| !fields.contains(&name.as_str()));
        }
    };
    if is_deleting {
        remove_fields("status", &["currentRevision", "updateRevision"]);
    }
    if is_leader_sts {
        remove_fields("metadata", &["generation"]);
        remove_fields("status", &["observedGeneration"]);
    }
}

impl Aliases {
    fn record(&mut self, objects: &[&(ObjectName, Value)]) {
        for (id, object) in objects {
            let uid = str_at(object, "/metadata/uid")
                .unwrap_or_default()
                .to_owned();
            let uids = self.uids.entry(id.clone()).or_default();
            if !uids.contains(&uid) {
                uids.push(uid);
            }
            // The API server appends 5 characters, whereas a StatefulSet appends an ordinal.
            if let Some(prefix) = str_at(object, "/metadata/generateName")
                && id.name.len() == prefix.len() + 5
            {
                let number = self.generated.len() + 1;
                self.generated
                    .entry(id.name.clone())
                    .or_insert(format!("{prefix}*{number}"));
            }
        }
        let mut revisions: Vec<(i64, &str, &str)> = objects
            .iter()
            .filter(|(id, _)| id.kind == Kind::ControllerRevision)
            .filter_map(|(id, object)| {
                let sts = str_at(object, "/metadata/ownerReferences/0/name")?;
                let is_owned_by_sts =
                    str_at(object, "/metadata/ownerReferences/0/kind") == Some("StatefulSet");
                let number = object["revision"].as_i64().unwrap_or_default();
                is_owned_by_sts.then_some((number, id.name.as_str(), sts))
            })
            .collect();
        revisions.sort_unstable();
        for (_, name, sts) in revisions {
            let known = self.revisions.values();
            let prefix = format!("{sts}@");
            let number = known.filter(|known| known.starts_with(&prefix)).count() + 1;
            self.revisions
                .entry(name.to_owned())
                .or_insert(format!("{prefix}{number}"));
        }
    }

    /// Returns the alias of a name.
    fn name(&self, name: &str) -> String {
        let known = self.revisions.get(name).or(self.generated.get(name));
        known.map_or_else(|| name.to_owned(), Clone::clone)
    }

    fn replace(&self, id: &ObjectName, object: &mut Value, live: &BTreeSet<&str>) {
        let uid = str_at(object, "/metadata/uid").unwrap_or_default();
        let uids = self.uids.get(id);
        let instance = uids.and_then(|uids| uids.iter().position(|known| known == uid));
        object["metadata"]["uid"] = json!(format!("of instance {}", instance.unwrap_or(0) + 1));
        let references = object.pointer_mut("/metadata/ownerReferences");
        for reference in references
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
        {
            let is_live = reference["uid"]
                .as_str()
                .is_some_and(|uid| live.contains(uid));
            reference["uid"] = json!(if is_live {
                "existing owner"
            } else {
                "deleted owner"
            });
        }
        self.rename(object);
    }

    fn rename(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.name(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.rename(item)),
            Value::Object(fields) => fields.values_mut().for_each(|value| self.rename(value)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

/// Describes each difference between the simulated and the real view.
pub fn differences(simulated: &View, real: &View) -> Vec<String> {
    let mut lines = Vec::new();
    let names: BTreeSet<&String> = simulated.0.keys().chain(real.0.keys()).collect();
    for name in names {
        compare(name, simulated.0.get(name), real.0.get(name), &mut lines);
    }
    lines
}

fn compare(path: &str, simulated: Option<&Value>, real: Option<&Value>, lines: &mut Vec<String>) {
    match (simulated, real) {
        (simulated, real) if simulated == real => {}
        (Some(Value::Object(simulated)), Some(Value::Object(real))) => {
            let names: BTreeSet<&String> = simulated.keys().chain(real.keys()).collect();
            for name in names {
                let path = format!("{path}/{name}");
                compare(&path, simulated.get(name), real.get(name), lines);
            }
        }
        (Some(Value::Array(simulated)), Some(Value::Array(real)))
            if simulated.len() == real.len() =>
        {
            for (index, pair) in simulated.iter().zip(real).enumerate() {
                compare(
                    &format!("{path}/{index}"),
                    Some(pair.0),
                    Some(pair.1),
                    lines,
                );
            }
        }
        (simulated, real) => {
            let formatted =
                |value: Option<&Value>| value.map_or("nothing".to_owned(), Value::to_string);
            lines.push(format!(
                "  {path}\n    simulated  {}\n    real       {}",
                formatted(simulated),
                formatted(real)
            ));
        }
    }
}
