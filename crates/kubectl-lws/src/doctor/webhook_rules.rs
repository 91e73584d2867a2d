//! Checks that the webhook configurations match this release. They are outdated if only the image
//! was upgraded.

use lws_model::json::list_at;
use serde_json::{Value, json};

use super::installation::Installation;
use super::outcome::Check;

const AREA: &str = "webhook rules";
const CONFIGURATIONS: &str = include_str!("../../../../config/webhook/configurations.yaml");
/// The fields that decide which writes a webhook sees. Selectors and match conditions are left out,
/// because administrators and cloud providers add their own.
const COMPARED_FIELDS: [&str; 2] = ["rules", "reinvocationPolicy"];

/// Warns about each webhook that is missing, or whose rules differ from the manifests of this
/// release.
pub fn check(installation: &Installation) -> Check {
    let (Ok(Some(mutating)), Ok(Some(validating))) =
        (&installation.mutating, &installation.validating)
    else {
        return Check::unknown(AREA, "skipped because a webhook configuration is unknown");
    };
    let shipped = match shipped() {
        Ok(shipped) => shipped,
        Err(error) => return Check::unreadable(AREA, &error.to_string()),
    };
    let installed = [json!(mutating), json!(validating)];
    let needs_evictions = !installation.disabled_features().disruption_policy;
    let problems: Vec<String> = webhooks(&shipped)
        .filter(|hook| needs_evictions || hook.get("name") != Some(&json!("veviction.kb.io")))
        .filter_map(|expected| problem(expected, &installed))
        .collect();
    if problems.is_empty() {
        return Check::good(AREA, "match this release");
    }
    Check::warning(AREA, problems.join(", ")).advise(
        "reapply the webhook configurations of this release; until then, other programs can \
         restart groups outside the rollout limits",
    )
}

/// Returns the mutating and the validating webhook configuration of this release.
pub fn shipped() -> Result<Vec<Value>, serde_saphyr::Error> {
    serde_saphyr::from_multiple(CONFIGURATIONS)
}

/// Returns a message if the webhook `expected` is missing or outdated in `installed`.
fn problem(expected: &Value, installed: &[Value]) -> Option<String> {
    let name = expected.get("name")?.as_str()?;
    let Some(found) = webhooks(installed).find(|found| found.get("name") == expected.get("name"))
    else {
        return Some(format!("{name} is missing"));
    };
    // Compare only the fields that the manifests set, because the API server defaults the others.
    let is_current = COMPARED_FIELDS
        .into_iter()
        .all(|field| expected.get(field).is_none() || expected.get(field) == found.get(field));
    if is_current {
        return None;
    }
    Some(format!("{name} is outdated"))
}

fn webhooks(configurations: &[Value]) -> impl Iterator<Item = &Value> {
    configurations
        .iter()
        .flat_map(|configuration| list_at(configuration, "/webhooks"))
}
