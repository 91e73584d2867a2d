//! Reads the objects for a forecast. A list that is forbidden or times out is omitted without an
//! error.

use std::time::Duration;

use futures::FutureExt;
use futures::future::try_join;
use k8s_openapi::api::core::v1::{
    Node, PersistentVolume, PersistentVolumeClaim, Pod, ResourceQuota,
};
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use kube::{Client, Resource};
use lws_core::forecast::Cluster;
use lws_core::model::decode::Lenient;
use serde_json::Value;

/// The time limit for listing one kind. The message for `UnknownReason::Cluster` quotes this value.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The number of objects per request. Pages are small because the timeout cannot interrupt the
/// decoding of a page.
const PAGE_SIZE: u32 = 500;
/// Selects the pods that can use resources on a node.
const UNFINISHED: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// Returns the set's pods, which match `selector`, and the objects needed to estimate free
/// capacity.
pub async fn fetch(
    client: &Client,
    namespace: &str,
    selector: &str,
) -> (Vec<Value>, Option<Cluster>) {
    let all = ListParams::default;
    // The estimate needs both nodes and pods, so stop as soon as one of the two lists fails.
    let whole_cluster = try_join(
        list::<Node>(client, None, all()).map(|list| list.ok_or(())),
        list::<Pod>(client, None, all().fields(UNFINISHED)).map(|list| list.ok_or(())),
    );
    let (own_pods, whole_cluster, quotas, claims, volumes) = futures::join!(
        list::<Pod>(client, Some(namespace), all().labels(selector)),
        whole_cluster,
        list::<ResourceQuota>(client, Some(namespace), all()),
        list::<PersistentVolumeClaim>(client, Some(namespace), all()),
        list::<PersistentVolume>(client, None, all()),
    );
    let Some(own_pods) = own_pods else {
        return (Vec::new(), None);
    };
    let cluster = whole_cluster.ok().map(|(nodes, pods)| Cluster {
        nodes,
        pods,
        quotas,
        claims: claims.unwrap_or_default(),
        volumes: volumes.unwrap_or_default(),
    });
    (own_pods, cluster)
}

/// Lists a kind in one namespace or in the whole cluster.
async fn list<K: Resource<DynamicType = ()>>(
    client: &Client,
    namespace: Option<&str>,
    params: ListParams,
) -> Option<Vec<Value>> {
    let resource = ApiResource::erase::<K>(&());
    let api: Api<Lenient<DynamicObject>> = match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    };
    tokio::time::timeout(TIMEOUT, pages(&api, params.limit(PAGE_SIZE)))
        .await
        .ok()?
}

async fn pages(api: &Api<Lenient<DynamicObject>>, mut params: ListParams) -> Option<Vec<Value>> {
    let mut objects = Vec::new();
    loop {
        let page = api.list(&params).await.ok()?;
        for mut item in page.items {
            item.object.metadata.managed_fields = None;
            objects.push(serde_json::to_value(item.object).ok()?);
        }
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Some(objects);
        }
    }
}
