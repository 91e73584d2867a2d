//! Runs `examples/vllm/prefill-decode.yaml`: vLLM engines in two roles, and their routers.

use std::thread;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::overlay::{field, list};
use super::{POLL_INTERVAL, Vllm};
use crate::process;

const ROLE_LABEL: &str = "disaggregatedset.x-k8s.io/role";

/// The example's DisaggregatedSet, adapted to CPUs.
pub struct PrefillDecode<'a> {
    vllm: &'a Vllm,
    set: Value,
    others: Vec<Value>,
}

/// The numbers of prompt tokens that an engine has processed, according to its metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PromptTokens {
    /// Those that it computed itself.
    pub computed: u64,
    /// Those whose KV cache it received from another engine.
    pub received: u64,
}

impl<'a> PrefillDecode<'a> {
    /// The name by which kubectl finds the set.
    pub const RESOURCE: &'static str = "disaggregatedset/vllm-pd";

    /// Reads the example, and gives each role one group. Nothing is applied yet.
    pub fn new(vllm: &'a Vllm) -> Result<Self> {
        let (set, others) = vllm.adapt("prefill-decode.yaml")?;
        let mut example = Self { vllm, set, others };
        for role in ["router", "prefill", "decode"] {
            example.set_replicas(role, 1)?;
        }
        Ok(example)
    }

    /// Returns the `spec` of a role in the manifest.
    pub fn role(&mut self, name: &str) -> Result<&mut Value> {
        let role = list(&mut self.set, "/spec/roles")?
            .iter_mut()
            .find(|role| role["name"] == name)
            .with_context(|| format!("the example has no role {name}"))?;
        field(role, "/spec")
    }

    /// Sets the number of groups of a role in the manifest.
    pub fn set_replicas(&mut self, role: &str, replicas: usize) -> Result<()> {
        *field(self.role(role)?, "/replicas")? = json!(replicas);
        Ok(())
    }

    /// Returns the arguments of a role's container in the manifest.
    pub fn arguments(&mut self, role: &str) -> Result<&mut Vec<Value>> {
        let pointer = "/leaderWorkerTemplate/workerTemplate/spec/containers/0/args";
        list(self.role(role)?, pointer)
    }

    /// Changes the data type of both engines in the manifest. An engine of the resulting revision
    /// cannot exchange a KV cache with an earlier one.
    pub fn change_data_type(&mut self) -> Result<()> {
        for role in ["prefill", "decode"] {
            self.arguments(role)?.push(json!("--dtype=bfloat16"));
        }
        Ok(())
    }

    /// Applies the manifest.
    pub fn apply(&self) -> Result<()> {
        let target = self.vllm.env().target();
        target.apply(&self.others)?;
        target.apply(std::slice::from_ref(&self.set))
    }

    /// Returns whether the set has its desired groups, all of them ready and of the current
    /// revision, and all other pods have exited.
    pub fn is_rolled_out(&self) -> Result<bool> {
        let set = self
            .vllm
            .env()
            .target()
            .kubectl_json(&["get", Self::RESOURCE])?;
        let leaving = "{{with .metadata.deletionTimestamp}}{{.}}{{end}}";
        Ok(has_only_updated_groups(&set) && self.vllm.query(&["pods"], leaving)?.is_empty())
    }

    /// Waits until the set [is rolled out](Self::is_rolled_out).
    pub fn wait_for_rollout(&self) -> Result<()> {
        self.vllm.wait_until("the rollout is complete", || {
            thread::sleep(POLL_INTERVAL);
            self.is_rolled_out()
        })
    }

    /// Returns the names of the pods of a role that are not terminating.
    pub fn pods(&self, role: &str) -> Result<Vec<String>> {
        let selector = format!("-l{ROLE_LABEL}={role}");
        let template = "{{if not .metadata.deletionTimestamp}}{{.metadata.name}}{{end}}";
        self.vllm.query(&["pods", &selector], template)
    }

    /// Reads the metrics of the engines of a role, and returns the sum of their prompt tokens.
    pub fn prompt_tokens(&self, role: &str) -> Result<PromptTokens> {
        let selector = format!("-l{ROLE_LABEL}={role},leaderworkerset.sigs.k8s.io/worker-index=0");
        let urls = "http://{{.status.podIP}}:8080/metrics";
        let mut curl = self.vllm.env().cluster().command_on_node_network("curl")?;
        curl.args(["--silent", "--show-error", "--fail", "--noproxy", "*"]);
        let metrics = process::output(curl.args(self.vllm.query(&["pods", &selector], urls)?))?;
        Ok(PromptTokens {
            computed: tokens_from(&metrics, "local_compute")?,
            received: tokens_from(&metrics, "external_kv_transfer")?,
        })
    }
}

impl PromptTokens {
    /// Returns the tokens that were added after the `earlier` reading.
    pub fn since(self, earlier: Self) -> Self {
        Self {
            computed: self.computed.saturating_sub(earlier.computed),
            received: self.received.saturating_sub(earlier.received),
        }
    }
}

fn has_only_updated_groups(set: &Value) -> bool {
    let items = |pointer| {
        set.pointer(pointer)
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
    };
    let is_complete = |role: &Value| {
        let desired = role.pointer("/spec/replicas");
        items("/status/roleStatuses").any(|status| {
            status["name"] == role["name"]
                && ["replicas", "readyReplicas", "updatedReplicas"]
                    .iter()
                    .all(|count| status.get(count) == desired)
        })
    };
    set.pointer("/status/observedGeneration") == set.pointer("/metadata/generation")
        && items("/spec/roles").all(is_complete)
}

/// Sums the samples of `vllm:prompt_tokens_by_source_total` that have this source.
fn tokens_from(metrics: &str, source: &str) -> Result<u64> {
    let label = format!("source=\"{source}\"");
    let values = metrics
        .lines()
        .filter(|line| line.starts_with("vllm:prompt_tokens_by_source_total{"))
        .filter(|line| line.contains(&label))
        .filter_map(|line| {
            line.rsplit_once(' ')?
                .1
                .strip_suffix(".0")?
                .parse::<u64>()
                .ok()
        });
    values
        .reduce(u64::saturating_add)
        .with_context(|| format!("vLLM reports no prompt tokens from {source}"))
}
