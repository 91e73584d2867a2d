//! Renders and applies users' overlays with the component `config/kustomize`.

use std::fs;
use std::process::Command;

use anyhow::Result;
use lws_e2e::fixtures::documents::{Documents, kustomize, read, run};
use lws_e2e::fixtures::tutorial::blocks;
use lws_e2e::{DsBuilder, Kind, LwsBuilder, on_shared_cluster, unrelated_workload};
use lws_testenv::workspace_root;
use serde_json::{Value, json};
use tempfile::TempDir;

const LWS: &str = "LeaderWorkerSet";
const DS: &str = "DisaggregatedSet";
const TEMPLATES: [&str; 2] = ["leaderTemplate", "workerTemplate"];

/// Writes the component to `lws`, the `objects` to `base`, and a kustomization to `overlay`.
/// Unless `overlay` says otherwise, it has those objects and the component. The kustomization
/// `shared` has only the component.
fn repository(objects: &[Value], overlay: &Value) -> TempDir {
    let dir = tempfile::tempdir().expect("a temporary directory");
    run(Command::new("cp")
        .arg("-r")
        .arg(workspace_root().join("config/kustomize"))
        .arg(dir.path().join("lws")));
    let mut kustomization = json!({"resources": ["../base"], "components": ["../lws"]});
    json_patch::merge(&mut kustomization, overlay);
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    for (name, file, content) in [
        ("base", "objects.yaml", list),
        (
            "base",
            "kustomization.yaml",
            json!({"resources": ["objects.yaml"]}),
        ),
        (
            "shared",
            "kustomization.yaml",
            json!({"components": ["../lws"]}),
        ),
        ("overlay", "kustomization.yaml", kustomization),
    ] {
        let parent = dir.path().join(name);
        fs::create_dir_all(&parent).expect("a directory");
        fs::write(parent.join(file), content.to_string()).expect("written");
    }
    dir
}

fn render(objects: &[Value], overlay: &Value) -> Documents {
    kustomize(&repository(objects, overlay).path().join("overlay"))
}

/// Builds an entry of `patches` that merges `spec` into `object`.
fn patch(object: &Value, spec: Value) -> Value {
    let patch = json!({
        "apiVersion": object["apiVersion"], "kind": object["kind"],
        "metadata": object["metadata"], "spec": spec,
    });
    json!({"patch": patch.to_string()})
}

fn pod(containers: Value) -> Value {
    json!({"spec": {"containers": containers}})
}

/// Builds a pod template with GPUs, a probe, an environment and a second container.
fn model_server(image: &str) -> Value {
    let server = json!({
        "name": "vllm", "image": image,
        "env": [{"name": "MODEL", "value": "small"}, {"name": "CACHE", "value": "/$(MODEL)"}],
        "ports": [{"containerPort": 8000}, {"containerPort": 8001}],
        "readinessProbe": {"httpGet": {"path": "/health", "port": 8000}},
        "resources": {"limits": {"nvidia.com/gpu": 8}},
    });
    pod(json!([server, {"name": "proxy", "image": "proxy:1"}]))
}

/// Builds both kinds of set, a Deployment and a StatefulSet, with `pod` as every pod template.
fn workloads(pod: &Value) -> [Value; 4] {
    let group = json!({"leaderTemplate": pod, "workerTemplate": pod});
    let roles = DsBuilder::new("llm", &[("prefill", 1), ("decode", 1)]);
    let built_in = |kind: &str| {
        let mut workload = unrelated_workload(kind, "llm");
        workload["spec"]["template"] = pod.clone();
        workload
    };
    [
        LwsBuilder::new("llm", 1, 2).group(group.clone()).into(),
        roles
            .each_role(json!({"spec": {"leaderWorkerTemplate": group}}))
            .into(),
        built_in("Deployment"),
        built_in("StatefulSet"),
    ]
}

/// Builds the patches that merge `pod` into every pod template of the [`workloads`].
fn patch_all(pod: &Value) -> Value {
    let [lws, ds, deployment, stateful_set] = workloads(pod);
    let spec = json!({"leaderWorkerTemplate": {"leaderTemplate": pod, "workerTemplate": pod}});
    let roles = ["prefill", "decode"].map(|name| json!({"name": name, "spec": spec}));
    json!([
        patch(&lws, spec),
        patch(&ds, json!({"roles": roles})),
        patch(&deployment, json!({"template": pod})),
        patch(&stateful_set, json!({"template": pod})),
    ])
}

/// Asserts that the [`workloads`] with this name have `pod` as every pod template.
#[track_caller]
fn assert_templates(documents: &Documents, name: &str, pod: &Value) {
    for expected in workloads(pod) {
        let kind = expected["kind"].as_str().expect("a kind");
        assert_eq!(
            documents.get(kind, name)["spec"],
            expected["spec"],
            "{kind}"
        );
    }
}

