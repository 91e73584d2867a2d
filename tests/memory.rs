//! Bounds the memory that hostile objects cost, for every watched kind.
//!
//! The real watches list and watch a fake API server. The tests count the heap of the whole
//! process, so they have their own binary and run serially. `--nocapture` shows their measurements.

#![allow(clippy::unwrap_used, reason = "helpers of a test")]

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use http::{Request, Response};
use http_body_util::StreamBody;
use hyper::body::{Bytes, Frame};
use kube::Client;
use kube::client::Body;
use lws::events::EventRecorder;
use lws::metrics::Metrics;
use lws::runtime::SharedRuntime;
use lws::watches;
use lws_api::capacity::{MAX_AVOIDED_DOMAINS, MAX_RECLAIMED_GROUPS};
use lws_api::json_size::JsonSize;
use lws_api::names::label;
use lws_model::SchedulerProvider;
use parking_lot::Mutex;
use peak_alloc::PeakAlloc;
use tokio::sync::Notify;
use tokio::time::timeout;

#[global_allocator]
static HEAP: PeakAlloc = PeakAlloc;
/// Held by the test that measures [`HEAP`].
static SERIAL: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// The maximum cache memory per byte of JSON, for an object with one inflated list or map.
const MAX_FACTOR: f64 = 2.5;
/// The maximum peak memory while decoding.
const MAX_PEAK_MIB: usize = 48;
/// The size of the largest object that etcd stores.
const MAX_STORED_BYTES: usize = 1_500_000;

const LWS: &str = "leaderworkerset.x-k8s.io/v1/leaderworkersets";
const DS: &str = "disaggregatedset.x-k8s.io/v1/disaggregatedsets";
const STATEFUL_SETS: &str = "apps/v1/statefulsets";
const DEPLOYMENTS: &str = "apps/v1/deployments";
const REPLICA_SETS: &str = "apps/v1/replicasets";
const REVISIONS: &str = "apps/v1/controllerrevisions";
const PODS: &str = "v1/pods";
const SERVICES: &str = "v1/services";
const PDBS: &str = "policy/v1/poddisruptionbudgets";
const VOLCANO_GROUPS: &str = "scheduling.volcano.sh/v1beta1/podgroups";
/// The watched resources that a tenant can create.
const NAMESPACED: [&str; 14] = [
    LWS,
    DS,
    STATEFUL_SETS,
    DEPLOYMENTS,
    REPLICA_SETS,
    REVISIONS,
    PODS,
    SERVICES,
    PDBS,
    VOLCANO_GROUPS,
    "disaggregatedset.x-k8s.io/v1/disaggregatedsetrolescalers",
    "v1/persistentvolumeclaims",
    "scheduling.k8s.io/v1beta1/workloads",
    "scheduling.k8s.io/v1beta1/podgroups",
];
const CLUSTER_SCOPED: [&str; 3] = [
    "v1/nodes",
    "v1/namespaces",
    "scheduling.k8s.io/v1/priorityclasses",
];

/// The path of a list or map, and its item, in which `#` is a unique name. A `[]` in the path is a
/// list with one item.
type Shape = (&'static str, &'static str);

const NESTED: &str = r##""#":{"":{"":{"":{"":{"":{"":{"":{}}}}}}}}"##;
const TOLERATION: &str = r##"{"key":"#"}"##;
const ENTRY: &str = r##""#":"""##;
const NAME: &str = r##""#""##;
const EDITED_FIELDS: &str = "metadata.managedFields[].fieldsV1.f:spec.f:template";

