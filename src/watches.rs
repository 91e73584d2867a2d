//! Starts one watch per kind and feeds the cache.
//!
//! To save memory, child objects are selected by label and trimmed to the fields that are used. The
//! largest kinds are decoded into the partial types of [`wire`], which skip all other fields.
//! [`Lenient`](lws_model::decode::Lenient) drops values that cannot be decoded, so that one
//! bad object does not fail a LIST.

mod monitor;
mod transport;

use std::fmt::Debug;
use std::sync::Arc;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use k8s_openapi::api::apps::v1 as apps;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::policy::v1 as policy;
use k8s_openapi::api::scheduling::v1::PriorityClass;
use k8s_openapi::api::scheduling::v1beta1 as scheduling;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{ListParams, PartialObjectMeta};
use kube::runtime::watcher;
use kube::{Api, Client, Resource};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::label;
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use lws_cache::{Cache, Change, Object, Triggers};
use lws_model::unsupported::Unsupported;
use lws_model::{
    ComputeDomain, Ds, Kind, Lws, RoleScaler, SchedulerProvider, VolcanoGroup, VolcanoGroupSpec,
    wire,
};
use lws_webhook::watch_events;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

use self::monitor::Monitor;
use crate::events::EventRecorder;
use crate::informer::InformerEvent;
use crate::runtime::{SharedRuntime, Watched};
use crate::trimmed::Trimmed;
use crate::{informer, pages};

/// Selects LeaderWorkerSet revisions. The StatefulSet controller's own revisions also have the
/// `name` label, so they are excluded by their `hash` label.
const REVISIONS: &str = "leaderworkerset.sigs.k8s.io/name,!controller.kubernetes.io/hash";

/// Returns the kinds without which a provider cannot work. Not every cluster serves them.
pub fn gang_scheduling_kinds(provider: SchedulerProvider) -> &'static [Watched] {
    match provider {
        SchedulerProvider::Kubernetes => &[
            Watched::Written(Kind::Workload),
            Watched::Written(Kind::PodGroup),
        ],
        SchedulerProvider::Volcano => &[Watched::Written(Kind::VolcanoPodGroup)],
    }
}

/// Makes a struct with a `metadata` field usable as a namespaced resource of another project.
macro_rules! impl_resource {
    ($type:ty, $group:literal, $version:literal, $kind:literal, $plural:literal) => {
        impl k8s_openapi::Resource for $type {
            const API_VERSION: &'static str = concat!($group, "/", $version);
            const GROUP: &'static str = $group;
            const KIND: &'static str = $kind;
            const VERSION: &'static str = $version;
            const URL_PATH_SEGMENT: &'static str = $plural;
            type Scope = k8s_openapi::NamespaceResourceScope;
        }

        impl k8s_openapi::Metadata for $type {
            type Ty = ObjectMeta;

            fn metadata(&self) -> &ObjectMeta {
                &self.metadata
            }

            fn metadata_mut(&mut self) -> &mut ObjectMeta {
                &mut self.metadata
            }
        }
    };
}

/// The parts of a Volcano PodGroup that the controller reads.
///
/// This type does not derive `CustomResource`, which would make `spec` required. With the derive's
/// `no_spec` option, decoding errors would lack the field path that is needed to drop an invalid
/// value.
#[derive(Clone, Debug, Deserialize)]
struct VolcanoPodGroup {
    metadata: ObjectMeta,
    #[serde(default)]
    spec: VolcanoGroupSpec,
}

impl_resource! { VolcanoPodGroup, "scheduling.volcano.sh", "v1beta1", "PodGroup", "podgroups" }

impl From<VolcanoPodGroup> for VolcanoGroup {
    fn from(group: VolcanoPodGroup) -> Self {
        Self::new(&group.metadata, &group.spec)
    }
}

/// The part of a ComputeDomain that the controller reads.
///
/// This type does not derive `CustomResource`, which would either require a `spec` or, with its
/// `no_spec` option, parse the unused fields.
#[derive(Clone, Debug, Deserialize)]
struct WireComputeDomain {
    metadata: ObjectMeta,
}

