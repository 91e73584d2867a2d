//! Denies new leaders while capacity is [reserved](crate::status::reservation) for another group.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use crate::cache::Cache;
use crate::model::Lws;
use crate::plan::denial::RESERVATION_DENIAL;
use crate::status::reservation::{peers, reserved_since};

/// Returns whether a reservation applies to a new leader.
///
/// One without a controller is the dry run of a template or is restored from a backup. Nothing
/// would create it again after a denial.
pub fn applies_to(leader: &Value) -> bool {
    let owners = leader.pointer("/metadata/ownerReferences");
    let mut owners = owners.and_then(Value::as_array).into_iter().flatten();
    owners.any(|owner| owner.get("controller") == Some(&Value::Bool(true)))
}

/// Returns the message with which a new leader of `lws` is denied, or `None` if it is allowed.
pub fn denial(lws: &Arc<Lws>, cache: &Cache, now: Timestamp) -> Option<String> {
    let holder = peers(lws, cache)
        .into_iter()
        .find(|peer| reserved_since(peer, now).is_some())?;
    let name = &holder.key().name;
    Some(format!(
        "{RESERVATION_DENIAL} {name}; this leader is created once that group has its pods"
    ))
}
