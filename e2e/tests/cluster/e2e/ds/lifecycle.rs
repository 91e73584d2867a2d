//! Creation, scaling and deletion of a DisaggregatedSet's roles and slices.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use lws_api::names::{ds_annotation, ds_label};
use lws_e2e::{DsBuilder, Kind, NamespaceState, Verb, on_shared_cluster, wait_for};
use serde_json::{Value, json};

/// Builds a DisaggregatedSet whose revision upstream names `69150551`.
fn nginx() -> DsBuilder {
    let container = json!({
        "name": "nginx", "image": "nginx:1.27",
        "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}},
    });
    DsBuilder::new("nginx-disagg", &[("prefill", 1), ("decode", 2)])
        .pods(json!({"spec": {"containers": [container]}}))
}

fn two_roles() -> DsBuilder {
    DsBuilder::new("llm", &[("prefill", 2), ("decode", 1)])
}

#[tokio::test]
async fn creates_a_labeled_child_for_each_role() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_ds_and_wait(nginx()).await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(
            state.child_names("nginx-disagg"),
            [
                "nginx-disagg-0-69150551-decode",
                "nginx-disagg-0-69150551-prefill"
            ]
        );
        assert!(state.is_role_ready("nginx-disagg", "prefill", 1));
        assert!(state.is_role_ready("nginx-disagg", "decode", 2));
        let set = state.get(Kind::DisaggregatedSet, "nginx-disagg");
        assert_eq!(
            set.annotation(ds_annotation::REVISION_HASH_VERSION),
            Some("v2")
        );
        assert_eq!(
            set.true_conditions(),
            ["Available", "MinimumReplicasAvailable"]
        );
        let child = state.lws("nginx-disagg-0-69150551-prefill");
        for (key, value) in [
            (ds_label::NAME, "nginx-disagg"),
            (ds_label::ROLE, "prefill"),
            (ds_label::SLICE, "0"),
            (ds_label::REVISION, "69150551"),
        ] {
            assert_eq!(child.label(key), Some(value));
            let pod = state.pod("nginx-disagg-0-69150551-prefill-0");
            assert_eq!(pod.label(key), Some(value));
        }
        assert_eq!(child.label("app"), Some("nginx-disagg-0-prefill"));
        let owner = child.controller().expect("a controller");
        assert_eq!(owner["kind"], "DisaggregatedSet");
        assert_eq!(owner["uid"], set.uid());
        assert_eq!(owner["blockOwnerDeletion"], true);
        let variables = state
            .pod("nginx-disagg-0-69150551-decode-1")
            .env_vars("nginx");
        let injected: Vec<&String> = variables
            .iter()
            .filter(|name| name.starts_with("DISAGGREGATEDSET_"))
            .collect();
        assert_eq!(
            injected,
            [
                "DISAGGREGATEDSET_NAME=nginx-disagg",
                "DISAGGREGATEDSET_ROLE=decode",
                "DISAGGREGATEDSET_SLICE=0",
                "DISAGGREGATEDSET_REVISION=69150551",
            ]
        );
        assert_eq!(
            state.names(Kind::StatefulSet),
            state.child_names("nginx-disagg"),
            "groups of size 1 need no worker StatefulSets"
        );
        assert_eq!(
            state.names(Kind::Service),
            state.child_names("nginx-disagg"),
            "only the children have Services"
        );
        assert_eq!(
            state
                .all(Kind::Lws)
                .map(|child| child.at("/metadata/generation"))
                .max_by_key(|n| n.as_i64()),
            Some(&json!(1))
        );
        Ok(())
    })
    .await
}

#[tokio::test]
async fn removing_a_slice_stops_the_leader_before_its_workers() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = DsBuilder::new("llm", &[("decode", 1)]).role(
            "decode",
            json!({"spec": {"leaderWorkerTemplate": {"size": 2}}}),
        );
        ctx.create_ds_and_wait(set.clone().spec(json!({"slices": 2})))
            .await?;
        let leader = format!("{}-0", ctx.state().child_names("llm")[1]);
        let worker = format!("{leader}-1");
        ctx.block_termination(&[&leader]).await?;
        ctx.replace_ds_spec(set).await?;
        ctx.wait_for("the leader is terminating", |state| {
            state.get(Kind::Pod, &leader).is_terminating()
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        let is_running = |state: &lws_e2e::NamespaceState| {
            state
                .find(Kind::Pod, &worker)
                .is_some_and(|pod| !pod.is_terminating())
        };
        assert!(is_running(&ctx.state()), "the worker exited early");
        ctx.finish_termination(&[&leader]).await?;
        ctx.wait_for("the worker stops", |state| !is_running(state))
            .await
    })
    .await
}