/// The shapes that every kind can have.
const METADATA_SHAPES: [Shape; 6] = [
    ("metadata.labels", ENTRY),
    ("metadata.labels", r##""fluxcd.io/#":"""##),
    (
        "metadata.annotations",
        r##""disaggregatedset.x-k8s.io/#":"""##,
    ),
    ("metadata.finalizers", NAME),
    (
        "metadata.ownerReferences",
        r##"{"apiVersion":"v","kind":"k","name":"n","uid":"#"}"##,
    ),
    ("metadata.managedFields[].fieldsV1", NESTED),
];

#[rustfmt::skip]
const OTHER_SHAPES: [(&str, Shape); 26] = [
    (LWS, ("spec.leaderWorkerTemplate.workerTemplate.spec.tolerations", TOLERATION)),
    (LWS, ("spec.leaderWorkerTemplate.leaderTemplate.metadata.labels", ENTRY)),
    (LWS, ("spec.leaderWorkerTemplate.volumeClaimTemplates", "{}")),
    (LWS, ("spec.leaderWorkerTemplate.volumeClaimTemplates", r##"{"metadata":{"name":"#"}}"##)),
    (LWS, ("spec.scheduling.schedulingConstraints.topology", r##"{"key":"#"}"##)),
    (DS, ("spec.roles[].spec.leaderWorkerTemplate.workerTemplate.spec.containers", "{}")),
    (DS, ("spec.roles[].spec.leaderWorkerTemplate.volumeClaimTemplates", "{}")),
    (DS, ("spec.roles[].metadata.labels", ENTRY)),
    (DS, ("spec.roles[].metadata.finalizers", NAME)),
    (STATEFUL_SETS, ("spec.template.spec.tolerations", TOLERATION)),
    (STATEFUL_SETS, ("spec.selector.matchLabels", ENTRY)),
    (STATEFUL_SETS, ("spec.volumeClaimTemplates", r#"{"spec":{"resources":{}}}"#)),
    (STATEFUL_SETS, (EDITED_FIELDS, NESTED)),
    (DEPLOYMENTS, (EDITED_FIELDS, NESTED)),
    (DEPLOYMENTS, ("spec.template.spec.tolerations", TOLERATION)),
    // The escape selects the slower way of decoding.
    (DEPLOYMENTS, ("spec.template.spec.containers[].env", r#"{"name":"\u0001"}"#)),
    (REPLICA_SETS, ("spec.template.spec.tolerations", TOLERATION)),
    (REVISIONS, ("data", NESTED)),
    (REVISIONS, ("data.spec", "[[[[[[[[0]]]]]]]]")),
    (PODS, ("spec.schedulingGates", r##"{"name":"#"}"##)),
    (PODS, ("spec.containers", r#"{"resources":{"limits":{"cpu":"1"}}}"#)),
    (PODS, ("status.conditions", r##"{"type":"#","status":""}"##)),
    (SERVICES, ("spec.selector", ENTRY)),
    (SERVICES, ("spec.ports", r#"{"port":1}"#)),
    (PDBS, ("spec.selector.matchLabels", ENTRY)),
    (VOLCANO_GROUPS, ("spec.minResources", ENTRY)),
];

#[tokio::test(start_paused = true)]
async fn hostile_objects_of_every_watched_kind_cost_about_their_size() {
    let _serial = SERIAL.lock().await;
    let idle = measure(PODS, Vec::new()).await;
    let expected = NAMESPACED.into_iter().chain(CLUSTER_SCOPED);
    assert_eq!(idle.watched, expected.map(String::from).collect());

    let mut cases = OTHER_SHAPES.to_vec();
    for resource in NAMESPACED {
        cases.extend(METADATA_SHAPES.map(|shape| (resource, shape)));
    }
    let mut failures = Vec::new();
    for (resource, shape) in cases {
        // Use few enough items that decoding drops no field for being too large.
        let objects: Vec<_> = (0..8).map(|index| object(index, shape, 900)).collect();
        let wire: usize = objects.iter().map(Bytes::len).sum();
        let kept = measure(resource, objects).await.kept;
        let percent = u32::try_from(100 * kept.saturating_sub(idle.kept) / wire).unwrap();
        let factor = f64::from(percent) / 100.0;
        println!("factor {factor:.2}: {resource} {shape:?}");
        if factor > MAX_FACTOR {
            failures.push((resource, shape, factor));
        }
    }
    assert!(failures.is_empty(), "{failures:?}");
}

/// These lists are cached as typed values, which take more than [`MAX_FACTOR`] times their size.
#[tokio::test(start_paused = true)]
async fn lists_that_the_crd_limits_add_a_bounded_amount() {
    let _serial = SERIAL.lock().await;
    let list = |item: &str, count| vec![item; count].join(",");
    let sub_roles = list(r#"{"name":"a"}"#, 32);
    let rule = format!(r#"{{"onPodConditions":[{}]}}"#, list(r#"{"type":"a"}"#, 20));
    let spec = format!(r#"{{"failurePolicy":{{"rules":[{}]}}}}"#, list(&rule, 20));
    let role = format!(r#"{{"subRoles":[{sub_roles}],"spec":{spec}}}"#);
    let ds = object(0, ("spec.roles", &role), 10);
    let kib = measure(DS, vec![ds]).await.kept >> 10;
    println!("the limited lists take {kib} KiB");
    assert!(kib <= 300);
}

/// Only the manager writes these lists, but a tenant can cause as many entries as the CRD allows.
#[tokio::test(start_paused = true)]
async fn status_of_reclaims_adds_a_bounded_amount() {
    let _serial = SERIAL.lock().await;
    let (uid, time) = ("u".repeat(36), "2026-01-01T00:00:00Z");
    let entry =
        format!(r##"{{"group":"#","leaderUID":"{uid}","competitor":"a-0","time":"{time}"}}"##);
    let empty = object(0, ("status.reclaims.groups", &entry), 0);
    let without = measure(LWS, vec![empty]).await.kept;
    for (shape, count) in [
        (
            ("status.reclaims.groups", entry.as_str()),
            MAX_RECLAIMED_GROUPS,
        ),
        (
            ("status.reclaims.avoidedDomains", NAME),
            MAX_AVOIDED_DOMAINS,
        ),
    ] {
        let kept = measure(LWS, vec![object(0, shape, count)]).await.kept;
        let kib = kept.saturating_sub(without) >> 10;
        println!("{} takes {kib} KiB", shape.0);
        assert!(kib <= 32);
    }
}

#[tokio::test(start_paused = true)]
async fn list_is_not_held_in_memory_as_a_whole() {
    let _serial = SERIAL.lock().await;
    // The cache keeps nothing of these, so only the pages of the list count.
    let text = format!(r#""a":"{}""#, "a".repeat(1 << 20));
    let objects = (0..24).map(|index| object(index, ("metadata.annotations", &text), 1));
    let mib = measure(PODS, objects.collect()).await.peak >> 20;
    println!("a list of 24 MiB needs {mib} MiB");
    assert!(mib < 24);
}

#[tokio::test(start_paused = true)]
#[ignore = "suite scale: decodes about 70 MB"]
async fn largest_objects_are_decoded_in_bounded_memory() {
    let _serial = SERIAL.lock().await;
    // All kinds share the code that limits metadata, and custom resources need the most.
    let in_metadata = METADATA_SHAPES.map(|shape| (LWS, shape));
    let mut failures = Vec::new();
    for (resource, shape) in OTHER_SHAPES.into_iter().chain(in_metadata) {
        let mib = measure(resource, largest_objects(shape)).await.peak >> 20;
        println!("peak {mib} MiB: {resource} {shape:?}");
        if mib > MAX_PEAK_MIB {
            failures.push((resource, shape, mib));
        }
    }
    assert!(failures.is_empty(), "{failures:?}");
}

/// Returns the largest object that is decoded completely, and the largest that can be stored.
fn largest_objects(shape: Shape) -> Vec<Bytes> {
    let sample = object(0, shape, 5000);
    let decodable = 5000 * (15 << 20) / JsonSize::estimate(&sample).total;
    let storable = 5000 * MAX_STORED_BYTES / sample.len();
    vec![
        object(0, shape, decodable.min(storable)),
        object(1, shape, storable),
    ]
}

/// Builds an object with `count` items. It is terminating, because admission then allows anything.
fn object(index: usize, (path, item): (&str, &str), count: usize) -> Bytes {
    let items: Vec<_> = (0..count)
        .map(|at| item.replace('#', &format!("{at:x}")))
        .collect();
    let mut items = items.join(",");
    let mut metadata = format!(
        r#""namespace":"tenant","name":"a{index}","uid":"{index}","resourceVersion":"1",
        "deletionTimestamp":"2026-01-01T00:00:00Z""#
    )
    .replace('\n', "");
    // The labels of a leader workload make the cache keep the most of an object.
    let labels = format!(r#""{}":"a{index}","{}":"leader""#, label::NAME, label::ROLE);
    if path == "metadata.labels" {
        items = format!("{labels},{items}");
    } else {
        metadata = format!(r#"{metadata},"labels":{{{labels}}}"#);
    }
    let mut value = if item.starts_with('"') && item.contains(':') {
        format!("{{{items}}}")
    } else {
        format!("[{items}]")
    };
    let mut field = String::new();
    for name in path.trim_start_matches("metadata.").rsplit('.') {
        field = match name.strip_suffix("[]") {
            Some(name) => format!(r#""{name}":[{value}]"#),
            None => format!(r#""{name}":{value}"#),
        };
        if name == "volumeClaimTemplates" {
            // Only the StatefulSet of the leaders has its claim templates cached.
            let selector = r#"{"matchLabels":{"leaderworkerset.sigs.k8s.io/worker-index":"0"}}"#;
            field = format!(r#"{field},"selector":{selector}"#);
        }
        value = format!("{{{field}}}");
    }
    if path.starts_with("metadata.") {
        format!(r#"{{"metadata":{{{metadata},{field}}},"spec":{{}}}}"#).into()
    } else {
        format!(r#"{{"metadata":{{{metadata}}},{field}}}"#).into()
    }
}

struct Measurement {
    /// Bytes of heap after the objects are cached.
    kept: usize,
    /// The most bytes of heap until then.
    peak: usize,
    watched: BTreeSet<String>,
}

/// Runs all watches until they have listed `objects` and seen an event for the first one.
async fn measure(resource: &'static str, objects: Vec<Bytes>) -> Measurement {
    let server = Arc::new(Server {
        resource,
        objects,
        watched: Mutex::default(),
        delivered: Notify::new(),
    });
    let serving = server.clone();
    let service = tower::service_fn(move |request: Request<Body>| {
        let (server, chunks) = (serving.clone(), serving.respond(&request));
        let is_watch = request.uri().to_string().contains("watch=true");
        let is_measured = request.uri().path().ends_with(resource);
        let end = stream::once(async move {
            if is_watch && is_measured {
                server.delivered.notify_one();
            }
            if is_watch {
                std::future::pending::<()>().await;
            }
            Bytes::new()
        });
        let chunks = stream::iter(chunks).chain(end);
        let frames = chunks.map(|chunk| Ok::<_, Infallible>(Frame::data(chunk)));
        let response = Response::new(StreamBody::new(frames.boxed()));
        std::future::ready(Ok::<_, Infallible>(response))
    });
    let client = Client::new(service, "tenant");
    let runtime = Arc::new(SharedRuntime::new(1, 1, 1));
    let recorder = EventRecorder::new(Arc::new(Metrics::new().unwrap()));

    let watches = watches::Watches {
        client,
        runtime: runtime.clone(),
        recorder,
    };
    let mut tasks = vec![watches.start(), watches.start_priority_classes()];
    for provider in [SchedulerProvider::Kubernetes, SchedulerProvider::Volcano] {
        runtime.require_sync(watches::gang_scheduling_kinds(provider));
        tasks.push(watches.start_gang_scheduling(provider));
    }
    let before = HEAP.current_usage();
    HEAP.reset_peak_usage();
    // The clock is paused, so time passes only while the watches make no progress.
    let cached = timeout(Duration::from_secs(10), async {
        runtime.wait_for_sync().await;
        server.delivered.notified().await;
    });
    assert!(cached.await.is_ok(), "the watch of {resource} fails");
    let peak = HEAP.peak_usage().saturating_sub(before);

    // Stop the watches to free their buffers, so that only the cache remains.
    for mut tasks in tasks {
        tasks.shutdown().await;
    }
    drop(watches);
    let with_cache = HEAP.current_usage();
    drop(Arc::into_inner(runtime).unwrap());
    Measurement {
        kept: with_cache.saturating_sub(HEAP.current_usage()),
        peak,
        watched: server.watched.lock().clone(),
    }
}

/// An API server that stores objects of one resource.
struct Server {
    resource: &'static str,
    objects: Vec<Bytes>,
    watched: Mutex<BTreeSet<String>>,
    /// Notified when the watch of the resource has consumed its event.
    delivered: Notify,
}

impl Server {
    /// Returns the chunks of the response to a LIST or WATCH.
    fn respond(&self, request: &Request<Body>) -> Vec<Bytes> {
        let path = request.uri().path();
        let resource = path
            .trim_start_matches("/api/")
            .trim_start_matches("/apis/");
        self.watched.lock().insert(resource.to_owned());
        let objects = if resource == self.resource {
            &self.objects[..]
        } else {
            &[]
        };
        let number = |name: &str| -> Option<usize> {
            let mut parameters = request.uri().query()?.split('&');
            parameters.find_map(|parameter| parameter.strip_prefix(name)?.parse().ok())
        };
        let Some(limit) = number("limit=") else {
            let Some(object) = objects.first() else {
                return Vec::new();
            };
            let head = r#"{"type":"MODIFIED","object":"#;
            return vec![head.into(), object.clone(), "}\n".into()];
        };
        let start = number("continue=").unwrap_or(0);
        let token = if start + limit < objects.len() {
            (start + limit).to_string()
        } else {
            String::new()
        };
        let metadata = format!(r#"{{"resourceVersion":"1","continue":"{token}"}}"#);
        let mut chunks = vec![Bytes::from(format!(r#"{{"metadata":{metadata},"items":["#))];
        for (index, object) in objects.iter().skip(start).take(limit).enumerate() {
            chunks.extend([if index == 0 { " " } else { "," }.into(), object.clone()]);
        }
        chunks.push("]}".into());
        chunks
    }
}
