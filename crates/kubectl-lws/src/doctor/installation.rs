//! Reads the state of an installation. Each read keeps its own result, so a missing permission
//! affects only one check.

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::api::admissionregistration::v1::{
    MutatingWebhookConfiguration, ValidatingAdmissionPolicy, ValidatingWebhookConfiguration,
};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Client;
use kube::api::{Api, ListParams, PostParams};
use kube::core::Selector;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::{env, label};
use lws_model::{DisabledFeatures, Kind};
use lws_plan::denial::METADATA_PROTECTION;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::configuration;
use super::permissions::{self, Permission};
use crate::cluster::{Cluster, DRY_RUN};
use crate::manager::{LEASE, Lookup, SECRET, error_message, get, leases, manager, volumes};
use crate::objects;

/// The CRDs of an installation.
pub const CRDS: [&str; 3] = [
    "leaderworkersets.leaderworkerset.x-k8s.io",
    "disaggregatedsets.disaggregatedset.x-k8s.io",
    "disaggregatedsetrolescalers.disaggregatedset.x-k8s.io",
];
const CONFIG_MAP: &str = "lws-manager-config";
const CONFIG_VOLUME: &str = "manager-config";
pub const MUTATING: &str = "lws-mutating-webhook-configuration";
pub const VALIDATING: &str = "lws-validating-webhook-configuration";
/// Name of the objects that are created as dry runs.
const DRY_RUN_NAME: &str = "kubectl-lws-doctor";
/// The number of SubjectAccessReviews in flight. The manager has about 100 permissions.
const CONCURRENT_REVIEWS: usize = 16;

/// The result of a dry-run create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DryRunResult {
    /// The webhook mutated the object.
    Mutated,
    /// The object was accepted without mutation.
    Unchanged,
    /// The request failed with this message.
    Rejected(String),
}

/// The observed state of an installation.
pub struct Installation {
    /// Version of the API server.
    pub version: Result<String, String>,
    /// The CRDs, in the order of [`CRDS`].
    pub crds: Vec<Lookup<CustomResourceDefinition>>,
    pub mutating: Lookup<MutatingWebhookConfiguration>,
    pub validating: Lookup<ValidatingWebhookConfiguration>,
    pub lws_dry_run: DryRunResult,
    pub pod_dry_run: DryRunResult,
    /// The Secret with the serving certificate.
    pub secret: Lookup<Secret>,
    /// The leader election Lease.
    pub lease: Lookup<Lease>,
    /// The leader election Leases of lws in all namespaces.
    pub leases: Result<Vec<Lease>, String>,
    /// Configuration of the manager.
    pub configuration: Lookup<ConfigMap>,
    pub manager: Lookup<Deployment>,
    /// The manager's pods, if they can be listed.
    pub manager_pods: Option<Vec<Pod>>,
    /// Kinds of `scheduling.k8s.io/v1beta1` that are served.
    pub scheduling: Vec<String>,
    /// Kinds of `scheduling.volcano.sh/v1beta1` that are served.
    pub volcano: Vec<String>,
    /// Kinds of `resource.nvidia.com/v1beta1` that are served.
    pub nvidia: Vec<String>,
    /// The permissions that the manager lacks, or `None` if the manager was not found.
    pub missing_permissions: Lookup<Vec<Permission>>,
    /// The namespace of the manager.
    pub namespace: String,
    pub now: Timestamp,
}

impl Installation {
    /// Returns whether the LeaderWorkerSet CRD is upstream's, which lacks the policies of lws.
    pub fn is_upstream(&self) -> bool {
        self.lacks_field("failurePolicy")
    }

    /// Returns whether the LeaderWorkerSet CRD is that of upstream v1.0.0 or older.
    pub fn precedes_v1_1(&self) -> bool {
        self.lacks_field("placementPolicy")
    }

    /// Returns whether the LeaderWorkerSet CRD exists, and its `spec` has no field with this name.
    fn lacks_field(&self, name: &str) -> bool {
        let spec_fields = || {
            let crd = self.crds.first()?.as_ref().ok()?.as_ref()?;
            let validation = crd.spec.versions.first()?.schema.as_ref()?;
            let fields = validation
                .open_api_v3_schema
                .as_ref()?
                .properties
                .as_ref()?;
            fields.get("spec")?.properties.as_ref()
        };
        spec_fields().is_some_and(|fields| !fields.contains_key(name))
    }