#[tokio::test]
async fn scaling_and_reordering_roles_keeps_the_children() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_ds_and_wait(two_roles()).await?;
        let names: Vec<String> = ctx
            .state()
            .child_names("llm")
            .into_iter()
            .map(str::to_owned)
            .collect();
        ctx.replace_ds_spec(two_roles().role("prefill", json!({"spec": {"replicas": 4}})))
            .await?;
        ctx.wait_for_role("llm", "prefill", 4).await?;
        let reordered = DsBuilder::new("llm", &[("decode", 1), ("prefill", 4)]);
        ctx.replace_ds_spec(reordered).await?;
        ctx.wait_for("the status is in the new order", |state| {
            let set = state.get(Kind::DisaggregatedSet, "llm");
            set.str_at("/status/roleStatuses/0/name") == "decode"
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(state.child_names("llm"), names);
        for child in state.children("llm") {
            assert_eq!(
                child.annotation(ds_annotation::INITIAL_REPLICAS),
                Some(child.int_at("/spec/replicas").to_string().as_str())
            );
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn adding_and_removing_slices_restarts_no_pod() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_ds_and_wait(two_roles()).await?;
        let first = ctx.state().ds_pod_uids("llm");
        let slices = |n: i64| json!({"spec": {"slices": n}});
        ctx.patch(Kind::DisaggregatedSet, "llm", slices(3)).await?;
        ctx.wait_for_role("llm", "prefill", 6).await?;
        assert_eq!(ctx.state().children("llm").len(), 6);
        ctx.patch(Kind::DisaggregatedSet, "llm", slices(2)).await?;
        ctx.wait_for("two slices are left", |state| {
            state.children("llm").len() == 4 && state.is_ds_available("llm")
        })
        .await?;
        {
            let state = ctx.state();
            assert!(state.is_role_ready("llm", "decode", 2));
            assert!(
                state
                    .children("llm")
                    .iter()
                    .all(|child| child.label(ds_label::SLICE) != Some("2"))
            );
            let pods = state.ds_pod_uids("llm");
            assert!(
                first.iter().all(|(name, uid)| pods.get(name) == Some(uid)),
                "the pods of slice 0 must not change"
            );
        }
        ctx.wait_for_event("Normal", "LWSDeleted", "of removed slice 2")
            .await
    })
    .await
}

#[tokio::test]
async fn removed_slice_stays_until_a_remaining_one_serves() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let make_slice_ready = async |slice: &str| -> Result<()> {
            let children: Vec<String> = {
                let state = ctx.state();
                let children = state.children("llm").into_iter();
                let own = children.filter(|it| it.label(ds_label::SLICE) == Some(slice));
                own.map(|it| it.name().to_owned()).collect()
            };
            for child in children {
                ctx.wait_for_pods(&child, 1).await?;
                ctx.make_group_ready(&child, 0).await?;
                ctx.wait_for_ready_groups(&child, 1).await?;
            }
            Ok(())
        };
        let has_children =
            |count| move |state: &NamespaceState| state.children("llm").len() == count;
        let ds = DsBuilder::new("llm", &[("prefill", 1), ("decode", 1)]).manual_readiness();
        ctx.create(ds.spec(json!({"slices": 3}))).await?;
        ctx.wait_for("all slices exist", has_children(6)).await?;
        make_slice_ready("2").await?;

        let one_slice = json!({"spec": {"slices": 1}});
        ctx.patch(Kind::DisaggregatedSet, "llm", one_slice).await?;
        wait_for("the status says that slice 2 stays", async || {
            let set = ctx.kubectl_line("get disaggregatedset/llm -o json").await?;
            Ok(set.contains("Slice 2 stays until another serves"))
        })
        .await?;
        ctx.wait_for("only slice 1 is removed", has_children(4))
            .await?;

        make_slice_ready("0").await?;
        ctx.wait_for("slice 2 is removed", has_children(2)).await?;
        ctx.wait_for_ds_available("llm").await
    })
    .await
}

