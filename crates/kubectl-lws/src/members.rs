//! Finds the pods of a LeaderWorkerSet, of a DisaggregatedSet or of one of its roles, and
//! annotates their leaders.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::Patch;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::{ds_label, label};
use serde_json::json;

use crate::cluster::{Cluster, Kind};
use crate::names::ObjectName;
use crate::update::WriteOptions;
use crate::{objects, output};

/// Lists the pods of an object's groups that have the `role` and match the label selector `labels`.
///
/// # Errors
/// Fails if the object or the role does not exist.
pub async fn list(
    cluster: &Cluster,
    name: &ObjectName,
    role: Option<&str>,
    labels: Option<&str>,
) -> Result<Vec<Pod>> {
    let failed = || format!("cannot read {name}");
    let selector = match labels {
        Some(labels) => format!("{},{labels}", name.selector()),
        None => name.selector(),
    };
    let pods = cluster
        .list::<Pod>(&selector)
        .await
        .context("cannot list pods")?;
    match name.kind {
        Kind::LeaderWorkerSet => {
            ensure!(role.is_none(), "{name} has no roles; omit --role");
            let api = cluster.api::<LeaderWorkerSet>();
            let lws = api.get(&name.name).await.with_context(failed)?;
            Ok(objects::members(&lws.object, pods))
        }
        Kind::DisaggregatedSet => {
            let api = cluster.api::<DisaggregatedSet>();
            let ds = api.get(&name.name).await.with_context(failed)?;
            let sets = cluster
                .list::<LeaderWorkerSet>(&name.selector())
                .await
                .context("cannot list LeaderWorkerSets")?;
            of_ds(&ds.object, &sets, pods, role)
        }
    }
}

/// Like [`list`], but lists only the leaders.
pub async fn leaders(cluster: &Cluster, name: &ObjectName, role: Option<&str>) -> Result<Vec<Pod>> {
    list(
        cluster,
        name,
        role,
        Some(&format!("{}=0", label::WORKER_INDEX)),
    )
    .await
}

/// Sets or removes an annotation of a leader, and prints that its group is now in the `state`. The
/// patch includes the UID, so that it fails on a replacement pod with the same name.
pub async fn annotate(
    cluster: &Cluster,
    leader: &Pod,
    (key, value): (&str, Option<&str>),
    write: &WriteOptions,
    state: &str,
) -> Result<()> {
    let body = json!({"metadata": {"uid": leader.metadata.uid, "annotations": {key: value}}});
    let pods = cluster.api::<Pod>();
    pods.patch(
        &leader.name_any(),
        &write.patch_params(),
        &Patch::Merge(body),
    )
    .await
    .context("cannot annotate the leader pod")?;
    let [index, set] =
        [label::GROUP_INDEX, label::NAME].map(|it| objects::label_value(&leader.metadata, it));
    let index = output::shortened(index);
    output::print_line(&format!("group {index} of {set} is {state}"))?;
    Ok(())
}

/// Returns the error for a `group` that matches these leaders. In a DisaggregatedSet, every role,
/// slice and revision has its own group 0.
pub fn ambiguous(group: &str, leaders: &[&Pod]) -> String {
    format!(
        "group {group} is ambiguous; name one of these leader pods instead: {}",
        names(leaders)
    )
}

/// Joins the names of `pods`.
pub fn names(pods: &[&Pod]) -> String {
    Vec::from_iter(pods.iter().copied().map(Pod::name_any)).join(", ")
}

/// Returns the values of `--role` that the spec defines: `ROLE` and `ROLE/SUB-ROLE`.
pub fn role_names(ds: &DisaggregatedSet) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for role in &ds.spec.roles {
        names.insert(role.name.clone());
        for sub_role in role.sub_roles() {
            names.insert(format!("{}/{}", role.name, sub_role.name));
        }
    }
    names
}

