//! Connects a pod to the [`ComputeDomain`] of its group or slice.

use lws_api::names::label;
use lws_model::json::list_at;
use lws_model::state::compute_domain;
use lws_model::{ComputeDomain, DomainSupport};
use lws_resources::compute_domain::add_claim;

use super::object::{MemberRole, SubmittedPod};

/// Adds the resource claim for the group's ComputeDomain, and labels the pod with the name of its
/// ComputeDomain. If a whole slice shares the ComputeDomain, the pod template already has the
/// claim.
pub(super) fn join(pod: &mut SubmittedPod<'_>, support: DomainSupport, random: u128) {
    // If the feature gate is off, assign no ComputeDomain to the leader. Nothing would create that
    // ComputeDomain, so the pod would never start.
    if pod.role == MemberRole::Leader && support != DomainSupport::Disabled {
        name_domain(pod, random);
    }
    let own = compute_domain::name(&pod.json).map(str::to_owned);
    if let Some(name) = &own {
        add_claim(&mut pod.json, name);
    }
    let claimed = ComputeDomain::claimed_by(list_at(&pod.json, "/spec/resourceClaims"));
    let domain = claimed.map(str::to_owned).or(own);
    if let Some(name) = domain {
        pod.set_label(label::COMPUTE_DOMAIN, name);
    }
}

/// Generates a ComputeDomain name for a leader whose template requests a ComputeDomain, even if
/// only the workers have GPUs. A leader restored from a backup keeps its old ComputeDomain name,
/// because its workers use that too.
fn name_domain(leader: &mut SubmittedPod<'_>, random: u128) {
    let Some(prefix) = compute_domain::prefix(&leader.json) else {
        return;
    };
    if compute_domain::name(&leader.json).is_some() {
        return;
    }
    let name = ComputeDomain::group_name(
        prefix,
        leader.label_or_empty(label::REVISION),
        leader.label_or_empty(label::GROUP_INDEX),
        random,
    );
    let (key, value) = compute_domain::encode_name(&name);
    leader.set_annotation(key, value);
}
