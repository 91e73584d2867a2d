//! Extracts the template and selector fields that StatefulSets and Deployments have in common.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use lws_api::names::{label, role};
use lws_api::packed::Packed;

use crate::wire::RawTemplate;
use crate::{CompactMap, Meta};

/// Returns whether a StatefulSet or Deployment is named and labeled like the one that runs a
/// LeaderWorkerSet's leaders. The owner is not checked, because an orphan can be adopted.
pub(crate) fn is_leader_workload(meta: &Meta) -> bool {
    meta.label(label::ROLE) == role::LEADER && meta.label(label::NAME) == &*meta.key.name
}

/// Returns the packed pod template if the workload runs leader pods. The controllers read no other
/// workload's template.
pub(crate) fn leader_template(meta: &Meta, template: Option<&RawTemplate>) -> Option<Packed> {
    if !is_leader_workload(meta) {
        return None;
    }
    template?.pack()
}

pub(crate) fn template_annotations(template: Option<&RawTemplate>) -> CompactMap {
    template.map(RawTemplate::annotations).unwrap_or_default()
}

/// Returns `matchLabels`, or `None` if the selector has expressions.
pub(crate) fn match_labels(selector: Option<LabelSelector>) -> Option<CompactMap> {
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
        let kept = |name: &str, role: &str| {
            let labels = json!({label::NAME: "demo", label::ROLE: role});
            let meta = serde_json::from_value(json!({"name": name, "labels": labels})).unwrap();
            let template = serde_json::from_value(json!({})).unwrap();
            leader_template(&Meta::filtered(&meta), Some(&template))
        };
        assert!(kept("demo", "leader").is_some());
        assert!(kept("demo", "worker").is_none());
        assert!(kept("other", "leader").is_none());
    }
}
