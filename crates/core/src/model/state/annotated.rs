//! Access to annotations, whichever form an object has.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::model::{CompactMap, Meta};

/// An object or template that has annotations. It lets the controllers, the webhook and the plugin
/// share the readers, although each holds pods in another form.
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

/// An object, template or role as JSON.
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
