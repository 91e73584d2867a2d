//! Rolling updates.
//!
//! Most tests mark groups ready one at a time, highest index first, so that the sequence of updates
//! to the leader StatefulSet is deterministic.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeSet;

use anyhow::Result;
use lws_api::names::{annotation, label};
use lws_e2e::{
    DsBuilder, Kind, LwsBuilder, NamespaceState, Object, RESERVED_TAINT, TestContext,
    on_shared_cluster,
};
use serde_json::{Value, json};

#[tokio::test]
async fn replaces_unready_groups_with_max_unavailable() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = LwsBuilder::new("demo", 4, 2).manual_readiness();
        ctx.create(set.max_surge(0).max_unavailable(1)).await?;
        ctx.wait_for_pods("demo", 8).await?;
        ctx.wait_for_steady_state().await?;
        let since = ctx.history_position();
        ctx.update_image("demo", "nginx:1.28").await?;
        make_updated_groups_ready(ctx).await?;
        ctx.wait_for_available("demo").await?;
        ctx.wait_for_steady_state().await?;
        assert_eq!(
            ctx.state().replicas_and_partitions("demo", since),
            [(4, 4), (4, 3), (4, 2), (4, 1), (4, 0)]
        );
        ctx.state().assert_converged("demo", 4);
        Ok(())
    })
    .await
}

/// Marks updated groups ready, highest index first. Old groups are not changed.
async fn make_updated_groups_ready(ctx: &TestContext) -> Result<()> {
    for _ in 0..20 {
        ctx.wait_for_steady_state().await?;
        let highest = {
            let state = ctx.state();
            let groups = state.groups("demo");
            let mut groups = groups.into_iter().rev();
            groups.find(|group| {
                let pods = state.group("demo", *group);
                pods.iter().any(|pod| !pod.is_ready())
                    && pods.iter().all(|pod| pod.image() == "nginx:1.28")
            })
        };
        if let Some(group) = highest {
            ctx.make_group_ready("demo", group).await?;
        } else if ctx.state().is_available("demo") {
            return Ok(());
        }
    }
    anyhow::bail!("the rollout did not finish")
}

fn partition(value: i64) -> Value {
    json!({"spec": {"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": value}}}})
}

#[tokio::test]
async fn partition_keeps_the_lower_groups_old() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let strategy = json!({
            "type": "RollingUpdate",
            "rollingUpdateConfiguration": {"maxUnavailable": 1, "partition": 2},
        });
        let set = LwsBuilder::new("demo", 4, 2).spec(json!({"rolloutStrategy": strategy}));
        ctx.create(set.manual_readiness()).await?;
        ctx.wait_for_pods("demo", 8).await?;
        ctx.drive_until_available("demo").await?;
        let before = ctx.state().pod_uids("demo");
        let since = ctx.history_position();

        ctx.update_image("demo", "nginx:1.28").await?;
        ctx.drive_rollout("demo").await?;
        {
            let state = ctx.state();
            let steps = state.replicas_and_partitions("demo", since);
            assert_eq!(steps, [(4, 4), (4, 3), (4, 2)]);
            for (group, image) in [
                (0, "nginx:1.27"),
                (1, "nginx:1.27"),
                (2, "nginx:1.28"),
                (3, "nginx:1.28"),
            ] {
                for pod in state.group("demo", group) {
                    assert_eq!(pod.image(), image, "{}", pod.name());
                    let same = before[pod.name()] == pod.uid();
                    assert_eq!(same, group < 2, "{}", pod.name());
                }
            }
            let set = state.lws("demo");
            assert_eq!(set.true_conditions(), ["Available"]);
            assert_eq!(set.int_at("/status/updatedReplicas"), 2);
            assert_eq!(state.revisions_of("demo").len(), 2);
        }

        let group = ctx.state().group_uids("demo", 0);
        ctx.restart_container("demo-0-1", "c").await?;
        ctx.wait_for_replacement("demo", 0, &group).await?;
        ctx.drive_rollout("demo").await?;
        for pod in ctx.state().group("demo", 0) {
            assert_eq!(pod.image(), "nginx:1.27", "{}", pod.name());
        }

        let since = ctx.history_position();
        ctx.patch(Kind::Lws, "demo", partition(0)).await?;
        ctx.drive_until_available("demo").await?;
        ctx.wait_for_steady_state().await?;
        let steps = ctx.state().replicas_and_partitions("demo", since);
        assert_eq!(steps, [(4, 1), (4, 0)]);
        ctx.state().assert_image("demo", "nginx:1.28");
        ctx.state().assert_converged("demo", 4);
        Ok(())
    })
    .await
}

