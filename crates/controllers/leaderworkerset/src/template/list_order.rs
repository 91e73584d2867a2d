//! Compares templates regardless of the order of their volumes and ports, which no pod can observe.

use std::collections::BTreeSet;

use lws_model::json::{list_at_mut, str_at};
use lws_resources::templates::ds_hash::templates;
use serde_json::Value;

const CONTAINERS: [&str; 3] = [
    "/spec/containers",
    "/spec/initContainers",
    "/spec/ephemeralContainers",
];

/// Sorts the volumes and ports in [normalized](lws_resources::templates::normalize) revision data.
pub(super) fn sorted(mut data: Value) -> Value {
    for template in data.get_mut("spec").into_iter().flat_map(templates) {
        sort(template, "/spec/volumes", |volume| {
            Some(volume.get("name")?.as_str()?.to_owned())
        });
        for list in CONTAINERS {
            for container in list_at_mut(template, list) {
                sort(container, "/ports", |port| {
                    Some((
                        port.get("containerPort")?.as_i64()?,
                        str_at(port, "/protocol").to_owned(),
                    ))
                });
            }
        }
    }
    data
}

/// Sorts the list at `pointer`, unless an identifier is missing or repeated.
fn sort<K: Ord>(parent: &mut Value, pointer: &str, identifier: impl Fn(&Value) -> Option<K>) {
    if let Some(Value::Array(items)) = parent.pointer_mut(pointer)
        && BTreeSet::from_iter(items.iter().filter_map(&identifier)).len() == items.len()
    {
        items.sort_by_cached_key(identifier);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_volumes_and_ports_with_distinct_identifiers_are_unordered() {
        let port = |number: i32| json!({"containerPort": number});
        let named = |name: &str| json!({"name": name});
        for (list, items, is_unordered) in [
            ("volumes", [named("a"), named("b")], true),
            (
                "volumes",
                [named("a"), json!({"name": "a", "emptyDir": {}})],
                false,
            ),
            ("volumes", [named("a"), json!({})], false),
            ("ports", [port(1), port(2)], true),
            (
                "ports",
                [port(1), json!({"containerPort": 1, "protocol": "UDP"})],
                true,
            ),
            (
                "ports",
                [port(1), json!({"containerPort": 1, "name": "a"})],
                false,
            ),
            ("env", [named("a"), named("b")], false),
        ] {
            let [forward, reversed] = [[0, 1], [1, 0]].map(|order| {
                let mut pod = json!({list: order.map(|index| &items[index])});
                if list != "volumes" {
                    pod = json!({"containers": [pod]});
                }
                sorted(json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": {"spec": pod}}}}))
            });
            assert_eq!(forward == reversed, is_unordered, "{list}: {items:?}");
        }
    }
}
