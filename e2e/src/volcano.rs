//! Installs Volcano's CRDs and runs its scheduler as a local process.
//!
//! Volcano's controller manager and webhooks do not run. The scheduler needs them only to open
//! queues, which this module does instead.

use std::process::Command;

use anyhow::{Result, ensure};
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, ListParams, PostParams};
use lws_testenv::{Progress, Tool, Tools};
use serde_json::{Value, json};

use crate::background::BackgroundCommand;
use crate::context::gpus::POOL;
use crate::context::{TestContext, wait_for};
use crate::object::Object;

const GROUP: &str = "scheduling.volcano.sh";
const VERSION: &str = "v1beta1";
/// The directory of Volcano's source that holds its CRDs.
const CRDS: &str = "config/crd/volcano/bases";
/// The scheduler configuration that Volcano's Helm chart installs by default.
const CONFIGURATION: &str = "installer/helm/chart/volcano/config/volcano-scheduler.conf";

/// A running Volcano scheduler.
pub struct Volcano {
    _process: BackgroundCommand,
}

impl Volcano {
    /// Builds, installs and starts the scheduler, and opens the queue `default`.
    pub async fn start(ctx: &TestContext) -> Result<Self> {
        let binary = Tools::ensure_one(Tool::Volcano, Progress::Quiet)?;
        let source = Tools::source_dir(Tool::Volcano)?;
        let target = ctx.env().target();
        let crds = source.join(CRDS).display().to_string();
        target.kubectl(&["apply", "--server-side", "--filename", &crds])?;
        // `kubectl wait` fails for a CRD that has no status yet.
        wait_for("Volcano's CRDs are established", async || {
            let wait = ["wait", "--for=condition=Established", "crd", "--all"];
            Ok(target.kubectl(&wait).is_ok())
        })
        .await?;

        // The scheduler opens no port unless a flag enables its metrics or its health check. Its
        // only listener is a Unix socket, which the variable moves into the cluster's directory.
        let mut command = Command::new(binary);
        command
            .env("DEBUG_SOCKET_DIR", target.dir())
            .arg("--kubeconfig")
            .arg(target.kubeconfig())
            .arg("--scheduler-conf")
            .arg(source.join(CONFIGURATION))
            .args(["--leader-elect=false", "--v=2"]);
        let mut process = BackgroundCommand::start(&mut command)?;
        wait_for("Volcano's scheduler has started", async || {
            ensure!(!process.has_exited()?, "Volcano's scheduler has exited");
            let log = process.output()?;
            Ok(log.contains("Scheduler completes Initialization"))
        })
        .await?;
        // The scheduler has created this queue during its start.
        open_queue(ctx, "default").await?;
        wait_until_pod_groups_are_collected(ctx).await?;
        Ok(Self { _process: process })
    }
}

/// The nodes and the queue of one namespace.
///
/// Volcano admits a PodGroup by the free resources of the whole cluster, whichever nodes its pods
/// select. Each pool therefore has its own resource name for GPUs, so that a full pool is a full
/// cluster for Volcano, although other scenarios run beside it.
pub struct VolcanoPool<'a> {
    ctx: &'a TestContext,
    resource: String,
}

impl<'a> VolcanoPool<'a> {
    /// Creates a pool of nodes that each fit one [pod](Self::pod).
    pub async fn create(ctx: &'a TestContext, nodes: usize) -> Result<Self> {
        let resource = format!("e2e.lws/gpu-{}", ctx.namespace());
        let pool = Self { ctx, resource };
        for index in 0..nodes {
            let name = format!("{}-{index}", ctx.namespace());
            let labels = json!({
                "type": "kwok", "kubernetes.io/hostname": name, POOL: ctx.namespace(),
            });
            ctx.add_node_with(&name, labels, pool.gpus(1)).await?;
        }
        Ok(pool)
    }

    /// Adds a node whose GPUs Volcano counts as free, but which the pool's pods do not select.
    pub async fn add_unusable_node(&self, gpus: usize) -> Result<()> {
        let name = format!("{}-unusable", self.ctx.namespace());
        let labels = json!({"type": "kwok", "kubernetes.io/hostname": name});
        self.ctx.add_node_with(&name, labels, self.gpus(gpus)).await
    }

    /// Returns a pod template that Volcano schedules, and that needs one GPU of the pool.
    pub fn pod(&self, image: &str) -> Value {
        let mut pod = self.ctx.gpu_pod(1);
        pod["spec"]["schedulerName"] = json!("volcano");
        pod["spec"]["containers"] = json!([
            {"name": "c", "image": image, "resources": {"limits": self.gpus(1)}},
        ]);
        pod
    }

    /// Creates or updates the open queue that is named after the namespace, with a capability of
    /// `gpus` GPUs.
    pub async fn limit_queue(&self, gpus: usize) -> Result<()> {
        let name = self.ctx.namespace();
        self.ctx.env().target().apply(&[json!({
            "apiVersion": format!("{GROUP}/{VERSION}"),
            "kind": "Queue",
            "metadata": {"name": name},
            "spec": {"capability": self.gpus(gpus)},
        })])?;
        open_queue(self.ctx, name).await
    }

    /// Returns the PodGroups of the namespace, including terminating ones.
    pub async fn pod_groups(&self) -> Result<Vec<Object>> {
        let list = pod_group_api(self.ctx).list(&ListParams::default()).await?;
        Ok(list.iter().map(|group| json!(group).into()).collect())
    }

    fn gpus(&self, count: usize) -> Value {
        json!({self.resource.as_str(): count.to_string()})
    }
}

fn pod_group_api(ctx: &TestContext) -> Api<DynamicObject> {
    let kind = GroupVersionKind::gvk(GROUP, VERSION, "PodGroup");
    let resource = ApiResource::from_gvk_with_plural(&kind, "podgroups");
    Api::namespaced_with(ctx.client(), ctx.namespace(), &resource)
}

/// Sets the state without which the scheduler admits no PodGroup of a queue.
async fn open_queue(ctx: &TestContext, name: &str) -> Result<()> {
    let patch = json!({"status": {"state": "Open"}});
    let line = format!("patch queues.{GROUP}/{name} --subresource=status --type=merge -p {patch}");
    ctx.kubectl_line(&line).await.map(drop)
}

/// Waits until the garbage collector deletes a PodGroup whose owner does not exist. The collector
/// discovers new kinds only every 30 s.
async fn wait_until_pod_groups_are_collected(ctx: &TestContext) -> Result<()> {
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": "absent", "uid": "absent"});
    let probe: DynamicObject = serde_json::from_value(json!({
        "apiVersion": format!("{GROUP}/{VERSION}"),
        "kind": "PodGroup",
        "metadata": {"name": "probe", "ownerReferences": [owner]},
        "spec": {"minMember": 1},
    }))?;
    let api = pod_group_api(ctx);
    api.create(&PostParams::default(), &probe).await?;
    wait_for("the garbage collector knows PodGroups", async || {
        Ok(api.get_opt("probe").await?.is_none())
    })
    .await
}