/// One group of the bad revision is ready and the next never becomes ready. The StatefulSet
/// controller alone would wait for that group forever.
#[tokio::test]
async fn rollback_of_a_stuck_rollout_completes() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_and_make_ready(LwsBuilder::new("demo", 4, 2))
            .await?;
        let original_uids = ctx.state().group_uids("demo", 0);
        ctx.update_image("demo", "nginx:bad").await?;
        let is_bad = |state: &NamespaceState, leader: &str| {
            let leader = state.find(Kind::Pod, leader);
            leader.is_some_and(|pod| pod.image() == "nginx:bad")
        };
        ctx.wait_for("group 3 is updated", |state| is_bad(state, "demo-3"))
            .await?;
        ctx.wait_for_steady_state().await?;
        ctx.make_group_ready("demo", 3).await?;
        ctx.wait_for("group 2 is updated", |state| is_bad(state, "demo-2"))
            .await?;
        ctx.wait_for_steady_state().await?;

        let since = ctx.history_position();
        ctx.update_image("demo", "nginx:1.27").await?;
        ctx.drive_until_available("demo").await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(state.group_uids("demo", 0), original_uids);
        assert_eq!(state.min_ready_groups("demo", since), 3);
        state.assert_converged("demo", 4);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn removed_fields_are_removed_from_children() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let full = LwsBuilder::new("demo", 1, 2)
            .metadata(json!({"labels": {"team": "x"}}))
            .pod(json!({
                "metadata": {"annotations": {"note": "a"}},
                "spec": {
                    "nodeSelector": {"rack": "rack-1"},
                    "tolerations": [{"key": "k", "operator": "Exists"}],
                    "containers": [
                        {"name": "c", "image": "nginx:1.27", "env": [{"name": "A", "value": "1"}]},
                        {"name": "d", "image": "nginx:1.27"},
                    ],
                },
            }));
        ctx.apply(full).await?;
        ctx.wait_for_available("demo").await?;
        ctx.apply(LwsBuilder::new("demo", 1, 2)).await?;
        ctx.wait_for_available("demo").await?;
        ctx.wait_for_steady_state().await?;
        let since = ctx.history_position();
        let state = ctx.state();
        let leaders = state.stateful_set("demo");
        assert_eq!(leaders.label("team"), None);
        assert!(leaders.annotation(annotation::REPLICAS).is_some());
        let templates = ["demo", "demo-0"].map(|sts| {
            let template = state.stateful_set(sts).at("/spec/template");
            (&template["metadata"], &template["spec"])
        });
        let pods = ["demo-0", "demo-0-1"].map(|pod| {
            let pod = state.pod(pod).json();
            (&pod["metadata"], &pod["spec"])
        });
        for (metadata, spec) in templates.into_iter().chain(pods) {
            assert!(metadata["annotations"]["note"].is_null(), "{metadata}");
            assert!(
                metadata["annotations"][annotation::SIZE].is_string(),
                "{metadata}"
            );
            assert!(metadata["labels"][label::NAME].is_string(), "{metadata}");
            assert!(spec["nodeSelector"].is_null(), "{spec}");
            let containers = spec["containers"].to_string();
            assert!(
                !containers.contains("\"d\"") && !containers.contains("\"A\""),
                "{spec}"
            );
            assert!(!spec["tolerations"].to_string().contains("\"k\""), "{spec}");
        }
        assert_eq!(
            state.observed_uids(Kind::Pod, "demo-0").len(),
            2,
            "the leader must be replaced exactly once"
        );
        assert_eq!(state.replicas_and_partitions("demo", since), []);
        Ok(())
    })
    .await
}

const GPU: &str = "nvidia.com/gpu";

