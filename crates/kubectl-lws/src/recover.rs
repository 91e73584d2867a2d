//! `kubectl lws recover`: recreates groups that exhausted their restart limit.
//!
//! The command only annotates the leader pod. The controller recreates the group.

use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::Patch;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::label;
use lws_core::model::{Meta, state};
use serde_json::{Value, json};

use crate::cluster::{Connection, Kind};
use crate::names::NameArg;
use crate::objects;
use crate::output;
use crate::update::WriteOptions;

/// Arguments of `kubectl lws recover`.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  kubectl lws recover llm        Recover all groups that exceeded maxGroupRestarts
  kubectl lws recover llm 1      Recover only group 1

Recovery resets the restart count and removes the failed pods, so inspect them first.")]
pub struct Arguments {
    /// NAME or lws/NAME.
    name: NameArg,
    /// Group index or key as shown by `kubectl lws status`, or the name of the leader pod.
    group: Option<String>,
    #[command(flatten)]
    write: WriteOptions,
}

/// Requests the recovery of the named group, or of all exhausted groups.
pub async fn run(connection: &Connection, arguments: &Arguments) -> Result<ExitCode> {
    let Arguments { name, group, write } = arguments;
    let cluster = connection.connect().await?;
    let name = name.resolve_preferring_lws(&cluster).await?;
    if name.kind == Kind::DisaggregatedSet {
        bail!(
            "specify the LeaderWorkerSet of the role: kubectl get lws -l {} -n {}",
            name.selector(),
            cluster.namespace
        );
    }
    let pods = cluster.api::<Pod>();
    let selector = format!("{}={},{}=0", label::NAME, name.name, label::WORKER_INDEX);
    let leaders = cluster
        .list::<Pod>(&selector)
        .await
        .context("cannot list leader pods")?;
    let lws = cluster
        .api::<LeaderWorkerSet>()
        .get(&name.name)
        .await
        .with_context(|| format!("cannot read {name}"))?;
    let leaders = objects::members(&lws.object, leaders);
    let selected = select_leaders(&leaders, group.as_deref()).map_err(anyhow::Error::msg)?;
    if selected.is_empty() {
        output::print_line(&format!("no group of {} needs recovery", name.name))?;
    }
    for leader in selected {
        let patch = Patch::Merge(recovery_patch(leader));
        pods.patch(&leader.name_any(), &write.patch_params(), &patch)
            .await
            .context("cannot annotate the leader pod")?;
        output::print_line(&format!(
            "group {} of {} is recovered",
            group_index(leader),
            name.name
        ))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Selects the leader pods to annotate.
///
/// # Errors
/// Fails if `group` does not exist or has not exhausted its restart limit.
pub fn select_leaders<'a>(leaders: &'a [Pod], group: Option<&str>) -> Result<Vec<&'a Pod>, String> {
    let is_exhausted = |leader: &&Pod| state::is_exhausted(&Meta::filtered(&leader.metadata));
    let Some(group) = group else {
        return Ok(leaders.iter().filter(is_exhausted).collect());
    };
    let is_match = |leader: &&Pod| objects::is_in_group(leader, group);
    let Some(leader) = leaders.iter().find(is_match) else {
        return Err(format!("group {group} not found"));
    };
    if !is_exhausted(&leader) {
        let name = leader.name_any();
        return Err(format!(
            "the restart limit of group {group} is not exhausted; to recreate the group, delete its leader pod {name}"
        ));
    }
    Ok(vec![leader])
}

fn group_index(leader: &Pod) -> &str {
    leader
        .labels()
        .get(label::GROUP_INDEX)
        .map_or("", String::as_str)
}

/// Builds the patch. The UID makes it fail on a replacement pod with the same name.
fn recovery_patch(leader: &Pod) -> Value {
    let (key, value) = state::encode_recovery_request();
    json!({"metadata": {"uid": leader.metadata.uid, "annotations": {key: value}}})
}

#[cfg(test)]
mod tests {
    use lws_api::names::annotation;

    use super::*;

    fn leader(index: &str, exhausted: bool) -> Pod {
        let annotations = if exhausted {
            json!({annotation::RESTART_BUDGET_EXHAUSTED: "true"})
        } else {
            json!({})
        };
        let labels = json!({label::GROUP_INDEX: index});
        serde_json::from_value(json!({"metadata": {"name": format!("llm-{index}"), "uid": "u", "labels": labels, "annotations": annotations}})).unwrap()
    }

    #[test]
    fn a_leader_with_an_empty_leader_name_is_selected_by_its_own_name() {
        let mut leaders = [leader("1", true)];
        leaders[0]
            .annotations_mut()
            .insert(annotation::LEADER_NAME.to_owned(), String::new());
        assert_eq!(select_leaders(&leaders, Some("llm-1")).unwrap().len(), 1);
    }

    #[test]
    fn selects_only_exhausted_groups() {
        let leaders = [leader("0", false), leader("1", true), leader("2", true)];
        let names = |group| -> Result<Vec<String>, String> {
            Ok(select_leaders(&leaders, group)?
                .into_iter()
                .map(ResourceExt::name_any)
                .collect())
        };
        assert_eq!(names(None).unwrap(), ["llm-1", "llm-2"]);
        assert_eq!(names(Some("1")).unwrap(), ["llm-1"]);
        assert_eq!(names(Some("llm-2")).unwrap(), ["llm-2"]);
        assert!(
            names(Some("0"))
                .unwrap_err()
                .contains("delete its leader pod llm-0")
        );
        assert_eq!(names(Some("7")).unwrap_err(), "group 7 not found");
        let leaders = [leader("c6da7bcc0123", true), leader("12345678", true)];
        for (group, found) in [("c6da7bcc", true), ("c6da7b", false), ("1234567", false)] {
            assert_eq!(
                select_leaders(&leaders, Some(group)).is_ok(),
                found,
                "{group}"
            );
        }
    }

    #[test]
    fn patch_has_a_uid_precondition() {
        let expected =
            json!({"metadata": {"uid": "u", "annotations": {annotation::RECOVER: "true"}}});
        assert_eq!(recovery_patch(&leader("1", true)), expected);
    }
}
