//! The properties of ComputeDomains: each exists from before its pods start until after they are
//! gone, and no longer.

use std::collections::BTreeSet;

use lws_api::names::{COMPUTE_DOMAIN_CLAIM, annotation as annotations};
use serde_json::Value;

use super::objects::{elements, has_replacement_gate, is_by_manager, starts_deletion};
use super::{Invariant, Violation, WriteContext};
use crate::actors::{annotation, uid};
use crate::apiserver::{Commit, Key, Kind, Store, is_terminating};

/// Returns the domain that a pod or pod template claims, or that its group has.
pub fn domain_of(pod: &Value) -> Option<&str> {
    let mut claims = elements(&pod["spec"]["resourceClaims"]);
    match claims.find(|claim| claim["name"] == COMPUTE_DOMAIN_CLAIM) {
        Some(channel) => channel["resourceClaimTemplateName"].as_str(),
        None => Some(annotation(pod, annotations::COMPUTE_DOMAIN_NAME)).filter(|it| !it.is_empty()),
    }
}

/// Checks a write of the manager to a domain or a pod.
pub fn check_commit(
    store: &Store,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    if !is_by_manager(commit) {
        return Ok(());
    }
    if commit.key.kind == Kind::ComputeDomain && starts_deletion(commit) {
        // No client can rule out that a pod is created between its check and its deletion.
        let earlier = store.list_at(Kind::Pod, context.store_version);
        let earlier: BTreeSet<&str> = earlier.values().map(|pod| uid(pod)).collect();
        for (key, pod) in store.list(Kind::Pod) {
            if domain_of(pod) == Some(&*commit.key.name) && earlier.contains(uid(pod)) {
                return Invariant::ComputeDomainLifetime
                    .fail(format!("{} was deleted before {key}", commit.key));
            }
        }
    }
    let is_admitted = commit.key.kind == Kind::Pod
        && commit.before.as_deref().is_some_and(has_replacement_gate)
        && !has_replacement_gate(&commit.object);
    if is_admitted && let Some(name) = domain_of(&commit.object) {
        // The cache may not show yet that someone has deleted it.
        let key = Key::new(Kind::ComputeDomain, &commit.key.namespace, name);
        if !store.log().iter().any(|other| other.key == key) {
            return Invariant::ComputeDomainLifetime
                .fail(format!("{} was admitted without {key}", commit.key));
        }
    }
    Ok(())
}

/// Checks that exactly those domains exist that running pods and the templates of sets refer to.
pub fn check_converged(store: &Store) -> Result<(), Violation> {
    let pods = store.list(Kind::Pod).map(|(_, pod)| &**pod);
    let templates = store
        .list(Kind::LeaderWorkerSet)
        .map(|(_, lws)| &lws["spec"]["leaderWorkerTemplate"]["workerTemplate"]);
    let needed: BTreeSet<&str> = pods.chain(templates).filter_map(domain_of).collect();
    let existing: BTreeSet<&str> = store
        .list(Kind::ComputeDomain)
        .map(|(key, _)| &*key.name)
        .collect();
    if needed != existing {
        return Invariant::ComputeDomainLifetime
            .fail(format!("the domains are {existing:?}, not {needed:?}"));
    }
    for (key, domain) in store.list(Kind::ComputeDomain) {
        if is_terminating(domain) {
            return Invariant::ComputeDomainLifetime.fail(format!("{key} is still terminating"));
        }
    }
    Ok(())
}