#[tokio::test]
async fn splits_one_group_into_two_on_a_full_node() -> Result<()> {
    on_shared_cluster(async |ctx| {
        for (name, identity) in [("ordinal", "Ordinal"), ("hash", "Hash")] {
            let node = format!("{name}-{}", ctx.namespace());
            let labels = json!({"type": "kwok", "pool": node});
            ctx.add_node_with(&node, labels, json!({GPU: "8"})).await?;
            let set = |replicas, gpus_per_pod: &str| {
                let resources = json!({"limits": {GPU: gpus_per_pod}});
                let lws = LwsBuilder::new(name, replicas, 2).identity(identity);
                lws.pod(json!({"spec": {
                    "nodeSelector": {"pool": node},
                    "tolerations": [{"key": RESERVED_TAINT, "operator": "Exists"}],
                    "containers": [{"name": "c", "image": "nginx:1.27", "resources": resources}],
                }}))
            };
            ctx.apply(set(1, "4")).await?;
            ctx.wait_for_available(name).await?;

            let arguments = ["preview", "-f", "-", "-o", "json"];
            let preview = ctx.plugin_json(&arguments, &set(2, "2").json()).await?;
            let rollout = &preview[0]["forecast"]["rollout"];
            assert_eq!(rollout["outcome"], "down", "{preview}");

            ctx.apply(set(2, "2")).await?;
            ctx.wait_for("two groups with 2 GPUs per pod are ready", |state| {
                let small = state.pods_of(name).filter(|pod| {
                    pod.is_ready() && pod.container("c")["resources"]["limits"][GPU] == "2"
                });
                small.count() == 4 && state.is_available(name)
            })
            .await?;
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn unready_old_group_does_not_block_the_rollout() -> Result<()> {
    for (surge, unavailable) in [(0, 1), (1, 0)] {
        on_shared_cluster(async |ctx| {
            let set = LwsBuilder::new("demo", 3, 2)
                .max_surge(surge)
                .max_unavailable(unavailable);
            ctx.create_and_make_ready(set).await?;
            ctx.make_unready("demo-0-1").await?;
            ctx.wait_for_ready_groups("demo", 2).await?;
            let since = ctx.history_position();
            ctx.update_image("demo", "nginx:1.28").await?;
            make_updated_groups_ready(ctx).await?;
            ctx.wait_for_available("demo").await?;
            let state = ctx.state();
            assert_eq!(state.min_ready_groups("demo", since), 2);
            assert_eq!(state.observed_uids(Kind::Pod, "demo-0").len(), 2);
            let leaders = state.stateful_set("demo");
            assert_eq!(leaders.at("/spec/updateStrategy/type"), "RollingUpdate");
            assert_eq!(leaders.annotation(annotation::ROLLOUT_BASELINE), None);
            Ok(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn kubectl_rollout_restart_waits_for_group_readiness() -> Result<()> {
    for (surge, unavailable, min_ready) in [(0, 1, 2), (1, 0, 3)] {
        on_shared_cluster(async |ctx| {
            // Leaders become ready automatically. The test controls the readiness of workers.
            let set = LwsBuilder::new("demo", 3, 2).default_leader_template();
            ctx.create_and_make_ready(set.max_surge(surge).max_unavailable(unavailable))
                .await?;
            let (since, before) = (ctx.history_position(), ctx.state().pod_uids("demo"));
            // Without a name, kubectl also tries to restart the worker StatefulSets.
            let denied = ctx.kubectl_line("rollout restart statefulset").await;
            let message = format!("{:#}", denied.expect_err("workers were restarted"));
            assert!(message.contains("delete pod demo-2 "), "{message}");
            ctx.drive_until_available("demo").await?;
            let state = ctx.state();
            assert_eq!(state.min_ready_groups("demo", since), min_ready);
            for (pod, uid) in &before {
                assert_ne!(state.pod(pod).uid(), uid, "{pod}");
            }
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// Returns a pod template that mounts a volume without defining it, which the API server rejects.
fn undefined_volume() -> Value {
    let mounts = json!([{"name": "missing", "mountPath": "/data"}]);
    json!({"spec": {"containers": [{"name": "c", "image": "nginx:1.28", "volumeMounts": mounts}]}})
}

/// Waits for a `Stalled` condition and a warning, both `TemplateRejected` with `part` in the
/// message.
async fn wait_for_rejected(ctx: &TestContext, kind: Kind, name: &str, part: &str) -> Result<()> {
    ctx.wait_for(&format!("{name} is stalled by {part}"), |state| {
        let set = state.get(kind, name);
        set.at("/status/observedGeneration") == set.at("/metadata/generation")
            && set.condition_entry("Stalled").is_some_and(|stalled| {
                stalled["reason"] == "TemplateRejected"
                    && stalled["message"].to_string().contains(part)
            })
            && state.has_event("Warning", "TemplateRejected", part)
    })
    .await
}

#[tokio::test]
async fn rejected_template_deletes_no_group() -> Result<()> {
    on_shared_cluster(async |ctx| {
        for (name, identity) in [("ordinal", "Ordinal"), ("hash", "Hash")] {
            let set = LwsBuilder::new(name, 1, 2)
                .identity(identity)
                .default_leader_template();
            ctx.apply(set.clone()).await?;
            ctx.wait_for_available(name).await?;
            let before = ctx.state().pod_uids(name);
            for (worker, part) in [
                (undefined_volume(), "volumeMounts"),
                (json!({"spec": {"restartPolicy": "Never"}}), "restartPolicy"),
            ] {
                ctx.apply(set.clone().pod(worker)).await?;
                wait_for_rejected(ctx, Kind::Lws, name, part).await?;
            }
            // The class may still be created, so the set is not `Stalled` yet.
            ctx.apply(
                set.clone()
                    .pod(json!({"spec": {"priorityClassName": "no"}})),
            )
            .await?;
            ctx.wait_for("the missing class is reported", |state| {
                let failure = state.lws(name).condition_entry("ReplicaFailure");
                failure.is_some_and(|it| it["message"].to_string().contains("PriorityClass"))
            })
            .await?;
            ctx.wait_for_steady_state().await?;
            assert_eq!(ctx.state().pod_uids(name), before);
            assert_eq!(ctx.state().lws(name).int_at("/status/updatedReplicas"), 0);

            ctx.apply(set.image("nginx:1.28")).await?;
            ctx.wait_for_available(name).await?;
            assert!(!ctx.state().lws(name).is("Stalled"));
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn rejected_template_scales_down_no_role() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = DsBuilder::new("demo", &[("prefill", 1), ("decode", 2)]);
        ctx.create_ds_and_wait(set.clone()).await?;
        let before = ctx.state().ds_pod_uids("demo");
        let group = json!({"leaderWorkerTemplate": {"workerTemplate": undefined_volume()}});
        ctx.replace_ds_spec(set.clone().role("decode", json!({"spec": group})))
            .await?;
        wait_for_rejected(ctx, Kind::DisaggregatedSet, "demo", "volumeMounts").await?;
        ctx.wait_for_steady_state().await?;
        assert_eq!(ctx.state().ds_pod_uids("demo"), before);
        assert_eq!(ctx.state().children("demo").len(), 2);

        ctx.replace_ds_spec(set.image("nginx:1.28")).await?;
        ctx.wait_for_ds_available("demo").await
    })
    .await
}

#[tokio::test]
async fn dropped_template_field_is_reported_by_preview_by_an_event_and_by_doctor() -> Result<()> {
    const FIELD: &str = "spec.containers[0].lifecycle.stopSignal";
    on_shared_cluster(async |ctx| {
        // Apart from the signal, these are values that the API server omits or reformats.
        let container = json!({
            "name": "c", "image": "nginx:1.27", "lifecycle": {"stopSignal": "SIGINT"},
            "tty": false, "args": [], "env": [{"name": "EMPTY", "value": ""}],
            "resources": {"requests": {"cpu": "0.001"}},
        });
        let pod = json!({"spec": {"os": {"name": "linux"}, "containers": [container]}});
        let lws = LwsBuilder::new("demo", 1, 2).default_leader_template();
        let ds = DsBuilder::new("roles", &[("prefill", 1), ("decode", 1)]);
        ctx.create_and_wait(lws.clone()).await?;
        ctx.create_ds_and_wait(ds.clone()).await?;

        let lws = lws.pod(pod.clone());
        let preview = ctx
            .plugin_with(&["preview", "-f", "-"], &lws.json().to_string())
            .await?;
        ctx.replace_spec(lws).await?;
        let role = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": pod}}});
        ctx.replace_ds_spec(ds.role("decode", role)).await?;
        ctx.wait_for("both sets are rolled out", |state| {
            let is_new = |pod: &&Object| pod.at("/spec/os/name") == "linux";
            state.is_available("demo")
                && state.is_ds_available("roles")
                && state.all(Kind::Pod).filter(is_new).count() == 2
        })
        .await?;
        ctx.wait_for_steady_state().await?;

        // Kubernetes 1.34 drops the signal, and 1.38 keeps it.
        let is_dropped =
            ctx.state().pod("demo-0-1").container("c")["lifecycle"]["stopSignal"].is_null();
        let expected = if is_dropped { 2 } else { 0 };
        ctx.wait_for("each set that loses the signal has a warning", |state| {
            let notes = BTreeSet::from_iter(state.events("TemplateFieldsDropped"));
            notes.len() == expected
                && notes
                    .iter()
                    .all(|note| note.ends_with(&format!(": {FIELD}")))
        })
        .await?;

        let warning = format!("the cluster drops the field {FIELD}");
        assert_eq!(preview.mentions(&warning), is_dropped);
        let report = ctx.plugin(&["doctor"]).await?.stdout;
        for set in ["demo", "roles, role decode"] {
            let finding = format!("{}/{set}: the cluster drops {FIELD}", ctx.namespace());
            assert_eq!(report.contains(&finding), is_dropped, "{report}");
        }
        Ok(())
    })
    .await
}
