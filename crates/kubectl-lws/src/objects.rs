//! Helpers for reading objects. A field that cannot be deserialized is dropped with a warning (see
//! [`Lenient`]), so that one malformed object does not fail a command.

use std::fmt::Debug;

use anyhow::{Result, bail};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::api::{Api, ListParams, ObjectMeta};
use kube::{Resource, ResourceExt};
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::label;
use lws_model::decode::Lenient;
use lws_model::membership::retain_members;
use lws_model::{Meta, state};
use serde::de::DeserializeOwned;

use crate::output::{self, SHORT_KEY_LEN};

/// Lists objects, and warns about undecodable fields. Returns an empty list if the CRD is not
/// installed, as with older upstream releases.
pub async fn list<K>(api: &Api<Lenient<K>>, params: &ListParams) -> kube::Result<Vec<K>>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    match api.list(params).await {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(Vec::new()),
        listed => Ok(listed?.into_iter().map(with_warning).collect()),
    }
}

/// Returns the object, and warns if it has undecodable fields.
pub fn with_warning<K: Resource<DynamicType = ()>>(decoded: Lenient<K>) -> K {
    if !decoded.errors.is_empty() {
        output::print_stderr(&format!(
            "warning: {}",
            describe_errors(&K::kind(&()), &decoded)
        ));
    }
    decoded.object
}

/// Returns the object for a command that computes a write from its spec.
///
/// # Errors
/// If decoding dropped a part of the spec.
pub fn with_complete_spec<K: Resource<DynamicType = ()>>(decoded: Lenient<K>) -> Result<K> {
    if decoded.errors.in_spec().is_some() {
        bail!(describe_errors(&K::kind(&()), &decoded));
    }
    Ok(decoded.object)
}

/// Names an object and its undecodable fields.
pub fn describe_errors<K: Resource>(kind: &str, decoded: &Lenient<K>) -> String {
    let (namespace, name) = (decoded.namespace().unwrap_or_default(), decoded.name_any());
    format!(
        "{kind} {namespace}/{name} has undecodable fields: {}",
        decoded.errors
    )
}

/// Returns a label value, or an empty string.
pub fn label_value<'a>(meta: &'a ObjectMeta, key: &str) -> &'a str {
    meta.labels
        .as_ref()
        .and_then(|labels| labels.get(key))
        .map_or("", String::as_str)
}

pub fn is_controlled_by(meta: &ObjectMeta, owner: &ObjectMeta) -> bool {
    meta.owner_references.iter().flatten().any(|reference| {
        reference.controller == Some(true) && Some(&reference.uid) == owner.uid.as_ref()
    })
}

/// Filters pods that were listed by label down to those that belong to a group of `lws`.
pub fn members<K: Resource>(lws: &LeaderWorkerSet, mut pods: Vec<K>) -> Vec<K> {
    retain_members(&lws.clone().into(), &mut pods, |pod| {
        Meta::filtered(pod.meta())
    });
    pods
}

/// Returns whether the command line argument `group` selects the pod's group: by index, by leader
/// pod name or, with `groupIdentity: Hash`, by a prefix of the hash that replaces the index.
pub fn is_in_group(pod: &Pod, group: &str) -> bool {
    // A worker has its leader's name in an annotation. For a leader, use its own name.
    let leader = state::leader_name(pod.annotations()).or(pod.metadata.name.as_deref());
    if leader == Some(group) {
        return true;
    }
    let Some(index) = pod.labels().get(label::GROUP_INDEX) else {
        return false;
    };
    // A short argument must match exactly, so that `1` does not select group 10.
    if group.len() < SHORT_KEY_LEN {
        return index == group;
    }
    index.starts_with(group)
}

/// Returns when an event last occurred, whichever of the two event APIs recorded it.
pub fn last_observed(event: &Event) -> Option<Timestamp> {
    event
        .series
        .as_ref()
        .and_then(|series| Some(series.last_observed_time.as_ref()?.0))
        .or(event.last_timestamp.as_ref().map(|time| time.0))
        .or(event.event_time.as_ref().map(|time| time.0))
}

/// Converts a pod to the form in which the manager caches it.
pub fn as_cached(pod: &Pod) -> Option<lws_model::Pod> {
    let decoded: lws_model::wire::WirePod =
        serde_json::from_str(&serde_json::to_string(pod).ok()?).ok()?;
    Some(decoded.into())
}
