//! Measures the capacity that pods occupy and need, one resource at a time.

use std::collections::BTreeMap;

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_model::Pod;
use lws_resources::group_size;
use lws_resources::requests::devices;

/// The resource of which every pod requests 1. It measures groups that request no device.
pub(crate) const PODS: &str = "pods";

/// The amounts that a leader and a worker request, by the name of the resource.
pub type Amounts = BTreeMap<String, [u64; 2]>;

/// The [devices] that the pods of a group request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupRequests {
    /// The amounts of each kind of device.
    pub devices: Amounts,
    workers: u64,
}

impl GroupRequests {
    /// Reads the requests from the templates of `spec`.
    pub fn of(spec: &LeaderWorkerSetSpec) -> Self {
        let template = &spec.leader_worker_template;
        let mut amounts = Amounts::new();
        for (name, amount) in devices(template.leader_template()) {
            amounts.insert(name, [amount, 0]);
        }
        for (name, amount) in devices(&template.worker_template) {
            let [_, of_worker] = amounts.entry(name).or_default();
            *of_worker = amount;
        }
        Self {
            devices: amounts,
            workers: group_size(spec).saturating_sub(1).into(),
        }
    }

    /// Lists the requested devices, or `pods` if there are none.
    pub fn resources(&self) -> impl Iterator<Item = &str> {
        let devices = self.devices.keys().map(String::as_str);
        devices.chain(self.devices.is_empty().then_some(PODS))
    }

    fn per_pod(&self, resource: &str) -> [u64; 2] {
        let default = [u64::from(resource == PODS); 2];
        self.devices.get(resource).copied().unwrap_or(default)
    }

    /// Returns how much of `resource` the whole group requests.
    pub fn total(&self, resource: &str) -> u64 {
        let [leader, worker] = self.per_pod(resource);
        leader.saturating_add(worker.saturating_mul(self.workers))
    }

    /// Returns how much of `resource` these pods request.
    pub fn sum<'a>(&self, resource: &str, pods: impl IntoIterator<Item = &'a Pod>) -> u64 {
        let [leader, worker] = self.per_pod(resource);
        pods.into_iter()
            .map(|pod| if pod.is_leader() { leader } else { worker })
            .fold(0, u64::saturating_add)
    }

    /// Returns whether the group requests more of some resource than the `other` group.
    pub fn exceeds(&self, other: &Self) -> bool {
        self.resources().any(|it| self.total(it) > other.total(it))
    }
}
