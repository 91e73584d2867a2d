//! Extracts the template and selector fields that StatefulSets and Deployments have in common.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use lws_api::names::{label, role};
use lws_api::packed::Packed;

use super::wire::RawTemplate;
use super::{CompactMap, Meta};

/// Packs the pod template if its pods are leaders. Worker templates are not cached, because there
/// is one per group and no controller reads them.
pub(super) fn leader_template(meta: &Meta, template: Option<&RawTemplate>) -> Option<Packed> {
    if meta.label(label::ROLE) != role::LEADER {
        return None;
    }
    template?.pack()
}

pub(super) fn template_annotations(template: Option<&RawTemplate>) -> CompactMap {
    template.map(RawTemplate::annotations).unwrap_or_default()
}

/// Returns `matchLabels`, or `None` if the selector has expressions.
pub(super) fn match_labels(selector: Option<LabelSelector>) -> Option<CompactMap> {
    let selector = selector.unwrap_or_default();
    match selector.match_expressions {
        Some(expressions) if !expressions.is_empty() => None,
        Some(_) | None => Some(CompactMap::all(selector.match_labels.as_ref())),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_leader_templates_are_cached() {
        let kept = |role: &str| {
            let labels = json!({label::NAME: "demo", label::ROLE: role});
            let meta = serde_json::from_value(json!({"labels": labels})).unwrap();
            let template = serde_json::from_value(json!({})).unwrap();
            leader_template(&Meta::filtered(&meta), Some(&template))
        };
        assert!(kept("leader").is_some());
        assert!(kept("worker").is_none());
    }
}