#[tokio::test]
async fn adds_removes_and_renames_roles() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_ds_and_wait(two_roles()).await?;
        let three_roles = two_roles().role("encode", json!({}));
        ctx.replace_ds_spec(three_roles.clone()).await?;
        ctx.wait_for_ds_available("llm").await?;
        assert_eq!(
            roles(&ctx.state().children("llm")),
            ["decode", "encode", "prefill"]
        );
        ctx.replace_ds_spec(three_roles.clone().without("decode"))
            .await?;
        ctx.wait_for_ds_available("llm").await?;
        assert_eq!(roles(&ctx.state().children("llm")), ["encode", "prefill"]);
        ctx.replace_ds_spec(DsBuilder::new("llm", &[("a", 2), ("b", 1)]))
            .await?;
        ctx.wait_for_ds_available("llm").await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(roles(&state.children("llm")), ["a", "b"]);
        assert_eq!(state.names(Kind::Lws).len(), 2, "old children are deleted");
        Ok(())
    })
    .await
}

fn roles(children: &[&lws_e2e::Object]) -> Vec<String> {
    let mut roles: Vec<String> = children
        .iter()
        .filter_map(|child| child.label(ds_label::ROLE))
        .map(str::to_owned)
        .collect();
    roles.sort();
    roles
}

#[tokio::test]
async fn recreates_a_deleted_child() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_ds_and_wait(two_roles()).await?;
        let child = ctx.state().children_of_role("llm", "decode")[0].clone();
        ctx.delete(Kind::Lws, child.name()).await?;
        ctx.wait_for("the child is recreated", |state| {
            state.has_new_uid(Kind::Lws, child.name(), child.uid()) && state.is_ds_available("llm")
        })
        .await
    })
    .await
}

#[tokio::test]
async fn foreground_deletion_removes_children_without_recreating_them() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create_ds_and_wait(
            two_roles().role("prefill", json!({"scaling": {"mode": "External"}})),
        )
        .await?;
        ctx.wait_for_steady_state().await?;
        let since = ctx.history_position();
        ctx.delete_foreground(Kind::DisaggregatedSet, "llm").await?;
        ctx.wait_for("all objects are deleted", |state| {
            [
                Kind::DisaggregatedSet,
                Kind::Lws,
                Kind::Scaler,
                Kind::Pod,
                Kind::StatefulSet,
            ]
            .into_iter()
            .all(|kind| state.names(kind).is_empty())
        })
        .await?;
        let state = ctx.state();
        let created = state.history()[since..]
            .iter()
            .filter(|change| change.verb == Verb::Added);
        let created: Vec<_> = created
            .filter(|change| change.kind == Kind::Lws)
            .map(|change| change.object.name())
            .collect();
        assert!(created.is_empty(), "{created:?}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn exclusive_slices_run_on_separate_nodes() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let policy = json!({
            "slices": 2,
            "placementPolicy": {"type": "ExclusiveSlice", "topology": "kubernetes.io/hostname"},
        });
        ctx.create_ds_and_wait(two_roles().spec(policy)).await?;
        let state = ctx.state();
        let nodes = |slice: &str| {
            let mut nodes: Vec<Value> = state
                .all(Kind::Pod)
                .filter(|pod| pod.label(ds_label::SLICE) == Some(slice))
                .map(|pod| pod.at("/spec/nodeName").clone())
                .collect();
            nodes.dedup();
            nodes
        };
        assert_eq!((nodes("0").len(), nodes("1").len()), (1, 1));
        assert_ne!(nodes("0"), nodes("1"));
        Ok(())
    })
    .await
}

