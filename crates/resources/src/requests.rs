//! Computes the effective resource requests of a pod or a group, as the scheduler counts them.

use std::collections::BTreeMap;

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::template::PodTemplate;
use lws_model::Quantity;
use serde::Serialize;
use serde_json::Value;

use super::group_size;

/// The maximum number of different extended resources that are read from a pod template.
const MAX_DEVICE_KINDS: usize = 8;
/// The resource name under which [`devices`] reports that a pod has claims from
/// ResourceClaimTemplates.
pub const CLAIMED_DEVICES: &str = "resourceClaims";

/// Returns the extended resources that a pod from `template` requests, with their amounts.
///
/// If the pod has claims from ResourceClaimTemplates, they count together as one unit of
/// [`CLAIMED_DEVICES`]. lws cannot tell which devices they request: it does not read
/// ResourceClaimTemplates, and their names differ between Helm releases.
// Test: `claim_templates_of_any_name_are_one_resource`.
pub fn devices(template: &PodTemplate) -> BTreeMap<String, u64> {
    let requests = Requests::for_pod(template);
    let extended = requests.extended().take(MAX_DEVICE_KINDS);
    let mut devices = BTreeMap::from_iter(extended.map(|(name, amount)| (name.to_owned(), amount)));
    let claims = template.spec_field("resourceClaims").unwrap_or_default();
    let mut claims = claims.as_array().into_iter().flatten();
    if claims.any(|claim| claim.get("resourceClaimTemplateName").is_some()) {
        devices.insert(CLAIMED_DEVICES.to_owned(), 1);
    }
    devices
}

/// Quantities by resource name. It serializes as a Kubernetes `ResourceList`.
#[derive(Debug, Default, Serialize)]
pub struct Requests(BTreeMap<String, Quantity>);

impl Requests {
    /// Sums the requests of a leader and its workers.
    pub fn for_group(spec: &LeaderWorkerSetSpec) -> Self {
        let template = &spec.leader_worker_template;
        let mut total = Self::for_pod(template.leader_template());
        let workers = group_size(spec) - 1;
        if workers > 0 {
            let mut requests = Self::for_pod(&template.worker_template);
            for quantity in requests.0.values_mut() {
                *quantity = quantity.saturating_mul(workers);
            }
            total.add(&requests);
        }
        total
    }

    /// Returns the requests of a pod that is created from `template`, as `PodRequests` of
    /// `k8s.io/component-helpers` computes them after the API server's defaulting.
    ///
    /// Values that admission adds, such as the defaults of a LimitRange or the overhead of a
    /// RuntimeClass, are not in the template and do not count.
    pub fn for_pod(template: &PodTemplate) -> Self {
        let mut total = Self::for_containers(template);
        let pod_level = template.spec_field("resources").unwrap_or_default();
        // As in the API server, a pod-level limit serves as the default request if no container
        // requests the resource. A limit for huge pages always does, because they cannot be
        // overcommitted.
        for (resource, limit) in Self::parse(pod_level.get("limits")).0 {
            if resource.starts_with("hugepages-") || !total.0.contains_key(&resource) {
                total.0.insert(resource, limit);
            }
        }
        total.0.extend(Self::parse(pod_level.get("requests")).0);
        total.add(&Self::parse(template.spec_field("overhead").as_ref()));
        total
    }

    /// Iterates over the extended resources, such as `nvidia.com/gpu`, with their amounts. Those
    /// are always whole numbers.
    pub fn extended(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().filter_map(|(name, quantity)| {
            let amount = u64::try_from(quantity.nanos()? / 1_000_000_000).ok()?;
            if amount == 0 || !name.contains('/') || name.contains("kubernetes.io/") {
                return None;
            }
            Some((name.as_str(), amount))
        })
    }

    /// Returns the peak requests of a pod's containers, including init containers and sidecars.
    fn for_containers(template: &PodTemplate) -> Self {
        let mut total = Self::default();
        for container in &template.containers() {
            total.add(&Self::for_container(container));
        }
        // Init containers run one at a time, alongside the sidecars that were started before them.
        let (mut sidecars, mut init_peak) = (Self::default(), Self::default());
        for container in &template.init_containers() {
            let mut running = Self::for_container(container);
            if container.get("restartPolicy") == Some(&Value::from("Always")) {
                total.add(&running);
                sidecars.add(&running);
            } else {
                // Add the running sidecars' requests, but only for the resources that this init
                // container requests. For any other resource, `total` already includes the
                // sidecars.
                for (resource, quantity) in &mut running.0 {
                    if let Some(sidecar) = sidecars.0.get(resource) {
                        *quantity = quantity.saturating_add(sidecar);
                    }
                }
                init_peak.raise_to(&running);
            }
        }
        total.raise_to(&init_peak);
        total
    }

    /// Returns the requests of a container. A missing request defaults to the limit, which the API
    /// server does in pods but not in templates.
    fn for_container(container: &Value) -> Self {
        let list = |pointer| Self::parse(container.pointer(pointer));
        let mut requests = list("/resources/limits");
        requests.0.extend(list("/resources/requests").0);
        requests
    }

    /// Returns the number of different resources.
    pub fn resource_count(&self) -> usize {
        self.0.len()
    }

    /// Returns the quantities as strings, by resource name.
    pub fn into_strings(self) -> BTreeMap<String, String> {
        self.0
            .into_iter()
            .map(|(resource, quantity)| (resource, quantity.to_string()))
            .collect()
    }

