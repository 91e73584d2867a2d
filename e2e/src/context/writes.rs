//! API writes. Each one returns only after the observed state reflects it.

use anyhow::{Context, Result, bail};
use kube::Error;
use kube::api::{Api, ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams};
use kube::core::GroupVersionKind;
use lws_api::names::label;
use serde_json::{Value, json};

use super::{TestContext, wait_for};
use crate::builders::{DsBuilder, LwsBuilder, standalone_pod};
use crate::object::{Kind, Object};
use crate::state::Verb;

const FIELD_MANAGER: &str = "e2e";

/// The API server's response to a denied request.
#[derive(Debug)]
pub struct Denial {
    /// The HTTP status code.
    pub code: u16,
    /// The reason, such as `Invalid` or `Forbidden`.
    pub reason: String,
    /// The error message.
    pub message: String,
}

impl TestContext {
    /// Returns a client for a kind in the namespace.
    pub fn api(&self, kind: Kind) -> Api<DynamicObject> {
        kind.api(self.client(), self.namespace())
    }

    /// Returns the [`Kind`] of an object, if that kind is watched, and a client for it.
    pub fn api_for(&self, object: &Value) -> Result<(Option<Kind>, Api<DynamicObject>)> {
        let text = |key: &str| object[key].as_str().context("missing apiVersion or kind");
        let (version, name) = (text("apiVersion")?, text("kind")?);
        let (group, version) = version.rsplit_once('/').unwrap_or(("", version));
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, name));
        let watched = Kind::served(&self.env).find(|kind| kind.resource() == resource);
        let namespace = object["metadata"]["namespace"]
            .as_str()
            .unwrap_or(self.namespace());
        let api = Api::namespaced_with(self.client(), namespace, &resource);
        Ok((watched, api))
    }

    /// Creates an object.
    pub async fn create(&self, object: impl Into<Value>) -> Result<Object> {
        let object = object.into();
        let (kind, api) = self.api_for(&object)?;
        let created = api
            .create(&PostParams::default(), &serde_json::from_value(object)?)
            .await?;
        self.wait_for_write(kind, created).await
    }

    /// Creates a LeaderWorkerSet and waits until it is available.
    pub async fn create_and_wait(&self, lws: LwsBuilder) -> Result<()> {
        let created = self.create(lws).await?;
        self.wait_for_available(created.name()).await
    }

    /// Creates a DisaggregatedSet and waits until it is available.
    pub async fn create_ds_and_wait(&self, ds: DsBuilder) -> Result<()> {
        let created = self.create(ds).await?;
        self.wait_for_ds_available(created.name()).await
    }

    /// Evicts a pod with these `deleteOptions`, and returns the status code.
    pub async fn evict(&self, pod: &str, options: Value) -> Result<u16> {
        let eviction = json!({
            "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod},
            "deleteOptions": options,
        });
        // The shared client would retry a 429.
        let mut config = crate::client_config(self.env().target().kubeconfig()).await?;
        config.default_retry = false;
        let pods = Kind::Pod.api(config.try_into()?, self.namespace());
        let response: kube::Result<Value> = pods
            .create_subresource("eviction", pod, &PostParams::default(), &eviction)
            .await;
        match response {
            Ok(_) => Ok(201),
            Err(Error::Api(status)) => Ok(status.code),
            Err(error) => Err(error.into()),
        }
    }

    /// Drains the node of a pod with kubectl.
    pub async fn drain_node_of(&self, pod: &Object) -> Result<()> {
        let node = pod.str_at("/spec/nodeName");
        let arguments = ["drain", node, "--delete-emptydir-data", "--timeout=90s"];
        self.kubectl(&arguments).await.map(drop)
    }

    /// Creates an object with a server-side dry run.
    pub async fn dry_run_create(&self, object: impl Into<Value>) -> Result<Object> {
        let dry_run = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        let object = object.into();
        let (_, api) = self.api_for(&object)?;
        let created = api
            .create(&dry_run, &serde_json::from_value(object)?)
            .await?;
        Ok(Object::from(serde_json::to_value(created)?))
    }

    /// Returns the denial of a dry-run create. Fails if the object is accepted.
    pub async fn expect_create_denied(&self, object: impl Into<Value>) -> Result<Denial> {
        denial(self.dry_run_create(object).await)
    }

    /// Changes an object with a merge patch.
    pub async fn patch(&self, kind: Kind, name: &str, patch: Value) -> Result<Object> {
        let patched = self
            .api(kind)
            .patch(name, &PatchParams::default(), &Patch::Merge(patch))
            .await?;
        self.wait_for_write(Some(kind), patched).await
    }

    /// Changes the spec of a LeaderWorkerSet with a merge patch.
    pub async fn patch_spec(&self, lws: &str, patch: Value) -> Result<Object> {
        self.patch(Kind::Lws, lws, json!({"spec": patch})).await
    }

    /// Applies a merge patch with a server-side dry run.
    pub async fn dry_run_patch(&self, kind: Kind, name: &str, patch: Value) -> Result<Object> {
        let dry_run = PatchParams::default().dry_run();
        let patched = self
            .api(kind)
            .patch(name, &dry_run, &Patch::Merge(patch))
            .await?;
        Ok(Object::from(serde_json::to_value(patched)?))
    }

    /// Returns the denial of a dry-run merge patch. Fails if the patch is accepted.
    pub async fn expect_patch_denied(
        &self,
        kind: Kind,
        name: &str,
        patch: Value,
    ) -> Result<Denial> {
        denial(self.dry_run_patch(kind, name, patch).await)
    }

    /// Changes the status of an object with a merge patch.
    pub async fn patch_status(&self, kind: Kind, name: &str, patch: Value) -> Result<Object> {
        let patch = Patch::Merge(patch);
        let patched = self
            .api(kind)
            .patch_status(name, &PatchParams::default(), &patch)
            .await?;
        self.wait_for_write(Some(kind), patched).await
    }

    /// Writes an object by server-side apply.
    pub async fn apply(&self, object: impl Into<Value>) -> Result<Object> {
        let object = object.into();
        let (kind, api) = self.api_for(&object)?;
        let name = object["metadata"]["name"]
            .as_str()
            .context("no name")?
            .to_owned();
        let params = PatchParams::apply(FIELD_MANAGER);
        let applied = api.patch(&name, &params, &Patch::Apply(object)).await?;
        self.wait_for_write(kind, applied).await
    }

    /// Replaces the spec of a LeaderWorkerSet.
    pub async fn replace_spec(&self, lws: LwsBuilder) -> Result<Object> {
        let name = lws.name().to_owned();
        let spec = lws.json()["spec"].clone();
        self.replace_spec_of(Kind::Lws, &name, spec).await
    }

    /// Replaces the spec of a DisaggregatedSet.
    pub async fn replace_ds_spec(&self, ds: DsBuilder) -> Result<Object> {
        let name = ds.name().to_owned();
        let spec = Value::from(ds)["spec"].take();
        self.replace_spec_of(Kind::DisaggregatedSet, &name, spec)
            .await
    }

    /// Replaces the spec of an object.
    async fn replace_spec_of(&self, kind: Kind, name: &str, spec: Value) -> Result<Object> {
        // Unlike a PUT, a patch cannot conflict with the controller's status writes.
        let patch = json!([{"op": "replace", "path": "/spec", "value": spec}]);
        let patch = Patch::Json::<()>(serde_json::from_value(patch)?);
        let replaced = self
            .api(kind)
            .patch(name, &PatchParams::default(), &patch)
            .await?;
        self.wait_for_write(Some(kind), replaced).await
    }

    /// Sets the image of container `c` in a LeaderWorkerSet's worker template.
    pub async fn update_image(&self, lws: &str, image: &str) -> Result<Object> {
        let containers = json!([{"name": "c", "image": image}]);
        let template = json!({"spec": {"containers": containers}});
        let group = json!({"workerTemplate": template});
        let patch = json!({"spec": {"leaderWorkerTemplate": group}});
        self.patch(Kind::Lws, lws, patch).await
    }

    /// Sets the number of groups through the scale subresource.
    pub async fn scale(&self, lws: &str, replicas: i64) -> Result<()> {
        let patch = Patch::Merge(json!({"spec": {"replicas": replicas}}));
        self.api(Kind::Lws)
            .patch_scale(lws, &PatchParams::default(), &patch)
            .await?;
        let description = format!("{lws} is scaled to {replicas}");
        self.wait_for(&description, |state| {
            state
                .find(Kind::Lws, lws)
                .is_some_and(|lws| lws.int_at("/spec/replicas") == replicas)
        })
        .await
    }

    /// Adds or removes annotations of an object.
    pub async fn annotate(&self, kind: Kind, name: &str, annotations: Value) -> Result<Object> {
        let patch = json!({"metadata": {"annotations": annotations}});
        self.patch(kind, name, patch).await
    }

    /// Deletes an object in the background.
    pub async fn delete(&self, kind: Kind, name: &str) -> Result<()> {
        self.delete_with(kind, name, DeleteParams::background())
            .await
    }

    /// Deletes an object in the foreground.
    pub async fn delete_foreground(&self, kind: Kind, name: &str) -> Result<()> {
        self.delete_with(kind, name, DeleteParams::foreground())
            .await
    }

    /// Deletes an object with a grace period of 0.
    pub async fn force_delete(&self, kind: Kind, name: &str) -> Result<()> {
        let params = DeleteParams::background().grace_period(0);
        self.delete_with(kind, name, params).await
    }

    async fn delete_with(&self, kind: Kind, name: &str, params: DeleteParams) -> Result<()> {
        let uid = self.state().get(kind, name).uid().to_owned();
        self.api(kind).delete(name, &params).await?;
        self.wait_for(
            &format!("deletion of {kind:?} {name} is observed"),
            |state| {
                state
                    .find(kind, name)
                    .is_none_or(|object| object.uid() != uid || object.is_terminating())
            },
        )
        .await
    }

    /// Waits until a LeaderWorkerSet and all of its children are removed.
    pub async fn wait_for_deletion(&self, lws: &str) -> Result<()> {
        self.wait_for(&format!("{lws} and its children are deleted"), |state| {
            let remains = |kind| {
                state
                    .all(kind)
                    .any(|object| object.name() == lws || object.label(label::NAME) == Some(lws))
            };
            ![
                Kind::Lws,
                Kind::StatefulSet,
                Kind::Deployment,
                Kind::Pod,
                Kind::Service,
                Kind::Revision,
                Kind::Workload,
                Kind::PodGroup,
            ]
            .into_iter()
            .any(remains)
        })
        .await
    }

    /// Waits until the garbage collector has discovered the CRDs, which takes up to 30 seconds in a
    /// new cluster. Before that, it cannot orphan dependents reliably.
    pub async fn wait_for_garbage_collector(&self) -> Result<()> {
        self.create(DsBuilder::new("probe", &[("a", 0)])).await?;
        self.kubectl(&["delete", "disaggregatedset/probe", "--cascade=foreground"])
            .await?;
        Ok(())
    }

    /// Deletes the webhook configurations and waits until the API server has picked that up.
    pub async fn remove_webhooks(&self) -> Result<()> {
        self.env().installation().remove_webhooks()?;
        // While the webhooks are still called, a running manager denies this pod, and both dry runs
        // fail if the manager is stopped.
        let pod = standalone_pod(json!({"name": "probe", "labels": {label::NAME: "probe"}}));
        for probe in [pod, LwsBuilder::new("probe", 0, 1).json()] {
            wait_for("the webhooks are no longer called", async || {
                Ok(self.dry_run_create(probe.clone()).await.is_ok())
            })
            .await?;
        }
        Ok(())
    }

    async fn wait_for_write(&self, kind: Option<Kind>, object: DynamicObject) -> Result<Object> {
        let object = Object::from(serde_json::to_value(object)?);
        let Some(kind) = kind else {
            return Ok(object);
        };
        let description = format!("write of {kind:?} {} is observed", object.name());
        self.wait_for(&description, |state| {
            state.history().iter().rev().any(|change| {
                change.kind == kind
                    && change.object.uid() == object.uid()
                    // Kubernetes 1.38 answers the removal of the last finalizer with the version of
                    // the deletion, which the history does not keep.
                    && (change.verb == Verb::Deleted || change.object.version() >= object.version())
            })
        })
        .await?;
        Ok(object)
    }
}

fn denial(outcome: Result<Object>) -> Result<Denial> {
    let error = match outcome {
        Ok(object) => bail!("the request was not denied: {object:?}"),
        Err(error) => error,
    };
    match error.downcast::<Error>()? {
        Error::Api(status) => Ok(Denial {
            code: status.code,
            reason: status.reason,
            message: status.message,
        }),
        error => bail!(error),
    }
}

impl Denial {
    /// Asserts that the denial is a 403 or 422 whose message contains `field` and `text`.
    pub fn assert_mentions(&self, field: &str, text: &str) {
        assert!(matches!(self.code, 403 | 422), "{self:?}");
        for part in [field, text] {
            assert!(self.message.contains(part), "{self:?} lacks {part}");
        }
    }
}