impl_resource! {
    WireComputeDomain, "resource.nvidia.com", "v1beta1", "ComputeDomain", "computedomains"
}

impl From<WireComputeDomain> for ComputeDomain {
    fn from(domain: WireComputeDomain) -> Self {
        Self::new(&domain.metadata)
    }
}

/// Returns whether any namespace has a ComputeDomain that was created for a set.
///
/// # Errors
/// Fails if ComputeDomains cannot be listed.
pub async fn has_managed_domain(client: &Client) -> Result<bool, kube::Error> {
    let api = Api::<WireComputeDomain>::all(client.clone());
    let first = ListParams::default()
        .labels(label::COMPUTE_DOMAIN_OWNER)
        .limit(1);
    Ok(!api.list(&first).await?.items.is_empty())
}

/// Returns the cached form of a `K`, which has only the fields that the controllers read.
fn trim<K, T>(decoded: Trimmed<K, T>) -> T {
    decoded.object
}

/// Starts watches on the current Tokio runtime. They run until their [`JoinSet`] is dropped.
#[derive(Clone)]
pub struct Watches {
    /// The client for lists and watches.
    pub client: Client,
    /// The cache that the watches fill.
    pub runtime: Arc<SharedRuntime>,
    /// Emits events about objects that have undecodable fields.
    pub recorder: EventRecorder,
}

impl Watches {
    /// Starts the watch of ComputeDomains.
    pub fn start_compute_domains(&self) -> JoinSet<()> {
        // Watch without a label selector, to detect name conflicts with other owners'
        // ComputeDomains.
        JoinSet::from_iter([self.watch(
            Kind::ComputeDomain,
            watcher::Config::default(),
            trim::<WireComputeDomain, _>,
            Cache::apply_compute_domains,
        )])
    }

    /// Starts the watches of a gang scheduling provider.
    pub fn start_gang_scheduling(&self, provider: SchedulerProvider) -> JoinSet<()> {
        let labeled = || watcher::Config::default().labels(label::NAME);
        match provider {
            SchedulerProvider::Kubernetes => {
                JoinSet::from_iter([
                    // No selector: a LeaderWorkerSet can use its owner's Workload, which lacks the
                    // `leaderworkerset.sigs.k8s.io/name` label.
                    self.watch(
                        Kind::Workload,
                        watcher::Config::default(),
                        trim::<scheduling::Workload, _>,
                        Cache::apply_workloads,
                    ),
                    self.watch(
                        Kind::PodGroup,
                        labeled(),
                        trim::<scheduling::PodGroup, _>,
                        Cache::apply_pod_groups,
                    ),
                ])
            }
            SchedulerProvider::Volcano => JoinSet::from_iter([self.watch(
                Kind::VolcanoPodGroup,
                labeled(),
                trim::<VolcanoPodGroup, _>,
                Cache::apply_volcano_groups,
            )]),
        }
    }

    /// Starts the watch of PriorityClasses, for Volcano's PodGroups.
    pub fn start_priority_classes(&self) -> JoinSet<()> {
        JoinSet::from_iter([self.watch(
            Watched::PriorityClass,
            watcher::Config::default(),
            trim::<PriorityClass, _>,
            Cache::apply_priority_classes,
        )])
    }

