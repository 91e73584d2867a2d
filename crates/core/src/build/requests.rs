//! What the pods of a group request in effect, summed up (VOL-5).
//!
//! Counted as Kubernetes does for a pod, but for limits: templates are not defaulted, so that a limit without a request does not count.

use std::collections::BTreeMap;

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::template::PodTemplate;
use serde_json::{Map, Value};

use super::group_size;
use crate::quantity::canonical;

/// What amounts are counted in: the least that a quantity can tell.
const NANOS: i128 = 1_000_000_000;
const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
const BINARY: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/// Amounts by resource.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Requests(BTreeMap<String, Amount>);

/// An amount, and how it is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Amount {
    nanos: i128,
    is_binary: bool,
}

impl Requests {
    /// VOL-5: of a leader and its workers.
    pub fn of_group(spec: &LeaderWorkerSetSpec) -> Self {
        let template = &spec.leader_worker_template;
        let mut sum = Self::of_pod(template.leader_template());
        let worker = Self::of_pod(&template.worker_template);
        match group_size(spec).saturating_sub(1) {
            0 => {}
            workers => sum.add(&worker.times(workers)),
        }
        sum
    }

    /// As they stand in an object.
    pub fn as_json(&self) -> Map<String, Value> {
        self.0
            .iter()
            .map(|(resource, amount)| (resource.clone(), amount.text().into()))
            .collect()
    }

    /// The containers together, or whichever init container needs more than they while the sidecars before it run. What is requested for
    /// the pod as a whole wins; what it costs besides comes on top.
    fn of_pod(template: &PodTemplate) -> Self {
        let listed = |of: &Value| Self::listed(of.pointer("/resources/requests"));
        let mut sum = Self::default();
        for container in template.containers() {
            sum.add(&listed(container.as_value()));
        }
        let (mut sidecars, mut highest) = (Self::default(), Self::default());
        for container in template.init_containers() {
            let mut needed = listed(container.as_value());
            if container.as_value().get("restartPolicy") == Some(&Value::from("Always")) {
                sum.add(&needed);
                sidecars.add(&needed);
            } else {
                // `sum` already covers the resources that only sidecars request.
                for (resource, amount) in &mut needed.0 {
                    if let Some(running) = sidecars.0.get(resource) {
                        *amount = amount.plus(*running);
                    }
                }
                highest.raise(&needed);
            }
        }
        sum.raise(&highest);
        let whole = template.spec_field("resources");
        sum.0
            .extend(Self::listed(whole.and_then(|of| of.get("requests"))).0);
        sum.add(&Self::listed(template.spec_field("overhead")));
        sum
    }

    /// What is no quantity is left out: the API server will refuse the pod, with its own words.
    fn listed(list: Option<&Value>) -> Self {
        let listed = list.and_then(Value::as_object).into_iter().flatten();
        Self(
            listed
                .filter_map(|(resource, quantity)| {
                    Some((resource.clone(), Amount::read(quantity)?))
                })
                .collect(),
        )
    }

    fn add(&mut self, other: &Self) {
        for (resource, amount) in &other.0 {
            let known = self.0.get(resource).copied();
            let sum = known.map_or(*amount, |known| known.plus(*amount));
            self.0.insert(resource.clone(), sum);
        }
    }

    fn raise(&mut self, other: &Self) {
        for (resource, amount) in &other.0 {
            let known = self.0.entry(resource.clone()).or_insert(*amount);
            if amount.nanos > known.nanos {
                *known = *amount;
            }
        }
    }

    fn times(mut self, count: u32) -> Self {
        for amount in self.0.values_mut() {
            amount.nanos = amount.nanos.saturating_mul(count.into());
        }
        self
    }
}

impl Amount {
    fn read(quantity: &Value) -> Option<Self> {
        let number = canonical(quantity)?;
        let (whole, fraction) = number.split_once('.').unwrap_or((&number, ""));
        let (counted, rest) = fraction.split_at_checked(9).unwrap_or((fraction, ""));
        // What is finer than can be told is rounded up.
        let finer = i128::from(rest.bytes().any(|digit| digit != b'0'));
        let counted: i128 = format!("{counted:0<9}").parse().ok()?;
        let whole: i128 = whole.parse().ok()?;
        let nanos = whole.checked_mul(NANOS)?.checked_add(counted + finer)?;
        let is_binary = quantity.as_str().is_some_and(|text| text.ends_with('i'));
        (!number.starts_with('-')).then_some(Self { nanos, is_binary })
    }

