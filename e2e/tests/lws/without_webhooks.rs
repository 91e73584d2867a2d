//! CRD validation and reconciliation without admission webhooks.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use lws_e2e::{Kind, LwsBuilder, on_own_cluster};
use serde_json::{Value, json};

#[tokio::test]
async fn schema_rules_apply_without_webhooks() -> Result<()> {
    on_own_cluster("schema", async |ctx| {
        ctx.remove_webhooks().await?;
        let path = "spec.leaderWorkerTemplate";
        let group = |patch: Value| LwsBuilder::new("demo", 1, 4).group(patch);
        let spec = |patch: Value| LwsBuilder::new("demo", 1, 4).spec(patch);
        let none = "None";
        let denied = [
            (
                group(json!({"subGroupPolicy": {}})),
                format!("{path}.subGroupPolicy.subGroupSize"),
            ),
            (
                group(json!({"subGroupPolicy": {"subGroupSize": 0}})),
                format!("{path}.subGroupPolicy.subGroupSize"),
            ),
            (
                group(json!({"subGroupPolicy": {"subGroupSize": 5}})),
                format!("{path}.subGroupPolicy.subGroupSize"),
            ),
            (
                group(json!({"maxGroupRestarts": 1, "restartPolicy": none})),
                format!("{path}.maxGroupRestarts"),
            ),
            (
                group(json!({"restartBackoff": {}, "restartPolicy": none})),
                format!("{path}.restartBackoff"),
            ),
            (
                group(json!({"restartBackoff": {"baseSeconds": 600, "capSeconds": 300}})),
                format!("{path}.restartBackoff.baseSeconds"),
            ),
            (
                spec(json!({"groupReplacementPolicy": "Immediate"})),
                "spec.groupReplacementPolicy".to_owned(),
            ),
            (
                spec(json!({"podTerminationPolicy": "Sometime"})),
                "spec.podTerminationPolicy".to_owned(),
            ),
            (
                group(json!({"restartBackoff": {"capSeconds": 5}})),
                format!("{path}.restartBackoff.capSeconds"),
            ),
            (
                spec(json!({"placementPolicy": {"type": "ExclusiveTopology"}})),
                "spec.placementPolicy.topology".to_owned(),
            ),
            (
                spec(json!({"placementPolicy": {"subGroup": {"topology": "rack"}}})),
                "spec.placementPolicy.subGroup.topology".to_owned(),
            ),
        ];
        for (manifest, field) in denied {
            let denial = ctx.expect_create_denied(manifest).await?;
            assert_eq!(
                (denial.code, denial.reason.as_str()),
                (422, "Invalid"),
                "{denial:?}"
            );
            denial.assert_mentions(&field, "");
        }

        ctx.create(LwsBuilder::new("demo", 0, 4)).await?;
        let policy = json!({"subGroupPolicy": {"subGroupSize": 2}});
        let change = json!({"spec": {"leaderWorkerTemplate": policy}});
        let denial = ctx.expect_patch_denied(Kind::Lws, "demo", change).await?;
        denial.assert_mentions("subGroupSize", "");
        let change = json!({"spec": {"groupIdentity": "Hash"}});
        ctx.expect_patch_denied(Kind::Lws, "demo", change)
            .await?
            .assert_mentions("spec.groupIdentity", "");
        let change = json!({"spec": {"podTerminationPolicy": "Parallel"}});
        let denial = ctx.expect_patch_denied(Kind::Lws, "demo", change).await?;
        denial.assert_mentions("spec.podTerminationPolicy", "immutable");
        // The controller must handle an object that the webhook has not defaulted.
        ctx.wait_for_available("demo").await?;
        ctx.env().installation().add_webhooks()?;
        Ok(())
    })
    .await
}
