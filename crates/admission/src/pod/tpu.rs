//! Environment variables that let the TPU containers of a group find each other.

use lws_api::names::{TPU_RESOURCE, annotation, env, label};
use lws_model::identity::Subgroups;
use lws_model::json::{CONTAINER_LISTS, list_at, str_at};
use lws_model::{is_positive, state};
use serde_json::Value;

use super::Denial;
use super::env::Addition;
use super::object::{MemberRole, SubmittedPod};

/// Default port of the first TPU container.
const FIRST_PORT: i64 = 8476;

/// A container that requests TPUs, with the port it listens on.
struct TpuContainer<'a> {
    list: &'static str,
    index: usize,
    env: &'a [Value],
    port: String,
}

/// A TPU *slice*: Google's term for interconnected TPU hosts, unrelated to the slices of a
/// DisaggregatedSet.
///
/// The slice consists of the hosts `first..=last`. `base` is the name of host 0, the leader, and
/// `domain` is the subdomain of the pods.
struct TpuSlice<'d> {
    base: &'d str,
    domain: &'d str,
    first: i64,
    last: i64,
}

/// Returns the variables for the pod's TPU containers, or none if the user already set the hosts.
pub(super) fn variables(pod: &SubmittedPod<'_>, size: i64) -> Result<Vec<Addition>, Denial> {
    let in_subgroup = state::has_subgroups(pod);
    let port_step = if in_subgroup { 0 } else { 1 };
    let containers: Vec<_> = tpu_containers(&pod.json, port_step).collect();
    let Some(first) = containers.first() else {
        return Ok(Vec::new());
    };
    if has_own_hosts(first.env) {
        return Ok(Vec::new());
    }
    // With `LeaderExcluded`, the leader is in no subgroup, so it is a member of no TPU slice.
    // Admission denies this layout, but stored sets can have it.
    if in_subgroup && pod.role == MemberRole::Leader && state::is_leader_excluded(pod) {
        return Ok(Vec::new());
    }
    if in_subgroup {
        Ok(vec![subgroup_variables(pod, size, first)?])
    } else {
        group_variables(pod, size, &containers)
    }
}

/// Lists the TPU containers, init containers last. Their default ports are `port_step` apart.
fn tpu_containers(pod: &Value, port_step: i64) -> impl Iterator<Item = TpuContainer<'_>> {
    let all = CONTAINER_LISTS.into_iter().flat_map(move |list| {
        list_at(pod, list)
            .iter()
            .enumerate()
            .map(move |(index, container)| (list, index, container))
    });
    let with_tpu = all.filter(|(_, _, container)| requests_tpus(container));
    (0..)
        .zip(with_tpu)
        .map(move |(position, (list, index, container))| {
            let env = list_at(container, "/env");
            let own_port = variable(env, env::TPU_PROCESS_PORT);
            let default_port = || (FIRST_PORT + position * port_step).to_string();
            let port = own_port.map_or_else(default_port, |port| str_at(port, "/value").to_owned());
            TpuContainer {
                list,
                index,
                env,
                port,
            }
        })
}

/// Returns whether a container has a request or a limit for TPUs that is above 0.
pub(crate) fn requests_tpus(container: &Value) -> bool {
    ["limits", "requests"]
        .iter()
        .filter_map(|kind| container.get("resources")?.get(kind)?.get(TPU_RESOURCE))
        .any(|quantity| match quantity {
            Value::String(quantity) => is_positive(quantity),
            number => number.as_f64().is_some_and(|number| number > 0.0),
        })
}

/// Returns whether the variables of a container say which TPU hosts it works with.
pub(crate) fn has_own_hosts(env: &[Value]) -> bool {
    [env::TPU_WORKER_HOSTNAMES, env::TPU_WORKER_ID]
        .iter()
        .any(|name| variable(env, name).is_some())
}

fn variable<'a>(env: &'a [Value], name: &str) -> Option<&'a Value> {
    env.iter().find(|entry| str_at(entry, "/name") == name)
}

