//! Gang scheduling with the Workload and PodGroup APIs of Kubernetes and the real kube-scheduler.
//!
//! With `scheduling: {}`, each group is a gang. With `scheduling.schedulingPolicy.gang`, all pods
//! of the LeaderWorkerSet form one gang.
//!
//! Tests limit capacity by adding a node with an extended resource that no other test requests.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use lws_api::names::{annotation, label};
use lws_e2e::{
    DsBuilder, Kind, LwsBuilder, NamespaceState, Object, RESERVED_TAINT, TestContext,
    on_shared_cluster,
};
use serde_json::{Value, json};

/// Builds an LWS whose pods each request one unit of `resource`.
fn lws_requesting(resource: &str, replicas: i64, size: i64) -> LwsBuilder {
    let amounts = json!({resource: "1"});
    let container = json!({
        "name": "c", "image": "nginx:1.27", "resources": {"requests": amounts, "limits": amounts},
    });
    LwsBuilder::new("demo", replicas, size).pod(json!({"spec": {
        "containers": [container],
        "tolerations": [{"key": RESERVED_TAINT, "operator": "Exists"}],
    }}))
}

/// Adds a node with the given capacity of `resource` and returns its name.
async fn add_node_with_capacity(
    ctx: &TestContext,
    resource: &str,
    capacity: &str,
) -> Result<String> {
    let node = format!("{}-node", ctx.namespace());
    let resources = json!({resource: capacity});
    ctx.add_node_with(&node, json!({"type": "kwok"}), resources)
        .await?;
    Ok(node)
}

/// Counts the bound pods by group index.
fn bound_pods_by_group(state: &NamespaceState) -> BTreeMap<String, usize> {
    let mut bound = BTreeMap::new();
    for pod in state.pods_of("demo") {
        let group = pod.label(label::GROUP_INDEX).unwrap_or_default().to_owned();
        *bound.entry(group).or_default() += usize::from(is_bound(pod));
    }
    bound
}

fn is_bound(pod: &Object) -> bool {
    !pod.str_at("/spec/nodeName").is_empty()
}

/// Returns the number of bound pods in each group, in ascending order.
fn bound_pod_counts(state: &NamespaceState) -> Vec<usize> {
    let mut sizes: Vec<_> = bound_pods_by_group(state).into_values().collect();
    sizes.sort_unstable();
    sizes
}

fn is_unschedulable(group: &Object) -> bool {
    let scheduled = group.condition_entry("PodGroupInitiallyScheduled");
    scheduled.is_some_and(|entry| entry["status"] == "False" && entry["reason"] == "Unschedulable")
}

fn pod_group(pod: &Object) -> &str {
    pod.str_at("/spec/schedulingGroup/podGroupName")
}

