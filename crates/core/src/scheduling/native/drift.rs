//! Compares existing and desired scheduling settings, of which only `minCount` is mutable.

use crate::model::{Disruption, Policy, Terms};
use crate::scheduling::{Fault, Reason};

/// A difference that a patch can resolve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Difference {
    None,
    Count,
}

/// Compares the settings, ignoring server-side defaults. Fails if an immutable field differs or was
/// dropped by the API server. `object` is the kind and name for the error message.
pub(super) fn compare(stored: &Terms, wanted: &Terms, what: &str) -> Result<Difference, Fault> {
    if !wanted.topology.is_empty() && stored.topology.is_empty() {
        return Err(dropped(
            what,
            "schedulingConstraints",
            "TopologyAwareWorkloadScheduling",
        ));
    }
    if !wanted.claims.is_empty() && stored.claims.is_empty() {
        return Err(dropped(what, "resourceClaims", "DRAWorkloadResourceClaims"));
    }
    let mode = |terms: &Terms| terms.disruption.unwrap_or(Disruption::Single);
    let is_class_same =
        wanted.priority_class.is_empty() || stored.priority_class == wanted.priority_class;
    if stored.topology != wanted.topology
        || stored.claims != wanted.claims
        || mode(stored) != mode(wanted)
        || !is_class_same
    {
        return Err(drifted(what));
    }
    match (stored.policy, wanted.policy) {
        (Policy::Basic, Policy::Basic) => Ok(Difference::None),
        (Policy::Gang { min_count: have }, Policy::Gang { min_count: want }) if have == want => {
            Ok(Difference::None)
        }
        (Policy::Gang { .. }, Policy::Gang { .. }) => Ok(Difference::Count),
        (Policy::Basic, Policy::Gang { .. }) | (Policy::Gang { .. }, Policy::Basic) => {
            Err(drifted(what))
        }
    }
}

/// Builds the error for a difference in an immutable field.
pub(super) fn drifted(what: &str) -> Fault {
    Fault::new(
        Reason::Invalid,
        format!("immutable scheduling configuration drift of {what}"),
    )
}

/// Builds the error for a field that a disabled feature gate dropped. Continuing would run the pods
/// without the requested constraints.
fn dropped(what: &str, field: &str, gate: &str) -> Fault {
    Fault::new(
        Reason::Invalid,
        format!("{what} lacks {field}: the Kubernetes feature gate {gate} is off"),
    )
}
