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

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use lws_core::plan::outcome::ErrorKind;

    use super::*;
    use crate::apiserver::Deletion;

    #[test]
    fn terminating_namespace_rejects_creates_and_is_removed_when_empty() {
        let mut store = Store::new(Timestamp::UNIX_EPOCH);
        let namespace = Key::new(Kind::Namespace, "", "default");
        let service = |name| Key::new(Kind::Service, "default", name);
        let lingering = json!({"metadata": {"finalizers": [FINALIZER]}});
        store.create("user", namespace.clone(), lingering).unwrap();
        store.create("user", service("a"), json!({})).unwrap();
        assert!(next(&store).is_empty(), "the namespace is active");
        let deletion = Deletion::default();
        store.delete("user", &namespace, &deletion).unwrap();
        let rejected = store.create("user", service("b"), json!({}));
        assert_eq!(rejected.unwrap_err().kind, ErrorKind::NamespaceTerminating);
        assert!(matches!(&next(&store)[..], [Write::Delete(key, _)] if *key == service("a")));
        store.delete("user", &service("a"), &deletion).unwrap();
        let [Write::Patch(key, patch)] = &next(&store)[..] else {
            panic!("{:?}", next(&store));
        };
        store.patch("namespace-controller", key, patch).unwrap();
        assert!(store.get(&namespace).is_none());
    }
}
