//! PersistentVolumeClaim retention, pruning by kubectl, restores from a backup, and deletions with
//! `--cascade=orphan`.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use kube::error::Error;
use lws_api::names::ds_label;
use lws_e2e::{
    DsBuilder, Kind, LwsBuilder, NamespaceState, Object, TestContext, on_shared_cluster,
    unrelated_workload, wait_for,
};
use serde_json::{Value, json};
use tokio::time::sleep;

async fn list(ctx: &TestContext, kinds: &str) -> Result<Vec<Value>> {
    let mut list: Value = serde_json::from_str(&ctx.kubectl(&["get", kinds, "-o", "json"]).await?)?;
    Ok(serde_json::from_value(list["items"].take())?)
}

/// Waits until the LeaderWorkerSet owns all claims, `count` in total. Returns their UIDs by name.
async fn owned_claims(ctx: &TestContext, count: usize) -> Result<BTreeMap<String, Value>> {
    let mut claims = Vec::new();
    wait_for(&format!("the set owns {count} claims"), async || {
        claims = list(ctx, "pvc").await?;
        let is_owned =
            |claim: &Value| claim["metadata"]["ownerReferences"][0]["kind"] == "LeaderWorkerSet";
        Ok(claims.len() == count && claims.iter().all(is_owned))
    })
    .await?;
    let metadata = claims.iter().map(|claim| &claim["metadata"]);
    Ok(metadata
        .map(|meta| (meta["name"].to_string(), meta["uid"].clone()))
        .collect())
}

#[tokio::test]
async fn claims_follow_the_retention_policy_of_the_set() -> Result<()> {
    on_shared_cluster(async |ctx| {
        // Setting `nodeName` bypasses the scheduler, which would wait for the claims to be bound.
        let node = format!("{}-node", ctx.namespace());
        ctx.add_node(&node, json!({"type": "kwok"})).await?;
        let manifest = |storage: &str, when_scaled: &str| {
            let claim = json!({"metadata": {"name": "data"}, "spec": {
                "accessModes": ["ReadWriteOnce"],
                "resources": {"requests": {"storage": storage}},
                "dataSource": {"kind": "PersistentVolumeClaim", "name": "model"},
            }});
            let pod = json!({"spec": {"nodeName": node, "tolerations": [{"operator": "Exists"}]}});
            LwsBuilder::new("demo", 2, 2).pod(pod).group(json!({
                "volumeClaimTemplates": [claim],
                "persistentVolumeClaimRetentionPolicy": {
                    "whenDeleted": "Delete", "whenScaled": when_scaled,
                },
            }))
        };
        ctx.create_and_wait(manifest("1Gi", "Retain")).await?;
        for claim in list(ctx, "pvc").await? {
            assert_eq!(claim["spec"]["dataSource"]["name"], "model");
        }
        let claims = owned_claims(ctx, 4).await?;
        let resized = manifest("2Gi", "Retain").json();
        ctx.expect_patch_denied(Kind::Lws, "demo", resized)
            .await?
            .assert_mentions(
                "spec.leaderWorkerTemplate.volumeClaimTemplates",
                "edit the existing",
            );

        // Make the worker StatefulSet own its claim, as under the upstream controller.
        let pods = ctx.state().group_uids("demo", 0);
        let policy = json!({"spec": {
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
        }});
        let workers = ctx.patch(Kind::StatefulSet, "demo-0", policy).await?;
        let owner = json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "demo-0",
            "uid": workers.uid(), "controller": true,
        });
        let patch = json!({"metadata": {"ownerReferences": [owner]}}).to_string();
        ctx.kubectl_line(&format!("patch pvc data-demo-0-1 --type=merge -p {patch}"))
            .await?;
        assert_eq!(owned_claims(ctx, 4).await?, claims);
        assert_eq!(ctx.state().group_uids("demo", 0), pods);

        ctx.delete(Kind::Pod, "demo-0-1").await?;
        ctx.wait_for_replacement("demo", 0, &pods).await?;
        ctx.scale("demo", 1).await?;
        ctx.wait_for("group 1 is deleted", |state| {
            state.group("demo", 1).is_empty()
        })
        .await?;
        ctx.replace_spec(manifest("1Gi", "Delete").image("nginx:1.28"))
            .await?;
        ctx.wait_for_available("demo").await?;
        assert_eq!(owned_claims(ctx, 4).await?, claims);
        assert_eq!(ctx.state().events("ClaimTemplatesOutdated"), [""; 0]);

        // The new policy applies although the rest of the template is rejected.
        let container = json!({
            "name": "c", "image": "x", "volumeMounts": [{"name": "none", "mountPath": "/x"}],
        });
        ctx.replace_spec(
            manifest("1Gi", "Retain").pod(json!({"spec": {"containers": [container]}})),
        )
        .await?;
        ctx.wait_for_condition("demo", "Stalled").await?;
        ctx.scale("demo", 1).await?;
        ctx.wait_for("group 1 is deleted", |state| {
            state.group("demo", 1).is_empty()
        })
        .await?;
        ctx.replace_spec(manifest("1Gi", "Delete").image("nginx:1.28"))
            .await?;
        ctx.wait_for_available("demo").await?;
        assert_eq!(owned_claims(ctx, 4).await?, claims);

        ctx.scale("demo", 1).await?;
        assert_eq!(
            owned_claims(ctx, 2).await?,
            claims.into_iter().take(2).collect()
        );
        ctx.delete(Kind::Lws, "demo").await?;
        owned_claims(ctx, 0).await.map(drop)
    })
    .await
}

