//! Claim retention, pruning by kubectl, restores from a backup, and orphaning deletions.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use kube::error::Error;
use lws_e2e::{Bench, Kind, Manifest, Roles, World, on_shared_cluster, until};
use serde_json::{Value, json};

async fn list(bench: &Bench, kinds: &str) -> Result<Vec<Value>> {
    let mut list: Value =
        serde_json::from_str(&bench.kubectl(&["get", kinds, "-o", "json"]).await?)?;
    Ok(serde_json::from_value(list["items"].take())?)
}

/// Waits until there are `count` claims, all owned by the set, and returns their UIDs by name.
async fn owned_claims(bench: &Bench, count: usize) -> Result<BTreeMap<String, Value>> {
    let mut claims = Vec::new();
    until(&format!("the set owns {count} claims"), async || {
        claims = list(bench, "pvc").await?;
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
    on_shared_cluster(async |bench| {
        // Pods that name their node run without bound volumes.
        let node = format!("{}-node", bench.namespace());
        bench.add_node(&node, json!({"type": "kwok"})).await?;
        let manifest = |storage: &str, when_scaled: &str| {
            let claim = json!({"metadata": {"name": "data"}, "spec": {
                "accessModes": ["ReadWriteOnce"],
                "resources": {"requests": {"storage": storage}},
                "dataSource": {"kind": "PersistentVolumeClaim", "name": "model"},
            }});
            let pod = json!({"spec": {"nodeName": node, "tolerations": [{"operator": "Exists"}]}});
            Manifest::new("demo", 2, 2).pod(pod).group(json!({
                "volumeClaimTemplates": [claim],
                "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete", "whenScaled": when_scaled},
            }))
        };
        bench.create(manifest("1Gi", "Retain")).await?;
        bench.until_available("demo").await?;
        for claim in list(bench, "pvc").await? {
            assert_eq!(claim["spec"]["dataSource"]["name"], "model");
        }
        let claims = owned_claims(bench, 4).await?;
        let resized = manifest("2Gi", "Retain").json();
        bench.patch_refused(Kind::Set, "demo", resized).await?
            .names("spec.leaderWorkerTemplate.volumeClaimTemplates", "edit the existing");

        // Put group 0 into the state that upstream leaves behind.
        let pods = bench.world().uids("demo", 0);
        let policy = json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}});
        let workers = bench.patch(Kind::StatefulSet, "demo-0", policy).await?;
        let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "demo-0", "uid": workers.uid(), "controller": true});
        let patch = json!({"metadata": {"ownerReferences": [owner]}}).to_string();
        bench.kubectl(&["patch", "pvc", "data-demo-0-1", "--type=merge", "-p", &patch]).await?;
        assert_eq!(owned_claims(bench, 4).await?, claims);
        assert_eq!(bench.world().uids("demo", 0), pods);

        bench.delete(Kind::Pod, "demo-0-1").await?;
        bench.until("group 0 is recreated", |world| world.is_replaced("demo", 0, &pods)).await?;
        bench.scale("demo", 1).await?;
        bench.until("group 1 is gone", |world| world.group("demo", 1).is_empty()).await?;
        bench.replace_spec(manifest("1Gi", "Delete").image("nginx:1.28")).await?;
        bench.until_available("demo").await?;
        assert_eq!(owned_claims(bench, 4).await?, claims);
        assert_eq!(bench.world().events("ClaimTemplatesOutdated"), [""; 0]);

        // The new policy applies although the rest of the template is rejected.
        let container = json!({"name": "c", "image": "x", "volumeMounts": [{"name": "none", "mountPath": "/x"}]});
        bench.replace_spec(manifest("1Gi", "Retain").pod(json!({"spec": {"containers": [container]}}))).await?;
        bench.until("the set is stalled", |world| world.set("demo").is("Stalled")).await?;
        bench.scale("demo", 1).await?;
        bench.until("group 1 is gone", |world| world.group("demo", 1).is_empty()).await?;
        bench.replace_spec(manifest("1Gi", "Delete").image("nginx:1.28")).await?;
        bench.until_available("demo").await?;
        assert_eq!(owned_claims(bench, 4).await?, claims);

        bench.scale("demo", 1).await?;
        assert_eq!(owned_claims(bench, 2).await?, claims.into_iter().take(2).collect());
        bench.delete(Kind::Set, "demo").await?;
        owned_claims(bench, 0).await.map(drop)
    })
    .await
}

