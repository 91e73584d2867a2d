//! Defaulting, pruning, validation and list merging by the CRD schema, on a real API server.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use kube::api::{Patch, PatchParams};
use lws_e2e::{DsBuilder, Kind, LwsBuilder, on_shared_cluster};
use serde_json::{Value, json};

const CONTAINER: &str = "/spec/leaderWorkerTemplate/workerTemplate/spec/containers/0";

fn container(fields: Value) -> LwsBuilder {
    let mut container = json!({"name": "c", "image": "nginx:1.27"});
    json_patch::merge(&mut container, &fields);
    LwsBuilder::new("demo", 0, 1).pod(json!({"spec": {"containers": [container]}}))
}

#[tokio::test]
async fn nulls_read_as_absent() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let mut manifest = LwsBuilder::new("demo", 0, 1).json();
        manifest["spec"]["startupPolicy"] = Value::Null;
        manifest["spec"]["networkConfig"] = json!({"subdomainPolicy": null});
        manifest["spec"]["leaderWorkerTemplate"]["restartPolicy"] = Value::Null;
        manifest["spec"]["leaderWorkerTemplate"]["subGroupPolicy"] = Value::Null;
        let template = &mut manifest["spec"]["leaderWorkerTemplate"]["workerTemplate"];
        template["metadata"] = json!({"creationTimestamp": null});
        let stored = ctx.dry_run_create(manifest).await?;
        let spec = &stored["spec"];
        assert_eq!(spec["startupPolicy"], "LeaderCreated");
        assert_eq!(spec["networkConfig"]["subdomainPolicy"], "Shared");
        assert_eq!(spec["leaderWorkerTemplate"].get("subGroupPolicy"), None);
        let template = &spec["leaderWorkerTemplate"]["workerTemplate"];
        assert_eq!(template["metadata"].get("creationTimestamp"), None);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn unknown_fields_are_pruned() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let manifest = container(json!({"imagePullPolcy": "Never", "args": ["x"]}));
        let stored = ctx
            .dry_run_create(manifest.spec(json!({"replcas": 3})))
            .await?;
        assert_eq!(stored["spec"].get("replcas"), None);
        let container = stored.at(CONTAINER);
        assert_eq!(container.get("imagePullPolcy"), None);
        assert_eq!(container["args"], json!(["x"]));
        Ok(())
    })
    .await
}

#[tokio::test]
async fn wrong_types_are_rejected() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let wrong = [
            (json!({"args": "x"}), "containers[0].args"),
            (json!({"ports": [{"containerPort": "80"}]}), "containerPort"),
            (json!({"env": [{"name": "A", "value": 1}]}), "env[0].value"),
        ];
        for (fields, field) in wrong {
            let denial = ctx.expect_create_denied(container(fields)).await?;
            assert_eq!(denial.code, 422, "{denial:?}");
            denial.assert_mentions(field, "");
        }
        let denial = ctx
            .expect_create_denied(LwsBuilder::new("demo", 0, 1).spec(json!({"replicas": "2"})))
            .await?;
        denial.assert_mentions("spec.replicas", "");
        let denial = ctx
            .expect_create_denied(
                LwsBuilder::new("demo", 0, 1).spec(json!({"startupPolicy": "Soon"})),
            )
            .await?;
        denial.assert_mentions("spec.startupPolicy", "LeaderReady");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn worker_template_and_containers_are_required() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let mut manifest = LwsBuilder::new("demo", 0, 1).json();
        manifest["spec"]["leaderWorkerTemplate"]["workerTemplate"]["spec"] = json!({});
        ctx.expect_create_denied(manifest)
            .await?
            .assert_mentions("spec.containers", "");
        let mut manifest = LwsBuilder::new("demo", 0, 1).json();
        manifest["spec"]["leaderWorkerTemplate"] = json!({"size": 1});
        ctx.expect_create_denied(manifest)
            .await?
            .assert_mentions("workerTemplate", "");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn absent_protocol_is_tcp() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let stored = ctx
            .dry_run_create(container(json!({"ports": [{"containerPort": 80}]})))
            .await?;
        assert_eq!(stored.at(CONTAINER)["ports"][0]["protocol"], "TCP");
        Ok(())
    })
    .await
}