    /// Returns the features that are on by default, but that the configuration or the flags switch
    /// off.
    pub fn disabled_features(&self) -> DisabledFeatures {
        let settings = configuration::with_flags(&self.configuration, &self.manager);
        configuration::disabled_features(&settings)
    }
}

/// Inspects the installation in `namespace`.
pub async fn gather(cluster: &Cluster, namespace: &str) -> Installation {
    let client = &cluster.client;
    let mut crds = Vec::new();
    for name in CRDS {
        crds.push(get(&Api::all(client.clone()), name).await);
    }
    let manager = manager(client, namespace).await;
    let config_maps = Api::namespaced(client.clone(), namespace);
    let configuration = get(&config_maps, config_map_name(&manager)).await;
    let settings = configuration::with_flags(&configuration, &manager);
    let missing_permissions = match &manager {
        Ok(Some(manager)) => missing_permissions(cluster, namespace, manager, &settings)
            .await
            .map(Some),
        Ok(None) | Err(_) => Ok(None),
    };
    let mutating = get(&Api::all(client.clone()), MUTATING).await;
    let dry_run_namespace = dry_run_namespace(&mutating, &cluster.namespace);
    let lws_dry_run = dry_run_lws(client, dry_run_namespace).await;
    let pod_dry_run = dry_run_pod(client, dry_run_namespace).await;
    Installation {
        version: client
            .apiserver_version()
            .await
            .map(|info| info.git_version)
            .map_err(error_message),
        crds,
        mutating,
        validating: get(&Api::all(client.clone()), VALIDATING).await,
        lws_dry_run,
        pod_dry_run,
        secret: get(&Api::namespaced(client.clone(), namespace), SECRET).await,
        lease: get(&Api::namespaced(client.clone(), namespace), LEASE).await,
        leases: leases(client).await,
        configuration,
        scheduling: served_kinds(client, "scheduling.k8s.io/v1beta1").await,
        volcano: served_kinds(client, "scheduling.volcano.sh/v1beta1").await,
        nvidia: served_kinds(client, Kind::ComputeDomain.api_version()).await,
        missing_permissions,
        manager_pods: manager_pods(client, namespace, &manager).await,
        manager,
        namespace: namespace.to_owned(),
        now: Timestamp::now(),
    }
}

async fn manager_pods(
    client: &Client,
    namespace: &str,
    manager: &Lookup<Deployment>,
) -> Option<Vec<Pod>> {
    let selector = manager.as_ref().ok()?.as_ref()?.spec.selector.clone();
    let params = ListParams::default().labels_from(&Selector::try_from(selector).ok()?);
    let api = Api::namespaced(client.clone(), namespace);
    objects::list(&api, &params).await.ok()
}

fn config_map_name(manager: &Lookup<Deployment>) -> &str {
    let Ok(Some(manager)) = manager else {
        return CONFIG_MAP;
    };
    volumes(manager)
        .filter(|volume| volume.name == CONFIG_VOLUME)
        .find_map(|volume| volume.config_map.as_ref())
        .map_or(CONFIG_MAP, |source| &source.name)
}

/// Returns the namespaces to which the pod webhook is limited, or `None` if it has no such limit.
pub fn webhook_namespaces(mutating: &Lookup<MutatingWebhookConfiguration>) -> Option<&[String]> {
    let configuration = mutating.as_ref().ok()?.as_ref()?;
    let mut hooks = configuration.webhooks.iter().flatten();
    let hook = hooks.find(|hook| hook.name == "mpod.kb.io")?;
    let selector = hook.namespace_selector.as_ref()?;
    let mut terms = selector.match_expressions.iter().flatten();
    let term =
        terms.find(|term| term.key == "kubernetes.io/metadata.name" && term.operator == "In")?;
    term.values.as_deref()
}

/// Returns a namespace that the webhooks cover, preferably the current one.
pub fn dry_run_namespace<'a>(
    mutating: &'a Lookup<MutatingWebhookConfiguration>,
    current: &'a str,
) -> &'a str {
    match webhook_namespaces(mutating) {
        Some(names @ [first, ..]) if !names.iter().any(|name| name == current) => first,
        Some(_) | None => current,
    }
}

