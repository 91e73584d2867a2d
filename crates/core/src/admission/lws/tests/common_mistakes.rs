//! Common mistakes in manifests.

use serde_json::json;

use super::{rollout, template, validate};
use crate::model::Capabilities;

#[test]
fn explains_invalid_rollout_budgets() {
    for (replicas, unavailable, surge, part) in [
        (
            2,
            json!(0),
            json!(0),
            Some("must not be 0 when `maxSurge` is 0"),
        ),
        (
            2,
            json!("0%"),
            json!("0%"),
            Some("must not be 0 when `maxSurge` is 0"),
        ),
        (
            2,
            json!("10%"),
            json!(0),
            Some("must not be 0 when `maxSurge` is 0"),
        ),
        (2, json!(0), json!("10%"), None),
        (0, json!(0), json!(0), None),
        (2, json!("150%"), json!(0), Some("100%")),
        (2, json!(-1), json!(1), Some("negative")),
        (2, json!("abc"), json!(1), Some("percentage")),
        (2, json!(5), json!(0), None),
    ] {
        let mut object = rollout(json!({"maxUnavailable": unavailable, "maxSurge": surge}));
        object["spec"]["replicas"] = replicas.into();
        let errors = validate(&object, None, &Capabilities::default());
        let message = errors.to_string();
        assert_eq!(errors.is_empty(), part.is_none(), "{object}: {message}");
        if let Some(part) = part {
            let path = "spec.rolloutStrategy.rollingUpdateConfiguration.maxUnavailable";
            assert!(
                message.contains(part) && message.contains(path),
                "{object}: {message}"
            );
        }
    }
}

#[test]
fn long_name_causes_a_warning_and_then_a_denial() {
    let named = |name: String| {
        let mut object = template(json!({"size": 2}));
        object["metadata"]["name"] = name.into();
        validate(&object, None, &Capabilities::default())
    };
    let fits = named("n".repeat(50));
    assert!(fits.is_empty() && fits.warnings().is_empty());
    let warned = named("n".repeat(52));
    assert!(warned.is_empty() && warned.warnings().len() == 1);
    for name in [
        "n".repeat(53),
        "n".repeat(64),
        "1demo".to_owned(),
        "de.mo".to_owned(),
    ] {
        assert!(
            named(name.clone())
                .to_string()
                .starts_with("metadata.name: Invalid value"),
            "{name}"
        );
    }
}
