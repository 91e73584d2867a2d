//! Times pod admission and single reconciles: `cargo bench -p lws-sim --bench decisions`.

#[path = "support/fixture.rs"]
mod fixture;

use criterion::{Criterion, criterion_group, criterion_main};
use lws_admission::pod;
use lws_model::{Capabilities, ObjectKey};
use lws_runtime::Controller::{self, DisaggregatedSet, Group, LeaderWorkerSet};
use lws_sim::{Cluster, Kind, direct};
use serde_json::{Value, json};

use self::fixture::{ScaledCluster, converged, reconcile, vllm};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Times decoding a worker pod, mutating it and encoding the patch.
fn pod_admission(criterion: &mut Criterion) {
    let cluster = converged(&vllm(2));
    let workers = cluster.list(Kind::StatefulSet).last().unwrap();
    let mut pod = workers["spec"]["template"].clone();
    pod["metadata"]["name"] = json!("vllm-0-1");
    pod["spec"]["subdomain"] = json!("vllm");
    let body = pod.to_string();
    criterion.bench_function("admission/pod", |bencher| {
        bencher.iter(|| {
            let pod: Value = serde_json::from_str(&body).unwrap();
            let request = pod::PodRequest {
                pod: &pod,
                namespace: "default",
                random: 1,
                needs_readiness_gate: false,
                avoided_nodes: &Default::default(),
            };
            let patch = pod::mutate(&request, &Capabilities::default()).unwrap();
            serde_json::to_vec(&patch.expect("the pod is mutated")).unwrap()
        })
    });
}

fn bench_reconcile(
    criterion: &mut Criterion,
    id: &str,
    original: &Cluster,
    groups: u32,
    controller: Controller,
) {
    let mut runtime = direct::runtime();
    ScaledCluster {
        original,
        namespaces: 1,
        groups,
    }
    .list_into(&mut runtime);
    let name = if controller == Group {
        "vllm-0"
    } else {
        "vllm"
    };
    let key = ObjectKey::new("tenant-0", name);
    criterion.bench_function(&format!("{id}/{groups}"), |bencher| {
        bencher.iter(|| reconcile(&runtime, controller, &key))
    });
}

/// Times a LeaderWorkerSet and one of its groups as the number of groups grows.
fn leaderworkerset(criterion: &mut Criterion) {
    let cluster = converged(&vllm(8));
    for groups in [10, 100, 1000] {
        bench_reconcile(criterion, "lws", &cluster, groups, LeaderWorkerSet);
        bench_reconcile(criterion, "group", &cluster, groups, Group);
    }
}

/// Times a DisaggregatedSet of 4 roles and 10 slices, with 100 groups in each child.
fn disaggregatedset(criterion: &mut Criterion) {
    let manifest = |size| {
        let roles =
            ["a", "b", "c", "d"].map(|name| json!({"name": name, "spec": vllm(size)["spec"]}));
        json!({
            "apiVersion": "disaggregatedset.x-k8s.io/v1",
            "kind": "DisaggregatedSet",
            "metadata": {"name": "vllm"},
            "spec": {"slices": 10, "roles": roles},
        })
    };
    let mut cluster = converged(&manifest(1));
    bench_reconcile(criterion, "ds/steady", &cluster, 100, DisaggregatedSet);

    cluster.apply(&manifest(2)).unwrap();
    // Wait until each of the 40 children has a counterpart in the new revision.
    while cluster.list(Kind::LeaderWorkerSet).count() < 80 {
        assert!(!cluster.run(1), "the rollout did not start");
    }
    bench_reconcile(criterion, "ds/rollout", &cluster, 100, DisaggregatedSet);
}

criterion_group!(benches, pod_admission, leaderworkerset, disaggregatedset);
criterion_main!(benches);