#[test]
fn patch_of_one_image_changes_nothing_else() {
    let objects = workloads(&model_server("vllm:1"));
    let [lws, ds, ..] = &objects;
    let image = pod(json!([{"name": "vllm", "image": "vllm:2"}]));
    for template in TEMPLATES {
        let spec = json!({"leaderWorkerTemplate": {template: image}});
        let roles = json!({"roles": [{"name": "prefill", "spec": spec}]});
        let patches = [patch(lws, spec), patch(ds, roles)];
        let documents = render(&objects, &json!({"patches": patches}));

        let (mut lws, mut ds) = (lws.clone(), ds.clone());
        for spec in [&mut lws["spec"], &mut ds["spec"]["roles"][0]["spec"]] {
            spec["leaderWorkerTemplate"][template] = model_server("vllm:2");
        }
        assert_eq!(documents.get(LWS, "llm"), &lws);
        assert_eq!(documents.get(DS, "llm"), &ds);
    }
}

#[test]
fn overlay_of_the_guide_changes_the_image_of_one_role() {
    let blocks = blocks(&read("docs/tasks/gitops.md"));
    let block = blocks.iter().find(|block| block.text.contains("../lws"));
    let overlay: Value = serde_saphyr::from_str(&block.unwrap().text).unwrap();
    let objects = workloads(&model_server("vllm:1"));
    let documents = render(&objects, &overlay);

    let roles = &objects[1]["spec"]["roles"];
    let mut decode = roles[1].clone();
    decode["spec"]["leaderWorkerTemplate"]["workerTemplate"] = model_server("REGISTRY/vllm:TAG");
    let rendered = &documents.get(DS, "llm")["spec"]["roles"];
    assert_eq!(rendered, &json!([decode, roles[0]]));
}

#[test]
fn sets_and_built_in_kinds_merge_wherever_the_component_is_listed() {
    let objects = workloads(&model_server("vllm:1"));
    let patches = patch_all(&pod(json!([{"name": "vllm", "image": "vllm:2"}])));
    for mut overlay in [
        json!({}),
        // Kustomize reads the component before any set.
        json!({"resources": ["../shared", "../base"], "components": null}),
        // Kustomize reads the component twice.
        json!({"resources": ["../base", "../shared"]}),
    ] {
        overlay["patches"] = patches.clone();
        let documents = render(&objects, &overlay);
        assert_templates(&documents, "llm", &model_server("vllm:2"));
        assert_eq!(documents.0.len(), objects.len(), "{overlay}");
    }
}

#[test]
fn patched_entries_move_to_the_front_unless_the_patch_names_the_earlier_ones() {
    let original = model_server("vllm:1");
    let objects = workloads(&original);
    let reversed = |list: &str| {
        let mut pod = original.clone();
        let entries = pod.pointer_mut(list).unwrap().as_array_mut().unwrap();
        entries.reverse();
        pod
    };
    let proxy = json!({"name": "proxy", "image": "proxy:1"});
    let cache = json!({"name": "CACHE", "value": "/$(MODEL)"});
    for (containers, expected) in [
        (json!([proxy]), reversed("/spec/containers")),
        (json!([{"name": "vllm"}, proxy]), original.clone()),
        (
            json!([{"name": "vllm", "env": [cache]}]),
            reversed("/spec/containers/0/env"),
        ),
        (
            json!([{"name": "vllm", "env": [{"name": "MODEL"}, cache]}]),
            original.clone(),
        ),
    ] {
        let overlay = json!({"patches": patch_all(&pod(containers))});
        assert_templates(&render(&objects, &overlay), "llm", &expected);
    }
}

#[test]
fn roles_and_sub_roles_are_merged_and_deleted_by_name() {
    let sub_role = |name: &str, replicas: i64| json!({"name": name, "replicas": replicas});
    let decode = |sub_roles: [Value; 2]| json!({"subRoles": sub_roles});
    let before = DsBuilder::new("llm", &[("encode", 1), ("prefill", 1)]).role(
        "decode",
        decode([sub_role("long", 1), sub_role("short", 1)]),
    );
    let after = DsBuilder::new("llm", &[("decode", 1), ("prefill", 1)]).role(
        "decode",
        decode([sub_role("short", 3), sub_role("long", 1)]),
    );
    let roles = json!([
        {"name": "encode", "$patch": "delete"},
        {"name": "decode", "subRoles": [sub_role("short", 3)]},
    ]);
    let before = Value::from(before);
    let overlay = json!({"patches": [patch(&before, json!({"roles": roles}))]});
    let documents = render(&[before], &overlay);
    assert_eq!(documents.get(DS, "llm"), &Value::from(after));
}