/// Creates an object in a dry run. `is_mutated` recognizes the webhook's change in the response.
async fn dry_run<K>(api: Api<K>, object: Value, is_mutated: fn(&K) -> bool) -> DryRunResult
where
    K: Clone + std::fmt::Debug + DeserializeOwned + Serialize,
{
    let created = match serde_json::from_value::<K>(object) {
        Ok(object) => api.create(&DRY_RUN, &object).await.map_err(error_message),
        Err(error) => Err(error.to_string()),
    };
    match created {
        Ok(object) if is_mutated(&object) => DryRunResult::Mutated,
        Ok(_) => DryRunResult::Unchanged,
        Err(message) => DryRunResult::Rejected(message),
    }
}

async fn dry_run_lws(client: &Client, namespace: &str) -> DryRunResult {
    let template = json!({"spec": {"containers": [{"name": "c", "image": "i"}]}});
    let lws = json!({
        "apiVersion": "leaderworkerset.x-k8s.io/v1", "kind": "LeaderWorkerSet", "metadata": {"name": DRY_RUN_NAME},
        "spec": {"leaderWorkerTemplate": {"workerTemplate": template}},
    });
    let api: Api<LeaderWorkerSet> = Api::namespaced(client.clone(), namespace);
    // If the result has `networkConfig`, the webhook ran, because the CRD has no default for that
    // field.
    dry_run(api, lws, |lws| lws.spec.network_config.is_some()).await
}

async fn dry_run_pod(client: &Client, namespace: &str) -> DryRunResult {
    let labels = json!({label::NAME: DRY_RUN_NAME, label::WORKER_INDEX: "0"});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("{DRY_RUN_NAME}-0"), "labels": labels},
        "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let api: Api<Pod> = Api::namespaced(client.clone(), namespace);
    dry_run(api, pod, has_leader_address).await
}

/// Returns whether the pod has the `LWS_LEADER_ADDRESS` variable, which the webhook injects.
fn has_leader_address(pod: &Pod) -> bool {
    let Some(spec) = &pod.spec else {
        return false;
    };
    spec.containers
        .iter()
        .flat_map(|container| container.env.iter().flatten())
        .any(|variable| variable.name == env::LEADER_ADDRESS)
}

/// Returns the kinds that the API server serves in the group version `api`.
async fn served_kinds(client: &Client, api: &str) -> Vec<String> {
    match client.list_api_group_resources(api).await {
        Ok(list) => list.resources.into_iter().map(|kind| kind.kind).collect(),
        Err(_) => Vec::new(),
    }
}

/// Checks each required permission of the manager's ServiceAccount with a SubjectAccessReview.
async fn missing_permissions(
    cluster: &Cluster,
    namespace: &str,
    manager: &Deployment,
    settings: &Value,
) -> Result<Vec<Permission>, String> {
    let account = manager
        .spec
        .template
        .spec
        .as_ref()
        .and_then(|spec| spec.service_account_name.as_deref())
        .unwrap_or("default");
    let user = format!("system:serviceaccount:{namespace}:{account}");
    let reviews: Api<SubjectAccessReview> = Api::all(cluster.client.clone());
    let mut required = permissions::required(settings).map_err(|error| error.to_string())?;
    if has_metadata_protection(&cluster.client).await {
        required.push(Permission::manage_metadata());
    }
    let (reviews, user) = (&reviews, &user);
    stream::iter(required)
        .map(|permission| async move {
            let request = review(user, &permission);
            let response = reviews.create(&PostParams::default(), &request).await?;
            let is_allowed = response.status.is_some_and(|status| status.allowed);
            Ok::<_, kube::Error>((permission, is_allowed))
        })
        .buffered(CONCURRENT_REVIEWS)
        .try_filter_map(|(permission, is_allowed)| async move {
            Ok(if is_allowed { None } else { Some(permission) })
        })
        .try_collect()
        .await
        .map_err(error_message)
}

/// Returns whether the metadata protection policy exists, and this user may list it.
async fn has_metadata_protection(client: &Client) -> bool {
    let api = Api::<ValidatingAdmissionPolicy>::all(client.clone());
    let policies = api.list_metadata(&ListParams::default()).await;
    let mut names = policies
        .into_iter()
        .flatten()
        .filter_map(|it| it.metadata.name);
    names.any(|name| name.contains(METADATA_PROTECTION))
}

fn review(user: &str, permission: &Permission) -> SubjectAccessReview {
    let mut review = SubjectAccessReview::default();
    review.spec.user = Some(user.to_owned());
    review.spec.resource_attributes = Some(permission.attributes());
    review
}
