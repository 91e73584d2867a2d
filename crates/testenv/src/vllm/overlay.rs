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
    "--kv-cache-memory-bytes=128M",
    "-cc.custom_ops+=none",
];
const ENV: [(&str, &str); 7] = [
    ("PATH", "/opt/vllm/bin:/usr/bin:/bin"),
    ("HF_HUB_OFFLINE", "1"),
    ("OMP_NUM_THREADS", "1"),
    ("TORCH_COMPILE_DISABLE", "1"),
    ("VLLM_CPU_OMP_THREADS_BIND", "nobind"),
    ("VLLM_NO_USAGE_STATS", "1"),
    ("VLLM_TARGET_DEVICE", "cpu"),
];

/// Makes both pod templates of `lws` run the vLLM that is installed in `installation`.
pub(super) fn apply(lws: &mut Value, installation: &Path) -> Result<()> {
    for template in ["leaderTemplate", "workerTemplate"] {
        let pod = field(lws, &format!("/spec/leaderWorkerTemplate/{template}/spec"))?;
        // The node has no storage provisioner, and the model is part of the installation.
        for volume in list(pod, "/volumes")? {
            if volume.get("persistentVolumeClaim").is_some() {
                *volume = json!({"name": volume["name"], "emptyDir": {}});
            }
        }
        list(pod, "/volumes")?.push(json!({"name": "vllm", "hostPath": {"path": installation}}));

        let container = field(pod, "/containers/0")?;
        *field(container, "/image")? = json!(IMAGE);
        *field(container, "/command/2")? = json!("/opt/vllm/model");
        *field(container, "/resources")? = json!({});
        list(container, "/args")?.extend(FLAGS.map(Value::from));
        list(container, "/env")?
            .extend(ENV.map(|(name, value)| json!({"name": name, "value": value})));
        // The mount is writable so that Python caches bytecode for later starts.
        list(container, "/volumeMounts")?.push(json!({"name": "vllm", "mountPath": "/opt/vllm"}));
    }
    Ok(())
}

pub(super) fn field<'a>(object: &'a mut Value, pointer: &str) -> Result<&'a mut Value> {
    let field = object.pointer_mut(pointer);
    field.with_context(|| format!("the example has no {pointer}"))
}

fn list<'a>(object: &'a mut Value, pointer: &str) -> Result<&'a mut Vec<Value>> {
    let list = field(object, pointer)?.as_array_mut();
    list.with_context(|| format!("{pointer} is not a list"))
}
