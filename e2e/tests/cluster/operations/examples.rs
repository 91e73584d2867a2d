//! Applies every manifest in `examples/` and checks its groups and launch commands.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use anyhow::{Context, Result, bail};
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::api::{Api, PostParams};
use lws_api::names::{ds_label, label};
use lws_e2e::fixtures::examples::{GANGS, ONE_RACK, SHARED_RACK, apply, delete, examples_dir};
use lws_e2e::{Kind, NamespaceState, Object, TestContext, on_shared_cluster};
use serde_json::json;

/// Inference servers, whose launch commands are checked. All lists have a file and an object name.
const SERVERS: [(&str, &str); 6] = [
    ("rendezvous/lws.yaml", "rendezvous"),
    ("vllm/gpu.yaml", "vllm"),
    ("vllm/local-cache.yaml", "vllm-local"),
    ("vllm/ray.yaml", "vllm-ray"),
    ("sglang/lws.yaml", "sglang"),
    ("tensorrt-llm/lws.yaml", "tensorrt"),
];
/// An inference server with exclusive placement, which must run alone.
const EXCLUSIVE: (&str, &str) = ("vllm/tpu.yaml", "vllm-tpu");
/// Other examples that can run concurrently.
const CONCURRENT: [(&str, &str); 7] = [
    ("hpa/lws.yaml", "scaled"),
    ("kueue/lws.yaml", "queued"),
    ("nginx/lws.yaml", "leaderworkerset-sample"),
    ("restart-limit/lws.yaml", "careful"),
    ("rollout-strategies/canary.yaml", "canary"),
    ("rollout-strategies/fast.yaml", "fast"),
    ("rollout-strategies/surge.yaml", "no-gap"),
];
/// Examples that share a name or need the same nodes, and so run sequentially.
const SEQUENTIAL: [(&str, &str); 6] = [
    ("exclusive-placement/groups.yaml", "rack-each"),
    ("exclusive-placement/subgroups.yaml", "rack-halves"),
    ("hash/autoscaled.yaml", "llm"),
    (SHARED_RACK, "shared-rack"),
    ("vllm/expert-parallel.yaml", "vllm-ep"),
    ("vllm/production.yaml", "vllm"),
];
/// Examples whose pods stay pending because no volumes are provisioned, with their pod counts.
const WITH_VOLUME_CLAIMS: [(&str, &str, usize); 2] = [
    ("llamacpp/lws.yaml", "llamacpp-llama3-8b", 5),
    ("volume-claims/lws.yaml", "with-disks", 4),
];
/// LLMInferenceServices, which the part `kserve` applies.
const KSERVE: [&str; 2] = ["kserve/multi-node.yaml", "kserve/prefill-decode.yaml"];
/// The sets that the tests of the guide and of the README's claims apply.
const KEEP_SERVING: [&str; 2] = ["keep-serving/plain.yaml", "keep-serving/policies.yaml"];
const TWO_ROLES: &[&str] = &["decode", "prefill"];
/// DisaggregatedSets with their roles.
const DISAGGREGATED: [(&str, &str, &[&str]); 6] = [
    (
        "vllm/prefill-decode.yaml",
        "vllm-pd",
        &["decode", "prefill", "router"],
    ),
    (
        "disaggregated/external-scaling.yaml",
        "autoscaled",
        TWO_ROLES,
    ),
    ("disaggregated/slices.yaml", "sliced", TWO_ROLES),
    ("disaggregated/sub-roles.yaml", "divided", TWO_ROLES),
    (
        "disaggregated/three-roles.yaml",
        "epd",
        &["decode", "encode", "prefill"],
    ),
    ("disaggregated/two-roles.yaml", "nginx-disagg", TWO_ROLES),
];

#[test]
fn every_example_is_covered() {
    let listed: BTreeSet<String> = SERVERS
        .iter()
        .chain([&EXCLUSIVE])
        .chain(&CONCURRENT)
        .chain(&SEQUENTIAL)
        .chain(&GANGS)
        .map(|(file, _)| *file)
        .chain([ONE_RACK])
        .chain(KSERVE)
        .chain(KEEP_SERVING)
        .chain(WITH_VOLUME_CLAIMS.map(|(file, ..)| file))
        .chain(DISAGGREGATED.map(|(file, ..)| file))
        .map(str::to_owned)
        .collect();
    let mut on_disk = BTreeSet::new();
    for entry in fs::read_dir(examples_dir()).unwrap() {
        let entry = entry.unwrap().path();
        let files = fs::read_dir(&entry).into_iter().flatten();
        for file in files.map(|file| file.unwrap().path()) {
            let name = file.strip_prefix(examples_dir()).unwrap();
            on_disk.insert(name.display().to_string());
        }
    }
    on_disk.retain(|name| name.ends_with(".yaml"));
    assert_eq!(listed, on_disk);
}

