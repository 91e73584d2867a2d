//! LeaderWorkerSet validation and defaulting through a real API server.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use lws_api::names::annotation;
use lws_e2e::{Kind, LwsBuilder, on_shared_cluster};
use serde_json::{Value, json};

const REPLICAS: &str = "spec.replicas";
const SIZE: &str = "spec.leaderWorkerTemplate.size";
const MAX_UNAVAILABLE: &str = "spec.rolloutStrategy.rollingUpdateConfiguration.maxUnavailable";
const MAX_SURGE: &str = "spec.rolloutStrategy.rollingUpdateConfiguration.maxSurge";
const SUBGROUP_SIZE: &str = "spec.leaderWorkerTemplate.subGroupPolicy.subGroupSize";

#[tokio::test]
async fn rejects_replicas_and_size_out_of_range() -> Result<()> {
    on_shared_cluster(async |ctx| {
        for replicas in [-1, 1_000_001] {
            let denial = ctx
                .expect_create_denied(LwsBuilder::new("demo", replicas, 1))
                .await?;
            assert_eq!((denial.code, denial.reason.as_str()), (422, "Invalid"));
            denial.assert_mentions(REPLICAS, "");
        }
        // The number of pods must fit into an int32.
        let denial = ctx
            .expect_create_denied(LwsBuilder::new("demo", 1_000_000, 2148))
            .await?;
        denial.assert_mentions(REPLICAS, "2147483647");
        denial.assert_mentions(REPLICAS, "2148000000");
        let denial = ctx
            .expect_create_denied(LwsBuilder::new("demo", 1001, 1000))
            .await?;
        denial.assert_mentions(REPLICAS, "at most 1000000");
        ctx.dry_run_create(LwsBuilder::new("demo", 1000, 1000))
            .await?;
        ctx.expect_create_denied(LwsBuilder::new("demo", 1, 0))
            .await?
            .assert_mentions(SIZE, "1");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn validates_max_unavailable_and_max_surge() -> Result<()> {
    let both_zero = Some((MAX_UNAVAILABLE, "maxSurge"));
    // Replicas, maxUnavailable, maxSurge, and the field and text of the expected denial.
    let table = [
        (2, json!(0), json!(0), both_zero),
        (2, json!("0%"), json!("0%"), both_zero),
        (2, json!("10%"), json!(0), None),
        (2, json!(0), json!("10%"), None),
        (0, json!(0), json!(0), None),
        (2, json!("150%"), json!(0), Some((MAX_UNAVAILABLE, "100%"))),
        (2, json!(-1), json!(1), Some((MAX_UNAVAILABLE, ""))),
        (2, json!("abc"), json!(1), Some((MAX_UNAVAILABLE, ""))),
        (2, json!(5), json!(0), None),
        (2, json!(1), json!("150%"), Some((MAX_SURGE, "100%"))),
        (2, json!(1), json!(-1), Some((MAX_SURGE, ""))),
    ];
    on_shared_cluster(async |ctx| {
        for (replicas, unavailable, surge, denied) in table {
            let set = LwsBuilder::new("demo", replicas, 1)
                .max_surge(surge)
                .max_unavailable(unavailable);
            match denied {
                Some((field, text)) => ctx
                    .expect_create_denied(set)
                    .await?
                    .assert_mentions(field, text),
                None => drop(ctx.dry_run_create(set).await?),
            }
        }
        Ok(())
    })
    .await
}

fn subgroups(policy: Value) -> LwsBuilder {
    LwsBuilder::new("demo", 1, 4).group(json!({"subGroupPolicy": policy}))
}

#[tokio::test]
async fn validates_the_subgroup_policy() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let denied = [
            (json!({}), "required"),
            (json!({"subGroupPolicyType": "LeaderWorker"}), "required"),
            (json!({"subGroupSize": 0}), "1"),
            (json!({"subGroupSize": -2}), "1"),
            (json!({"subGroupSize": 5}), ""),
            (
                json!({"subGroupSize": 4, "subGroupPolicyType": "LeaderExcluded"}),
                "",
            ),
        ];
        for (policy, text) in denied {
            let denial = ctx.expect_create_denied(subgroups(policy)).await?;
            let denial = lws_e2e::Denial {
                message: denial.message.to_lowercase(),
                ..denial
            };
            denial.assert_mentions(&SUBGROUP_SIZE.to_lowercase(), text);
        }
        ctx.dry_run_create(subgroups(json!({"subGroupSize": 3})))
            .await?;
        let accepted = ctx
            .dry_run_create(subgroups(json!({"subGroupSize": 2})))
            .await?;
        let policy = accepted.at("/spec/leaderWorkerTemplate/subGroupPolicy");
        assert_eq!(policy["subGroupPolicyType"], "LeaderWorker");

        let topology = json!({"annotations": {annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY: "rack"}});
        let denial = ctx
            .expect_create_denied(LwsBuilder::new("demo", 1, 4).metadata(topology))
            .await?;
        denial.assert_mentions(
            "metadata.annotations",
            annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY,
        );
        Ok(())
    })
    .await
}