/// Builds a pod template with every reference that Kustomize updates in a Deployment. The ConfigMap
/// is named `config`, the Secret `secret`, and the other objects `other`.
fn pod_with_references(config: &str, secret: &str, other: &str, image: &str) -> Value {
    let containers = json!([{
        "name": "vllm", "image": image,
        "env": [
            {"name": "A", "valueFrom": {"configMapKeyRef": {"name": config, "key": "a"}}},
            {"name": "B", "valueFrom": {"secretKeyRef": {"name": secret, "key": "a"}}},
        ],
        "envFrom": [{"configMapRef": {"name": config}}, {"secretRef": {"name": secret}}],
    }]);
    let sources = json!([{"configMap": {"name": config}}, {"secret": {"name": secret}}]);
    json!({"spec": {
        "containers": containers,
        "initContainers": containers,
        "imagePullSecrets": [{"name": secret}],
        "priorityClassName": other,
        "serviceAccountName": other,
        "volumes": [
            {"name": "a", "configMap": {"name": config}},
            {"name": "b", "secret": {"secretName": secret}},
            {"name": "c", "projected": {"sources": sources}},
            {"name": "d", "persistentVolumeClaim": {"claimName": other}},
        ],
    }})
}

#[test]
fn generated_and_prefixed_names_reach_the_pods_and_the_autoscaler() {
    let pod = pod_with_references("config", "secret", "other", "vllm:1");
    let mut objects = workloads(&pod).to_vec();
    for (version, kind) in [
        ("v1", "ServiceAccount"),
        ("v1", "PersistentVolumeClaim"),
        ("scheduling.k8s.io/v1", "PriorityClass"),
    ] {
        objects.push(json!({"apiVersion": version, "kind": kind, "metadata": {"name": "other"}}));
    }
    // No Deployment has the name of this set, so only the component can update the autoscaler.
    objects.push(LwsBuilder::new("scaled", 1, 2).into());
    objects.push(json!({
        "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "scaled"},
        "spec": {"scaleTargetRef": {"kind": LWS, "name": "scaled"}},
    }));
    let overlay = json!({
        "namePrefix": "prod-",
        "configMapGenerator": [{"name": "config", "literals": ["a=b"]}],
        "secretGenerator": [{"name": "secret", "literals": ["a=b"]}],
        "images": [{"name": "vllm", "newTag": "2"}],
    });
    let documents = render(&objects, &overlay);

    let [config, secret] = ["ConfigMap", "Secret"].map(|kind| {
        let object = documents.0.iter().find(|object| object["kind"] == kind);
        object.unwrap()["metadata"]["name"].as_str().unwrap()
    });
    assert!(config.starts_with("prod-config-"), "{config}");
    let expected = pod_with_references(config, secret, "prod-other", "vllm:2");
    assert_templates(&documents, "prod-llm", &expected);
    let autoscaler = documents.get("HorizontalPodAutoscaler", "prod-scaled");
    assert_eq!(autoscaler["spec"]["scaleTargetRef"]["name"], "prod-scaled");
}

#[test]
fn images_field_changes_an_image_volume() {
    let set = |image: &str| {
        let volumes = json!([{"name": "model", "image": {"reference": image}}]);
        LwsBuilder::new("llm", 1, 2)
            .pod(json!({"spec": {"volumes": volumes}}))
            .json()
    };
    let overlay = json!({"images": [{"name": "weights", "newTag": "2"}]});
    let documents = render(&[set("weights:1")], &overlay);
    assert_eq!(documents.get(LWS, "llm"), &set("weights:2"));
}

#[tokio::test]
async fn overlay_that_changes_nothing_restarts_no_pod() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let sub_roles = json!([{"name": "long", "replicas": 1}, {"name": "short", "replicas": 1}]);
        let decode = json!({"subRoles": sub_roles, "spec": {"replicas": null}});
        let ds = DsBuilder::new("llm", &[("prefill", 1), ("decode", 1)]).role("decode", decode);
        let objects = [LwsBuilder::new("demo", 1, 2).json(), Value::from(ds)];

        // The patches repeat the current image, and name the second role and its second sub-role.
        let image = pod(json!([{"name": "c", "image": "nginx:1.27"}]));
        let spec = json!({"leaderWorkerTemplate": {"workerTemplate": image}});
        let role = json!({"name": "decode", "subRoles": [sub_roles[1]], "spec": spec});
        let patches = [
            patch(&objects[0], spec),
            patch(&objects[1], json!({"roles": [role]})),
        ];
        let dir = repository(&objects, &json!({"patches": patches}));

        let mut pods = Vec::new();
        for (name, first_role) in [("base", "prefill"), ("overlay", "decode")] {
            let path = dir.path().join(name).display().to_string();
            ctx.kubectl(&["apply", "--server-side", "-k", &path])
                .await?;
            ctx.wait_for("the status has the order of the roles", |state| {
                let ds = state.find(Kind::DisaggregatedSet, "llm");
                ds.is_some_and(|ds| ds.str_at("/status/roleStatuses/0/name") == first_role)
            })
            .await?;
            ctx.wait_for_available("demo").await?;
            ctx.wait_for_ds_available("llm").await?;
            ctx.wait_for_steady_state().await?;
            let state = ctx.state();
            pods.push((state.pod_uids("demo"), state.ds_pod_uids("llm")));
        }
        assert_eq!((pods[0].0.len(), pods[0].1.len()), (2, 3));
        assert_eq!(pods[0], pods[1]);
        Ok(())
    })
    .await
}