    /// Starts the watches that every installation needs.
    pub fn start(&self) -> JoinSet<()> {
        let all = watcher::Config::default;
        let labeled = || all().labels(label::NAME);
        JoinSet::from_iter([
            self.watch(
                Kind::LeaderWorkerSet,
                all(),
                |decoded: Trimmed<LeaderWorkerSet, Lws, Unsupported>| Lws {
                    unsupported: decoded.unsupported,
                    ..decoded.object
                },
                Cache::apply_leader_worker_sets,
            ),
            self.watch(
                Kind::DisaggregatedSet,
                all(),
                |decoded: Trimmed<DisaggregatedSet, Ds, Unsupported>| Ds {
                    unsupported: decoded.unsupported,
                    ..decoded.object
                },
                Cache::apply_disaggregated_sets,
            ),
            self.watch(
                Kind::RoleScaler,
                all(),
                |decoded: Trimmed<DisaggregatedSetRoleScaler, RoleScaler, Unsupported>| {
                    RoleScaler {
                        unsupported: decoded.unsupported,
                        ..decoded.object
                    }
                },
                Cache::apply_scalers,
            ),
            self.watch(
                Kind::StatefulSet,
                labeled(),
                trim::<wire::WireStatefulSet, _>,
                Cache::apply_stateful_sets,
            ),
            self.watch(
                Kind::Deployment,
                labeled(),
                trim::<wire::WireDeployment, _>,
                Cache::apply_deployments,
            ),
            self.watch(
                Kind::ReplicaSet,
                labeled(),
                trim::<wire::WireReplicaSet, _>,
                Cache::apply_replica_sets,
            ),
            self.watch(
                Kind::ControllerRevision,
                all().labels(REVISIONS),
                trim::<apps::ControllerRevision, _>,
                Cache::apply_revisions,
            ),
            // Watch without a label selector, to detect a Service of another owner, such as a Helm
            // chart, that has the name of a set.
            self.watch(
                Kind::Service,
                all(),
                trim::<core::Service, _>,
                Cache::apply_services,
            ),
            // No selector: a user's own PodDisruptionBudget may also cover leader pods.
            self.watch(
                Kind::PodDisruptionBudget,
                all(),
                trim::<policy::PodDisruptionBudget, _>,
                Cache::apply_pdbs,
            ),
            self.watch(
                Kind::Pod,
                labeled(),
                trim::<wire::WirePod, _>,
                Cache::apply_pods,
            ),
            self.watch(
                Kind::PersistentVolumeClaim,
                labeled(),
                trim::<PartialObjectMeta<core::PersistentVolumeClaim>, _>,
                Cache::apply_claims,
            ),
            self.watch(
                Watched::Node,
                all(),
                trim::<wire::WireNode, _>,
                Cache::apply_nodes,
            ),
            self.watch(
                Watched::Namespace,
                all().fields("status.phase=Terminating"),
                trim::<PartialObjectMeta<core::Namespace>, _>,
                Cache::apply_namespaces,
            ),
        ])
    }

    /// Returns a watch. `convert` builds the cached form of an object, and `apply` stores it.
    fn watch<K, U, T>(
        &self,
        kind: impl Into<Watched>,
        config: watcher::Config,
        convert: fn(Trimmed<K, T, U>) -> T,
        apply: fn(&mut Cache, Change<T>) -> Triggers,
    ) -> BoxFuture<'static, ()>
    where
        K: Resource<DynamicType = ()> + 'static,
        U: 'static,
        Trimmed<K, T, U>: Clone + DeserializeOwned + Debug + Send + 'static,
        T: Object + Send + Sync + 'static,
    {
        let kind = kind.into();
        let monitor = Arc::new(Monitor::new(
            kind,
            self.client.clone(),
            self.recorder.clone(),
        ));
        let client = transport::wrap(pages::limit_bytes(self.client.clone()), monitor.clone());
        let api = Api::<Trimmed<K, T, U>>::all(client);
        let runtime = self.runtime.clone();
        Box::pin(async move {
            let open =
                || watch_events(api.clone(), config.clone()).inspect(|item| monitor.observe(item));
            let emit = |update| match update {
                InformerEvent::Listing => runtime.list_started(kind),
                InformerEvent::Change(change) => runtime.apply(kind, change, apply),
            };
            let share = |object: T| runtime.read(|runtime| object.share(runtime.cache()));
            informer::run(
                kind.name(),
                open,
                convert,
                share,
                emit,
                &runtime.relist(kind),
            )
            .await;
        })
    }
}