#[tokio::test]
async fn binds_all_pods_of_a_group_or_none() -> Result<()> {
    on_shared_cluster(async |ctx| {
        const RESOURCE: &str = "e2e.lws/gang";
        let node = add_node_with_capacity(ctx, RESOURCE, "5").await?;
        ctx.create(lws_requesting(RESOURCE, 2, 3).spec(json!({"scheduling": {}})))
            .await?;
        ctx.wait_for("one group runs and the other is unschedulable", |state| {
            bound_pod_counts(state) == [0, 3] && state.all(Kind::PodGroup).any(is_unschedulable)
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        let waiting: BTreeSet<String> = {
            let state = ctx.state();
            assert_eq!(bound_pod_counts(&state), [0, 3]);
            let groups = bound_pods_by_group(&state).into_iter();
            groups
                .filter(|(_, pods)| *pods == 0)
                .map(|(index, _)| index)
                .collect()
        };
        let ever_bound = ctx.state().history().iter().any(|change| {
            let group = change.object.label(label::GROUP_INDEX).unwrap_or_default();
            change.kind == Kind::Pod && waiting.contains(group) && is_bound(&change.object)
        });
        assert!(!ever_bound, "a pod of the waiting group was bound");
        ctx.resize_node(&node, RESOURCE, "6").await?;
        ctx.wait_for_available("demo").await?;
        assert_eq!(bound_pod_counts(&ctx.state()), [3, 3]);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn group_is_partially_bound_without_gang_scheduling() -> Result<()> {
    on_shared_cluster(async |ctx| {
        const RESOURCE: &str = "e2e.lws/single";
        add_node_with_capacity(ctx, RESOURCE, "5").await?;
        ctx.create(lws_requesting(RESOURCE, 2, 3)).await?;
        ctx.wait_for("five pods are bound", |state| {
            bound_pod_counts(state) == [2, 3]
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(bound_pod_counts(&state), [2, 3]);
        assert_eq!(state.all(Kind::PodGroup).count(), 0);
        assert!(state.pods_of("demo").all(|pod| pod_group(pod).is_empty()));
        Ok(())
    })
    .await
}

#[tokio::test]
async fn gang_of_all_groups_binds_all_pods_or_none() -> Result<()> {
    on_shared_cluster(async |ctx| {
        const RESOURCE: &str = "e2e.lws/whole";
        let node = add_node_with_capacity(ctx, RESOURCE, "5").await?;
        let single_gang = json!({"scheduling": {"schedulingPolicy": {"gang": {}}}});
        ctx.create(lws_requesting(RESOURCE, 2, 3).spec(single_gang))
            .await?;
        ctx.wait_for("the set is unschedulable", |state| {
            state.pods_of("demo").count() == 6 && state.all(Kind::PodGroup).any(is_unschedulable)
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        assert_eq!(bound_pod_counts(&ctx.state()), [0, 0]);
        ctx.resize_node(&node, RESOURCE, "6").await?;
        ctx.wait_for_available("demo").await
    })
    .await
}

#[tokio::test]
async fn gang_of_all_groups_reschedules_a_group_while_another_has_no_restarts_left() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = LwsBuilder::new("demo", 2, 2)
            .spec(json!({"scheduling": {"schedulingPolicy": {"gang": {}}}}))
            .group(json!({"maxGroupRestarts": 0}));
        ctx.create_and_wait(set).await?;
        ctx.force_delete(Kind::Pod, "demo-1-1").await?;
        ctx.wait_for(
            "group 1 exceeds maxGroupRestarts and is exhausted",
            |state| state.pod("demo-1").is_terminating(),
        )
        .await?;
        ctx.stop_containers("demo-1").await?;
        let before = ctx.state().group_uids("demo", 0);
        ctx.delete(Kind::Pod, "demo-0").await?;
        ctx.wait_for("group 0 runs again", |state| {
            state.is_replaced("demo", 0, &before)
                && state.group("demo", 0).iter().all(|pod| pod.is_ready())
        })
        .await?;
        ctx.annotate(Kind::Pod, "demo-1", json!({annotation::RECOVER: "true"}))
            .await?;
        ctx.wait_for_available("demo").await
    })
    .await
}

/// Returns (`minCount`, number of pods) for each PodGroup that the pods of `demo` reference.
fn referenced_pod_groups(state: &NamespaceState) -> BTreeMap<String, (i64, usize)> {
    let mut pod_groups: BTreeMap<String, (i64, usize)> = BTreeMap::new();
    for pod in state.pods_of("demo").filter(|pod| !pod.is_terminating()) {
        let group = state.find(Kind::PodGroup, pod_group(pod));
        let count = group.map_or(0, |group| {
            group.int_at("/spec/schedulingPolicy/gang/minCount")
        });
        let entry = pod_groups
            .entry(pod_group(pod).to_owned())
            .or_insert((count, 0));
        entry.1 += 1;
    }
    pod_groups
}

#[tokio::test]
async fn recreated_group_gets_a_new_pod_group() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = LwsBuilder::new("demo", 2, 2).spec(json!({"scheduling": {}}));
        ctx.create_and_wait(set).await?;
        let before = referenced_pod_groups(&ctx.state());
        let old_pod_group = pod_group(ctx.state().pod("demo-0")).to_owned();
        assert!(before.values().all(|item| *item == (2, 2)), "{before:?}");
        ctx.restart_container("demo-0-1", "c").await?;
        ctx.wait_for("the group has another PodGroup", |state| {
            state.has(Kind::Pod, "demo-0") && pod_group(state.pod("demo-0")) != old_pod_group
        })
        .await?;
        ctx.wait_for(
            "both groups are complete and the old PodGroup is deleted",
            |state| {
                let after = referenced_pod_groups(state);
                after.values().eq([&(2, 2), &(2, 2)])
                    && !after.contains_key(&old_pod_group)
                    && !state.has(Kind::PodGroup, &old_pod_group)
            },
        )
        .await?;
        ctx.wait_for_available("demo").await?;
        assert!(ctx.state().lws("demo").is("WorkloadSchedulingCreated"));
        ctx.delete(Kind::Lws, "demo").await?;
        ctx.wait_for_deletion("demo").await
    })
    .await
}

#[tokio::test]
async fn each_hash_group_has_its_own_pod_group() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let spec = json!({"groupIdentity": "Hash", "scheduling": {}});
        let set = LwsBuilder::new("demo", 2, 3).spec(spec);
        ctx.create_and_wait(set.surge_one_at_a_time()).await?;
        let before = referenced_pod_groups(&ctx.state());
        assert_eq!(before.values().collect::<Vec<_>>(), [&(3, 3), &(3, 3)]);
        ctx.update_image("demo", "nginx:1.28").await?;
        ctx.wait_for_available("demo").await?;
        ctx.wait_for("two complete groups remain, with new PodGroups", |state| {
            let after = referenced_pod_groups(state);
            after.values().eq([&(3, 3), &(3, 3)])
                && after.keys().all(|name| !before.contains_key(name))
        })
        .await
    })
    .await
}