#[tokio::test]
async fn apply_set_does_not_prune_children() -> Result<()> {
    on_shared_cluster(async |bench| {
        // kubectl prunes only the kinds that occur in the ApplySet.
        let workload = |kind| {
            let pod = json!({"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "c", "image": "db"}]}});
            json!({
                "apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "db"},
                "spec": {"replicas": 0, "selector": {"matchLabels": {"app": "db"}}, "template": pod},
            })
        };
        let items = [
            Manifest::new("ordinal", 1, 2).json(),
            Manifest::new("hash", 1, 2).spec(json!({"groupIdentity": "Hash"})).json(),
            workload("StatefulSet"),
            workload("Deployment"),
        ];
        let target = bench.plant().target();
        let file = target.folder().join(format!("{}.json", bench.namespace()));
        std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string())?;
        for _ in 0..2 {
            let mut kubectl = target.command(&["apply", "-n", bench.namespace(), "--prune", "--validate=false", "--applyset=release", "-f"]);
            kubectl.arg(&file).env("KUBECTL_APPLYSET", "true");
            let output = tokio::task::spawn_blocking(move || kubectl.output()).await??;
            ensure!(output.status.success(), "{output:?}");
            ensure!(!String::from_utf8_lossy(&output.stdout).contains("pruned"), "{output:?}");
            bench.until_available("ordinal").await?;
            bench.until_available("hash").await?;
        }
        assert!(bench.world().set("hash").label("applyset.kubernetes.io/part-of").is_some());
        Ok(())
    })
    .await
}

const SETS: [&str; 2] = ["ordinal", "hash"];

/// Creates sets with all kinds of children, and ten pods in total.
async fn create_sets(bench: &Bench) -> Result<()> {
    let unique = json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}});
    bench
        .create(Manifest::new("ordinal", 2, 2).spec(unique))
        .await?;
    bench
        .create(Manifest::new("hash", 2, 2).spec(json!({"groupIdentity": "Hash"})))
        .await?;
    bench
        .create(
            Roles::new("roles", &[("a", 1), ("b", 1)])
                .role("a", json!({"scaling": {"mode": "External"}})),
        )
        .await?;
    bench.until("the sets are available", has_converged).await
}

fn has_converged(world: &World) -> bool {
    let kinds = [
        Kind::StatefulSet,
        Kind::Deployment,
        Kind::Pod,
        Kind::Service,
        Kind::Scaler,
    ];
    SETS.iter()
        .all(|set| world.is_available(set) && !world.revisions_of(set).is_empty())
        && world.are_roles_available("roles")
        && world.names(Kind::Pod).len() == 10
        && kinds
            .iter()
            .flat_map(|kind| world.all(*kind))
            .all(|child| child.controller().is_some())
}

async fn delete_sets(bench: &Bench, cascade: &str) -> Result<()> {
    bench
        .kubectl(&[
            "delete",
            "lws/ordinal",
            "lws/hash",
            "disaggregatedset/roles",
            cascade,
        ])
        .await
        .map(drop)
}

#[tokio::test]
async fn reapplied_sets_adopt_their_orphans() -> Result<()> {
    on_shared_cluster(async |bench| {
        // The garbage collector cannot orphan reliably until it has discovered the CRDs.
        bench.create(Roles::new("probe", &[("a", 0)])).await?;
        bench
            .kubectl(&["delete", "disaggregatedset/probe", "--cascade=foreground"])
            .await?;

        create_sets(bench).await?;
        delete_sets(bench, "--cascade=orphan").await?;
        create_sets(bench).await?;
        let world = bench.world();
        assert!(
            world
                .history()
                .iter()
                .all(|change| change.kind != Kind::Pod || !change.object.is_terminating())
        );
        Ok(())
    })
    .await
}

async fn restore_in_order(kinds: &str, keeps_nodes: bool) -> Result<()> {
    on_shared_cluster(async |bench| {
        create_sets(bench).await?;
        let backup = list(bench, kinds).await?;
        delete_sets(bench, "--cascade=background").await?;
        until("the namespace is empty", async || {
            Ok(list(bench, kinds).await?.is_empty())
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
            if let Err(error) = bench.create(object).await {
                ensure!(
                    matches!(error.downcast_ref(), Some(Error::Api(status)) if status.code == 409),
                    error
                );
            }
        }
        bench.until("the sets are restored", has_converged).await?;

        // Renaming the container has to remove a field that the restore has set.
        let pod = json!({"spec": {"containers": [{"name": "new", "image": "nginx:1.28"}]}});
        for set in SETS {
            bench
                .patch(
                    Kind::Set,
                    set,
                    json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": pod}}}),
                )
                .await?;
        }
        bench
            .until("all pods are updated", |world| {
                let mut pods = SETS.iter().flat_map(|set| world.pods_of(set));
                has_converged(world) && pods.all(|pod| pod.container("c").is_null())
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
