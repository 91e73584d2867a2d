//! Checks of which groups are up to date, based only on the spec and the pods.

use std::collections::BTreeMap;

use lws_api::names::{annotation as annotations, label as labels};
use serde_json::Value;

use super::objects::is_by_manager;
use super::{Invariant, Violation};
use crate::actors::user::key;
use crate::actors::{annotation, is_leader, label, number};
use crate::apiserver::{Kind, Store, str_at};

pub(crate) const IMAGE: &str = "/spec/containers/0/image";

/// Checks that the converged status counts no group as updated whose pods differ from the spec.
pub(crate) fn check_updated(store: &Store, lws: &Value) -> Result<(), Violation> {
    let pods = store.list(Kind::Pod).map(|(_, pod)| &**pod);
    let pods = pods.filter(|pod| lws["metadata"]["name"] == label(pod, labels::NAME));
    let matches = |pod: &&Value| matches_spec(pod, lws) && !awaits_restart(store, pod);
    let matching = groups(pods).filter(|pods| pods.iter().all(matches)).count();
    let updated = number(lws, "/status/updatedReplicas");
    let is_current =
        number(lws, "/status/observedGeneration") == number(lws, "/metadata/generation");
    if is_current && usize::try_from(updated).is_ok_and(|updated| updated > matching) {
        let message =
            format!("{updated} groups are reported as updated, {matching} match the spec");
        return Invariant::UpdatedReplicas.fail(message);
    }
    Ok(())
}

/// Returns whether a pod or a template has the annotation of `kubectl rollout restart`.
pub(crate) fn is_restarted(pod: &Value) -> bool {
    !annotation(pod, annotations::RESTARTED_AT).is_empty()
}

/// Returns whether `pod` is a leader that predates a `kubectl rollout restart` of its StatefulSet
/// or Deployment.
pub(crate) fn awaits_restart(store: &Store, pod: &Value) -> bool {
    let is_requested = [Kind::StatefulSet, Kind::Deployment]
        .into_iter()
        .filter_map(|kind| store.get(&key(kind, label(pod, labels::NAME))))
        .any(|workload| is_restarted(&workload["spec"]["template"]));
    is_requested && is_leader(pod) && !is_restarted(pod)
}

/// Returns whether another client or a webhook has changed the template of a leader workload
/// without a new revision. Like a restart, that starts a rollout under the same revision.
pub(crate) fn was_edited(store: &Store, name: &str) -> bool {
    store.log().iter().any(|commit| {
        let (Some(old), new) = (&commit.before, &commit.object) else {
            return false;
        };
        matches!(commit.key.kind, Kind::StatefulSet | Kind::Deployment)
            && &*commit.key.name == name
            && label(old, labels::REVISION) == label(new, labels::REVISION)
            && old["spec"]["template"] != new["spec"]["template"]
            && (!is_by_manager(commit) || store.foreign_webhook().is_some())
    })
}

/// Returns whether a pod has the image and the group size that the spec requires.
pub(crate) fn matches_spec(pod: &Value, lws: &Value) -> bool {
    let group = &lws["spec"]["leaderWorkerTemplate"];
    let leader_template = group.get("leaderTemplate").filter(|_| is_leader(pod));
    // A webhook may have pinned the tag to a digest.
    let tag = str_at(pod, IMAGE).and_then(|image| image.split('@').next());
    tag == str_at(leader_template.unwrap_or(&group["workerTemplate"]), IMAGE)
        && annotation(pod, annotations::SIZE).parse() == Ok(number(group, "/size"))
}

fn groups<'a>(pods: impl Iterator<Item = &'a Value>) -> impl Iterator<Item = Vec<&'a Value>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for pod in pods {
        let group = (
            label(pod, labels::GROUP_INDEX),
            label(pod, labels::REVISION),
        );
        groups.entry(group).or_default().push(pod);
    }
    groups.into_values()
}

/// Counts the groups whose pods all exist and satisfy `predicate`.
pub(crate) fn count_complete_groups<'a>(
    pods: impl Iterator<Item = &'a Value>,
    predicate: impl Fn(&Value) -> bool,
) -> i64 {
    let whole = groups(pods).filter(|pods| {
        pods.iter().all(|pod| {
            predicate(pod) && annotation(pod, annotations::SIZE).parse() == Ok(pods.len())
        })
    });
    i64::try_from(whole.count()).unwrap_or(i64::MAX)
}
