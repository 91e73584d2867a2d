//! Reads and writes `caBundle` in the webhook configurations, preserving all other fields.

use k8s_openapi::ByteString;
use kube::api::{ApiResource, DynamicObject};
use kube::core::GroupVersionKind;
use lws_model::json::list_at;
use serde_json::{Value, json};

use super::contains_certificate;

/// Kinds and names of the webhook configurations.
pub(crate) const CONFIGURATIONS: [(&str, &str); 2] = [
    (
        "ValidatingWebhookConfiguration",
        "lws-validating-webhook-configuration",
    ),
    (
        "MutatingWebhookConfiguration",
        "lws-mutating-webhook-configuration",
    ),
];

pub(crate) fn resource(kind: &str) -> ApiResource {
    let gvk = GroupVersionKind::gvk("admissionregistration.k8s.io", "v1", kind);
    ApiResource::from_gvk(&gvk)
}

/// Returns whether every webhook trusts `ca`. A terminating configuration is ignored.
pub(super) fn is_injected(configuration: &DynamicObject, ca: &[u8]) -> bool {
    is_terminating(configuration)
        || webhooks(configuration).all(|webhook| contains_certificate(&current_bundle(webhook), ca))
}

/// Returns the DNS name of a Service other than `server` that a webhook calls, which indicates a
/// second installation. Webhooks with a URL are used in development and do not count.
pub(super) fn other_server(configuration: &DynamicObject, server: &str) -> Option<String> {
    webhooks(configuration)
        .filter_map(service_dns_name)
        .find(|name| name != server)
}

/// Returns a copy of `configuration` in which the function `bundle` has rewritten each `caBundle`.
/// Skips webhooks that call a Service other than `server`. Returns `None` if nothing changes.
pub(super) fn with_bundle(
    configuration: &DynamicObject,
    server: &str,
    bundle: impl Fn(&[u8]) -> Vec<u8>,
) -> Option<DynamicObject> {
    if is_terminating(configuration) {
        return None;
    }
    let mut changed = configuration.clone();
    let webhooks = changed.data.get_mut("webhooks")?.as_array_mut()?;
    for webhook in webhooks {
        if service_dns_name(webhook).is_some_and(|name| name != server) {
            continue;
        }
        let bundle = bundle(&current_bundle(webhook));
        let config = webhook.get_mut("clientConfig")?.as_object_mut()?;
        config.insert("caBundle".to_owned(), json!(ByteString(bundle)));
    }
    if changed.data == configuration.data {
        return None;
    }
    Some(changed)
}

fn is_terminating(configuration: &DynamicObject) -> bool {
    configuration.metadata.deletion_timestamp.is_some()
}

fn webhooks(configuration: &DynamicObject) -> impl Iterator<Item = &Value> {
    list_at(&configuration.data, "/webhooks").iter()
}

/// Returns the DNS name of the Service that a webhook calls.
fn service_dns_name(webhook: &Value) -> Option<String> {
    let service = webhook.pointer("/clientConfig/service")?;
    let field = |name| service.get(name).and_then(Value::as_str);
    Some(format!("{}.{}.svc", field("name")?, field("namespace")?))
}

fn current_bundle(webhook: &Value) -> Vec<u8> {
    webhook
        .pointer("/clientConfig/caBundle")
        .cloned()
        .and_then(|bundle| serde_json::from_value::<ByteString>(bundle).ok())
        .unwrap_or_default()
        .0
}