/// Builds the variables for a TPU slice that spans the group. Each TPU container is a TPU worker.
fn group_variables(
    pod: &SubmittedPod<'_>,
    size: i64,
    containers: &[TpuContainer<'_>],
) -> Result<Vec<Addition>, Denial> {
    let is_leader = pod.role == MemberRole::Leader;
    let with_leader = is_leader || state::leader_requests_tpus(pod);
    let index = if is_leader {
        0
    } else {
        pod.label_number(label::WORKER_INDEX)?
    };
    let first_host = if with_leader { 0 } else { 1 };
    let position = index.saturating_sub(first_host);
    let slice = slice(pod, first_host, size.saturating_sub(1))?;
    let per_pod = i64::try_from(containers.len()).unwrap_or(i64::MAX);
    slice.check_size(pod, containers)?;

    let hosts = slice.list(|host| vec![host; containers.len()].join(","));
    let addresses = slice.list(|host| {
        let each: Vec<_> = containers
            .iter()
            .map(|container| format!("{host}:{}", container.port))
            .collect();
        each.join(",")
    });
    let additions = (0..).zip(containers).map(|(offset, container)| {
        let id = position.saturating_mul(per_pod).saturating_add(offset);
        container.addition(hosts.clone(), id, slice.base, addresses.clone())
    });
    Ok(additions.collect())
}

/// Builds the variables for a TPU slice that spans a subgroup. A leader without TPUs is left out.
/// Only one container per pod is a TPU worker.
fn subgroup_variables(
    pod: &SubmittedPod<'_>,
    group_size: i64,
    container: &TpuContainer<'_>,
) -> Result<Addition, Denial> {
    let subgroups = Subgroups {
        group_size,
        size: pod.annotation_number(annotation::SUBGROUP_SIZE)?,
        excludes_leader: state::is_leader_excluded(pod),
    };
    let subgroup = pod.label_number(label::SUBGROUP_INDEX)?;
    let worker = pod.label_number(label::WORKER_INDEX)?;
    let (mut first, last) = subgroups
        .members(subgroup)
        .ok_or_else(|| pod.not_a_number("annotation", annotation::SUBGROUP_SIZE))?;
    let with_leader = pod.role == MemberRole::Leader
        || (state::leader_requests_tpus(pod) && !subgroups.excludes_leader);
    if !with_leader {
        first = first.max(1);
    }
    let id = worker.saturating_sub(first);
    let slice = slice(pod, first, last)?;
    slice.check_size(pod, std::slice::from_ref(container))?;

    let hosts = slice.list(|host| host);
    let addresses = slice.list(|host| format!("{host}:{}", container.port));
    Ok(container.addition(hosts, id, slice.base, addresses))
}

/// Returns the TPU slice of the hosts `first..=last`, with hostnames derived from the pod's name.
fn slice<'d>(pod: &'d SubmittedPod<'_>, first: i64, last: i64) -> Result<TpuSlice<'d>, Denial> {
    let base = match pod.role {
        MemberRole::Leader if pod.is_hash() => pod.hostname(),
        MemberRole::Leader => pod.name,
        MemberRole::Worker => pod.parent_and_ordinal()?.0,
    };
    Ok(TpuSlice {
        base,
        domain: pod.subdomain(),
        first,
        last,
    })
}

impl TpuSlice<'_> {
    /// Denies the pod if the TPU host and address lists would make it too large. Call it before
    /// building the lists.
    ///
    /// Both lists have an entry per host and container, and every container gets both lists.
    fn check_size(
        &self,
        pod: &SubmittedPod<'_>,
        containers: &[TpuContainer<'_>],
    ) -> Result<(), Denial> {
        // Count at least one host, because the leader's name (`base`) is copied into a variable
        // even if the host lists are empty.
        let hosts = self
            .last
            .saturating_sub(self.first)
            .saturating_add(1)
            .max(1);
        let entries = 2 * self.host(self.last).len() + ",:,".len();
        let bytes = containers
            .iter()
            .map(|container| entries + container.port.len())
            .fold(0, usize::saturating_add)
            .saturating_mul(usize::try_from(hosts).unwrap_or(usize::MAX))
            .saturating_mul(containers.len());
        pod.check_size(bytes, "TPU_WORKER_HOSTNAMES and TPU_PROCESS_ADDRESSES")
    }

    /// Joins the results of `each` for all hostnames with commas.
    fn list(&self, each: impl Fn(String) -> String) -> String {
        let members: Vec<_> = (self.first..=self.last)
            .map(|member| each(self.host(member)))
            .collect();
        members.join(",")
    }

    fn host(&self, member: i64) -> String {
        let Self { base, domain, .. } = self;
        if member == 0 {
            format!("{base}.{domain}")
        } else {
            format!("{base}-{member}.{domain}")
        }
    }
}

impl TpuContainer<'_> {
    /// Builds the container's variables, including the port unless the user set it.
    fn addition(&self, hosts: String, id: i64, slice: &str, addresses: String) -> Addition {
        let mut entries = vec![
            (env::TPU_WORKER_HOSTNAMES, hosts),
            (env::TPU_WORKER_ID, id.to_string()),
            (env::TPU_NAME, slice.to_owned()),
            (env::TPU_PROCESS_ADDRESSES, addresses),
        ];
        if variable(self.env, env::TPU_PROCESS_PORT).is_none() {
            entries.push((env::TPU_PROCESS_PORT, self.port.clone()));
        }
        Addition {
            list: self.list,
            index: self.index,
            entries,
        }
    }
}
