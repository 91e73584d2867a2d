//! Finds the DisaggregatedSets whose rollout behavior changes after switching from upstream v0.9 or
//! v0.10.
//!
//! In those versions, a role without a `rollingUpdateConfiguration` uses `maxSurge: 1` and
//! `maxUnavailable: 0`. Upstream v1.0.0 and lws default to `maxSurge: 0` and `maxUnavailable: 1`.

use kube::ResourceExt;
use kube::api::DynamicObject;
use lws_api::extensions::specs;
use lws_model::{Meta, state};
use serde_json::Value;

use super::outcome::Check;
use super::stored;
use crate::cluster::{Cluster, Kind};

const AREA: &str = "rollout defaults";
const ADVICE: &str = "to keep serving, set maxSurge: 1 and maxUnavailable: 0 in each role's \
    rolloutStrategy.rollingUpdateConfiguration; this restarts no pod";

/// Returns one warning for each DisaggregatedSet whose rollout defaults would change.
pub async fn checks(cluster: &Cluster) -> Vec<Check> {
    stored::check_sets(cluster, AREA, &[Kind::DisaggregatedSet], |_, ds| check(ds)).await
}

fn check(ds: &DynamicObject) -> Option<Check> {
    // Skip a set with the `revision-hash-version` annotation. Only lws and upstream versions with
    // the new rollout defaults write it, so the set already uses those defaults.
    if state::has_hash_version(&Meta::all(&ds.metadata)) {
        return None;
    }
    let mut roles = Vec::new();
    for (role, spec) in specs(ds.data.get("spec")?) {
        if let Some(role) = role
            && has_default_limits(spec)
        {
            roles.push(role);
        }
    }
    if roles.is_empty() {
        return None;
    }
    let found = format!(
        "DisaggregatedSet {}/{}: a rollout of {} stops a group before it starts one, which can be \
         an outage for a single group; upstream v0.9 and v0.10 surge by default",
        ds.namespace().unwrap_or_default(),
        ds.name_any(),
        roles.join(", ")
    );
    Some(Check::warning(AREA, found).advise(ADVICE))
}

/// Returns whether a role's `maxSurge` and `maxUnavailable` are absent or have lws's defaults. The
/// two cases look the same once lws's CRD is installed, because the API server fills in defaults on
/// every read.
fn has_default_limits(spec: &Value) -> bool {
    let Some(limits) = spec.pointer("/rolloutStrategy/rollingUpdateConfiguration") else {
        return true;
    };
    let limit = |name: &str| limits.get(name).and_then(Value::as_i64);
    limit("maxSurge") == Some(0) && limit("maxUnavailable") == Some(1)
}

#[cfg(test)]
mod tests {
    use lws_api::names::ds_annotation::REVISION_HASH_VERSION;
    use serde_json::json;

    use super::*;
    use crate::fixtures::from_json;

    #[test]
    fn warns_of_roles_from_early_upstream_versions_that_stop_surging() {
        let limits = |surge: i64, unavailable: i64| {
            let limits = json!({"maxSurge": surge, "maxUnavailable": unavailable});
            json!({"rolloutStrategy": {"rollingUpdateConfiguration": limits}})
        };
        let (early, later) = (json!({}), json!({REVISION_HASH_VERSION: "v2"}));
        for (annotations, spec, warns) in [
            (&early, json!({}), true),
            (
                &early,
                json!({"rolloutStrategy": {"type": "RollingUpdate"}}),
                true,
            ),
            (&early, limits(0, 1), true),
            (&early, limits(1, 0), false),
            (&early, limits(0, 2), false),
            (&later, limits(0, 1), false),
        ] {
            let roles = json!([{"name": "prefill", "spec": limits(1, 0)}, {"name": "decode", "spec": spec}]);
            let metadata = json!({"namespace": "a", "name": "llm", "annotations": annotations});
            let ds: DynamicObject =
                from_json(json!({"metadata": metadata, "spec": {"roles": roles}}));
            let warning = check(&ds);
            assert_eq!(warning.is_some(), warns, "{annotations} {spec}");
            assert!(warning.is_none_or(|it| it.found.contains("a/llm: a rollout of decode stops")));
        }
    }
}
