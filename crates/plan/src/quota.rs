//! Checks whether the pods of a group exceed a ResourceQuota, either with its current usage or even
//! when it is unused.

use std::collections::BTreeMap;

use lws_model::Quantity;
use lws_model::json::list_at;
use serde_json::Value;

use super::denial::quota_denial;

/// A lower bound on the ResourceQuota usage of a group's pods, or of some of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupUsage {
    /// The number of pods.
    pub pods: u32,
    /// The sum of the pods' requests, as quantities by resource name.
    pub requests: BTreeMap<String, String>,
    /// The `priorityClassName` of the pods, if all of them name the same one.
    pub priority_class: Option<String>,
}

impl GroupUsage {
    /// Returns an error message if the group alone exceeds the hard limit of a quota. `quotas` is a
    /// ResourceQuotaList.
    pub fn exceeded_limit(&self, quotas: &Value) -> Option<String> {
        let quotas = list_at(quotas, "/items");
        for quota in quotas.iter().filter(|quota| self.is_in_scope(quota)) {
            let hard = quota.pointer("/spec/hard").and_then(Value::as_object);
            for (resource, limit) in hard.into_iter().flatten() {
                if let Some(needed) = self.amount_of(resource)
                    && let Some(limit) = Quantity::parse(limit)
                    && let (Some(needed_nanos), Some(limit_nanos)) = (needed.nanos(), limit.nanos())
                    && needed_nanos > limit_nanos
                {
                    let name = quota.pointer("/metadata/name")?.as_str()?;
                    return Some(format!(
                        "one group needs {resource}={needed}, but ResourceQuota {name} allows {limit} in total"
                    ));
                }
            }
        }
        None
    }

    /// Returns the message with which a ResourceQuota would deny these pods now, or `None` if they
    /// fit. Like quota admission, this reads only the quota's status. `quotas` is a
    /// ResourceQuotaList.
    pub fn denial(&self, quotas: &Value) -> Option<String> {
        let quotas = list_at(quotas, "/items");
        for quota in quotas.iter().filter(|quota| self.is_in_scope(quota)) {
            let hard = quota.pointer("/status/hard").and_then(Value::as_object);
            let usage = quota.pointer("/status/used");
            for (resource, limit) in hard.into_iter().flatten() {
                if let Some(needed) = self.amount_of(resource)
                    && needed.nanos() > Some(0)
                    && let Some(used) = usage.and_then(|all| Quantity::parse(all.get(resource)?))
                    && let Some(limit) = Quantity::parse(limit)
                    && let Some(limit_nanos) = limit.nanos()
                    && used.saturating_add(&needed).nanos() > Some(limit_nanos)
                {
                    let name = quota.pointer("/metadata/name")?.as_str()?;
                    return Some(quota_denial(name, resource, [&needed, &used, &limit]));
                }
            }
        }
        None
    }

    /// Returns how much the pods count against `key` in a quota's `spec.hard`, or `None` if that is
    /// unknown.
    fn amount_of(&self, key: &str) -> Option<Quantity> {
        if key == "pods" || key == "count/pods" {
            return Quantity::parse(&self.pods.into());
        }
        let resource = match key.split_once('.') {
            // Use the request for both `requests.*` and `limits.*`. A limit is never below the
            // request, so this never overestimates the usage.
            Some(("requests" | "limits", resource)) => resource,
            // Ignore a key such as `nvidia.com/gpu`, because Kubernetes enforces a quota on an
            // extended resource only as `requests.nvidia.com/gpu`.
            _ if key.contains('/') => return None,
            _ => key,
        };
        if key.starts_with("limits.") && !["cpu", "memory"].contains(&resource) {
            return None;
        }
        Quantity::parse(&self.requests.get(resource)?.as_str().into())
    }

    /// Returns whether the quota's scopes are certain to match all pods of the group.
    fn is_in_scope(&self, quota: &Value) -> bool {
        let list = |pointer| list_at(quota, pointer).iter();
        // The pods of a StatefulSet or Deployment have no `activeDeadlineSeconds`, so they always
        // match the scope `NotTerminating`.
        list("/spec/scopes").all(|scope| scope == "NotTerminating")
            && list("/spec/scopeSelector/matchExpressions").all(|term| self.matches(term))
    }