/// kubectl validates the items of a `List` itself, against a schema without defaults.
#[tokio::test]
async fn items_of_a_list_can_omit_fields_with_defaults() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let spec = json!({
            "rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": 1}},
            "networkConfig": {},
        });
        let ds = DsBuilder::new("llm", &[("a", 1)]).each_role(json!({"spec": spec}));
        let lws = LwsBuilder::new("demo", 0, 1).spec(spec);
        let list =
            json!({"apiVersion": "v1", "kind": "List", "items": [lws.json(), Value::from(ds)]});
        let arguments = ["-n", ctx.namespace(), "create", "--dry-run=server", "-f-"];
        let target = ctx.env().target();
        let output = target.kubectl_with(&arguments, &list.to_string())?;
        assert_eq!(output.matches("created").count(), 2, "{output}");
        Ok(())
    })
    .await
}

/// Containers are keyed by name, and ports by number and protocol, so two field managers can each
/// own their entries.
#[tokio::test]
async fn lists_merge_by_their_keys() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.apply(container(json!({"ports": [{"containerPort": 80}]})))
            .await?;
        let mut other = LwsBuilder::new("demo", 0, 1).json();
        other["spec"] = json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": [
            {"name": "c", "ports": [{"containerPort": 81}]},
            {"name": "d", "image": "nginx:1.27"},
        ]}}}});
        let parameters = PatchParams::apply("other");
        ctx.api(Kind::Lws)
            .patch("demo", &parameters, &Patch::Apply(&other))
            .await?;
        let stored = ctx.api(Kind::Lws).get("demo").await?;
        let containers =
            &stored.data["spec"]["leaderWorkerTemplate"]["workerTemplate"]["spec"]["containers"];
        let names = |list: &Value, field: &str| -> Vec<String> {
            let entries = list.as_array().into_iter().flatten();
            entries.map(|entry| entry[field].to_string()).collect()
        };
        assert_eq!(names(containers, "name"), ["\"c\"", "\"d\""]);
        assert_eq!(
            names(&containers[0]["ports"], "containerPort"),
            ["80", "81"]
        );
        assert_eq!(containers[0]["image"], "nginx:1.27");
        Ok(())
    })
    .await
}

