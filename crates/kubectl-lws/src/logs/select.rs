//! Selects the containers whose logs are printed.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Result, bail, ensure};
use k8s_openapi::api::core::v1::{ContainerState, ContainerStatus, Pod};
use kube::ResourceExt;
use lws_api::names::label;

use crate::objects::is_in_group;

const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// The arguments that select pods and containers.
#[derive(clap::Args, Default)]
pub struct Filter {
    /// Group index or key as shown by `kubectl lws status`, or the name of the leader pod. Defaults
    /// to all groups.
    group: Option<String>,
    /// Container name. Pods without it are skipped. Defaults to each pod's default container.
    #[arg(short, long)]
    container: Option<String>,
    /// Include all containers and init containers.
    #[arg(long, conflicts_with = "container")]
    all_containers: bool,
    /// Print the logs of the previous instance of each container that restarted.
    #[arg(short, long)]
    pub previous: bool,
}

/// One instance of a container. A restart or a replacement pod is a different instance.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source {
    pub pod: String,
    pub container: String,
    pub has_started: bool,
    pod_uid: Option<String>,
    restarts: i32,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.pod, self.container)
    }
}

impl Filter {
    /// Returns the selected containers in group and worker order. Fails if there are none.
    pub fn select(&self, pods: &[Pod]) -> Result<Vec<Source>> {
        ensure!(!pods.is_empty(), "no pods found");
        let mut pods: Vec<&Pod> = pods.iter().collect();
        if let Some(group) = &self.group {
            pods.retain(|pod| is_in_group(pod, group));
            ensure!(!pods.is_empty(), "group {group} not found");
        }
        pods.sort_by_key(|&pod| {
            // Comparing lengths first sorts indexes numerically.
            [label::NAME, label::GROUP_INDEX, label::WORKER_INDEX]
                .map(|key| pod.labels().get(key).map(|value| (value.len(), value)))
        });
        let names: BTreeSet<&str> = pods.iter().flat_map(|pod| containers(pod)).collect();
        if let Some(name) = self.container.as_deref()
            && !names.contains(name)
        {
            bail!(
                "container {name} not found; choose from {}",
                Vec::from_iter(names).join(", ")
            );
        }
        let mut sources = Vec::new();
        for pod in pods {
            let chosen = self.container.as_deref().or_else(|| default_container(pod));
            for name in containers(pod) {
                if self.all_containers || Some(name) == chosen {
                    sources.extend(self.source(pod, name));
                }
            }
        }
        ensure!(
            !sources.is_empty(),
            "no container has a previous run; the logs of a recreated group are deleted with its pods"
        );
        Ok(sources)
    }

    /// Returns the log source for a container, or `None` if `--previous` is set and the container
    /// has not restarted.
    fn source(&self, pod: &Pod, container: &str) -> Option<Source> {
        let status = container_status(pod, container);
        let has_run =
            |state: &ContainerState| state.running.is_some() || state.terminated.is_some();
        let has_current = status
            .and_then(|status| status.state.as_ref())
            .is_some_and(has_run);
        let has_previous = status
            .and_then(|status| status.last_state.as_ref())
            .is_some_and(has_run);
        if self.previous && !has_previous {
            return None;
        }
        Some(Source {
            pod: pod.name_any(),
            container: container.to_owned(),
            // During CrashLoopBackOff, the kubelet serves the log of the last instance.
            has_started: has_current || has_previous,
            pod_uid: pod.uid(),
            restarts: status.map_or(0, |status| status.restart_count),
        })
    }
}

fn container_status<'a>(pod: &'a Pod, container: &str) -> Option<&'a ContainerStatus> {
    let status = pod.status.as_ref()?;
    let init = status.init_container_statuses.iter().flatten();
    init.chain(status.container_statuses.iter().flatten())
        .find(|status| status.name == container)
}

/// Returns the names of the init containers, followed by those of the other containers.
fn containers(pod: &Pod) -> impl Iterator<Item = &str> {
    pod.spec
        .iter()
        .flat_map(|spec| {
            spec.init_containers
                .iter()
                .flatten()
                .chain(&spec.containers)
        })
        .map(|container| container.name.as_str())
}

/// Returns the container that kubectl would choose: the annotated one if it exists, or the first.
fn default_container(pod: &Pod) -> Option<&str> {
    let annotated = pod.annotations().get(DEFAULT_CONTAINER).map(String::as_str);
    let first = pod.spec.as_ref()?.containers.first()?.name.as_str();
    containers(pod)
        .find(|name| Some(*name) == annotated)
        .or(Some(first))
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};
    use lws_api::names::annotation;
    use serde_json::{Value, json};

    use super::*;
    use crate::fixtures::{from_json, merged};

    fn pod(name: &str, group: &str, worker: &str, patch: Value) -> Pod {
        let labels = json!({label::GROUP_INDEX: group, label::WORKER_INDEX: worker});
        let pod = json!({
            "metadata": {"name": name, "labels": labels},
            "spec": {"containers": [{"name": "app"}]},
        });
        from_json(merged(pod, patch))
    }

    fn pods() -> [Pod; 3] {
        let crashed = json!({
            "name": "app", "image": "", "imageID": "", "ready": false, "restartCount": 1,
            "state": {"waiting": {}}, "lastState": {"terminated": {"exitCode": 1}},
        });
        let worker = json!({
            "metadata": {"annotations": {annotation::LEADER_NAME: "llm-2"}},
            "status": {"containerStatuses": [crashed]},
        });
        let leader = json!({
            "metadata": {"annotations": {DEFAULT_CONTAINER: "cache"}},
            "spec": {"initContainers": [{"name": "init"}], "containers": [{"name": "app"}, {"name": "cache"}]},
        });
        [
            pod("llm-10", "10", "0", json!({})),
            pod("llm-2-1", "2", "1", worker),
            pod("llm-2", "2", "0", leader),
        ]
    }

    #[test]
    fn selects_groups_and_containers() {
        for (line, expected) in [
            ("logs", Ok("llm-2/cache llm-2-1/app llm-10/app")),
            ("logs 2", Ok("llm-2/cache llm-2-1/app")),
            ("logs llm-2 -c app", Ok("llm-2/app llm-2-1/app")),
            ("logs -c init", Ok("llm-2/init")),
            (
                "logs 2 --all-containers",
                Ok("llm-2/init llm-2/app llm-2/cache llm-2-1/app"),
            ),
            ("logs --previous", Ok("llm-2-1/app")),
            ("logs 10 --previous", Err("no container has a previous run")),
            ("logs 1", Err("group 1 not found")),
            ("logs -c z", Err("choose from app, cache, init")),
        ] {
            let matches =
                Filter::augment_args(Command::new("logs")).get_matches_from(line.split(' '));
            let sources = Filter::from_arg_matches(&matches).unwrap().select(&pods());
            match expected {
                Ok(expected) => {
                    let names: Vec<_> = sources.unwrap().iter().map(Source::to_string).collect();
                    assert_eq!(names.join(" "), expected, "{line}");
                }
                Err(part) => assert!(sources.unwrap_err().to_string().contains(part), "{line}"),
            }
        }
    }

    #[test]
    fn container_in_backoff_has_a_log_and_a_pending_one_does_not() {
        let sources = Filter::default().select(&pods()).unwrap();
        let started: Vec<_> = sources.iter().map(|source| source.has_started).collect();
        assert_eq!(started, [false, true, false]);
    }
}