    /// The first amount that is not zero says how the sum is written.
    fn plus(self, other: Self) -> Self {
        Self {
            nanos: self.nanos.saturating_add(other.nanos),
            is_binary: if self.nanos == 0 {
                other.is_binary
            } else {
                self.is_binary
            },
        }
    }

    /// In the way of Kubernetes: without fraction, with the largest suffix.
    fn text(self) -> String {
        let is_binary = self.is_binary && self.nanos % NANOS == 0 && self.nanos >= 1024 * NANOS;
        if is_binary {
            shortest(self.nanos / NANOS, 1024, &BINARY)
        } else {
            shortest(self.nanos, 1000, &DECIMAL)
        }
    }
}

/// `number` divided by `base` as often as that leaves no rest, with the suffix of that power.
fn shortest(number: i128, base: i128, suffixes: &[&str]) -> String {
    if number == 0 {
        return "0".to_owned();
    }
    let (mut number, mut suffixes) = (number, suffixes.iter().peekable());
    loop {
        let suffix = suffixes.next().copied().unwrap_or_default();
        if number % base != 0 || suffixes.peek().is_none() {
            return format!("{number}{suffix}");
        }
        number /= base;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of_pod(spec: Value) -> Value {
        Requests::of_pod(&PodTemplate::new(json!({"spec": spec})))
            .as_json()
            .into()
    }

    fn asks(requests: Value) -> Value {
        json!({"resources": {"requests": requests}})
    }

    #[test]
    fn gang_vol_5_effective_requests_of_a_pod() {
        let sidecar = |cpu: &str| {
            let mut container = asks(json!({"cpu": cpu}));
            container["restartPolicy"] = json!("Always");
            container
        };
        let cpu = |amount: &str| asks(json!({"cpu": amount}));
        for (name, spec, expected) in [
            (
                "sum of containers",
                json!({"containers": [asks(json!({"cpu": "1500m", "memory": "1Gi"})), asks(json!({"cpu": 1, "memory": "512Mi"}))]}),
                json!({"cpu": "2500m", "memory": "1536Mi"}),
            ),
            (
                "a limit does not count",
                json!({"containers": [{"resources": {"limits": {"cpu": "1"}}}]}),
                json!({}),
            ),
            (
                "the largest init container",
                json!({"containers": [cpu("1")], "initContainers": [cpu("2"), cpu("3")]}),
                json!({"cpu": "3"}),
            ),
            (
                "sidecars run on",
                json!({"containers": [cpu("2")], "initContainers": [sidecar("1"), cpu("1")]}),
                json!({"cpu": "3"}),
            ),
            (
                "an init container beside the sidecars before it",
                json!({"containers": [cpu("1")], "initContainers": [sidecar("1"), cpu("4"), sidecar("2")]}),
                json!({"cpu": "5"}),
            ),
            (
                "the pod as a whole wins",
                json!({"containers": [asks(json!({"cpu": "4", "nvidia.com/gpu": "8"}))], "resources": {"requests": {"cpu": "2"}}}),
                json!({"cpu": "2", "nvidia.com/gpu": "8"}),
            ),
            (
                "overhead comes on top",
                json!({"containers": [cpu("1")], "overhead": {"cpu": "250m", "memory": "120Mi"}}),
                json!({"cpu": "1250m", "memory": "120Mi"}),
            ),
            (
                "hostile",
                json!({"containers": [asks(json!({"cpu": "x", "memory": "-1"})), asks(json!(3))], "overhead": []}),
                json!({}),
            ),
        ] {
            assert_eq!(of_pod(spec), expected, "{name}");
        }
    }

    #[test]
    fn gang_vol_5_amounts_are_written_as_kubernetes_does() {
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
            let amount = |text: &str| Amount::read(&json!(text)).expect("an amount");
            assert_eq!(
                amount(one).plus(amount(other)).text(),
                sum,
                "{one} + {other}"
            );
        }
    }
}
