//! The chart, the kustomization and `manifests.yaml` install the same objects.

use std::collections::BTreeMap;

use lws_e2e::fixtures::documents::{Documents, kustomize, read, read_yaml, template};
use lws_testenv::workspace_root;
use serde_json::{Value, json};

/// Renders the chart with the metrics Service, which the kustomization always includes.
fn chart() -> Documents {
    let mut documents = template("lws", &["--set=enablePrometheus=true"]);
    // In the kustomization, the Prometheus Operator's objects are opt-in.
    documents.0.retain(|document| {
        let name = document["metadata"]["name"].as_str().unwrap_or_default();
        document["kind"] != "ServiceMonitor" && !name.contains("prometheus")
    });
    documents
}

/// Returns each way to install lws, with its name.
fn installations() -> [(&'static str, Documents); 4] {
    let kustomized = |directory| (directory, kustomize(&workspace_root().join(directory)));
    [
        ("charts/lws", chart()),
        ("manifests.yaml", Documents::parse(&read("manifests.yaml"))),
        kustomized("config/default"),
        kustomized("config/minimal"),
    ]
}

/// Indexes documents by kind and name, without tool-specific metadata and explicit defaults.
fn normalize(documents: &Documents) -> BTreeMap<(String, String), Value> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let entry = |document: &Value| {
        let mut document = document.clone();
        let metadata = &document["metadata"];
        let key = (text(&document["kind"]), text(&metadata["name"]));
        let mut kept = json!({"name": metadata["name"], "namespace": metadata["namespace"]});
        for (label, value) in metadata["labels"].as_object().into_iter().flatten() {
            if label.starts_with("rbac.") || label == "control-plane" {
                kept["labels"][label.as_str()] = value.clone();
            }
        }
        // Kustomize gives these cluster-scoped kinds a namespace, which the API server ignores.
        if key.0.starts_with("ValidatingAdmissionPolicy") {
            kept["namespace"] = Value::Null;
        }
        document["metadata"] = kept;
        (key, strip_defaults(document))
    };
    documents.0.iter().map(entry).collect()
}

/// Renames the objects of metadata protection, which upstream's chart and manifests name differently.
fn with_names_of_manifests(chart: &Documents) -> Documents {
    let rename = |document: &Value| {
        let name = match document["kind"].as_str() {
            Some("ClusterRole" | "ClusterRoleBinding") => "lws-metadata-writer",
            _ => "lws-metadata-protection",
        };
        let text = document
            .to_string()
            .replace("lws-metadata-protection-lws-system", name);
        serde_json::from_str(&text).expect("JSON")
    };
    Documents(chart.0.iter().map(rename).collect())
}

fn strip_defaults(mut document: Value) -> Value {
    if let Some(hooks) = document["webhooks"].as_array_mut() {
        for hook in hooks.iter_mut().filter_map(Value::as_object_mut) {
            // The default, spelled out by the chart.
            hook.retain(|name, value| name != "timeoutSeconds" || *value != 10);
        }
    }
    if document["kind"] == "Deployment" {
        let annotations = &mut document["spec"]["template"]["metadata"]["annotations"];
        annotations
            .as_object_mut()
            .expect("annotations")
            .remove("checksum/config");
    }
    if document["kind"] == "Service" && document["spec"]["type"] == "ClusterIP" {
        document["spec"]
            .as_object_mut()
            .expect("a spec")
            .remove("type");
    }
    if let Some(text) = document["data"]["controller_manager_config.yaml"].as_str() {
        document["data"] = serde_saphyr::from_str(text).expect("YAML");
    }
    document
}

#[test]
fn chart_kustomization_and_manifests_are_equivalent() {
    let file = read("manifests.yaml");
    let file = normalize(&Documents::parse(&file));
    let kustomized = normalize(&kustomize(&workspace_root().join("config/default")));
    assert!(file == kustomized, "manifests.yaml is not config/default");
    let mut chart = normalize(&with_names_of_manifests(&chart()));
    // The chart has no Namespace, because Helm creates it with `--create-namespace`.
    let namespace = ("Namespace".to_owned(), "lws-system".to_owned());
    chart.insert(namespace.clone(), kustomized[&namespace].clone());
    assert_eq!(
        chart.keys().collect::<Vec<_>>(),
        kustomized.keys().collect::<Vec<_>>()
    );
    for (key, document) in &kustomized {
        assert_eq!(&chart[key], document, "{key:?}");
    }
}

#[test]
fn chart_image_and_version_labels_match_the_workspace() {
    let version = env!("CARGO_PKG_VERSION");
    let chart = read_yaml("charts/lws/Chart.yaml");
    assert_eq!(chart["version"], version);
    assert_eq!(chart["appVersion"], format!("v{version}"));
    let kustomized = kustomize(&workspace_root().join("config/default"));
    let image = kustomized.container()["image"].as_str().unwrap().to_owned();
    assert!(image.ends_with(&format!(":v{version}")), "{image}");
    assert_eq!(template("lws", &[]).container()["image"], image);
    for (name, documents) in installations() {
        let labels = &documents.get("Deployment", "lws-controller-manager")["metadata"]["labels"];
        let label = &labels["app.kubernetes.io/version"];
        assert_eq!(*label, format!("v{version}"), "{name}");
    }
}

#[test]
fn webhooks_that_fail_closed_have_an_object_selector_or_match_only_our_kinds() {
    let ours = [
        json!(["leaderworkerset.x-k8s.io"]),
        json!(["disaggregatedset.x-k8s.io"]),
    ];
    let selector = json!({"matchExpressions": [
        {"key": "leaderworkerset.sigs.k8s.io/name", "operator": "Exists"},
    ]});
    for (name, documents) in installations() {
        // A webhook without a failurePolicy fails closed.
        let fail_closed: Vec<_> = documents
            .webhooks()
            .filter(|hook| hook["failurePolicy"] != "Ignore")
            .collect();
        assert!(!fail_closed.is_empty(), "{name}");
        for hook in fail_closed {
            let rules = hook["rules"].as_array().unwrap();
            let only_our_kinds = rules.iter().all(|rule| ours.contains(&rule["apiGroups"]));
            assert!(
                only_our_kinds || hook["objectSelector"] == selector,
                "{name}: {hook}"
            );
        }
    }
}

#[test]
fn security_policy_and_switch_back_guide_list_the_webhooks() {
    let security = read("SECURITY.md");
    let switch_back = read("docs/getting-started/switch-back.md");
    let served_by_upstream = [
        "mleaderworkerset.kb.io",
        "vleaderworkerset.kb.io",
        "vdisaggregatedset.kb.io",
        "mpod.kb.io",
    ];
    for hook in chart().webhooks() {
        let name = hook["name"].as_str().unwrap();
        let policy = hook["failurePolicy"].as_str().unwrap();
        let row = format!("| `{name}` | `{policy}` |");
        assert!(security.contains(&row), "{row}");
        assert!(
            served_by_upstream.contains(&name) || switch_back.contains(name),
            "{name}"
        );
    }
}