/// Starts the set `demo` with a claim template and `whenDeleted: Delete`.
fn with_deleted_claims(replicas: i64, size: i64) -> LwsBuilder {
    let claim = json!({"metadata": {"name": "data"}, "spec": {
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
    }});
    LwsBuilder::new("demo", replicas, size).group(json!({
        "volumeClaimTemplates": [claim],
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
    }))
}

const LEADERS: [&str; 2] = ["demo-0", "demo-1"];

/// Creates two groups of three pods with claims. No claim is ever bound, so only the [`LEADERS`]
/// run, which bypass the scheduler.
async fn create_with_pending_workers(ctx: &TestContext) -> Result<()> {
    ctx.wait_for_garbage_collector().await?;
    let node = format!("{}-node", ctx.namespace());
    ctx.add_node(&node, json!({"type": "kwok"})).await?;
    let leader = json!({"spec": {"nodeName": node, "tolerations": [{"operator": "Exists"}]}});
    let lws = with_deleted_claims(2, 3)
        .default_leader_template()
        .group(json!({"leaderTemplate": leader}));
    ctx.create(lws).await?;
    ctx.wait_for_pods("demo", 6).await.map(drop)
}

#[tokio::test]
async fn deletion_of_a_set_with_pending_workers_leaves_no_claim() -> Result<()> {
    on_shared_cluster(async |ctx| {
        create_with_pending_workers(ctx).await?;
        let first = owned_claims(ctx, 6).await?;

        // While its leader stops, a worker StatefulSet creates the claims of its pending pods again.
        ctx.block_termination(&LEADERS).await?;
        ctx.delete(Kind::Lws, "demo").await?;
        wait_for("a claim is created again", async || {
            let is_new = |it: &Value| !first.values().any(|uid| *uid == it["metadata"]["uid"]);
            Ok(list(ctx, "pvc").await?.iter().any(is_new))
        })
        .await?;
        ctx.finish_termination(&LEADERS).await?;
        ctx.wait_for_deletion("demo").await?;
        owned_claims(ctx, 0).await.map(drop)
    })
    .await
}

