//! Reads annotations from any representation of an object.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{CompactMap, Meta};

/// An object or template that has annotations. The controllers, the webhooks and the kubectl plugin
/// each represent pods differently. This trait lets them share the code that reads annotations.
pub trait Annotated {
    /// Returns the value of an annotation, which may be empty, or `None` if it is not set.
    fn get_annotation(&self, key: &str) -> Option<&str>;
}

impl Annotated for Meta {
    fn get_annotation(&self, key: &str) -> Option<&str> {
        self.annotations.get(key)
    }
}

impl Annotated for CompactMap {
    fn get_annotation(&self, key: &str) -> Option<&str> {
        self.get(key)
    }
}

/// Reads the annotations of an object, template or role in JSON form.
impl Annotated for Value {
    fn get_annotation(&self, key: &str) -> Option<&str> {
        self.pointer("/metadata/annotations")?.get(key)?.as_str()
    }
}

impl Annotated for BTreeMap<String, String> {
    fn get_annotation(&self, key: &str) -> Option<&str> {
        self.get(key).map(String::as_str)
    }
}
