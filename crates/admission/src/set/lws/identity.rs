//! Validates `groupIdentity`, `groupReplacementPolicy` and `podTerminationPolicy`.

use lws_api::leaderworkerset::{GroupReplacementPolicy, LeaderWorkerSetSpec};
use lws_api::messages;
use lws_model::ErrorList;
use lws_model::json::raw;

use super::view::LwsView;

pub(super) const IDENTITY_PATH: &str = "spec.groupIdentity";
const TERMINATION_PATH: &str = "spec.podTerminationPolicy";

/// The maximum length of a hostname or label value.
pub(crate) const MAX_LABEL_LENGTH: usize = 63;
/// The length of the dash and the hash in the `controller-revision-hash` label of a StatefulSet's
/// pods.
pub(crate) const REVISION_SUFFIX_LENGTH: usize = 11;
/// The length of the dash and the 8 characters of the group key in the hostname of a Hash leader.
const KEY_SUFFIX_LENGTH: usize = 9;

/// Returns how many characters the generated hostnames and labels append to the name of a
/// LeaderWorkerSet with `groupIdentity: Hash`.
pub(crate) fn hash_suffix_length(size: i32) -> usize {
    match size {
        1 => KEY_SUFFIX_LENGTH,
        _ => KEY_SUFFIX_LENGTH + REVISION_SUFFIX_LENGTH,
    }
}

pub(super) fn check(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let policy = lws.spec.group_replacement_policy();
    if lws.is_hash() {
        check_hash(lws, errors);
    } else if policy == GroupReplacementPolicy::Immediate {
        errors.invalid(
            "spec.groupReplacementPolicy",
            policy,
            messages::IMMEDIATE_NEEDS_HASH,
        );
    }
}

pub(super) fn check_termination(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let value = raw(lws.raw_spec, "/podTerminationPolicy")
        .as_str()
        .unwrap_or_default();
    if lws.spec.pod_termination_policy.is_none() && !value.is_empty() {
        errors.unsupported(TERMINATION_PATH, value, &["Sequential", "Parallel"]);
    }
}

fn check_hash(lws: &LwsView<'_>, errors: &mut ErrorList) {
    // Hash groups have no stable name for claims and no ordinal for a partition.
    let identity = lws.spec.group_identity;
    if !lws.template().claim_templates().is_empty() {
        errors.invalid(IDENTITY_PATH, identity, messages::HASH_WITHOUT_CLAIMS);
    }
    if lws.spec.partition() != 0 {
        errors.invalid(IDENTITY_PATH, identity, messages::HASH_WITHOUT_PARTITION);
    }
    let max = MAX_LABEL_LENGTH - hash_suffix_length(lws.spec.size());
    if lws.metadata.name.len() > max {
        let detail = format!("must not be longer than {max} characters with groupIdentity Hash");
        errors.invalid("metadata.name", &lws.metadata.name, detail);
    }
}

pub(super) fn check_update(
    new: &LeaderWorkerSetSpec,
    old: &LeaderWorkerSetSpec,
    errors: &mut ErrorList,
) {
    if new.group_identity() != old.group_identity() {
        errors.invalid(IDENTITY_PATH, new.group_identity, messages::IMMUTABLE);
    }
    if new.pod_termination_policy() != old.pod_termination_policy() {
        errors.invalid(
            TERMINATION_PATH,
            new.pod_termination_policy,
            messages::IMMUTABLE,
        );
    }
}