#[tokio::test]
async fn foreign_lws_with_a_child_name_is_unchanged() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = || DsBuilder::new("llm", &[("prefill", 2), ("decode", 2)]);
        // Child names contain the revision hash, so create the set once to learn the name.
        ctx.create_ds_and_wait(set()).await?;
        let child = ctx.state().children_of_role("llm", "prefill")[0].clone();
        let name = child.name();
        ctx.delete(Kind::DisaggregatedSet, "llm").await?;
        ctx.wait_for("all objects are deleted", |state| {
            state.names(Kind::Lws).is_empty() && state.names(Kind::Pod).is_empty()
        })
        .await?;
        let foreign = lws_e2e::LwsBuilder::new(name, 3, 1)
            .metadata(json!({"labels": child.at("/metadata/labels")}));
        let foreign = ctx.create(foreign).await?;
        ctx.create(set()).await?;
        ctx.wait_for(
            "the conflict is reported and the other role runs",
            |state| {
                state.has_event("Warning", "LWSConflict", name)
                    && state.is_role_ready("llm", "decode", 2)
            },
        )
        .await?;
        ctx.replace_ds_spec(set().role("prefill", json!({"spec": {"replicas": 4}})))
            .await?;
        ctx.wait_for("the change is observed", |state| {
            let [desired, ..] = state.role_status("llm", "prefill");
            desired == 4
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        {
            let state = ctx.state();
            let found = state.lws(name);
            assert_eq!(
                (found.uid(), found.int_at("/spec/replicas")),
                (foreign.uid(), 3)
            );
            assert!(found.at("/metadata/ownerReferences").is_null());
            // Desired, current, ready and updated replicas.
            assert_eq!(state.role_status("llm", "prefill"), [4, 0, 0, 0]);
            assert!(!state.get(Kind::DisaggregatedSet, "llm").is("Available"));
        }
        ctx.delete(Kind::Lws, name).await?;
        ctx.wait_for_ds_available("llm").await?;
        assert!(ctx.state().is_role_ready("llm", "prefill", 4));
        Ok(())
    })
    .await
}

#[tokio::test]
async fn foreign_lws_survives_deletion_of_the_disaggregated_set() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = || DsBuilder::new("llm", &[("prefill", 1)]);
        ctx.create_ds_and_wait(set()).await?;
        let name = ctx.state().child_names("llm")[0].to_owned();
        ctx.delete(Kind::DisaggregatedSet, "llm").await?;
        ctx.wait_for("all objects are deleted", |state| {
            state.names(Kind::Lws).is_empty() && state.names(Kind::Pod).is_empty()
        })
        .await?;
        ctx.create(lws_e2e::LwsBuilder::new(&name, 1, 1)).await?;
        ctx.create(set()).await?;
        ctx.wait_for_event("Warning", "LWSConflict", &name).await?;
        ctx.delete(Kind::DisaggregatedSet, "llm").await?;
        ctx.wait_for_available(&name).await?;
        ctx.wait_for_steady_state().await?;
        assert!(ctx.state().has(Kind::Lws, &name));
        Ok(())
    })
    .await
}

#[tokio::test]
async fn rejects_names_that_make_child_names_too_long() -> Result<()> {
    on_shared_cluster(async |ctx| {
        // The name of the DisaggregatedSet has 20 characters.
        let with_lengths = |role_length: usize, slices: i64, replicas: i64| {
            let role = "r".repeat(role_length);
            DsBuilder::new(&"s".repeat(20), &[(&role, replicas)]).spec(json!({"slices": slices}))
        };
        ctx.dry_run_create(with_lengths(18, 1, 1)).await?;
        ctx.dry_run_create(with_lengths(17, 11, 1)).await?;
        // `combined` is the limit for both names together. It is lower with 11 slices or replicas,
        // whose last index has two digits.
        for (ds, combined) in [
            (with_lengths(19, 1, 1), 38),
            (with_lengths(18, 11, 1), 37),
            (with_lengths(18, 1, 11), 37),
        ] {
            let denial = ctx.expect_create_denied(ds).await?;
            denial.assert_mentions(
                "spec.roles[0].name",
                "would have 64 characters, the maximum is 63",
            );
            denial.assert_mentions(
                "spec.roles[0].name",
                &format!("{combined} characters together"),
            );
        }
        Ok(())
    })
    .await
}