    fn matches(&self, term: &Value) -> bool {
        let text = |field| term.get(field).and_then(Value::as_str);
        let lists = |class: &str| list_at(term, "/values").iter().any(|value| value == class);
        match (text("scopeName"), text("operator"), &self.priority_class) {
            (Some("NotTerminating"), _, _) | (Some("PriorityClass"), Some("Exists"), Some(_)) => {
                true
            }
            (Some("PriorityClass"), Some("In"), Some(class)) => lists(class),
            (Some("PriorityClass"), Some("NotIn"), Some(class)) => !lists(class),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::denial::ApiDenial;

    #[test]
    fn pod_is_denied_only_if_it_needs_more_than_is_left() {
        let usage = GroupUsage {
            pods: 1,
            requests: [("memory", "2Gi"), ("cpu", "0")]
                .map(|(resource, amount)| (resource.to_owned(), amount.to_owned()))
                .into(),
            priority_class: None,
        };
        let exceeded = Some(ApiDenial::QuotaExceeded);
        for (scope, resource, used, hard, expected) in [
            ("NotTerminating", "pods", Some("9"), "9", exceeded),
            ("NotTerminating", "pods", Some("8"), "9", None),
            ("NotTerminating", "pods", None, "0", None),
            ("NotTerminating", "memory", Some("3Gi"), "4Gi", exceeded),
            ("NotTerminating", "memory", Some("2Gi"), "4Gi", None),
            ("NotTerminating", "cpu", Some("2"), "1", None),
            ("NotTerminating", "secrets", Some("1"), "1", None),
            ("Terminating", "pods", Some("9"), "9", None),
        ] {
            let quotas = json!({"items": [{
                "metadata": {"name": "team"},
                "spec": {"scopes": [scope]},
                "status": {"hard": {resource: hard}, "used": {resource: used}},
            }]});
            let denial = usage.denial(&quotas);
            let reason = denial.as_deref().map(ApiDenial::from_message);
            assert_eq!(reason, expected, "{quotas}");
        }
    }

    #[test]
    fn only_a_limit_that_is_sure_to_count_the_group_rejects_it() {
        let usage = GroupUsage {
            pods: 3,
            requests: [("memory", "3Gi"), ("nvidia.com/gpu", "12")]
                .map(|(resource, amount)| (resource.to_owned(), amount.to_owned()))
                .into(),
            priority_class: Some("serving".to_owned()),
        };
        let for_class = |operator: &str| {
            let term =
                json!({"scopeName": "PriorityClass", "operator": operator, "values": ["serving"]});
            json!({"hard": {"pods": "2"}, "scopeSelector": {"matchExpressions": [term]}})
        };
        for (spec, is_exceeded) in [
            (
                json!({"hard": {"pods": "3", "requests.nvidia.com/gpu": "12", "cpu": "0"}}),
                false,
            ),
            (json!({"hard": {"pods": "2"}}), true),
            (json!({"hard": {"count/pods": "2"}}), true),
            (json!({"hard": {"requests.nvidia.com/gpu": "11"}}), true),
            (
                json!({"hard": {"nvidia.com/gpu": "1", "limits.nvidia.com/gpu": "1"}}),
                false,
            ),
            (json!({"hard": {"memory": "3G"}}), true),
            (json!({"hard": {"limits.memory": "2Gi"}}), true),
            (
                json!({"hard": {"pods": "2"}, "scopes": ["NotTerminating"]}),
                true,
            ),
            (
                json!({"hard": {"pods": "2"}, "scopes": ["BestEffort"]}),
                false,
            ),
            (for_class("In"), true),
            (for_class("NotIn"), false),
        ] {
            let quotas = json!({"items": [{"metadata": {"name": "team"}, "spec": spec}]});
            assert_eq!(
                usage.exceeded_limit(&quotas).is_some(),
                is_exceeded,
                "{spec}"
            );
        }
    }
}