#[tokio::test]
async fn disaggregated_set_roles_are_gang_scheduled() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let role = |scheduling: Value| {
            let spec = json!({"scheduling": scheduling, "leaderWorkerTemplate": {"size": 2}});
            json!({"spec": spec})
        };
        let ds = DsBuilder::new("llm", &[]).role("decode", role(json!({})));
        // A policy for the whole LeaderWorkerSet cannot be combined with one for each group.
        let conflicting = json!({"schedulingPolicy": {"gang": {}}, "replica": {}});
        let invalid = ds.clone().role("prefill", role(conflicting));
        let denial = ctx.expect_create_denied(invalid).await?;
        denial.assert_mentions("spec.roles[1].spec.scheduling", "");
        ctx.create(ds.role("prefill", role(json!({})))).await?;
        ctx.wait_for("each role has a Workload and runs as a gang", |state| {
            let pods = || state.all(Kind::Pod);
            state.all(Kind::Workload).count() == 2
                && pods().count() == 4
                && pods().all(|pod| !pod_group(pod).is_empty() && pod.is_ready())
        })
        .await
    })
    .await
}

/// Returns the reason of the `WorkloadSchedulingCreated` condition.
fn scheduling_reason(state: &NamespaceState) -> Option<Value> {
    let set = state.find(Kind::Lws, "demo")?;
    let condition = set.condition_entry("WorkloadSchedulingCreated")?;
    Some(condition["reason"].clone())
}

#[tokio::test]
async fn deleted_pod_group_is_reported_and_replaced() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = LwsBuilder::new("demo", 1, 2).spec(json!({"scheduling": {}}));
        ctx.create_and_wait(set).await?;
        let (name, workload) = {
            let state = ctx.state();
            let leader = state.pod("demo-0");
            let workload = leader.annotation(annotation::WORKLOAD_NAME);
            (
                pod_group(leader).to_owned(),
                workload.unwrap_or_default().to_owned(),
            )
        };
        assert!(name.starts_with(&workload), "{name} {workload}");
        ctx.delete(Kind::PodGroup, &name).await?;
        ctx.wait_for("the terminating PodGroup is reported", |state| {
            scheduling_reason(state) == Some(json!("PodGroupCleanupBlocked"))
                && state.has_event("Warning", "PodGroupCleanupBlocked", &name)
        })
        .await?;
        ctx.restart_container("demo-0-1", "c").await?;
        ctx.wait_for("the recreated group has a PodGroup", |state| {
            scheduling_reason(state) == Some(json!("SchedulingPrerequisitesCreated"))
        })
        .await?;
        ctx.wait_for_available("demo").await?;
        ctx.wait_for_removal(Kind::PodGroup, &name).await
    })
    .await
}

#[tokio::test]
async fn uses_the_workload_of_the_owner() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "train"}});
        let uid = ctx.create(owner).await?.uid().to_owned();
        let owners = json!([{
            "apiVersion": "v1", "kind": "ConfigMap", "name": "train", "uid": uid,
            "controller": true,
        }]);
        let metadata = json!({
            "ownerReferences": owners, "annotations": {annotation::GROUP_TEMPLATE_NAME: "decode"},
        });
        let set = LwsBuilder::new("demo", 2, 2).spec(json!({"scheduling": {}}));
        ctx.create(set.metadata(metadata)).await?;
        ctx.wait_for("the missing Workload is reported", |state| {
            scheduling_reason(state) == Some(json!("ParentWorkloadNotReady"))
        })
        .await?;
        assert!(!ctx.state().has(Kind::StatefulSet, "demo"));
        let template = json!({"name": "decode", "schedulingPolicy": {"gang": {"minCount": 2}}});
        ctx.create(json!({
            "apiVersion": "scheduling.k8s.io/v1beta1", "kind": "Workload",
            "metadata": {"name": "train", "ownerReferences": owners},
            "spec": {
                "controllerRef": {"kind": "ConfigMap", "name": "train"},
                "podGroupTemplates": [template],
            },
        }))
        .await?;
        ctx.wait_for_available("demo").await?;
        let state = ctx.state();
        assert_eq!(state.all(Kind::Workload).count(), 1);
        assert_eq!(
            referenced_pod_groups(&state)
                .into_values()
                .collect::<Vec<_>>(),
            [(2, 2), (2, 2)]
        );
        for group in state.all(Kind::PodGroup) {
            let reference = json!({"workloadName": "train", "templateName": "decode"});
            assert_eq!(*group.at("/spec/workloadRef"), reference);
        }
        Ok(())
    })
    .await
}
