//! Checks that the manifests in `examples/` are valid and that, in the simulated cluster, their
//! pods get the values that their launch commands need.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use lws_api::names::annotation::OVERRIDES;
use lws_forecast::{OVERRIDES_WITH_CAPACITY, OVERRIDES_WITHOUT_CAPACITY};
use lws_sim::Cluster;
use serde_json::{Value, json};

use crate::admission::{self, AssumedConfig, Provider};
use crate::cluster::Kind;
use crate::manifest::{self, Manifest};

const NAMESPACE: &str = "demo";

/// Recursively lists the files that have the given extension.
pub fn files(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|actual| actual == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

fn examples() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples")
}

#[test]
fn examples_are_valid() {
    let mut files = files(&examples(), "yaml");
    // Skip the KServe examples, which contain no sets. KServe creates the sets.
    files.retain(|file| !file.starts_with(examples().join("kserve")));
    assert!(files.len() >= 15, "{files:?}");
    // The gang examples assume the configuration from docs/tasks/gangs.md.
    for file in files {
        let uses_gang_scheduling = file.starts_with(examples().join("gang"));
        let scheduler_provider = uses_gang_scheduling.then_some(Provider::Kubernetes);
        let assumed = AssumedConfig { scheduler_provider };
        for manifest in manifest::read(std::slice::from_ref(&file)).unwrap() {
            let result = admission::validate(&manifest, None, assumed).unwrap();
            assert_eq!(result.denial, None, "{}", file.display());
            assert_eq!(result.warnings, Vec::<String>::new(), "{}", file.display());
        }
    }
}

/// Runs an example with one replica and returns its leader and workers.
fn first_group(manifest: &Manifest) -> Vec<Value> {
    let mut cluster = Cluster::new();
    for mut node in Vec::from_iter(cluster.list(lws_sim::Kind::Node).cloned()) {
        node["metadata"]["labels"] =
            json!({"example.com/rack": "r1", "cloud.google.com/gke-nodepool": "p1"});
        cluster.apply(&node).unwrap();
    }
    let mut lws = admission::mutated(manifest, None);
    lws["metadata"]["namespace"] = json!(NAMESPACE);
    lws["spec"]["replicas"] = json!(1);
    cluster.apply(&lws).unwrap();
    let max_steps = 10_000;
    assert!(cluster.run(max_steps));
    cluster.list(lws_sim::Kind::Pod).cloned().collect()
}

/// Returns the first container's command line, with variables expanded as by the kubelet.
fn command(pod: &Value) -> String {
    let container = &pod["spec"]["containers"][0];
    let args = ["command", "args"]
        .into_iter()
        .flat_map(|list| container[list].as_array().cloned().unwrap_or_default());
    let args: Vec<String> = args.map(|word| word.as_str().unwrap().to_owned()).collect();
    let mut line = args.join(" ");
    for (name, value) in variables(pod) {
        line = line.replace(&format!("$({name})"), &value);
    }
    line
}

/// Returns the first container's environment, including downward API values.
fn variables(pod: &Value) -> BTreeMap<String, String> {
    let value = |variable: &Value| {
        let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
            Some(path) => {
                let label = path.trim_start_matches("metadata.labels['");
                &pod["metadata"]["labels"][label.trim_end_matches("']")]
            }
            None => &variable["value"],
        };
        value.as_str().unwrap_or_default().to_owned()
    };
    let name = |variable: &Value| variable["name"].as_str().unwrap().to_owned();
    let env = pod["spec"]["containers"][0]["env"].as_array();
    let env = env.into_iter().flatten();
    env.map(|variable| (name(variable), value(variable)))
        .collect()
}

/// Runs the LeaderWorkerSet in `file` and returns the pods of its first group.
fn example(file: &str) -> Vec<Value> {
    let manifests = manifest::read(&[examples().join(file)]).unwrap();
    let lws = manifests
        .iter()
        .find(|manifest| manifest.kind == Kind::LeaderWorkerSet)
        .unwrap();
    first_group(lws)
}

