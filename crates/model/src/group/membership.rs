//! Decides which pods belong to a LeaderWorkerSet.
//!
//! Anyone who can create a pod can copy labels and owner references, but cannot take the name of a
//! pod that exists. A pod is therefore a member only if it also has a name that the StatefulSet or
//! ReplicaSet would give it.
//!
//! These checks compare owners by kind and name, and accept a pod without an owner. That lets lws
//! adopt or wait for restored pods and the remaining pods of a deleted workload. The controllers
//! also check owner UIDs before they build or recreate a group.

use std::collections::BTreeMap;

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::label;

use crate::identity::{parse_ordinal, short_key};
use crate::{Lws, Meta, Pod, state};

/// Length to which the API server truncates `generateName`.
const MAX_GENERATED_PREFIX_LEN: usize = 58;

/// Removes the pods that are not members of `lws`.
pub fn retain_members<T>(lws: &Lws, pods: &mut Vec<T>, metadata: impl Fn(&T) -> Meta) {
    let sizes: BTreeMap<String, u32> = pods
        .iter()
        .map(&metadata)
        .filter(|pod| is_leader(lws, pod))
        .filter_map(|leader| {
            let size = state::group_size(&leader)?;
            Some((leader.label(label::GROUP_INDEX).to_owned(), size))
        })
        .collect();
    pods.retain(|pod| {
        let pod = metadata(pod);
        if is_leader(lws, &pod) {
            return true;
        }
        let Some(ordinal) = worker_ordinal(lws, &pod) else {
            return false;
        };
        // Count a terminating worker as a member even if its ordinal exceeds the group size,
        // because the group may have been larger before.
        if pod.is_terminating() {
            return true;
        }
        sizes
            .get(pod.label(label::GROUP_INDEX))
            .is_none_or(|size| ordinal < *size)
    });
}

/// Returns whether the name, labels and owner of `pod` are those of a leader of `lws`.
pub fn is_leader(lws: &Lws, pod: &Meta) -> bool {
    let (lws_name, name, owner) = (
        &*lws.key().name,
        &*pod.key.name,
        pod.controller_ref.as_ref(),
    );
    if pod.label(label::WORKER_INDEX) != "0" {
        return false;
    }
    match lws.spec.group_identity() {
        GroupIdentity::Ordinal => {
            ordinal_in(lws_name, name)
                .is_some_and(|ordinal| pod.group_index().is_none_or(|index| index == ordinal))
                && owner.is_none_or(|owner| owner.kind == "StatefulSet" && *owner.name == *lws_name)
        }
        GroupIdentity::Hash => {
            suffix(lws_name, name).is_some()
                && owner.is_none_or(|owner| {
                    let prefix = format!("{}-", owner.name);
                    owner.kind == "ReplicaSet"
                        && suffix(lws_name, &owner.name).is_some_and(|hash| !hash.contains('-'))
                        && name
                            .starts_with(prefix.get(..MAX_GENERATED_PREFIX_LEN).unwrap_or(&prefix))
                })
        }
    }
}

/// Returns whether the name, labels and owner of `pod` are those of a worker of a current or former
/// leader of `lws`.
pub fn is_worker(lws: &Lws, pod: &Meta) -> bool {
    worker_ordinal(lws, pod).is_some()
}

fn worker_ordinal(lws: &Lws, pod: &Meta) -> Option<u32> {
    let (parent, _) = parse_ordinal(&pod.key.name)?;
    // Also accept a worker that is named after its leader pod, as earlier builds of
    // kubernetes-sigs/lws did with `groupIdentity: Hash`.
    let is_named_after_leader = lws.spec.group_identity() == GroupIdentity::Hash
        && state::leader_name(&pod.annotations) == Some(parent);
    let has_worker_metadata = pod.label(label::WORKER_INDEX) != "0"
        && (is_group_name(parent, pod) || is_named_after_leader)
        && pod.controller_ref.as_ref().is_none_or(|owner| {
            matches!(&*owner.kind, "StatefulSet" | "Pod") && *owner.name == *parent
        });
    if !has_worker_metadata {
        return None;
    }
    let ordinals = 1..state::group_size(pod).unwrap_or(u32::MAX);
    ordinal_in(parent, &pod.key.name).filter(|ordinal| ordinals.contains(ordinal))
}

/// Returns the ordinal of `pod` if it is named like a worker of `leader`, in a group of any size.
pub fn worker_ordinal_of(leader: &Pod, pod: &Pod) -> Option<u32> {
    [&*leader.hostname, &*leader.key().name]
        .iter()
        .find_map(|parent| ordinal_in(parent, &pod.key().name))
        .filter(|ordinal| *ordinal > 0)
}

/// Returns whether `name` is the name of the worker StatefulSet and the Service of the pod's group.
pub fn is_group_name(name: &str, pod: &Meta) -> bool {
    suffix(pod.label(label::NAME), name) == Some(short_key(pod.label(label::GROUP_INDEX)))
}

/// Parses `<parent>-<ordinal>`. Leading zeros are rejected, so each ordinal has only one name.
fn ordinal_in(parent: &str, name: &str) -> Option<u32> {
    let digits = suffix(parent, name)?;
    if digits != "0" && digits.starts_with('0') {
        return None;
    }
    digits.parse().ok()
}

fn suffix<'a>(parent: &str, name: &'a str) -> Option<&'a str> {
    name.strip_prefix(parent)?.strip_prefix('-')
}