#[tokio::test]
async fn claim_that_is_restored_during_the_deletion_stays() -> Result<()> {
    on_shared_cluster(async |ctx| {
        create_with_pending_workers(ctx).await?;
        owned_claims(ctx, 6).await?;
        let claim = "data-demo-0-1";
        let arguments = ["get", "pvc", claim, "-ojson", "--show-managed-fields"];
        let mut backup: Value = serde_json::from_str(&ctx.kubectl(&arguments).await?)?;
        let unset = json!({"ownerReferences": null, "resourceVersion": null, "uid": null});
        json_patch::merge(&mut backup["metadata"], &unset);

        ctx.block_termination(&LEADERS).await?;
        ctx.delete(Kind::Lws, "demo").await?;
        // The StatefulSet can be the first to create the claim again.
        wait_for("the claim is restored", async || {
            ctx.kubectl(&["delete", "pvc", claim, "--ignore-not-found"])
                .await?;
            let arguments = ["-n", ctx.namespace(), "create", "-f-"];
            let target = ctx.env().target();
            Ok(target.kubectl_with(&arguments, &backup.to_string()).is_ok())
        })
        .await?;
        ctx.finish_termination(&LEADERS).await?;
        ctx.wait_for_deletion("demo").await?;
        sleep(Duration::from_secs(5)).await;
        let kept = list(ctx, "pvc").await?;
        let is_intact = |it: &&Value| it["metadata"]["deletionTimestamp"].is_null();
        let names = kept.iter().filter(is_intact);
        let names = Vec::from_iter(names.map(|it| &it["metadata"]["name"]));
        assert_eq!(names, [claim]);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn deletion_of_a_set_that_is_being_created_leaves_no_claim() -> Result<()> {
    let scenario = async |ctx: &TestContext, (kind, pod_quota): (Kind, u32)| {
        let hard = format!("--hard=pods={pod_quota}");
        ctx.kubectl(&["create", "quota", "pods", &hard]).await?;
        let lws = with_deleted_claims(100, 1);
        if kind == Kind::Lws {
            ctx.create(lws).await?;
        } else {
            let role = json!({"spec": lws.json()["spec"]});
            ctx.create(DsBuilder::new("demo", &[]).role("decode", role))
                .await?;
        }
        wait_for("the first claim exists", async || {
            Ok(!list(ctx, "pvc").await?.is_empty())
        })
        .await?;
        ctx.delete(kind, "demo").await?;
        ctx.wait_for("the StatefulSets and pods are gone", |state| {
            state
                .all(Kind::StatefulSet)
                .chain(state.all(Kind::Pod))
                .count()
                == 0
        })
        .await?;
        owned_claims(ctx, 0).await.map(drop)
    };
    on_shared_cluster(async |ctx| {
        ctx.wait_for_garbage_collector().await?;
        let kinds = [Kind::Lws, Kind::DisaggregatedSet];
        let cases = kinds.into_iter().flat_map(|kind| [(kind, 100), (kind, 0)]);
        ctx.for_every_case(1, cases, scenario).await
    })
    .await
}

#[tokio::test]
async fn foreground_deletion_right_after_a_change_to_retain_keeps_the_claims() -> Result<()> {
    on_shared_cluster(async |ctx| {
        // Setting `nodeName` bypasses the scheduler, which would wait for the claims to be bound.
        let node = format!("{}-node", ctx.namespace());
        ctx.add_node(&node, json!({"type": "kwok"})).await?;
        let claim = json!({"metadata": {"name": "data"}, "spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
        }});
        let pod = json!({"spec": {"nodeName": node, "tolerations": [{"operator": "Exists"}]}});
        let policy = |rule| json!({"persistentVolumeClaimRetentionPolicy": {"whenDeleted": rule}});
        let lws = LwsBuilder::new("demo", 3, 2)
            .pod(pod)
            .group(json!({"volumeClaimTemplates": [claim]}))
            .group(policy("Delete"));
        ctx.create_and_wait(lws).await?;
        owned_claims(ctx, 6).await?;

        let retain = json!({"spec": {"leaderWorkerTemplate": policy("Retain")}});
        ctx.patch(Kind::Lws, "demo", retain).await?;
        wait_for("the deletion is allowed", async || {
            match ctx.delete_foreground(Kind::Lws, "demo").await {
                Err(error) if format!("{error:#}").contains("changed to Retain") => Ok(false),
                result => result.map(|()| true),
            }
        })
        .await?;
        ctx.wait_for_deletion("demo").await?;
        let mut claims = list(ctx, "pvc").await?;
        claims.retain(|claim| claim["metadata"]["deletionTimestamp"].is_null());
        assert_eq!(claims.len(), 6);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn finished_rollout_deletes_the_old_claims_of_a_role_whose_rules_are_both_delete()
-> Result<()> {
    on_shared_cluster(async |ctx| {
        // Setting `nodeName` bypasses the scheduler, which would wait for the claims to be bound.
        let node = format!("{}-node", ctx.namespace());
        ctx.add_node(&node, json!({"type": "kwok"})).await?;
        let role = |when_scaled: &str| {
            let claim = json!({"metadata": {"name": "data"}, "spec": {
                "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
            }});
            let policy = json!({"whenDeleted": "Delete", "whenScaled": when_scaled});
            json!({"spec": {"leaderWorkerTemplate": {
                "size": 2,
                "volumeClaimTemplates": [claim],
                "persistentVolumeClaimRetentionPolicy": policy,
            }}})
        };
        let ds = DsBuilder::new("pd", &[])
            .role("deletes", role("Delete"))
            .role("keeps", role("Retain"))
            .pods(json!({"spec": {"nodeName": node, "tolerations": [{"operator": "Exists"}]}}))
            .surge_one_at_a_time();
        // Waits until the set owns this many claims of a role, and returns their UIDs.
        let claims = async |role: &str, count: usize| {
            let mut uids = Vec::new();
            wait_for(&format!("{role} has {count} claims"), async || {
                let all = list(ctx, "pvc").await?;
                let metadata = all.iter().map(|claim| &claim["metadata"]);
                uids = metadata
                    .filter(|meta| meta["labels"][ds_label::ROLE] == role)
                    .filter(|meta| meta["ownerReferences"][0]["kind"] == "DisaggregatedSet")
                    .map(|meta| meta["uid"].clone())
                    .collect();
                Ok(uids.len() == count)
            })
            .await?;
            anyhow::Ok(uids)
        };
        ctx.create_ds_and_wait(ds.clone()).await?;
        let first = claims("deletes", 2).await?;
        let first_kept = claims("keeps", 2).await?;

        // The claims of a revision that never became ready go once another update replaces it.
        let unready = ds.clone().manual_readiness();
        ctx.replace_ds_spec(unready.clone()).await?;
        claims("deletes", 4).await?;
        let mut abandoned = claims("keeps", 4).await?;
        abandoned.retain(|uid| !first_kept.contains(uid));
        ctx.replace_ds_spec(unready.image("nginx:1.29")).await?;
        wait_for("the abandoned claims are gone", async || {
            let kept = claims("keeps", 4).await?;
            Ok(abandoned.iter().all(|uid| !kept.contains(uid)))
        })
        .await?;

        // A rollback deletes such claims only if both rules are `Delete`.
        claims("deletes", 4).await?;
        ctx.replace_ds_spec(ds.clone()).await?;
        assert_eq!(claims("deletes", 2).await?, first);

        ctx.replace_ds_spec(ds.image("nginx:1.28")).await?;
        ctx.wait_for("the rollout has finished", |state| {
            let is_new = |pod: &Object| pod.at("/spec/containers/0/image") == "nginx:1.28";
            state.is_ds_available("pd")
                && state.children("pd").len() == 2
                && state.all(Kind::Pod).all(is_new)
        })
        .await?;
        let second = claims("deletes", 2).await?;
        assert!(second.iter().all(|uid| !first.contains(uid)));
        // The other role keeps those of the replaced revision, but not of the one before.
        let kept = claims("keeps", 4).await?;
        assert!(first_kept.iter().all(|uid| kept.contains(uid)));
        ctx.wait_for_event("Normal", "ClaimDeleted", "a finished rollout")
            .await
    })
    .await
}

#[tokio::test]
async fn apply_set_does_not_prune_children() -> Result<()> {
    on_shared_cluster(async |ctx| {
        // kubectl prunes only the kinds that occur in the ApplySet.
        let items = [
            LwsBuilder::new("ordinal", 1, 2).json(),
            LwsBuilder::new("hash", 1, 2).identity("Hash").json(),
            unrelated_workload("StatefulSet", "db"),
            unrelated_workload("Deployment", "db"),
        ];
        let target = ctx.env().target();
        let file = target.dir().join(format!("{}.json", ctx.namespace()));
        std::fs::write(
            &file,
            json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string(),
        )?;
        for _ in 0..2 {
            let mut kubectl = target.command(&["apply", "-n", ctx.namespace(), "--validate=false"]);
            kubectl.args(["--prune", "--applyset=release", "-f"]);
            kubectl.arg(&file).env("KUBECTL_APPLYSET", "true");
            let output = tokio::task::spawn_blocking(move || kubectl.output()).await??;
            ensure!(output.status.success(), "{output:?}");
            ensure!(
                !String::from_utf8_lossy(&output.stdout).contains("pruned"),
                "{output:?}"
            );
            ctx.wait_for_available("ordinal").await?;
            ctx.wait_for_available("hash").await?;
        }
        assert!(
            ctx.state()
                .lws("hash")
                .label("applyset.kubernetes.io/part-of")
                .is_some()
        );
        Ok(())
    })
    .await
}

const SETS: [&str; 2] = ["ordinal", "hash"];

/// Creates two LeaderWorkerSets and a DisaggregatedSet, which together have every kind of child
/// object and ten pods.
async fn create_sets(ctx: &TestContext) -> Result<()> {
    let unique = json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}});
    ctx.create(LwsBuilder::new("ordinal", 2, 2).spec(unique))
        .await?;
    ctx.create(LwsBuilder::new("hash", 2, 2).identity("Hash"))
        .await?;
    ctx.create(
        DsBuilder::new("roles", &[("a", 1), ("b", 1)])
            .role("a", json!({"scaling": {"mode": "External"}})),
    )
    .await?;
    ctx.wait_for("the sets are available", has_converged).await
}

fn has_converged(state: &NamespaceState) -> bool {
    let kinds = [
        Kind::StatefulSet,
        Kind::Deployment,
        Kind::Pod,
        Kind::Service,
        Kind::Scaler,
    ];
    SETS.iter()
        .all(|set| state.is_available(set) && !state.revisions_of(set).is_empty())
        && state.is_ds_available("roles")
        && state.names(Kind::Pod).len() == 10
        && kinds
            .iter()
            .flat_map(|kind| state.all(*kind))
            .all(|child| child.controller().is_some())
}

async fn delete_sets(ctx: &TestContext, cascade: &str) -> Result<()> {
    ctx.kubectl_line(&format!(
        "delete lws/ordinal lws/hash disaggregatedset/roles {cascade}"
    ))
    .await
    .map(drop)
}

#[tokio::test]
async fn reapplied_sets_adopt_their_orphans() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.wait_for_garbage_collector().await?;
        create_sets(ctx).await?;
        delete_sets(ctx, "--cascade=orphan").await?;
        create_sets(ctx).await?;
        let state = ctx.state();
        assert!(state.versions(Kind::Pod).all(|pod| !pod.is_terminating()));
        Ok(())
    })
    .await
}