/// Builds a LeaderWorkerSet and a DisaggregatedSet without groups from a merge patch of the spec.
/// Returns each with the pointer to that spec.
fn sets_with(spec: &Value) -> [(Value, &'static str); 2] {
    let lws = LwsBuilder::new("demo", 0, 1).spec(spec.clone());
    let ds = DsBuilder::new("llm", &[("a", 0), ("b", 0)]).role("b", json!({"spec": spec}));
    [(lws.into(), "/spec"), (ds.into(), "/spec/roles/1/spec")]
}

#[tokio::test]
async fn manifest_that_go_exported_is_accepted_by_server_side_apply() -> Result<()> {
    on_shared_cluster(async |ctx| {
        for time in [Value::Null, json!("2026-01-02T03:04:05Z")] {
            let metadata = json!({"creationTimestamp": time});
            let storage = json!({
                "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
            });
            let scratch = json!({"volumeClaimTemplate": {"metadata": metadata, "spec": storage}});
            let group = json!({
                "workerTemplate": {"metadata": metadata, "spec": {
                    "containers": [{"name": "c", "image": "nginx:1.27", "resources": {}}],
                    "volumes": [{"name": "scratch", "ephemeral": scratch}],
                }},
                "volumeClaimTemplates": [{
                    "metadata": {"name": "data", "creationTimestamp": time},
                    "spec": storage,
                    "status": {},
                }],
            });
            // The builders take merge patches, which would drop a null.
            for (mut set, pointer) in sets_with(&json!({})) {
                set.pointer_mut(pointer).unwrap()["leaderWorkerTemplate"] = group.clone();
                if let Some(role) = set.pointer_mut("/spec/roles/1") {
                    role["metadata"] = metadata.clone();
                }
                for _ in 0..2 {
                    let stored = ctx.apply(set.clone()).await?;
                    let spec = stored.at("/spec").to_string();
                    assert!(!spec.contains("creationTimestamp"), "{spec}");
                    assert_eq!(stored.at("/metadata/generation"), 1, "{spec}");
                }
            }
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn server_side_apply_can_empty_an_object_and_remove_it() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let volumes = |empty_dir: Value| {
            let pod = json!({"spec": {"volumes": [{"name": "v", "emptyDir": empty_dir}]}});
            json!({"workerTemplate": pod})
        };
        let filled = json!({
            "disruptionPolicy": {"waitForReplacementSeconds": 900},
            "failurePolicy": {"nodeLost": {"forceDeleteAfterSeconds": 30}},
            "capacityPolicy": {"avoidNodes": {"afterFailures": 3}},
            "leaderWorkerTemplate": volumes(json!({"medium": "Memory"})),
        });
        let emptied = json!({
            "disruptionPolicy": {},
            "failurePolicy": {"nodeLost": {}},
            "capacityPolicy": {},
            "leaderWorkerTemplate": volumes(json!({})),
        });
        let removed = json!({});
        for spec in [&filled, &emptied, &emptied, &removed, &filled, &removed] {
            for (set, pointer) in sets_with(spec) {
                let stored = ctx.apply(set).await?;
                for field in [
                    "/disruptionPolicy",
                    "/failurePolicy",
                    "/capacityPolicy",
                    "/leaderWorkerTemplate/workerTemplate/spec/volumes",
                ] {
                    let actual = stored.at(pointer).pointer(field);
                    assert_eq!(actual, spec.pointer(field), "{pointer}{field}");
                }
            }
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn null_removes_a_policy_and_never_adds_one() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let lws = LwsBuilder::new("demo", 0, 1);
        let policy = json!({"disruptionPolicy": {"maxUnavailable": 2}});
        ctx.create(lws.clone().spec(policy)).await?;
        let patch = json!({"disruptionPolicy": null});
        let stored = ctx.patch_spec("demo", patch).await?;
        assert_eq!(stored["spec"].get("disruptionPolicy"), None);

        // Server-side apply either rejects the null or prunes it.
        let mut manifest = lws.json();
        manifest["spec"]["disruptionPolicy"] = Value::Null;
        match ctx.apply(manifest).await {
            Ok(stored) => assert_eq!(stored["spec"].get("disruptionPolicy"), None),
            Err(error) => assert!(format!("{error:#}").contains("spec.disruptionPolicy")),
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn client_side_and_server_side_apply_can_be_mixed() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let dir = std::env::temp_dir();
        let file = dir.join(format!("{}-schema.json", ctx.namespace()));
        let path = file.display().to_string();
        std::fs::write(&file, LwsBuilder::new("client", 0, 1).json().to_string())?;
        ctx.kubectl(&["apply", "-f", &path]).await?;
        let again = ctx.kubectl(&["apply", "-f", &path]).await?;
        assert!(again.contains("unchanged"), "{again}");
        ctx.kubectl(&["apply", "--server-side", "--force-conflicts", "-f", &path])
            .await?;
        std::fs::write(&file, LwsBuilder::new("server", 0, 1).json().to_string())?;
        ctx.kubectl(&["apply", "--server-side", "-f", &path])
            .await?;
        ctx.kubectl(&["apply", "-f", &path]).await?;
        let changed = LwsBuilder::new("server", 0, 1).image("nginx:1.28").json();
        std::fs::write(&file, changed.to_string())?;
        ctx.kubectl(&["apply", "-f", &path]).await?;
        std::fs::remove_file(&file)?;
        ctx.wait_for("the change is stored", |state| {
            state
                .find(Kind::Lws, "server")
                .is_some_and(|set| set.at(CONTAINER)["image"] == "nginx:1.28")
        })
        .await
    })
    .await
}

#[tokio::test]
async fn kubectl_explain_describes_fields() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let text = ctx
            .kubectl(&["explain", "lws.spec.leaderWorkerTemplate.size"])
            .await?;
        assert!(
            text.contains("FIELD: size <integer>") && text.contains("group"),
            "{text}"
        );
        Ok(())
    })
    .await
}