    /// Parses a resource list. Invalid entries are skipped, because the API server will reject the
    /// pod anyway.
    fn parse(list: Option<&Value>) -> Self {
        let entries = list.and_then(Value::as_object).into_iter().flatten();
        let valid = entries
            .filter_map(|(resource, value)| Some((resource.clone(), Quantity::parse(value)?)))
            .filter(|(_, quantity)| quantity.nanos().is_some());
        Self(valid.collect())
    }

    fn add(&mut self, other: &Self) {
        for (resource, quantity) in &other.0 {
            self.0
                .entry(resource.clone())
                .and_modify(|sum| *sum = sum.saturating_add(quantity))
                .or_insert_with(|| quantity.clone());
        }
    }

    fn raise_to(&mut self, other: &Self) {
        for (resource, quantity) in &other.0 {
            if quantity.nanos() > self.0.get(resource).and_then(Quantity::nanos) {
                self.0.insert(resource.clone(), quantity.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod_requests(spec: Value) -> Value {
        json!(Requests::for_pod(&PodTemplate::new(json!({"spec": spec}))))
    }

    fn requesting(requests: Value) -> Value {
        json!({"resources": {"requests": requests}})
    }

    #[test]
    fn computes_effective_pod_requests() {
        let sidecar = |cpu: &str| {
            let mut container = requesting(json!({"cpu": cpu}));
            container["restartPolicy"] = json!("Always");
            container
        };
        let cpu = |quantity: &str| requesting(json!({"cpu": quantity}));
        for (name, spec, expected) in [
            (
                "sum of containers",
                json!({"containers": [requesting(json!({"cpu": "1500m", "memory": "1Gi"})), requesting(json!({"cpu": 1, "memory": "512Mi"}))]}),
                json!({"cpu": "2500m", "memory": "1536Mi"}),
            ),
            (
                "a limit is the default of its own request",
                json!({"containers": [{"resources": {"limits": {"cpu": "4", "memory": "1Gi", "nvidia.com/gpu": 8}, "requests": {"cpu": "1", "memory": "0"}}}]}),
                json!({"cpu": "1", "memory": "0", "nvidia.com/gpu": "8"}),
            ),
            (
                "limits of init containers and sidecars",
                json!({"containers": [cpu("1")], "initContainers": [
                    {"restartPolicy": "Always", "resources": {"limits": {"cpu": "2"}}},
                    {"resources": {"limits": {"cpu": "3"}}},
                ]}),
                json!({"cpu": "5"}),
            ),
            (
                "a pod-level limit counts if no container requests the resource",
                json!({"containers": [cpu("1")], "resources": {"limits": {"cpu": "4", "memory": "1Gi"}}}),
                json!({"cpu": "1", "memory": "1Gi"}),
            ),
            (
                "a pod-level limit of huge pages always counts",
                json!({"containers": [{"resources": {"limits": {"hugepages-2Mi": "2Mi"}}}], "resources": {"limits": {"hugepages-2Mi": "8Mi"}}}),
                json!({"hugepages-2Mi": "8Mi"}),
            ),
            (
                "the largest init container",
                json!({"containers": [cpu("1")], "initContainers": [cpu("2"), cpu("3")]}),
                json!({"cpu": "3"}),
            ),
            (
                "sidecars keep running",
                json!({"containers": [cpu("2")], "initContainers": [sidecar("1"), cpu("1")]}),
                json!({"cpu": "3"}),
            ),
            (
                "an init container alongside the sidecars before it",
                json!({"containers": [cpu("1")], "initContainers": [sidecar("1"), cpu("4"), sidecar("2")]}),
                json!({"cpu": "5"}),
            ),
            (
                "pod-level requests take precedence",
                json!({"containers": [requesting(json!({"cpu": "4", "nvidia.com/gpu": "8"}))], "resources": {"requests": {"cpu": "2"}}}),
                json!({"cpu": "2", "nvidia.com/gpu": "8"}),
            ),
            (
                "overhead is added",
                json!({"containers": [cpu("1")], "overhead": {"cpu": "250m", "memory": "120Mi"}}),
                json!({"cpu": "1250m", "memory": "120Mi"}),
            ),
            (
                "malformed",
                json!({"containers": [requesting(json!({"cpu": "x", "memory": "-1"})), requesting(json!(3))], "overhead": []}),
                json!({}),
            ),
        ] {
            assert_eq!(pod_requests(spec), expected, "{name}");
        }
    }

    #[test]
    fn formats_sums_like_kubernetes() {
        for (one, other, sum) in [
            ("1", "2", "3"),
            ("500m", "500m", "1"),
            ("1n", "1u", "1001n"),
            ("2k", "3000", "5k"),
            ("1Gi", "1Gi", "2Gi"),
            ("1Gi", "1000", "1073742824"),
            ("0", "1Mi", "1Mi"),
            ("512", "512Mi", "536871424"),
            ("100Ki", "0.5", "102400500m"),
            ("1e3", "1", "1001"),
            ("0.0000000001", "0", "1n"),
            ("8Ei", "8Ei", "16Ei"),
            ("512Ki", "512Ki", "1Mi"),
        ] {
            let quantity = |text: &str| Quantity::parse(&json!(text)).unwrap();
            assert_eq!(
                quantity(one).saturating_add(&quantity(other)).to_string(),
                sum,
                "{one} + {other}"
            );
        }
    }
}
