//! Warns of settings that do not work under Kueue. See `docs/tasks/kueue.md`.

use lws_model::{ErrorList, IntOrPercent, Round};

use super::identity::IDENTITY_PATH;
use super::view::LwsView;

pub(super) fn check_identity(lws: &LwsView<'_>, errors: &mut ErrorList) {
    if lws.uses_kueue() && lws.is_hash() {
        errors.warn(format!(
            "{IDENTITY_PATH} Hash does not work with Kueue, which identifies groups by their index, \
             so they never serve; create the set with Ordinal identity"
        ));
    }
}

/// Warns if a LeaderWorkerSet under Kueue has `maxUnavailable: 0`. Its rollout would stall, because
/// Kueue stops the `maxSurge` groups too early. DisaggregatedSet roles are not affected, because
/// their new groups are in a separate LeaderWorkerSet.
pub(super) fn check_surge(lws: &LwsView<'_>, errors: &mut ErrorList) {
    // Assume at least one group, because a set with 0 replicas can be scaled up later.
    let groups = u32::try_from(lws.spec.replicas()).unwrap_or(0).max(1);
    let unavailable = IntOrPercent::resolve(&lws.spec.max_unavailable(), groups, Round::Down);
    let surge = IntOrPercent::resolve(&lws.spec.max_surge(), groups, Round::Up);
    if lws.uses_kueue() && matches!((unavailable, surge), (Some(0), Some(1..))) {
        errors.warn(
            "spec.rolloutStrategy.rollingUpdateConfiguration.maxUnavailable 0 stalls a rollout \
             under Kueue, which stops the surge groups too early; set maxSurge: 0 and \
             maxUnavailable: 1"
                .to_owned(),
        );
    }
}

#[cfg(test)]
mod tests {
    use lws_model::Capabilities;
    use serde_json::json;

    use crate::set::lws::{KUEUE_QUEUE, default, validate};

    #[test]
    fn warns_of_hash_and_of_a_stalling_surge_only_under_kueue() {
        for (is_queued, identity, unavailable, expected) in [
            (false, "Hash", json!(0), &[][..]),
            (true, "Ordinal", json!(1), &[]),
            (true, "Hash", json!(1), &["Hash does not work"]),
            (true, "Ordinal", json!(0), &["stalls a rollout"]),
            (true, "Ordinal", json!("25%"), &["stalls a rollout"]),
        ] {
            let labels = if is_queued {
                json!({KUEUE_QUEUE: "q"})
            } else {
                json!({})
            };
            let limits = json!({"maxSurge": 1, "maxUnavailable": unavailable});
            let mut set = json!({
                "metadata": {"name": "x", "labels": labels},
                "spec": {
                    "groupIdentity": identity,
                    "rolloutStrategy": {"rollingUpdateConfiguration": limits},
                    "leaderWorkerTemplate": {"workerTemplate": {}},
                },
            });
            default(&mut set);
            let errors = validate(&set, None, &Capabilities::default());
            let warnings =
                Vec::from_iter(errors.warnings().iter().filter(|it| it.contains("Kueue")));
            assert_eq!(warnings.len(), expected.len(), "{set}");
            assert!(
                warnings
                    .iter()
                    .zip(expected)
                    .all(|(it, part)| it.contains(part))
            );
        }
    }
}