/// Each case lists, for each pod of the first group, substrings that its command line must contain.
/// A rank is the index of a process in a distributed inference server.
#[test]
fn launch_commands_get_rank_size_and_leader_address() {
    let cases: [(&str, &[&[&str]]); 7] = [
        (
            "vllm/expert-parallel.yaml",
            &[
                &["--data-parallel-size=2 ", "--data-parallel-rank=0 "],
                &[
                    "--data-parallel-rank=1 ",
                    "--data-parallel-address=vllm-ep-0.vllm-ep.demo",
                ],
            ],
        ),
        (
            "vllm/gpu.yaml",
            &[
                &[
                    "vllm serve",
                    "--port=8080",
                    "--nnodes=2 ",
                    "--node-rank=0 ",
                    "--master-addr=vllm-0.vllm.demo",
                ],
                &[
                    "vllm serve",
                    "--headless",
                    "--nnodes=2 ",
                    "--node-rank=1 ",
                    "--master-addr=vllm-0.vllm.demo",
                ],
            ],
        ),
        (
            "vllm/ray.yaml",
            &[
                &["multi-node-serving.sh leader --ray_cluster_size=2; vllm serve"],
                &["multi-node-serving.sh worker --ray_address=vllm-ray-0.vllm-ray.demo"],
            ],
        ),
        (
            "vllm/tpu.yaml",
            &[
                &["leader --ray_cluster_size=4;"],
                &["worker --ray_address=vllm-tpu-0.vllm-tpu.demo"],
                &["worker --ray_address=vllm-tpu-0.vllm-tpu.demo"],
                &["worker --ray_address=vllm-tpu-0.vllm-tpu.demo"],
            ],
        ),
        (
            "sglang/lws.yaml",
            &[
                &[
                    "--dist-init-addr=sglang-0.sglang.demo:20000",
                    "--nnodes=2 ",
                    "--node-rank=0 ",
                    "--port=40000",
                ],
                &[
                    "--dist-init-addr=sglang-0.sglang.demo:20000",
                    "--nnodes=2 ",
                    "--node-rank=1",
                ],
            ],
        ),
        (
            "tensorrt-llm/lws.yaml",
            &[&["--group-size=2", "--group-key="], &["worker"]],
        ),
        (
            "llamacpp/lws.yaml",
            &[
                &["address='llamacpp-llama3-8b-0.llamacpp-llama3-8b.demo'; size='5'"],
                &["rpc-server", "50052"],
                &["rpc-server"],
                &["rpc-server"],
                &["rpc-server"],
            ],
        ),
    ];
    for (file, expected) in cases {
        let pods = example(file);
        assert_eq!(pods.len(), expected.len(), "{file}");
        for (pod, parts) in pods.iter().zip(expected) {
            let line = command(pod);
            for part in *parts {
                assert!(line.contains(part), "{file}: {part} in {line}");
            }
            assert!(!line.contains("$(LWS_"), "{file}: {line}");
        }
    }
}

#[test]
fn tpu_pods_get_worker_ids_and_hostnames() {
    let pods = example("vllm/tpu.yaml");
    let hosts =
        "vllm-tpu-0.vllm-tpu,vllm-tpu-0-1.vllm-tpu,vllm-tpu-0-2.vllm-tpu,vllm-tpu-0-3.vllm-tpu";
    for (pod, id) in pods.iter().zip(["0", "1", "2", "3"]) {
        let variables = variables(pod);
        assert_eq!(variables["TPU_WORKER_ID"], id);
        assert_eq!(variables["TPU_WORKER_HOSTNAMES"], hosts);
    }
}

