//! Reduces the API server's response to the parts that must be the same under both controllers.

use std::collections::BTreeSet;

use anyhow::Result;
use kube::api::DynamicObject;
use serde_json::{Value, json};

/// The kinds of a field error, as Kubernetes prints them after the field's path.
const ERROR_KINDS: [&str; 7] = [
    "Invalid value",
    "Required value",
    "Forbidden",
    "Unsupported value",
    "Duplicate value",
    "Too long",
    "Too many",
];

/// The outcome of a request that passes admission.
pub const ACCEPTED: &str = "accepted";

/// Returns [`ACCEPTED`], or the reason of the denial and the kind of error at each field, as in
/// `Forbidden, spec.replicas: Invalid value`. The wording of a message may differ.
pub fn outcome(response: kube::Result<DynamicObject>) -> Result<Value> {
    let status = match response {
        Ok(_) => return Ok(json!(ACCEPTED)),
        Err(kube::Error::Api(status)) if status.code < 500 => status,
        Err(error) => return Err(error.into()),
    };
    let mut errors = BTreeSet::new();
    for kind in ERROR_KINDS {
        for (end, _) in status.message.match_indices(&format!(": {kind}")) {
            let field = status.message[..end].rsplit(' ').next().unwrap_or_default();
            errors.insert(format!("{}: {kind}", field.trim_start_matches('[')));
        }
    }
    let parts = std::iter::once(status.reason).chain(errors);
    Ok(json!(Vec::from_iter(parts).join(", ")))
}
