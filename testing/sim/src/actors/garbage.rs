//! The garbage collector, with background, foreground and orphan propagation.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use super::{Write, owners, uid};
use crate::apiserver::{
    Cascade, Deletion, FOREGROUND, Key, ORPHAN, Store, finalizers, is_terminating,
};

/// Indexes all objects by UID.
pub fn by_uid(store: &Store) -> BTreeMap<&str, &Arc<Value>> {
    let all = store.all().map(|(_, object)| object);
    all.map(|object| (uid(object), object)).collect()
}

/// Returns the next write for an object. `index` is the result of [`by_uid`].
pub fn next(
    store: &Store,
    index: &BTreeMap<&str, &Arc<Value>>,
    key: &Key,
    object: &Value,
) -> Option<Write> {
    if is_terminating(object) {
        let pending = finalizers(object);
        if pending.contains(&ORPHAN) {
            return Some(orphan(store, key, object));
        }
        if pending.contains(&FOREGROUND) && !has_blocking_dependents(store, object) {
            return Some(Write::Patch(
                key.clone(),
                remove_finalizer(object, FOREGROUND),
            ));
        }
        return None;
    }
    let owner = |reference: &Value| {
        let uid = reference["uid"].as_str().unwrap_or_default();
        index.get(uid).copied()
    };
    let awaits_dependents =
        |o: &Arc<Value>| is_terminating(o) && finalizers(o).contains(&FOREGROUND);
    let is_live_owner = |r: &Value| owner(r).is_some_and(|o| !awaits_dependents(o));
    if owners(object).all(is_live_owner) {
        return None;
    }
    let live_owners: Vec<&Value> = owners(object).filter(|r| is_live_owner(r)).collect();
    if !live_owners.is_empty() {
        let patch = json!({"metadata": {"ownerReferences": live_owners}});
        return Some(Write::Patch(key.clone(), patch));
    }
    let has_waiting_owner = owners(object).any(|r| owner(r).is_some_and(awaits_dependents));
    let cascade = if has_waiting_owner && dependents(store, object).next().is_some() {
        Cascade::Foreground
    } else {
        Cascade::Background
    };
    let deletion = Deletion {
        uid: Some(uid(object).to_owned()),
        cascade,
        ..Deletion::default()
    };
    Some(Write::Delete(key.clone(), deletion))
}

fn dependents<'a>(
    store: &'a Store,
    owner: &'a Value,
) -> impl Iterator<Item = (&'a Key, &'a Arc<Value>)> {
    store
        .all()
        .filter(move |(_, object)| owners(object).any(|r| r["uid"] == uid(owner)))
}

fn has_blocking_dependents(store: &Store, owner: &Value) -> bool {
    dependents(store, owner).any(|(_, object)| {
        owners(object).any(|r| r["uid"] == uid(owner) && r["blockOwnerDeletion"] == true)
    })
}

fn orphan(store: &Store, key: &Key, object: &Value) -> Write {
    match dependents(store, object).next() {
        Some((dependent, child)) => {
            let kept: Vec<&Value> = owners(child).filter(|r| r["uid"] != uid(object)).collect();
            Write::Patch(
                dependent.clone(),
                json!({"metadata": {"ownerReferences": kept}}),
            )
        }
        None => Write::Patch(key.clone(), remove_finalizer(object, ORPHAN)),
    }
}

/// Builds the patch that removes a finalizer unless the object has changed.
pub(super) fn remove_finalizer(object: &Value, finalizer: &str) -> Value {
    let kept: Vec<&str> = finalizers(object)
        .into_iter()
        .filter(|f| *f != finalizer)
        .collect();
    json!({"metadata": {"resourceVersion": object["metadata"]["resourceVersion"], "finalizers": kept}})
}
