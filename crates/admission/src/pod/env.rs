//! Injects environment variables into the containers of a group pod.

use std::collections::BTreeSet;

use lws_api::names::{annotation, ds_env, ds_label, env, label};
use lws_model::json::{CONTAINER_LISTS, list_at, list_at_mut};
use lws_model::state;
use serde_json::{Value, json};

use super::Denial;
use super::object::{MemberRole, SubmittedPod};

/// Bytes counted per variable in addition to its value, for its name and its patch operation.
const VARIABLE_OVERHEAD: usize = 256;

/// The name and value of an environment variable.
pub(super) type Variable = (&'static str, String);

/// Variables to append to the container at `index` of one of the [`CONTAINER_LISTS`].
#[derive(Debug)]
pub(super) struct Addition {
    pub(super) list: &'static str,
    pub(super) index: usize,
    pub(super) entries: Vec<Variable>,
}

/// Prepends the group's variables to every container, and appends `additions`.
pub(super) fn inject(pod: &mut SubmittedPod<'_>, additions: &[Addition]) -> Result<(), Denial> {
    let common = group_variables(pod)?;

    // Every container gets a copy of the variables, so check the total size before allocating them.
    let containers = CONTAINER_LISTS
        .iter()
        .map(|list| list_at(&pod.json, list).len());
    let appended = additions.iter().map(|addition| size(&addition.entries));
    let total = size(&common)
        .saturating_mul(containers.sum())
        .saturating_add(appended.sum());
    pod.check_size(total, "group metadata and environment variables")?;

    for list in CONTAINER_LISTS {
        for container in list_at_mut(&mut pod.json, list) {
            extend(container, &common, &[]);
        }
    }
    for addition in additions {
        let pointer = format!("{}/{}", addition.list, addition.index);
        if let Some(container) = pod.json.pointer_mut(&pointer) {
            extend(container, &[], &addition.entries);
        }
    }
    Ok(())
}

fn size(variables: &[Variable]) -> usize {
    variables
        .iter()
        .map(|(_, value)| json!(value).to_string().len() + VARIABLE_OVERHEAD)
        .sum()
}

/// Adds variables before and after a container's own. Of variables with the same name, the first is
/// kept.
fn extend(container: &mut Value, before: &[Variable], after: &[Variable]) {
    let Some(container) = container.as_object_mut() else {
        return;
    };
    let current = match container.remove("env") {
        Some(Value::Array(current)) => current,
        _ => Vec::new(),
    };
    let to_json = |(name, value): &Variable| json!({"name": name, "value": value});
    let mut names = BTreeSet::new();
    let all = before
        .iter()
        .map(to_json)
        .chain(current)
        .chain(after.iter().map(to_json));
    let mut unique = Vec::new();
    for variable in all {
        if let Some(name) = variable.get("name").and_then(Value::as_str)
            && !names.insert(name.to_owned())
        {
            continue;
        }
        unique.push(variable);
    }
    container.insert("env".to_owned(), Value::Array(unique));
}

/// Returns the variables that precede the user's: one for each DisaggregatedSet label that the
/// pod has, then those of the group.
fn group_variables(pod: &SubmittedPod<'_>) -> Result<Vec<Variable>, Denial> {
    let size = state::raw_group_size(pod).unwrap_or_default().to_owned();
    let index = pod.label_or_empty(label::WORKER_INDEX).to_owned();
    let mut variables = Vec::new();
    for (name, key) in ds_env::ALL.into_iter().zip(ds_label::INJECTED) {
        if let Some(value) = pod.label(key) {
            variables.push((name, value.to_owned()));
        }
    }
    variables.extend([
        (env::LEADER_ADDRESS, leader_address(pod)?),
        (env::GROUP_SIZE, size),
        (env::WORKER_INDEX, index),
    ]);
    Ok(variables)
}

/// Returns the leader's DNS name, from the `leader-address` annotation that the controller sets on
/// workers. Without the annotation, derives the name from the pod, and fails for a worker with
/// `groupIdentity: Hash`.
fn leader_address(pod: &SubmittedPod<'_>) -> Result<String, Denial> {
    if let Some(address) = state::leader_address(pod)
        && !address.is_empty()
    {
        return Ok(address.to_owned());
    }
    let (subdomain, namespace) = (pod.subdomain(), pod.namespace);
    if pod.role == MemberRole::Leader && !pod.hostname().is_empty() {
        return Ok(format!("{}.{subdomain}.{namespace}", pod.hostname()));
    }
    if pod.is_hash() {
        return Err(pod.missing("annotation", annotation::LEADER_ADDRESS));
    }
    let lws_name = pod.label_or_empty(label::NAME);
    let group = pod
        .label(label::GROUP_INDEX)
        .ok_or_else(|| pod.missing("label", label::GROUP_INDEX))?;
    Ok(format!("{lws_name}-{group}.{subdomain}.{namespace}"))
}
