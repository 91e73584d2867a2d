//! Admits a LeaderWorkerSet or DisaggregatedSet, by running the mutation and validation steps in
//! order.

mod claim_finalizer;
pub mod compute_domain;
mod copied_annotations;
pub mod disabled;
pub mod disaggregatedset;
mod emptied;
pub mod lws;
mod misspelled_keys;
pub mod overrides;
mod pause;
mod pod_limits;
pub mod restart_time;
pub mod schema;
pub mod spelling;
mod volcano;
mod write_back;

use json_patch::PatchOperation;
use lws_model::{Capabilities, ErrorList, Kind};
use serde_json::Value;

pub use self::claim_finalizer::validate_deletion;
use super::object::is_terminating;
use super::requester;
use super::workload::template_edit::ObjectUpdate;

/// The result of [`mutate`].
#[derive(Debug)]
pub struct MutatedSet {
    /// The set as it is validated and stored.
    pub object: Value,
    /// The warnings to return to the client.
    pub warnings: Vec<String>,
}

/// Mutates a set of this `kind` on create (`old` is `None`) or update. Mutating the result again
/// changes nothing, so the webhook can be reinvoked.
///
/// `field_manager` must have been verified by [`requester::field_manager`].
///
/// # Errors
/// Fails if the `overrides` annotation is new or changed, and invalid.
pub fn mutate(
    kind: Kind,
    new: &Value,
    old: Option<&Value>,
    field_manager: &str,
) -> Result<MutatedSet, ErrorList> {
    let mut set = new.clone();
    let mut warnings = Vec::new();
    if let Some(old) = old {
        let restored = write_back::restore_state(new, old, field_manager);
        apply(&mut set, &restored.patch);
        warnings.extend(restored.warning);
        if let Some(kept) = emptied::keep_objects(new, old) {
            apply(&mut set, &[kept.operation]);
            warnings.extend(kept.warnings);
        }
        let update = ObjectUpdate {
            new,
            old,
            field_manager,
        };
        apply(&mut set, &update.mutate_set());
        if kind == Kind::DisaggregatedSet {
            apply(
                &mut set,
                compute_domain::add_requested_annotation(new, old).as_slice(),
            );
        }
    }
    // Leave the spec of a terminating set alone. The schema could reject a changed spec, which
    // would block the removal of finalizers.
    if !is_terminating(new) {
        spelling::repair(kind, &mut set);
        // Skip these mutations for requests of the lws controllers, which only store their state or
        // write a child LeaderWorkerSet. An invalid annotation, stored by upstream or added by a
        // policy engine, must not block those requests.
        if !requester::is_controller(field_manager) {
            warnings.extend(copied_annotations::remove(&mut set, old));
            if let Some(old) = old {
                warnings.extend(restart_time::keep(&mut set, old));
            }
            warnings.extend(overrides::apply(kind, &mut set, old, field_manager)?);
        }
        if let Some(old) = old {
            claim_finalizer::add(&mut set, old);
        }
        if kind == Kind::LeaderWorkerSet {
            lws::default(&mut set);
        } else {
            lws::default_roles(&mut set);
        }
    }
    Ok(MutatedSet {
        object: set,
        warnings,
    })
}

/// Applies a JSON patch and ignores failure. A patch fails only if the set lacks a required parent
/// field, which the schema validation then reports.
fn apply(set: &mut Value, operations: &[PatchOperation]) {
    json_patch::patch(set, operations).ok();
}

/// Validates a set that [`mutate`] has returned for the same request.
pub fn validate(
    kind: Kind,
    new: &Value,
    old: Option<&Value>,
    field_manager: &str,
    capabilities: &Capabilities,
) -> ErrorList {
    let mut errors = if kind == Kind::DisaggregatedSet {
        disaggregatedset::validate(new, old, capabilities)
    } else {
        lws::validate(new, old, capabilities)
    };
    if !is_terminating(new) && !requester::is_controller(field_manager) {
        write_back::warn_of_removed_fields(kind, new, old, &mut errors);
        overrides::check(kind, new, old, &mut errors);
        if kind == Kind::LeaderWorkerSet {
            lws::warn_of_deprecated_annotations(new, &mut errors);
        }
        if errors.is_empty() {
            pod_limits::check(new, old, &mut errors);
        }
    }
    errors
}
