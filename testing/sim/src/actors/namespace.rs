//! The namespace controller: deletes the pods of a terminating namespace, waits until they are
//! gone, deletes everything else in any order, and then removes the namespace.

use serde_json::{Value, json};

use super::Write;
use crate::apiserver::{Key, Kind, Store, finalizers, is_terminating};

/// The finalizer that keeps a namespace until it is empty.
pub const FINALIZER: &str = "kubernetes";

/// Returns every write that could come next.
pub fn next(store: &Store) -> Vec<Write> {
    let namespaces = store.list(Kind::Namespace);
    let terminating = namespaces.filter(|(_, namespace)| is_terminating(namespace));
    terminating
        .flat_map(|(key, namespace)| namespace_writes(store, key, namespace))
        .collect()
}

fn namespace_writes(store: &Store, key: &Key, namespace: &Value) -> Vec<Write> {
    let inside = || store.all().filter(|(inner, _)| inner.namespace == key.name);
    if inside().next().is_some() {
        let has_pods = inside().any(|(inner, _)| inner.kind == Kind::Pod);
        let left = inside().filter(|(inner, object)| {
            !is_terminating(object) && (inner.kind == Kind::Pod || !has_pods)
        });
        return left
            .map(|(inner, object)| Write::delete(inner, object))
            .collect();
    }
    if !finalizers(namespace).contains(&FINALIZER) {
        return Vec::new();
    }
    let patch = json!({"metadata": {"finalizers": null}});
    vec![Write::Patch(key.clone(), patch)]
}
