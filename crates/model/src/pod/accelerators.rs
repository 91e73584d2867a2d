//! Counts the *accelerators* of a pod: the GPUs, TPUs and similar devices that it gets from a
//! device plugin.

use lws_api::names::TPU_RESOURCE;
use serde_json::json;

use crate::{Quantity, wire};

/// The known accelerators whose resource name does not end in `/gpu`. Unknown extended resources
/// are not counted, because they may be other devices, such as network adapters.
const OTHER_RESOURCES: [&str; 6] = [
    TPU_RESOURCE,
    "aws.amazon.com/neuron",
    "gpu.intel.com/i915",
    "gpu.intel.com/xe",
    "habana.ai/gaudi",
    "huawei.com/Ascend910",
];
/// The prefix of the resources for a partition of an NVIDIA GPU.
const MIG_PREFIX: &str = "nvidia.com/mig-";

/// Returns the number of accelerators that the scheduler reserves for a pod.
pub(crate) fn count(spec: &wire::PodSpec) -> u32 {
    let (mut sidecars, mut init_peak) = (0_u32, 0_u32);
    for container in spec.init_containers.iter().flatten() {
        let running = sidecars.saturating_add(of_container(container));
        init_peak = init_peak.max(running);
        if container.restart_policy.as_deref() == Some("Always") {
            sidecars = running;
        }
    }
    spec.containers
        .iter()
        .flatten()
        .map(of_container)
        .fold(sidecars, u32::saturating_add)
        .max(init_peak)
}

/// Counts the accelerators of a container. It reads the limits, because Kubernetes requires a limit
/// for every extended resource.
fn of_container(container: &wire::Container) -> u32 {
    let Some(resources) = &container.resources else {
        return 0;
    };
    resources
        .limits
        .iter()
        .flatten()
        .filter(|(name, _)| is_accelerator(name))
        .filter_map(|(_, amount)| {
            Quantity::parse(&json!(amount.0))?
                .into_decimal()
                .parse::<u32>()
                .ok()
        })
        .fold(0, u32::saturating_add)
}

fn is_accelerator(resource: &str) -> bool {
    resource.ends_with("/gpu")
        || resource.starts_with(MIG_PREFIX)
        || OTHER_RESOURCES.contains(&resource)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn container(resource: &str, amount: &str) -> Value {
        json!({"resources": {"limits": {resource: amount}}})
    }

    fn count_in(spec: Value) -> u32 {
        count(&serde_json::from_str(&spec.to_string()).unwrap())
    }

    #[test]
    fn counts_only_accelerators() {
        for (resource, amount, expected) in [
            ("nvidia.com/gpu", "8", 8),
            ("amd.com/gpu", "1k", 1000),
            ("nvidia.com/mig-1g.10gb", "2", 2),
            ("google.com/tpu", "4", 4),
            ("vpc.amazonaws.com/efa", "4", 0),
            ("cpu", "4", 0),
            ("nvidia.com/gpu", "-1", 0),
        ] {
            let spec = json!({"containers": [container(resource, amount)]});
            assert_eq!(count_in(spec), expected, "{resource}: {amount}");
        }
    }

    #[test]
    fn containers_reuse_the_devices_of_init_containers_but_not_of_sidecars() {
        let gpus = |amount| container("nvidia.com/gpu", amount);
        let mut sidecar = gpus("1");
        sidecar["restartPolicy"] = json!("Always");
        for (init, expected) in [
            (json!([gpus("4")]), 4),
            (json!([gpus("8")]), 8),
            (json!([sidecar]), 5),
            (json!([sidecar, gpus("8")]), 9),
        ] {
            let spec = json!({"initContainers": init, "containers": [gpus("2"), gpus("2")]});
            assert_eq!(count_in(spec), expected, "{init}");
        }
    }
}