/// Returns the `pods` that belong to `ds` and, if given, to `role`. Anyone can copy labels, so a
/// pod counts only if it belongs to a group of a LeaderWorkerSet that `ds` controls.
fn of_ds(
    ds: &DisaggregatedSet,
    sets: &[LeaderWorkerSet],
    mut pods: Vec<Pod>,
    role: Option<&str>,
) -> Result<Vec<Pod>> {
    let mut members = Vec::new();
    let is_child = |lws: &&LeaderWorkerSet| objects::is_controlled_by(&lws.metadata, &ds.metadata);
    for lws in sets.iter().filter(is_child) {
        let is_labeled =
            |pod: &mut Pod| pod.labels().get(label::NAME) == lws.metadata.name.as_ref();
        let labeled: Vec<Pod> = pods.extract_if(.., is_labeled).collect();
        members.extend(objects::members(lws, labeled));
    }
    let Some(role) = role else {
        return Ok(members);
    };
    members.retain(|pod| has_role(pod, role));
    // Reject an unknown role only if it has no pods, because a removed role keeps its pods until
    // the rollout is complete.
    let names = role_names(ds);
    if members.is_empty() && !names.contains(role) {
        let names = Vec::from_iter(names).join(", ");
        bail!("role {role:?} not found; choose from {names}");
    }
    Ok(members)
}

fn has_role(pod: &Pod, role: &str) -> bool {
    let has_label = |key: &str, value: &str| pod.labels().get(key).is_some_and(|own| own == value);
    match role.split_once('/') {
        Some((role, sub_role)) => {
            has_label(ds_label::ROLE, role) && has_label(ds_label::SUBROLE, sub_role)
        }
        None => has_label(ds_label::ROLE, role),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::{from_json, lws_manifest, merged};

    /// Returns the DisaggregatedSet with the UID `ds`.
    fn ds() -> DisaggregatedSet {
        let decode = json!({"name": "decode", "subRoles": [{"name": "long"}, {"name": "short"}]});
        from_json(json!({
            "metadata": {"name": "llm", "uid": "ds"},
            "spec": {"roles": [{"name": "prefill"}, decode]},
        }))
    }

    fn set(name: &str, owner: &str, is_controller: bool) -> LeaderWorkerSet {
        let owner = json!({
            "apiVersion": "disaggregatedset.x-k8s.io/v1", "kind": "DisaggregatedSet",
            "name": "llm", "uid": owner, "controller": is_controller,
        });
        let patch = json!({"metadata": {"name": name, "ownerReferences": [owner]}});
        from_json(merged(lws_manifest("app", "").object, patch))
    }

    /// Returns a leader pod of the set that is named after `role`.
    fn leader(name: &str, role: &str, sub_role: &str) -> Pod {
        let labels = json!({
            label::NAME: role, label::WORKER_INDEX: "0",
            ds_label::ROLE: role, ds_label::SUBROLE: sub_role,
        });
        from_json(json!({"metadata": {"name": name, "labels": labels}}))
    }

    fn names(pods: &[Pod]) -> String {
        Vec::from_iter(pods.iter().map(ResourceExt::name_any)).join(" ")
    }

    #[test]
    fn selects_the_pods_of_a_role_or_sub_role() {
        let sets = ["prefill", "decode", "removed"].map(|name| set(name, "ds", true));
        let pods = vec![
            leader("prefill-0", "prefill", ""),
            leader("decode-0", "decode", "long"),
            leader("decode-1", "decode", ""),
            leader("removed-0", "removed", ""),
        ];
        let select = |role: Option<&str>| of_ds(&ds(), &sets, pods.clone(), role);
        for (role, expected) in [
            (None, "prefill-0 decode-0 decode-1 removed-0"),
            (Some("decode"), "decode-0 decode-1"),
            (Some("decode/long"), "decode-0"),
            (Some("decode/short"), ""),
            (Some("removed"), "removed-0"),
        ] {
            assert_eq!(names(&select(role).unwrap()), expected, "{role:?}");
        }
        for role in ["", "long", "prefill/long"] {
            let error = select(Some(role)).unwrap_err().to_string();
            let choices = "choose from decode, decode/long, decode/short, prefill";
            assert!(error.ends_with(choices), "{error}");
        }
    }

    #[test]
    fn copied_labels_do_not_make_a_pod_a_member() {
        let sets = [
            set("prefill", "ds", true),
            set("foreign", "other", true),
            set("uncontrolled", "ds", false),
        ];
        let pods = vec![
            leader("prefill-0", "prefill", ""),
            leader("copy", "prefill", ""),
            leader("foreign-0", "foreign", ""),
            leader("uncontrolled-0", "uncontrolled", ""),
        ];
        let members = of_ds(&ds(), &sets, pods, None).unwrap();
        assert_eq!(names(&members), "prefill-0");
    }
}
