//! Adapts a manifest in `examples/vllm`, which is written for GPUs, to CPUs and a small model.
//!
//! The example's probes, hooks, grace periods, policies and flags for peer discovery are unchanged.

use std::path::Path;

use anyhow::{Context, Result};
use serde_json::{Value, json};

pub(super) const IMAGE: &str = "lws.example/vllm:local";
/// Flags that follow those of the example and therefore override them.
const FLAGS: [&str; 8] = [
    "--tensor-parallel-size=1",
    "--enforce-eager",
    "--dtype=float32",
    "--max-model-len=2048",
    "--max-num-batched-tokens=128",
    "--max-num-seqs=4",
    "--kv-cache-memory-bytes=256M",
    "-cc.custom_ops+=none",
];
/// The model with experts has neither weights nor a tokenizer of its own.
const MIXTRAL_FLAGS: [&str; 2] = ["--load-format=dummy", "--tokenizer=/opt/vllm/model"];
const ENV: [(&str, &str); 8] = [
    ("PATH", "/opt/vllm/bin:/usr/bin:/bin"),
    ("HF_HUB_OFFLINE", "1"),
    ("OMP_NUM_THREADS", "1"),
    ("TORCH_COMPILE_DISABLE", "1"),
    ("UCX_TLS", "tcp"),
    ("VLLM_CPU_OMP_THREADS_BIND", "nobind"),
    ("VLLM_NO_USAGE_STATS", "1"),
    ("VLLM_TARGET_DEVICE", "cpu"),
];

/// Makes all pod templates of a LeaderWorkerSet or DisaggregatedSet run the programs that are
/// installed in `installation`.
pub(super) fn apply(set: &mut Value, installation: &Path) -> Result<()> {
    if set.pointer("/spec/roles").is_some() {
        return list(set, "/spec/roles")?
            .iter_mut()
            .try_for_each(|role| apply(role, installation));
    }
    let group = field(set, "/spec/leaderWorkerTemplate")?;
    for template in ["/leaderTemplate/spec", "/workerTemplate/spec"] {
        if let Some(pod) = group.pointer_mut(template) {
            adapt_pod(pod, installation)?;
        }
    }
    Ok(())
}

fn adapt_pod(pod: &mut Value, installation: &Path) -> Result<()> {
    // The node has no storage provisioner. Its `/run` is shared by the pods, and ends with it.
    for volume in list(pod, "/volumes")? {
        if volume.get("persistentVolumeClaim").is_some() {
            let shared = json!({"path": "/run/weights", "type": "DirectoryOrCreate"});
            *volume = json!({"name": volume["name"], "hostPath": shared});
        }
    }
    list(pod, "/volumes")?.push(json!({"name": "vllm", "hostPath": {"path": installation}}));

    let container = field(pod, "/containers/0")?;
    *field(container, "/image")? = json!(IMAGE);
    *field(container, "/resources")? = json!({});
    list(container, "/env")?.extend(ENV.map(|(name, value)| json!({"name": name, "value": value})));
    // The mount is writable so that Python caches bytecode for later starts.
    list(container, "/volumeMounts")?.push(json!({"name": "vllm", "mountPath": "/opt/vllm"}));
    if *field(container, "/command/0")? == "vllm" {
        let arguments = list(container, "/args")?;
        arguments.extend(FLAGS.map(Value::from));
        let model = if arguments.contains(&json!("--enable-expert-parallel")) {
            arguments.extend(MIXTRAL_FLAGS.map(Value::from));
            "/opt/vllm/mixtral"
        } else {
            "/opt/vllm/model"
        };
        *field(container, "/command/2")? = json!(model);
    }
    Ok(())
}

pub(super) fn field<'a>(object: &'a mut Value, pointer: &str) -> Result<&'a mut Value> {
    let field = object.pointer_mut(pointer);
    field.with_context(|| format!("the example has no {pointer}"))
}

/// Returns the list at `pointer`, which is added if only its last key is missing.
pub(super) fn list<'a>(object: &'a mut Value, pointer: &str) -> Result<&'a mut Vec<Value>> {
    let (parent, key) = pointer.rsplit_once('/').unwrap_or_default();
    field(object, parent)?
        .as_object_mut()
        .and_then(|fields| fields.entry(key).or_insert(json!([])).as_array_mut())
        .with_context(|| format!("{pointer} is not a list"))
}