#[tokio::test]
async fn subgroup_size_is_immutable() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let policy =
            |value: Value| json!({"spec": {"leaderWorkerTemplate": {"subGroupPolicy": value}}});
        ctx.create(LwsBuilder::new("plain", 0, 4)).await?;
        let grouped = LwsBuilder::new("grouped", 0, 4);
        let size = json!({"subGroupSize": 2});
        ctx.create(grouped.group(json!({"subGroupPolicy": size.clone()})))
            .await?;
        let changes = [
            ("plain", policy(size)),
            ("grouped", policy(json!({"subGroupSize": 4}))),
            ("grouped", policy(Value::Null)),
        ];
        for (name, change) in changes {
            let denial = ctx.expect_patch_denied(Kind::Lws, name, change).await?;
            denial.assert_mentions(SUBGROUP_SIZE, "");
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn rejects_invalid_names_and_warns_about_long_ones() -> Result<()> {
    on_shared_cluster(async |ctx| {
        for name in [&"a".repeat(64), &"a".repeat(60), "1demo", "de.mo"] {
            let denial = ctx
                .expect_create_denied(LwsBuilder::new(name, 1, 1))
                .await?;
            denial.assert_mentions("metadata.name", "");
        }
        let long = LwsBuilder::new(&"b".repeat(52), 1, 2).json().to_string();
        let file = std::env::temp_dir().join(format!("{}.json", ctx.namespace()));
        std::fs::write(&file, long)?;
        let arguments = ["-n", ctx.namespace(), "create", "--dry-run=server", "-f"];
        let output = ctx.env().target().command(&arguments).arg(&file).output()?;
        std::fs::remove_file(&file)?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{stderr}");
        assert!(
            stderr.contains("Warning:") && stderr.contains("50"),
            "{stderr}"
        );
        Ok(())
    })
    .await
}

#[tokio::test]
async fn validates_max_group_restarts() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let policies = [
            json!({"maxGroupRestarts": 1, "restartPolicy": "None"}),
            json!({"maxGroupRestarts": -1}),
        ];
        for policy in policies {
            let denial = ctx
                .expect_create_denied(LwsBuilder::new("demo", 2, 2).group(policy))
                .await?;
            denial.assert_mentions("spec.leaderWorkerTemplate.maxGroupRestarts", "");
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn applies_defaults() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let mut manifest = LwsBuilder::new("demo", 1, 1).json();
        let spec = manifest["spec"].as_object_mut();
        spec.map(|spec| spec.remove("replicas"));
        let stored = ctx.dry_run_create(manifest).await?;
        let spec = &stored["spec"];
        assert_eq!(spec["replicas"], 1);
        assert_eq!(spec["startupPolicy"], "LeaderCreated");
        assert_eq!(spec["networkConfig"], json!({"subdomainPolicy": "Shared"}));
        assert_eq!(
            spec["rolloutStrategy"],
            json!({
                "type": "RollingUpdate",
                "rollingUpdateConfiguration": {"partition": 0, "maxUnavailable": 1, "maxSurge": 0},
            })
        );
        let policy = &spec["leaderWorkerTemplate"]["restartPolicy"];
        assert_eq!(policy, "RecreateGroupOnPodRestart");
        let old = LwsBuilder::new("demo", 1, 1).group(json!({"restartPolicy": "Default"}));
        let stored = ctx.dry_run_create(old).await?;
        assert_eq!(
            stored.at("/spec/leaderWorkerTemplate/restartPolicy"),
            "None"
        );
        Ok(())
    })
    .await
}