/// Backs up, deletes and restores `kinds` in order. With `keeps_nodes`, pods keep their `nodeName`.
async fn restore_in_order(kinds: &str, keeps_nodes: bool) -> Result<()> {
    on_shared_cluster(async |ctx| {
        create_sets(ctx).await?;
        let backup = list(ctx, kinds).await?;
        delete_sets(ctx, "--cascade=background").await?;
        wait_for("the namespace is empty", async || {
            Ok(list(ctx, kinds).await?.is_empty())
        })
        .await?;
        for mut object in backup {
            object["status"].take();
            for field in ["uid", "resourceVersion", "ownerReferences"] {
                object["metadata"][field].take();
            }
            if object["kind"] == "Pod" && !keeps_nodes {
                object["spec"]["nodeName"].take();
            }
            // Like a backup tool, skip what a controller has created in the meantime.
            if let Err(error) = ctx.create(object).await {
                ensure!(
                    matches!(error.downcast_ref(), Some(Error::Api(status)) if status.code == 409),
                    error
                );
            }
        }
        ctx.wait_for("the sets are restored", has_converged).await?;

        // Renaming the container has to remove a field that the restore has set.
        let pod = json!({"spec": {"containers": [{"name": "new", "image": "nginx:1.28"}]}});
        for set in SETS {
            ctx.patch_spec(
                set,
                json!({"leaderWorkerTemplate": {"workerTemplate": pod}}),
            )
            .await?;
        }
        ctx.wait_for("all pods are updated", |state| {
            let mut pods = SETS.iter().flat_map(|set| state.pods_of(set));
            has_converged(state) && pods.all(|pod| pod.container("c").is_null())
        })
        .await
    })
    .await
}

#[tokio::test]
async fn restore_with_children_first_converges() -> Result<()> {
    let kinds = "pods,rs,controllerrevisions,svc,sts,deploy,disaggregatedsetrolescalers,lws,disaggregatedsets";
    restore_in_order(kinds, true).await
}

#[tokio::test]
async fn restore_with_owners_first_converges() -> Result<()> {
    let kinds = "disaggregatedsets,lws,disaggregatedsetrolescalers,deploy,sts,svc,controllerrevisions,rs,pods";
    restore_in_order(kinds, false).await
}
