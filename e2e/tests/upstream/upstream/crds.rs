//! Checks that replacing upstream's CRDs with ours neither drops nor adds a stored value.

use std::fs;

use anyhow::Result;
use lws_testenv::workspace_root;
use serde_json::Value;

use super::release::{Release, read_yaml};

#[test]
fn crds_have_every_field_of_upstream_with_the_same_default() -> Result<()> {
    let release = Release::from_env()?;
    let (mut problems, mut count) = (Vec::new(), 0);
    for entry in fs::read_dir(release.dir.join("lws/crds"))? {
        let entry = entry?;
        let ours = workspace_root()
            .join("charts/lws/crds")
            .join(entry.file_name());
        let [upstream, ours] = [read_yaml(&entry.path())?, read_yaml(&ours)?];
        let schema = "/spec/versions/0/schema/openAPIV3Schema";
        let [upstream, ours] = [&upstream, &ours].map(|crd| crd.pointer(schema).unwrap());
        compare(
            &entry.file_name().display().to_string(),
            upstream,
            ours,
            &mut problems,
        );
        count += 1;
    }
    assert_eq!(count, 3);
    assert!(problems.is_empty(), "{problems:#?}");
    Ok(())
}

fn compare(path: &str, upstream: &Value, ours: &Value, problems: &mut Vec<String>) {
    // Counts in the status default to 0, so that Helm and Flux wait for a new set.
    let is_status_default = path.contains(".status") && upstream["default"].is_null();
    if upstream["default"] != ours["default"] && !is_status_default {
        problems.push(format!(
            "{path}: the default is {}, not {}",
            ours["default"], upstream["default"]
        ));
    }
    let properties = upstream["properties"].as_object().into_iter().flatten();
    let properties = properties.map(|(name, it)| (name.as_str(), it, &ours["properties"][name]));
    let elements = ["items", "additionalProperties"].map(|key| ("*", &upstream[key], &ours[key]));
    let keeps_unknown = ours["x-kubernetes-preserve-unknown-fields"] == true;
    for (name, upstream, field) in properties.chain(elements) {
        let path = format!("{path}.{name}");
        if field.is_object() || (upstream.is_object() && keeps_unknown) {
            // A field that is kept without a schema has no default, and keeps its own fields too.
            let unknown = serde_json::json!({"x-kubernetes-preserve-unknown-fields": true});
            compare(
                &path,
                upstream,
                if field.is_object() { field } else { &unknown },
                problems,
            );
        } else if upstream.is_object() {
            problems.push(format!("{path} is missing"));
        }
    }
}