/// The values that a pod's launch command must receive.
struct LaunchParameters {
    size: String,
    /// The pod's index in its group.
    rank: String,
    /// The leader's DNS name.
    leader: String,
}

impl LaunchParameters {
    /// Derives the values from the pods and the Service, independently of the injected variables.
    fn for_pod(state: &NamespaceState, pod: &Object) -> Result<Self> {
        let group = |pod: &Object| pod.label(label::GROUP_KEY).map(str::to_owned);
        let set = pod
            .label(label::NAME)
            .context("the pod belongs to no LeaderWorkerSet")?;
        let pods = state
            .pods_of(set)
            .filter(|other| group(other) == group(pod));
        let pods: Vec<&Object> = pods.collect();
        let leader = pods.iter().find(|pod| pod.is_leader());
        let leader = leader.context("the group has no leader")?;
        let service = state.get(Kind::Service, leader.str_at("/spec/subdomain"));
        assert_eq!(service.at("/spec/clusterIP"), "None");
        assert_eq!(service.at("/spec/publishNotReadyAddresses"), true);
        Ok(Self {
            size: pods.len().to_string(),
            rank: pod
                .label(label::WORKER_INDEX)
                .unwrap_or_default()
                .to_owned(),
            leader: format!(
                "{}.{}.{}",
                leader.str_at("/spec/hostname"),
                service.name(),
                service.str_at("/metadata/namespace")
            ),
        })
    }

    /// Returns the substrings that the pod's command line must contain.
    fn expected_arguments(&self, file: &str, is_leader: bool) -> Vec<String> {
        let Self { size, rank, leader } = self;
        match (file, is_leader) {
            ("vllm/gpu.yaml" | "rendezvous/lws.yaml", _) => vec![
                format!("--nnodes={size} "),
                format!("--node-rank={rank} "),
                format!("--master-addr={leader} "),
            ],
            ("sglang/lws.yaml", _) => vec![
                format!("--nnodes={size} "),
                format!("--node-rank={rank} "),
                format!("--dist-init-addr={leader}:20000 "),
            ],
            ("vllm/ray.yaml" | "vllm/tpu.yaml", true) => {
                vec![format!(" leader --ray_cluster_size={size};")]
            }
            ("vllm/ray.yaml" | "vllm/tpu.yaml", false) => {
                vec![format!(" worker --ray_address={leader} ")]
            }
            ("tensorrt-llm/lws.yaml", true) => vec![format!(" leader --group-size={size} ")],
            ("tensorrt-llm/lws.yaml", false) => vec![" worker ".to_owned()],
            ("llamacpp/lws.yaml", true) => vec![format!("address='{leader}'; size='{size}'")],
            ("llamacpp/lws.yaml", false) => vec!["/app/ggml-rpc-server ".to_owned()],
            _ => Vec::new(),
        }
    }
}

/// Returns the first container's command line with `$(VAR)` expanded. As in the kubelet, a variable
/// can refer only to earlier ones.
fn command(pod: &Object) -> String {
    let container = pod.at("/spec/containers/0");
    let variables = container["env"].as_array().into_iter().flatten();
    let mut defined = BTreeMap::new();
    for variable in variables {
        let value = variable["value"].as_str().unwrap_or_default();
        let value = expand(value, &defined);
        defined.insert(
            variable["name"].as_str().unwrap_or_default().to_owned(),
            value,
        );
    }
    let words = ["command", "args"].map(|list| container[list].as_array().cloned());
    let words = words.into_iter().flatten().flatten();
    let line = words.fold(String::new(), |line, word| {
        line + word.as_str().unwrap_or_default() + " "
    });
    expand(&line, &defined)
}

fn expand(text: &str, defined: &BTreeMap<String, String>) -> String {
    let replace = |text: String, (name, value): (&String, &String)| {
        text.replace(&format!("$({name})"), value)
    };
    defined.iter().fold(text.to_owned(), replace)
}

fn check_commands(state: &NamespaceState, file: &str, set: &str) -> Result<()> {
    for pod in state.pods_of(set) {
        let line = command(pod);
        for part in LaunchParameters::for_pod(state, pod)?.expected_arguments(file, pod.is_leader())
        {
            assert!(
                line.contains(&part),
                "{} lacks {part:?}: {line}",
                pod.name()
            );
        }
        assert!(!line.contains("$(LWS_"), "{}: {line}", pod.name());
    }
    Ok(())
}

