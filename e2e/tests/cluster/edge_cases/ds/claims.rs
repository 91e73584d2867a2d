//! Which revisions of a DisaggregatedSet keep their claims under `whenDeleted: Delete`.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use lws_api::names::{annotation, ds_label};
use lws_e2e::{DsBuilder, Kind, TestContext, on_shared_cluster, wait_for};
use serde_json::json;

/// The set `llm`, whose groups are one pod with one claim.
struct Set<'a> {
    ctx: &'a TestContext,
    roles: [(&'static str, i64); 2],
    when_deleted: &'static str,
}

impl<'a> Set<'a> {
    /// Starts the set with the image `a`. Returns it with its claims.
    async fn start(ctx: &'a TestContext) -> Result<(Self, BTreeSet<String>)> {
        ctx.add_node(ctx.namespace(), json!({"type": "kwok"}))
            .await?;
        let set = Self {
            ctx,
            roles: [("prefill", 1), ("decode", 1)],
            when_deleted: "Delete",
        };
        let claims = set.roll_out("a").await?;
        Ok((set, claims))
    }

    fn manifest(&self, image: &str) -> DsBuilder {
        let claim = json!({"metadata": {"name": "data"}, "spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
        }});
        let template = json!({
            "size": 1,
            "volumeClaimTemplates": [claim],
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": self.when_deleted},
        });
        // Setting `nodeName` bypasses the scheduler, which would wait for the claims to be bound.
        let pod =
            json!({"nodeName": self.ctx.namespace(), "tolerations": [{"operator": "Exists"}]});
        DsBuilder::new("llm", &self.roles)
            .image(image)
            .pods(json!({"spec": pod}))
            .each_role(json!({"spec": {"leaderWorkerTemplate": template}}))
    }

    /// Rolls out `image`, and returns the claims that this has added.
    async fn roll_out(&self, image: &str) -> Result<BTreeSet<String>> {
        let before = self.claims().await?;
        self.ctx.apply(self.manifest(image)).await?;
        self.ctx.wait_for_ds_available("llm").await?;
        self.ctx.wait_for_steady_state().await?;
        Ok(&self.claims().await? - &before)
    }

    async fn claims(&self) -> Result<BTreeSet<String>> {
        let names = self.ctx.kubectl_line("get pvc -o name").await?;
        Ok(names.lines().map(str::to_owned).collect())
    }

    async fn wait_for_claims(&self, expected: BTreeSet<String>) -> Result<()> {
        let holds = async || Ok(self.claims().await? == expected);
        wait_for(&format!("the claims are {expected:?}"), holds).await?;
        self.ctx.wait_for_steady_state().await?;
        ensure!(self.claims().await? == expected, "the claims have changed");
        Ok(())
    }
}

#[tokio::test]
async fn updates_need_the_quota_of_only_two_revisions() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let (set, _) = Set::start(ctx).await?;
        ctx.kubectl_line("create quota claims --hard=persistentvolumeclaims=4")
            .await?;
        let second = set.roll_out("b").await?;
        let third = set.roll_out("c").await?;
        set.wait_for_claims(&second | &third).await
    })
    .await
}

#[tokio::test]
async fn updates_at_0_replicas_keep_the_claims_that_served_last() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let (mut set, first) = Set::start(ctx).await?;
        set.roles = [("prefill", 0), ("decode", 0)];
        for image in ["a", "b", "c"] {
            set.roll_out(image).await?;
        }
        set.wait_for_claims(first).await
    })
    .await
}

#[tokio::test]
async fn undo_deletes_the_claims_of_the_bad_revision() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let (set, _) = Set::start(ctx).await?;
        let second = set.roll_out("b").await?;
        ctx.apply(set.manifest("bad").manual_readiness()).await?;
        ctx.wait_for("the bad revision has pods, and so claims", |state| {
            state.all(Kind::Pod).any(|it| it.image() == "bad")
        })
        .await?;
        set.roll_out("b").await?;
        set.wait_for_claims(second).await
    })
    .await
}

#[tokio::test]
async fn kept_claim_outlasts_an_adoption() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let (set, mut kept) = Set::start(ctx).await?;
        kept.retain(|claim| claim.contains("decode"));
        let (role, key) = (ds_label::ROLE, annotation::DELETE_WHEN_REPLACED);
        ctx.kubectl_line(&format!("annotate pvc -l {role}=decode {key}-"))
            .await?;
        ctx.wait_for_garbage_collector().await?;
        ctx.kubectl_line("delete disaggregatedset llm --cascade=orphan")
            .await?;
        set.roll_out("a").await?;
        let (second, third) = (set.roll_out("b").await?, set.roll_out("c").await?);
        set.wait_for_claims(&kept | &(&second | &third)).await
    })
    .await
}

#[tokio::test]
async fn claims_of_a_renamed_role_follow_a_change_to_retain() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let (mut set, first) = Set::start(ctx).await?;
        (set.roles[0].0, set.when_deleted) = ("context", "Retain");
        let second = set.roll_out("a").await?;
        ctx.wait_for_garbage_collector().await?;
        ctx.kubectl_line("delete disaggregatedset llm --cascade=foreground")
            .await?;
        set.wait_for_claims(&first | &second).await
    })
    .await
}
