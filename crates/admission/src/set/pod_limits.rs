//! Limits the pods of a group and of a set, so that a typing error cannot exhaust the memory of
//! Kubernetes' own controllers. The StatefulSet controller allocates a slot for each replica.

use lws_api::leaderworkerset::MAX_SET_PODS;
use lws_model::ErrorList;
use lws_model::json::{list_at, raw};
use serde_json::Value;

/// The most pods in a group.
const MAX_GROUP_PODS: i64 = 100_000;

/// Denies a set that exceeds a limit. A stored set may stay as large as it is, or shrink.
pub(super) fn check(new: &Value, old: Option<&Value>, errors: &mut ErrorList) {
    let stored = old.map(specs).unwrap_or_default();
    let stored_size = stored.iter().map(|it| it.size).max().unwrap_or(0);
    for spec in specs(new) {
        if spec.size > MAX_GROUP_PODS.max(stored_size) {
            let path = format!("{}.leaderWorkerTemplate.size", spec.path);
            errors.invalid(path, spec.size, format!("must be at most {MAX_GROUP_PODS}"));
            return;
        }
    }
    let pods = total_pods(new);
    if pods > MAX_SET_PODS.max(old.map_or(0, total_pods)) {
        let has_roles = !list_at(new, "/spec/roles").is_empty();
        let path = if has_roles {
            "spec.roles"
        } else {
            "spec.replicas"
        };
        let detail = format!("the set would have {pods} pods, and may have at most {MAX_SET_PODS}");
        errors.forbidden(path, detail);
    }
}

/// The groups of a LeaderWorkerSet, or of a role in one slice.
struct Groups {
    /// The field path of their spec.
    path: String,
    replicas: i64,
    size: i64,
}

fn specs(set: &Value) -> Vec<Groups> {
    let groups = |path: String, owner: &Value| {
        let sub_roles = list_at(owner, "/subRoles").iter();
        let replicas = sub_roles
            .map(|it| number(it, "/replicas"))
            .reduce(i64::saturating_add);
        Groups {
            path,
            replicas: replicas.unwrap_or(number(owner, "/spec/replicas")),
            size: number(owner, "/spec/leaderWorkerTemplate/size"),
        }
    };
    match list_at(set, "/spec/roles") {
        [] => vec![groups("spec".to_owned(), set)],
        roles => {
            let roles = roles.iter().enumerate();
            roles
                .map(|(index, role)| groups(format!("spec.roles[{index}].spec"), role))
                .collect()
        }
    }
}

fn total_pods(set: &Value) -> i64 {
    let pods = specs(set)
        .into_iter()
        .map(|it| it.replicas.saturating_mul(it.size));
    pods.fold(0, i64::saturating_add)
        .saturating_mul(number(set, "/spec/slices"))
}

/// Reads a count whose default is 1.
fn number(object: &Value, pointer: &str) -> i64 {
    raw(object, pointer).as_i64().unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn lws(replicas: i64, size: i64) -> Value {
        json!({"spec": {"replicas": replicas, "leaderWorkerTemplate": {"size": size}}})
    }

    fn ds(slices: i64, role: &Value) -> Value {
        json!({"spec": {"slices": slices, "roles": [role, role]}})
    }

    #[test]
    fn set_may_not_grow_beyond_the_limits() {
        let sub_roles = json!({"subRoles": [{"replicas": 250_000}, {}]});
        let huge = lws(2, i32::MAX.into());
        for (new, old, denied) in [
            (lws(10, 100_000), None, ""),
            (lws(1, 100_001), None, "spec.leaderWorkerTemplate.size"),
            (lws(11, 100_000), None, "spec.replicas"),
            (ds(100, &lws(1000, 5)), None, ""),
            (ds(100, &lws(1000, 6)), None, "spec.roles"),
            (ds(2, &sub_roles), None, "spec.roles"),
            (
                ds(1, &huge),
                None,
                "spec.roles[0].spec.leaderWorkerTemplate.size",
            ),
            (huge.clone(), Some(&huge), ""),
            (lws(1, i32::MAX.into()), Some(&huge), ""),
            (lws(3, i32::MAX.into()), Some(&huge), "spec.replicas"),
        ] {
            let mut errors = ErrorList::default();
            check(&new, old, &mut errors);
            assert_eq!(errors.is_empty(), denied.is_empty(), "{new}");
            assert!(errors.to_string().starts_with(denied), "{errors}");
        }
    }
}
