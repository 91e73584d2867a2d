//! Finds the manager's Deployment and its leader election Lease.

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::api::core::v1::Volume;
use kube::Client;
use kube::api::{Api, ListParams};
use serde::de::DeserializeOwned;

use crate::objects;
use crate::output::format_error;

/// The default namespace of the manager.
pub const NAMESPACE: &str = "lws-system";

/// The default name of the leader election Lease.
pub const LEASE: &str = "b8b2488c.x-k8s.io";

/// Number of lease durations without renewal after which a Lease counts as abandoned.
const STALE_LEASE_DURATIONS: i64 = 2;

const DEPLOYMENT: &str = "lws-controller-manager";

pub const SECRET: &str = "lws-webhook-server-cert";

/// The result of a GET: the object, `None` if it does not exist, or an error message.
pub type Lookup<T> = Result<Option<T>, String>;

/// Finds the manager's Deployment by its default name, or else by the certificate Secret that it
/// mounts. A Helm release can rename the Deployment, but not the Secret.
pub async fn manager(client: &Client, namespace: &str) -> Lookup<Deployment> {
    if let Some(manager) = get(&Api::namespaced(client.clone(), namespace), DEPLOYMENT).await? {
        return Ok(Some(manager));
    }
    let api = Api::namespaced(client.clone(), namespace);
    let deployments: Vec<Deployment> = objects::list(&api, &ListParams::default())
        .await
        .map_err(error_message)?;
    Ok(deployments.into_iter().find(|deployment| {
        volumes(deployment)
            .filter_map(|volume| volume.secret.as_ref())
            .any(|secret| secret.secret_name.as_deref() == Some(SECRET))
    }))
}

pub fn volumes(deployment: &Deployment) -> impl Iterator<Item = &Volume> {
    let pod = deployment.spec.template.spec.iter();
    pod.flat_map(|pod| pod.volumes.iter().flatten())
}

/// Returns whether a manager holds the leader election Lease. Returns `None` if the user can read
/// no such Lease, for example because leader election is disabled.
pub async fn is_manager_running(client: &Client, now: Timestamp) -> Option<bool> {
    let leases = match leases(client).await {
        Ok(leases) => leases,
        Err(_) => Vec::from_iter(
            get(&Api::namespaced(client.clone(), NAMESPACE), LEASE)
                .await
                .ok()?,
        ),
    };
    (!leases.is_empty()).then(|| leases.iter().any(|lease| is_held(lease, now)))
}

/// Returns the seconds since the Lease was last renewed, and whether that renewal is recent.
pub fn renewed(spec: &LeaseSpec, now: Timestamp) -> Option<(i64, bool)> {
    let age = now.duration_since(spec.renew_time.as_ref()?.0).as_secs();
    let limit = STALE_LEASE_DURATIONS * i64::from(spec.lease_duration_seconds.unwrap_or(15));
    Some((age, age <= limit))
}

/// Returns whether the Lease has a holder that has renewed it recently.
pub fn is_held(lease: &Lease, now: Timestamp) -> bool {
    let Some(spec) = &lease.spec else {
        return false;
    };
    let holder = spec.holder_identity.as_deref().unwrap_or_default();
    !holder.is_empty() && renewed(spec, now).is_some_and(|(_, is_recent)| is_recent)
}

pub async fn leases(client: &Client) -> Result<Vec<Lease>, String> {
    let named = ListParams::default().fields(&format!("metadata.name={LEASE}"));
    objects::list(&Api::all(client.clone()), &named)
        .await
        .map_err(error_message)
}

pub async fn get<K>(api: &Api<K>, name: &str) -> Lookup<K>
where
    K: Clone + std::fmt::Debug + DeserializeOwned,
{
    api.get_opt(name).await.map_err(error_message)
}

pub fn error_message(error: kube::Error) -> String {
    format_error(&error.into())
}
