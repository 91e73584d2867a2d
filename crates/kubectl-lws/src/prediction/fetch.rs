//! Reads the objects for a forecast. It sends only GET requests.

use std::collections::BTreeSet;
use std::io::{IsTerminal, Write};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::try_join;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    Node, PersistentVolume, PersistentVolumeClaim, Pod, ResourceQuota, Service,
};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::resource::v1::DeviceClass;
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use kube::{Client, Resource};
use lws_api::names::{GROUP, label};
use lws_forecast as forecast;
use lws_forecast::Manager;
use lws_model::decode::Lenient;
use lws_model::json::str_at;
use serde_json::Value;

use crate::cluster::{Cluster, Kind};
use crate::manager;
use crate::manifest::Manifest;
use crate::names::ObjectName;

/// The time limit for listing one kind with [`Patience::Short`].
const SHORT_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of objects per request. Pages are small because the timeout cannot interrupt the
/// decoding of a page.
const PAGE_SIZE: u32 = 500;
/// Selects the pods that can use resources on a node.
const UNFINISHED: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// How long to wait for the lists of a large cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Patience {
    /// Omit a list that is slow, because the forecast only adds to the output of another command.
    Short,
    /// Wait for every list, and show the progress.
    Unlimited,
}

/// What a forecast needs to know about the cluster.
pub struct Reading {
    pub manager: Manager,
    pub cluster: forecast::Cluster,
}

impl Reading {
    /// Returns a reading without any object, in which lws runs.
    pub fn offline() -> Self {
        Self {
            manager: Manager::Running,
            cluster: forecast::Cluster::default(),
        }
    }

    /// Returns whether the nodes were listed, and none has this name.
    pub fn lacks_node(&self, name: &str) -> bool {
        let is_other = |node: &Value| str_at(node, "/metadata/name") != name;
        let nodes = self.cluster.nodes.as_ref();
        nodes.is_some_and(|nodes| nodes.iter().all(is_other))
    }
}

/// Reads a stored set.
pub async fn set(cluster: &Cluster, name: &ObjectName) -> Result<Manifest> {
    let stored = cluster.dynamic_api(name.kind).get(&name.name).await;
    let stored = stored.with_context(|| format!("cannot read {name}"))?;
    Ok(Manifest {
        kind: name.kind,
        object: serde_json::to_value(stored.object)?,
    })
}

/// Lists the sets of both kinds that match a label selector, in one namespace or in all. Skips a
/// kind whose CRD is not installed.
pub async fn sets(
    client: &Client,
    namespace: Option<&str>,
    selector: &str,
) -> Result<Vec<Manifest>> {
    let lister = Lister::new(client, Patience::Unlimited);
    let mut sets = Vec::new();
    for kind in Kind::ALL {
        let params = ListParams::default().labels(selector);
        let add = |object| sets.push(Manifest { kind, object });
        match lister.pages(&kind.resource(), namespace, params, add).await {
            Ok(()) => {}
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            Err(error) => return Err(error).with_context(|| format!("cannot list {kind}s")),
        }
    }
    sets.sort_by(|a, b| (a.namespace(), a.name()).cmp(&(b.namespace(), b.name())));
    Ok(sets)
}

/// Reads the objects on which the forecasts of `sets` depend. Omits a list that fails or times out.
///
/// # Errors
/// Fails if the pods of the sets or the schema of the CRD cannot be read.
pub async fn read(client: &Client, sets: &[Manifest], patience: Patience) -> Result<Reading> {
    let namespaces = BTreeSet::from_iter(sets.iter().filter_map(Manifest::namespace));
    let namespace = namespaces
        .first()
        .copied()
        .filter(|_| namespaces.len() == 1);
    let (lister, all) = (Lister::new(client, patience), ListParams::default);
    let mut cluster = forecast::Cluster::default();
    // The estimate needs both nodes and pods, so stop as soon as one of the two lists fails.
    let whole_cluster = try_join(
        lister.list::<Node>(None, all()),
        lister.for_each::<Pod>(None, all().fields(UNFINISHED), |pod| cluster.add_pod(pod)),
    );
    let of_leaders = format!("{},!{}", label::NAME, label::GROUP_INDEX);
    let (manager, whole_cluster, quotas, budgets, claims, volumes, classes, leaders, services) = futures::join!(
        manager(client),
        whole_cluster,
        lister.list::<ResourceQuota>(namespace, all()),
        lister.list::<PodDisruptionBudget>(namespace, all()),
        lister.list::<PersistentVolumeClaim>(namespace, all()),
        lister.list::<PersistentVolume>(None, all()),
        lister.list::<DeviceClass>(None, all()),
        lister.list::<StatefulSet>(None, all().labels(&of_leaders)),
        lister.list::<Service>(namespace, all()),
    );
    if let Ok((nodes, ())) = whole_cluster {
        cluster.nodes = Some(nodes);
    } else {
        cluster = forecast::Cluster::default();
        for namespace in namespaces {
            let params = all().fields(UNFINISHED).labels(label::NAME);
            let listed = lister.list::<Pod>(Some(namespace), params).await;
            cluster
                .pods
                .extend(listed.context("cannot list the pods of the sets")?);
        }
    }
    let manager = manager?;
    let cluster = forecast::Cluster {
        controller: manager,
        budgets: budgets.ok(),
        quotas: quotas.ok(),
        claims: claims.unwrap_or_default(),
        volumes: volumes.unwrap_or_default(),
        device_classes: classes.unwrap_or_default(),
        leader_stateful_sets: leaders.unwrap_or_default(),
        services: services.unwrap_or_default(),
        ..cluster
    };
    Ok(Reading { manager, cluster })
}