#[tokio::test]
async fn inference_servers_receive_size_rank_and_leader_address() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let (file, set) = EXCLUSIVE;
        apply(ctx, file).await?;
        ctx.wait_for_available(set).await?;
        check_commands(&ctx.state(), file, set)?;
        delete(ctx, file, set).await?;
        for (file, _) in SERVERS {
            apply(ctx, file).await?;
        }
        for (file, set, pods) in WITH_VOLUME_CLAIMS {
            apply(ctx, file).await?;
            ctx.wait_for(&format!("the pods of {set} exist"), |state| {
                state.pods_of(set).count() == pods
            })
            .await?;
            check_commands(&ctx.state(), file, set)?;
        }
        for (file, set) in SERVERS {
            ctx.wait_for_available(set).await?;
            check_commands(&ctx.state(), file, set)?;
        }
        let claims = ctx.kubectl(&["get", "pvc", "-o", "name"]).await?;
        for pod in ["0", "0-1", "1", "1-1"] {
            let claim = format!("/persistent-storage-with-disks-{pod}\n");
            assert!(claims.contains(&claim), "{claims}");
        }
        Ok(())
    })
    .await
}

/// Creates a volume for a claim of the vLLM examples, named after the test's namespace.
async fn provision_weights(ctx: &TestContext, claim: &str) -> Result<()> {
    let volume = json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": ctx.namespace()},
        "spec": {
            "accessModes": ["ReadWriteMany"],
            "capacity": {"storage": "1Ti"},
            "claimRef": {"namespace": ctx.namespace(), "name": claim},
            "hostPath": {"path": "/weights"},
        },
    });
    let api: Api<PersistentVolume> = Api::all(ctx.client());
    api.create(&PostParams::default(), &serde_json::from_value(volume)?)
        .await?;
    Ok(())
}

#[tokio::test]
async fn lws_examples_become_available() -> Result<()> {
    on_shared_cluster(async |ctx| {
        for (file, _) in CONCURRENT {
            apply(ctx, file).await?;
        }
        for (_, set) in CONCURRENT {
            ctx.wait_for_available(set).await?;
        }
        for (file, set) in CONCURRENT {
            delete(ctx, file, set).await?;
        }
        provision_weights(ctx, "vllm-weights").await?;
        for (file, set) in SEQUENTIAL {
            apply(ctx, file).await?;
            ctx.wait_for_available(set).await?;
            delete(ctx, file, set).await?;
        }
        ctx.kubectl(&["delete", "pv", ctx.namespace()]).await?;
        Ok(())
    })
    .await
}

/// Checks that every role has pods and that their environment identifies their role and group.
fn check_roles(state: &NamespaceState, set: &str, roles: &[&str]) -> Result<()> {
    let pods = state.all(Kind::Pod);
    let pods = pods.filter(|pod| pod.label(ds_label::NAME) == Some(set));
    let mut observed = BTreeSet::new();
    for pod in pods {
        let env_var = |name: &str| -> Option<String> {
            let variables = pod.at("/spec/containers/0/env").as_array()?;
            let variable = variables.iter().find(|variable| variable["name"] == name)?;
            variable["value"].as_str().map(str::to_owned)
        };
        for (variable, label) in [
            ("DISAGGREGATEDSET_NAME", ds_label::NAME),
            ("DISAGGREGATEDSET_ROLE", ds_label::ROLE),
            ("DISAGGREGATEDSET_SLICE", ds_label::SLICE),
            ("DISAGGREGATEDSET_REVISION", ds_label::REVISION),
        ] {
            let expected = pod.label(label).map(str::to_owned);
            assert_eq!(env_var(variable), expected, "{} {variable}", pod.name());
        }
        let LaunchParameters { size, rank, leader } = LaunchParameters::for_pod(state, pod)?;
        for (variable, expected) in [
            ("LWS_GROUP_SIZE", size),
            ("LWS_WORKER_INDEX", rank),
            ("LWS_LEADER_ADDRESS", leader),
        ] {
            assert_eq!(env_var(variable), Some(expected), "{variable} of {pod:?}");
        }
        observed.extend(pod.label(ds_label::ROLE));
    }
    let expected: BTreeSet<&str> = roles.iter().copied().collect();
    if observed != expected {
        bail!("{set} has pods of {observed:?}");
    }
    Ok(())
}

#[tokio::test]
async fn ds_examples_become_available() -> Result<()> {
    on_shared_cluster(async |ctx| {
        provision_weights(ctx, "vllm-pd-weights").await?;
        for (file, ..) in DISAGGREGATED {
            apply(ctx, file).await?;
        }
        for (_, set, roles) in DISAGGREGATED {
            ctx.wait_for_ds_available(set).await?;
            check_roles(&ctx.state(), set, roles)?;
        }
        ctx.kubectl_line("scale disaggregatedsetrolescaler/autoscaled-decode --replicas=3")
            .await?;
        ctx.wait_for("decode follows its scaler", |state| {
            state.is_role_ready("autoscaled", "decode", 3)
        })
        .await
    })
    .await
}
