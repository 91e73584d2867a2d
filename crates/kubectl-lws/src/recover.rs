//! `kubectl lws recover`: recreates groups that exhausted their restart limit.
//!
//! The command only annotates the leader pod. The controller recreates the group.

use std::process::ExitCode;

use anyhow::Result;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use lws_api::names::annotation;
use lws_model::{Meta, state};

use crate::cluster::Connection;
use crate::members::names;
use crate::names::NameArg;
use crate::update::WriteOptions;
use crate::{members, objects, output};

/// Arguments of `kubectl lws recover`.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  kubectl lws recover llm                       Recover all groups that exceeded maxGroupRestarts
  kubectl lws recover llm 1                     Recover only group 1
  kubectl lws recover dset/llm --role decode    Recover the groups of one role

Recovery resets the restart count and removes the failed pods, so inspect them first.")]
pub struct Arguments {
    /// NAME, lws/NAME or dset/NAME.
    name: NameArg,
    /// Group index or key as shown by `kubectl lws status`, or the name of the leader pod.
    group: Option<String>,
    /// Recover only groups of this role of a DisaggregatedSet.
    #[arg(long, value_parser = parse_role)]
    role: Option<String>,
    #[command(flatten)]
    write: WriteOptions,
}

/// Parses `--role`, and rejects a sub-role. The pods of a group that exhausted its restart limit
/// are terminating, and may have lost their sub-role label.
fn parse_role(text: &str) -> Result<String, String> {
    match text.split_once('/') {
        Some((role, _)) => Err(format!(
            "groups cannot be recovered by sub-role; use --role {role}"
        )),
        None => Ok(text.to_owned()),
    }
}

/// Asks the controller to recreate the named group, or all groups that exhausted their restart
/// limit.
pub async fn run(connection: &Connection, arguments: &Arguments) -> Result<ExitCode> {
    let Arguments {
        name,
        group,
        role,
        write,
    } = arguments;
    let cluster = connection.connect().await?;
    let name = name.resolve(&cluster).await?;
    let leaders = members::leaders(&cluster, &name, role.as_deref()).await?;
    let selected = select_leaders(&leaders, group.as_deref()).map_err(anyhow::Error::msg)?;
    if selected.is_empty() {
        let scope = match role {
            Some(role) => format!("role {role} of {}", name.name),
            None => name.name.clone(),
        };
        output::print_line(&format!("no group of {scope} needs recovery"))?;
    }
    for leader in selected {
        let request = (annotation::RECOVER, Some("true"));
        members::annotate(&cluster, leader, request, write, "recovered").await?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Selects the leader pods of the groups that exhausted their restart limit, or only that of
/// `group`.
///
/// # Errors
/// Fails unless `group` matches exactly one such group.
pub fn select_leaders<'a>(leaders: &'a [Pod], group: Option<&str>) -> Result<Vec<&'a Pod>, String> {
    let is_exhausted = |leader: &&Pod| state::is_exhausted(&Meta::filtered(&leader.metadata));
    let Some(group) = group else {
        return Ok(leaders.iter().filter(is_exhausted).collect());
    };
    let (exhausted, others): (Vec<&Pod>, Vec<&Pod>) = leaders
        .iter()
        .filter(|leader| objects::is_in_group(leader, group))
        .partition(is_exhausted);
    match (exhausted.as_slice(), others.as_slice()) {
        ([leader], _) => Ok(vec![*leader]),
        ([], []) => Err(format!("group {group} not found")),
        ([], [leader]) => Err(format!(
            "the restart limit of group {group} is not exhausted; to recreate the group, delete its leader pod {}",
            leader.name_any()
        )),
        ([], _) => Err(format!(
            "no group {group} has exhausted its restart limit; their leader pods are {}",
            names(&others)
        )),
        _ => Err(members::ambiguous(group, &exhausted)),
    }
}

#[cfg(test)]
mod tests {
    use lws_api::names::label;
    use serde_json::json;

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
    fn index_that_several_roles_share_must_match_one_exhausted_group() {
        for (exhausted, group, expected) in [
            ([false, true], "0", Ok("decode-0")),
            ([true, true], "decode-0", Ok("decode-0")),
            ([true, true], "0", Err("instead: prefill-0, decode-0")),
            ([false, false], "0", Err("no group 0 has exhausted")),
            ([false, true], "prefill-0", Err("is not exhausted")),
        ] {
            let mut leaders = exhausted.map(|exhausted| leader("0", exhausted));
            leaders[0].metadata.name = Some("prefill-0".to_owned());
            leaders[1].metadata.name = Some("decode-0".to_owned());
            let selected = select_leaders(&leaders, Some(group));
            match expected {
                Ok(name) => assert_eq!(names(&selected.unwrap()), name),
                Err(part) => assert!(selected.unwrap_err().contains(part), "{part}"),
            }
        }
    }
}