/// Finds out which controller is installed. Uses the OpenAPI schema of the CRD, because every user
/// can read it, and because a version number could be that of either project.
async fn manager(client: &Client) -> Result<Manager> {
    let request = http::Request::get(format!("/openapi/v3/apis/{GROUP}/v1")).body(Vec::new())?;
    let document = match client.request::<Value>(request).await {
        Ok(document) => document,
        // Without any CRD, only a manifest can have a forecast.
        Err(kube::Error::Api(status)) if status.code == 404 => return Ok(Manager::AssumedRunning),
        Err(error) => return Err(error).context("cannot read the schema of LeaderWorkerSets"),
    };
    if !has_policies(&document) {
        return Ok(Manager::Upstream);
    }
    Ok(
        match manager::is_manager_running(client, Timestamp::now()).await {
            Some(true) => Manager::Running,
            Some(false) => Manager::Stopped,
            None => Manager::AssumedRunning,
        },
    )
}

/// Returns whether an OpenAPI document has a kind with the policies that only lws has.
pub fn has_policies(document: &Value) -> bool {
    let schemas = document
        .pointer("/components/schemas")
        .and_then(Value::as_object);
    schemas.into_iter().flatten().any(|(_, schema)| {
        let has = |field| {
            schema
                .pointer(&format!("/properties/spec/properties/{field}"))
                .is_some()
        };
        has("capacityPolicy") && has("disruptionPolicy")
    })
}

/// Lists objects page by page, and shows their number on a terminal.
struct Lister<'a> {
    client: &'a Client,
    patience: Patience,
    objects: AtomicUsize,
}

impl<'a> Lister<'a> {
    fn new(client: &'a Client, patience: Patience) -> Self {
        Self {
            client,
            patience,
            objects: AtomicUsize::new(0),
        }
    }

    /// Lists a kind in one namespace or in the whole cluster.
    async fn list<K: Resource<DynamicType = ()>>(
        &self,
        namespace: Option<&str>,
        params: ListParams,
    ) -> Result<Vec<Value>> {
        let mut objects = Vec::new();
        let add = |object| objects.push(object);
        self.for_each::<K>(namespace, params, add).await?;
        Ok(objects)
    }

    /// Like [`Self::list`], but passes each object to `receive` instead of keeping it.
    async fn for_each<K: Resource<DynamicType = ()>>(
        &self,
        namespace: Option<&str>,
        params: ListParams,
        receive: impl FnMut(Value),
    ) -> Result<()> {
        let resource = ApiResource::erase::<K>(&());
        let pages = self.pages(&resource, namespace, params, receive);
        match self.patience {
            Patience::Short => tokio::time::timeout(SHORT_TIMEOUT, pages).await??,
            Patience::Unlimited => pages.await?,
        }
        Ok(())
    }

    async fn pages(
        &self,
        resource: &ApiResource,
        namespace: Option<&str>,
        params: ListParams,
        mut receive: impl FnMut(Value),
    ) -> kube::Result<()> {
        let api: Api<Lenient<DynamicObject>> = match namespace {
            Some(namespace) => Api::namespaced_with(self.client.clone(), namespace, resource),
            None => Api::all_with(self.client.clone(), resource),
        };
        let mut params = params.limit(PAGE_SIZE);
        loop {
            let page = api.list(&params).await?;
            let total = self.objects.fetch_add(page.items.len(), Ordering::Relaxed);
            self.show(&format!(
                "Reading the cluster: {} objects",
                total + page.items.len()
            ));
            for mut item in page.items {
                item.object.metadata.managed_fields = None;
                // The images are the largest part of a node.
                if let Some(Value::Object(status)) = item.object.data.get_mut("status") {
                    status.remove("images");
                }
                receive(serde_json::to_value(item.object).map_err(kube::Error::SerdeError)?);
            }
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(());
            }
        }
    }

    /// Replaces the line of progress on a terminal.
    fn show(&self, progress: &str) {
        let mut stderr = std::io::stderr();
        if self.patience == Patience::Unlimited && stderr.is_terminal() {
            let _ = write!(stderr, "\r{progress:<50}\r");
        }
    }
}

impl Drop for Lister<'_> {
    fn drop(&mut self) {
        self.show("");
    }
}
