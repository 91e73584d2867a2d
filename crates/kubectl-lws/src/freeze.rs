//! `kubectl lws freeze` and `unfreeze`: keep a failed group as it is, so that a user can inspect it.
//!
//! The commands only annotate the leader pod.

use std::process::ExitCode;

use anyhow::{Result, bail, ensure};
use k8s_openapi::api::core::v1::Pod;
use lws_api::names::annotation;

use crate::cluster::Connection;
use crate::names::NameArg;
use crate::update::WriteOptions;
use crate::{members, objects};

/// Arguments of `kubectl lws freeze` and `kubectl lws unfreeze`.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  kubectl lws freeze llm 1                       Keep group 1 although it fails or hangs
  kubectl lws freeze dset/llm 0 --role decode    Keep group 0 of one role
  kubectl lws unfreeze llm 1                     Recreate group 1 if it has failed meanwhile

A rollout, a scale-down or a drain still removes a frozen group.")]
pub struct Arguments {
    /// NAME, lws/NAME or dset/NAME.
    name: NameArg,
    /// Group index or key as shown by `kubectl lws status`, or the name of the leader pod.
    group: String,
    /// The role of a DisaggregatedSet that has the group.
    #[arg(long)]
    role: Option<String>,
    #[command(flatten)]
    write: WriteOptions,
}

/// Freezes or unfreezes one group.
pub async fn run(connection: &Connection, arguments: &Arguments, freeze: bool) -> Result<ExitCode> {
    let cluster = connection.connect().await?;
    let name = arguments.name.resolve(&cluster).await?;
    let leaders = members::leaders(&cluster, &name, arguments.role.as_deref()).await?;
    let leader = select_leader(&leaders, &arguments.group, freeze)?;
    let request = (annotation::FREEZE, freeze.then_some("true"));
    let state = if freeze { "frozen" } else { "unfrozen" };
    members::annotate(&cluster, leader, request, &arguments.write, state).await?;
    Ok(ExitCode::SUCCESS)
}

fn select_leader<'a>(leaders: &'a [Pod], group: &str, freeze: bool) -> Result<&'a Pod> {
    let found = Vec::from_iter(leaders.iter().filter(|it| objects::is_in_group(it, group)));
    let leader = match found.as_slice() {
        [] => bail!("group {group} not found; `kubectl lws status` lists the groups"),
        [leader] => *leader,
        _ => bail!(members::ambiguous(group, &found)),
    };
    ensure!(
        !freeze || leader.metadata.deletion_timestamp.is_none(),
        "group {group} cannot be frozen, because it is exhausted or its pods are terminating"
    );
    Ok(leader)
}

#[cfg(test)]
mod tests {
    use kube::ResourceExt;
    use lws_api::names::label;
    use serde_json::json;

    use super::*;
    use crate::fixtures::from_json;

    #[test]
    fn selects_one_group_that_is_not_being_deleted() {
        let leaders: [Pod; 3] = [
            ("prefill-0", "0", None),
            ("decode-0", "0", None),
            ("decode-1", "1", Some("2026-01-01T00:00:00Z")),
        ]
        .map(|(name, index, deleted)| {
            let labels = json!({label::GROUP_INDEX: index});
            from_json(
                json!({"metadata": {"name": name, "labels": labels, "deletionTimestamp": deleted}}),
            )
        });
        for (group, freeze, expected) in [
            ("decode-0", true, Ok("decode-0")),
            ("0", true, Err("instead: prefill-0, decode-0")),
            ("1", true, Err("cannot be frozen")),
            ("1", false, Ok("decode-1")),
            ("7", false, Err("group 7 not found")),
        ] {
            let selected = select_leader(&leaders, group, freeze);
            match expected {
                Ok(name) => assert_eq!(selected.unwrap().name_any(), name),
                Err(part) => assert!(selected.unwrap_err().to_string().contains(part), "{part}"),
            }
        }
    }
}
