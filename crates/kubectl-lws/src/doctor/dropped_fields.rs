//! Finds the sets whose pod templates have fields that this cluster's API server silently drops.
//! See [`lws_plan::dropped_fields`].

use std::collections::BTreeSet;

use kube::api::{ApiResource, ListParams};
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::ds_label;
use lws_model::Lws;
use lws_plan::denial::is_by_metadata_protection;
use serde_json::json;

use super::outcome::Check;
use super::stored;
use crate::cluster::{Cluster, NEEDS_MANAGE_METADATA};
use crate::dropped_fields::dropped_fields;
use crate::output::format_error;

const AREA: &str = "dropped fields";
const ADVICE: &str = "an upgrade of Kubernetes that enables these fields can replace every group; \
    remove them before you upgrade, which starts a rollout";

/// Returns one warning for each set or role with dropped fields, or else a single passing check.
pub async fn checks(cluster: &Cluster) -> Vec<Check> {
    let resource = ApiResource::erase::<LeaderWorkerSet>(&());
    let sets = match stored::list(cluster, &resource, &ListParams::default()).await {
        Ok(sets) => sets,
        Err(error) => return vec![Check::request_failed(AREA, error)],
    };
    // Deduplicate, because all slices of a DisaggregatedSet have the same findings.
    let mut findings = BTreeSet::new();
    let mut errors = Vec::new();
    for set in sets {
        // Skip a set that cannot be decoded. The `stored objects` check reports it.
        let Ok(lws) = serde_json::from_value::<LeaderWorkerSet>(json!(set.object)) else {
            continue;
        };
        let lws = Lws::from(lws);
        match dropped_fields(cluster, &lws).await {
            Ok(fields) if fields.is_empty() => {}
            Ok(fields) => {
                let fields = Vec::from_iter(fields).join(", ");
                findings.insert(format!("{}: the cluster drops {fields}", describe(&lws)));
            }
            Err(error) if is_by_metadata_protection(&format_error(&error)) => {
                return vec![Check::unknown(AREA, NEEDS_MANAGE_METADATA)];
            }
            Err(error) => errors.push(format_error(&error.context(describe(&lws)))),
        }
    }
    summarize(findings, &errors)
}

/// Creates the workloads of a group in dry runs, and returns the fields that the API server drops.
/// Names the object that the user must edit: the set itself, or its DisaggregatedSet and role.
fn describe(lws: &Lws) -> String {
    match lws.meta.ds_key() {
        Some(ds) => format!(
            "DisaggregatedSet {ds}, role {}",
            lws.meta.label(ds_label::ROLE)
        ),
        None => format!("LeaderWorkerSet {}", lws.key()),
    }
}

fn summarize(findings: BTreeSet<String>, errors: &[String]) -> Vec<Check> {
    let warning = |found| Check::warning(AREA, found);
    let mut checks: Vec<Check> = findings.into_iter().map(warning).collect();
    if let Some(last) = checks.last_mut() {
        last.advice = Some(ADVICE.to_owned());
    }
    // Show only the first error, because a missing permission causes the same error for every set.
    if let Some(first) = errors.first() {
        let found = format!(
            "not checked for {} of the sets, such as {first}",
            errors.len()
        );
        checks.push(Check::unknown(AREA, found));
    }
    if checks.is_empty() {
        checks.push(Check::good(
            AREA,
            "the cluster keeps all fields of the pod templates",
        ));
    }
    checks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::outcome::CheckStatus::{Good, Unknown, Warning};

    #[test]
    fn passes_only_if_every_set_was_checked_and_loses_no_field() {
        for (findings, errors, expected) in [
            (0, 0, vec![Good]),
            (0, 2, vec![Unknown]),
            (2, 0, vec![Warning, Warning]),
            (1, 1, vec![Warning, Unknown]),
        ] {
            let texts = |count: u8| (0..count).map(|number| number.to_string());
            let checks = summarize(texts(findings).collect(), &Vec::from_iter(texts(errors)));
            assert_eq!(Vec::from_iter(checks.iter().map(|it| it.status)), expected);
        }
    }
}