#[test]
fn leader_and_worker_share_the_group_key() {
    let pods = example("tensorrt-llm/lws.yaml");
    let key = |pod: &Value| {
        pod["metadata"]["labels"]["leaderworkerset.sigs.k8s.io/group-key"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    assert_eq!(key(&pods[0]).len(), 40, "a SHA-1 in hex");
    assert_eq!(key(&pods[0]), key(&pods[1]));
    assert_eq!(variables(&pods[0])["GROUP_KEY"], key(&pods[0]));
}

/// The llama.cpp leader computes its workers' addresses from its own.
#[test]
fn worker_addresses_derive_from_the_leader_address() {
    let pods = example("llamacpp/lws.yaml");
    for (index, pod) in pods.iter().enumerate().skip(1) {
        let address = format!(
            "{}.{}",
            pod["spec"]["hostname"].as_str().unwrap(),
            pod["spec"]["subdomain"].as_str().unwrap()
        );
        assert_eq!(
            address,
            format!("llamacpp-llama3-8b-0-{index}.llamacpp-llama3-8b")
        );
    }
}

/// Returns the values that a text gives the annotation `overrides`: in an argument of kubectl, in a
/// manifest, or as the default in a CEL expression.
fn annotation_values(text: &str) -> Vec<String> {
    let value = |rest: &str| {
        if let Some(argument) = rest.strip_prefix("='") {
            return Some(argument.split_once('\'')?.0.to_owned());
        }
        if let Some(block) = rest.strip_prefix(": |\n") {
            let indent = block.strip_suffix(block.trim_start())?;
            let lines = block.lines().map_while(|line| line.strip_prefix(indent));
            return Some(Vec::from_iter(lines).join("\n"));
        }
        let call = rest.strip_prefix("\"]")?.trim_start();
        let (default, _) = call.strip_prefix(".orValue(\"")?.split_once('"')?;
        Some(default.to_owned())
    };
    text.split(OVERRIDES).skip(1).filter_map(value).collect()
}

#[test]
fn every_copy_of_the_recommended_policies_is_current() {
    let root = examples().join("..");
    let read = |path: &Path| std::fs::read_to_string(path).unwrap();
    let parse = |yaml: &str| -> Value { serde_saphyr::from_str(yaml).unwrap() };
    let [with_capacity, without_capacity] =
        [OVERRIDES_WITH_CAPACITY, OVERRIDES_WITHOUT_CAPACITY].map(parse);

    let mut paths = vec![root.join("README.md")];
    for dir in ["charts", "docs", "examples"] {
        for extension in ["md", "txt", "yaml"] {
            paths.extend(files(&root.join(dir), extension));
        }
    }
    let mut copies = 0;
    for path in paths {
        for text in annotation_values(&read(&path)) {
            let mut copy = parse(&text);
            // Ignore `groupIdentity`. It can be set only on a new set, so the recommended overrides
            // never include it.
            json_patch::merge(&mut copy, &json!({"groupIdentity": null}));
            let is_current = copy == with_capacity || copy == without_capacity;
            assert!(is_current, "{}:\n{text}", path.display());
            copies += 1;
        }
    }
    assert!(copies >= 9, "only {copies} copies were found");

    // The README shows the recommended policies as the only fields of a partial spec.
    let readme = read(&root.join("README.md"));
    let (_, rest) = readme.split_once("```yaml\nspec:\n").unwrap();
    let (fields, _) = rest.split_once("```").unwrap();
    let partial = parse(&format!("spec:\n{fields}"));
    assert_eq!(partial["spec"], with_capacity, "README.md");

    // These examples have the recommended policies directly in their spec, among other settings.
    for (file, policies) in [
        ("keep-serving/policies.yaml", &with_capacity),
        ("vllm/expert-parallel.yaml", &without_capacity),
        ("vllm/production.yaml", &without_capacity),
    ] {
        let manifests = manifest::read(&[examples().join(file)]).unwrap();
        let spec = &manifests[0].object["spec"];
        let mut expected = spec.clone();
        json_patch::merge(&mut expected, policies);
        assert_eq!(*spec, expected, "{file}");
    }

    let wait = with_capacity["disruptionPolicy"]["waitForReplacementSeconds"].to_string();
    for file in [
        "docs/tasks/drains.md",
        "examples/vllm/prefill-decode.yaml",
        "examples/vllm/production.yaml",
    ] {
        let text = read(&root.join(file));
        let (_, rest) = text.split_once("waitForReplacementSeconds: ").unwrap();
        let first = String::from_iter(rest.chars().take_while(char::is_ascii_digit));
        assert_eq!(first, wait, "{file}");
    }
}

#[test]
fn every_example_has_a_readme() {
    let index = std::fs::read_to_string(examples().join("README.md")).unwrap();
    for entry in std::fs::read_dir(examples()).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            assert!(
                index.contains(&format!("({name})")),
                "{name} is not in the index"
            );
            let page = std::fs::read_to_string(path.join("README.md")).unwrap();
            assert!(
                page.contains("Expect"),
                "{name} does not say what to expect"
            );
        }
    }
}
