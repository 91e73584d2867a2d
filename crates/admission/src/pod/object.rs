//! Accessors for the copy of a pod that admission mutates.
//!
//! The pod stays raw JSON, because decoding it would drop fields that are newer than our types.

use lws_api::names::label;
use lws_model::identity::parse_ordinal;
use lws_model::json::str_at;
use lws_model::state::{self, Annotated};
use serde_json::Value;

use super::{Denial, MAX_ADDED_BYTES, PodRequest};

/// The position of a pod in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemberRole {
    Leader,
    Worker,
}

/// A mutable copy of the pod in an admission request.
#[derive(Debug)]
pub(super) struct SubmittedPod<'a> {
    pub(super) json: Value,
    pub(super) name: &'a str,
    pub(super) namespace: &'a str,
    pub(super) role: MemberRole,
    added_bytes: usize,
}

impl<'a> SubmittedPod<'a> {
    /// Copies the pod. Returns `None` if it does not belong to a LeaderWorkerSet.
    pub(super) fn new(request: &PodRequest<'a>) -> Option<Self> {
        let labels = request.pod.pointer("/metadata/labels")?;
        labels.get(label::NAME)?.as_str()?;
        Some(Self {
            json: request.pod.clone(),
            name: str_at(request.pod, "/metadata/name"),
            namespace: match str_at(request.pod, "/metadata/namespace") {
                "" => request.namespace,
                namespace => namespace,
            },
            role: match labels.get(label::WORKER_INDEX).and_then(Value::as_str) {
                Some("0") => MemberRole::Leader,
                _ => MemberRole::Worker,
            },
            added_bytes: 0,
        })
    }

    pub(super) fn label(&self, key: &str) -> Option<&str> {
        self.json.get("metadata")?.get("labels")?.get(key)?.as_str()
    }

    /// Returns a label, or an empty string.
    pub(super) fn label_or_empty(&self, key: &str) -> &str {
        self.label(key).unwrap_or_default()
    }

    /// Splits the pod's name into the name of its StatefulSet and its ordinal.
    pub(super) fn parent_and_ordinal(&self) -> Result<(&'a str, u32), Denial> {
        parse_ordinal(self.name).ok_or_else(|| Denial::NoOrdinal {
            role: match self.role {
                MemberRole::Leader => "leader",
                MemberRole::Worker => "worker",
            },
            pod: self.name.to_owned(),
        })
    }

    pub(super) fn hostname(&self) -> &str {
        str_at(&self.json, "/spec/hostname")
    }

    pub(super) fn subdomain(&self) -> &str {
        str_at(&self.json, "/spec/subdomain")
    }

    pub(super) fn is_hash(&self) -> bool {
        state::has_hash_identity(self)
    }

    pub(super) fn annotation_number(&self, key: &'static str) -> Result<i64, Denial> {
        let value = self
            .get_annotation(key)
            .ok_or_else(|| self.missing("annotation", key))?;
        value
            .parse()
            .map_err(|_| self.not_a_number("annotation", key))
    }

    pub(super) fn label_number(&self, key: &'static str) -> Result<i64, Denial> {
        let value = self.label(key).ok_or_else(|| self.missing("label", key))?;
        value.parse().map_err(|_| self.not_a_number("label", key))
    }

    pub(super) fn missing(&self, kind: &'static str, key: &'static str) -> Denial {
        Denial::Missing {
            kind,
            key,
            pod: self.name.to_owned(),
        }
    }

    pub(super) fn not_a_number(&self, kind: &'static str, key: &'static str) -> Denial {
        let value = if kind == "label" {
            self.label(key)
        } else {
            self.get_annotation(key)
        };
        Denial::NotANumber {
            kind,
            key,
            pod: self.name.to_owned(),
            value: value.unwrap_or_default().to_owned(),
        }
    }

    /// Denies the pod if adding `bytes` more would exceed [`MAX_ADDED_BYTES`]. `content` names the
    /// addition in the error.
    pub(super) fn check_size(&self, bytes: usize, content: &'static str) -> Result<(), Denial> {
        if self.added_bytes.saturating_add(bytes) > MAX_ADDED_BYTES {
            return Err(Denial::TooLarge {
                pod: self.name.to_owned(),
                content,
            });
        }
        Ok(())
    }

    pub(super) fn set_label(&mut self, key: &str, value: String) {
        self.set(&["metadata", "labels", key], value.into());
    }

    pub(super) fn set_annotation(&mut self, key: &str, value: String) {
        self.set(&["metadata", "annotations", key], value.into());
    }

    /// Sets a field and creates its missing parents.
    pub(super) fn set(&mut self, path: &[&str], value: Value) {
        self.added_bytes += value.to_string().len();
        if let Some(field) = self.field_mut(path) {
            *field = value;
        }
    }

    /// Appends to a list and creates it if necessary.
    pub(super) fn push(&mut self, path: &[&str], value: Value) {
        self.added_bytes += value.to_string().len();
        match self.field_mut(path) {
            Some(Value::Array(items)) => items.push(value),
            Some(field) => *field = vec![value].into(),
            None => {}
        }
    }

    fn field_mut(&mut self, path: &[&str]) -> Option<&mut Value> {
        path.iter().try_fold(&mut self.json, |parent, key| {
            if !parent.is_object() {
                *parent = serde_json::Map::new().into();
            }
            Some(parent.as_object_mut()?.entry(*key).or_insert(Value::Null))
        })
    }
}

impl Annotated for SubmittedPod<'_> {
    fn get_annotation(&self, key: &str) -> Option<&str> {
        let annotations = self.json.get("metadata")?.get("annotations")?;
        annotations.get(key)?.as_str()
    }
}
