//! The containers that may be unready without making their group unready.

use std::collections::BTreeMap;

use lws_api::failure::{FailureAction, FailurePolicy};

use crate::{Lws, Pod};

/// The containers that a `failurePolicy` rule with the action `Ignore` matches for any exit code.
/// They may be unready without making their group unready.
///
/// A rule with `onExitCodes` does not count, because it says nothing about a container that hangs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IgnoredContainers {
    /// Maps each container name in a `failurePolicy` rule to whether that container is ignored.
    named: BTreeMap<String, bool>,
    includes_unnamed: bool,
}

impl IgnoredContainers {
    /// Reads the rules of a `failurePolicy`. The first rule that applies to a container decides.
    pub fn of(policy: Option<&FailurePolicy>) -> Self {
        let mut ignored = Self::default();
        for rule in policy.iter().flat_map(|policy| &policy.rules) {
            if rule.on_exit_codes.is_some() || !rule.on_pod_conditions.is_empty() {
                continue;
            }
            let ignores = rule.action == Some(FailureAction::Ignore);
            if rule.container_names.is_empty() {
                ignored.includes_unnamed = ignores;
                break;
            }
            for name in rule.container_names.unpack() {
                ignored.named.entry(name).or_insert(ignores);
            }
        }
        ignored
    }

    /// Reads the `failurePolicy` of `lws`.
    pub fn of_set(lws: &Lws) -> Self {
        Self::of(lws.spec.failure_policy.as_ref())
    }

    /// Returns whether no container is ignored.
    pub fn is_empty(&self) -> bool {
        !self.includes_unnamed && !self.named.values().any(|ignores| *ignores)
    }

    /// Returns whether `pod` counts as ready for its group. In a worker, containers that
    /// `failurePolicy` ignores may be unready. A leader must be `Ready`, because Services otherwise
    /// send it no requests.
    pub fn is_ready(&self, pod: &Pod) -> bool {
        pod.is_running_and_ready() || (!pod.is_leader() && self.excuse(pod))
    }

    /// Returns whether `pod` [counts as ready](Self::is_ready), and is not terminating.
    pub fn is_up(&self, pod: &Pod) -> bool {
        self.is_ready(pod) && !pod.meta.is_terminating()
    }

    /// Returns whether `pod` is unready only because of ignored containers.
    ///
    /// At least one container that is not ignored must be ready. If all containers are ignored, the
    /// model server itself may be restarting, so the pod cannot serve.
    pub fn excuse(&self, pod: &Pod) -> bool {
        let Some(containers) = &pod.partial_readiness else {
            return false;
        };
        !pod.is_terminal()
            && containers.unready.iter().all(|name| self.contains(name))
            && containers.ready.iter().any(|name| !self.contains(name))
    }

    fn contains(&self, container: &str) -> bool {
        let named = self.named.get(container).copied();
        named.unwrap_or(self.includes_unnamed)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::decode;
    use crate::wire::WirePod;

    fn ignored(rules: &Value) -> IgnoredContainers {
        let policy: FailurePolicy = serde_json::from_value(json!({"rules": rules})).unwrap();
        IgnoredContainers::of(Some(&policy))
    }

    /// Builds a pod with the containers `main` and `log`, and the sidecar `proxy`.
    fn with_unready(unready: &[&str]) -> Pod {
        let status = |name: &str| json!({"name": name, "restartCount": 0, "ready": !unready.contains(&name)});
        decode::<WirePod, _>(json!({
            "spec": {"initContainers": [{"name": "proxy", "restartPolicy": "Always"}]},
            "status": {
                "phase": "Running",
                "initContainerStatuses": [status("proxy")],
                "containerStatuses": [status("main"), status("log")],
            },
        }))
    }

    #[test]
    fn pod_is_excused_only_if_all_its_unready_containers_are_ignored() {
        let ignore = |names: &[&str]| json!({"action": "Ignore", "containerNames": names});
        let recreate = |name: &str| json!({"action": "RecreateGroup", "containerNames": [name]});
        let all = json!({"action": "Ignore"});
        let on_42 = json!({"operator": "In", "values": [42]});
        let fail_on_42 = json!({"action": "FailGroup", "onExitCodes": on_42});
        let ignore_42 =
            json!({"action": "Ignore", "containerNames": ["log"], "onExitCodes": on_42});
        for (rules, unready, expected) in [
            (json!([]), vec!["log"], false),
            (json!([ignore(&["log"])]), vec!["log"], true),
            (json!([ignore(&["proxy"])]), vec!["proxy"], true),
            (json!([ignore(&["log"])]), vec!["log", "proxy"], false),
            (json!([ignore(&["log"])]), vec!["log", "main"], false),
            (json!([ignore(&["log"])]), vec!["main"], false),
            (json!([ignore(&["log", "main"])]), vec!["main"], false),
            (json!([all]), vec!["main"], false),
            (json!([recreate("main"), all]), vec!["log", "proxy"], true),
            (
                json!([recreate("log"), ignore(&["log"])]),
                vec!["log"],
                false,
            ),
            (json!([fail_on_42, ignore(&["log"])]), vec!["log"], true),
            (json!([ignore_42]), vec!["log"], false),
        ] {
            let is_excused = ignored(&rules).excuse(&with_unready(&unready));
            assert_eq!(is_excused, expected, "{rules} {unready:?}");
        }
    }
}
