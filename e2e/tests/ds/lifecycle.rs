//! Creation, scaling and deletion of a DisaggregatedSet's roles and slices.

use anyhow::Result;
use lws_api::names::{ds_annotation, ds_label};
use lws_e2e::{DsBuilder, Kind, Verb, on_shared_cluster};
use serde_json::{Value, json};

/// Builds a DisaggregatedSet with the known revision hash `907fa611`.
fn nginx() -> DsBuilder {
    let container = json!({"name": "nginx", "image": "nginx:1.27", "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}}});
    DsBuilder::new("nginx-disagg", &[("prefill", 1), ("decode", 2)])
        .pods(json!({"spec": {"containers": [container]}}))
}

fn two_roles() -> DsBuilder {
    DsBuilder::new("pd", &[("prefill", 2), ("decode", 1)])
}

#[tokio::test]
async fn creates_a_labeled_child_for_each_role() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create(nginx()).await?;
        ctx.wait_for_ds_available("nginx-disagg").await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(
            state.child_names("nginx-disagg"),
            [
                "nginx-disagg-0-907fa611-decode",
                "nginx-disagg-0-907fa611-prefill"
            ]
        );
        assert_eq!(state.role_status("nginx-disagg", "prefill"), [1, 1, 1, 1]);
        assert_eq!(state.role_status("nginx-disagg", "decode"), [2, 2, 2, 2]);
        let set = state.get(Kind::DisaggregatedSet, "nginx-disagg");
        assert_eq!(
            set.annotation(ds_annotation::REVISION_HASH_VERSION),
            Some("v2")
        );
        assert_eq!(
            set.true_conditions(),
            ["Available", "MinimumReplicasAvailable"]
        );
        let child = state.lws("nginx-disagg-0-907fa611-prefill");
        for (key, value) in [
            (ds_label::NAME, "nginx-disagg"),
            (ds_label::ROLE, "prefill"),
            (ds_label::SLICE, "0"),
            (ds_label::REVISION, "907fa611"),
        ] {
            assert_eq!(child.label(key), Some(value));
            let pod = state.pod("nginx-disagg-0-907fa611-prefill-0");
            assert_eq!(pod.label(key), Some(value));
        }
        assert_eq!(child.label("app"), Some("nginx-disagg-0-prefill"));
        let owner = child.controller().expect("a controller");
        assert_eq!(
            (&owner["kind"], &owner["uid"]),
            (&json!("DisaggregatedSet"), &json!(set.uid()))
        );
        assert_eq!(owner.get("blockOwnerDeletion"), None);
        let variables = state
            .pod("nginx-disagg-0-907fa611-decode-1")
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
                "DISAGGREGATEDSET_REVISION=907fa611",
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
        let set = DsBuilder::new("pd", &[("decode", 1)]).role(
            "decode",
            json!({"spec": {"leaderWorkerTemplate": {"size": 2}}}),
        );
        ctx.create(set.clone().spec(json!({"slices": 2}))).await?;
        ctx.wait_for_ds_available("pd").await?;
        let leader = format!("{}-0", ctx.state().child_names("pd")[1]);
        let worker = format!("{leader}-1");
        ctx.hold(&[&leader]).await?;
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
        assert!(is_running(&ctx.state()), "the worker stopped early");
        ctx.release(&[&leader]).await?;
        ctx.wait_for("the worker stops", |state| !is_running(state))
            .await
    })
    .await
}

#[tokio::test]
async fn scaling_and_reordering_roles_keeps_the_children() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create(two_roles()).await?;
        ctx.wait_for_ds_available("pd").await?;
        let names: Vec<String> = ctx
            .state()
            .child_names("pd")
            .into_iter()
            .map(str::to_owned)
            .collect();
        ctx.replace_ds_spec(two_roles().role("prefill", json!({"spec": {"replicas": 4}})))
            .await?;
        ctx.wait_for("prefill has four groups", |state| {
            state.is_ds_available("pd") && state.role_status("pd", "prefill") == [4, 4, 4, 4]
        })
        .await?;
        let reordered = DsBuilder::new("pd", &[("decode", 1), ("prefill", 4)]);
        ctx.replace_ds_spec(reordered).await?;
        ctx.wait_for("the status is in the new order", |state| {
            let set = state.get(Kind::DisaggregatedSet, "pd");
            set.str_at("/status/roleStatuses/0/name") == "decode"
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(state.child_names("pd"), names);
        for child in state.children("pd") {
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
        ctx.create(two_roles()).await?;
        ctx.wait_for_ds_available("pd").await?;
        let first = ctx.state().ds_pod_uids("pd");
        let slices = |n: i64| json!({"spec": {"slices": n}});
        ctx.patch(Kind::DisaggregatedSet, "pd", slices(3)).await?;
        ctx.wait_for("three slices run", |state| {
            state.is_ds_available("pd") && state.role_status("pd", "prefill") == [6, 6, 6, 6]
        })
        .await?;
        assert_eq!(ctx.state().children("pd").len(), 6);
        ctx.patch(Kind::DisaggregatedSet, "pd", slices(2)).await?;
        ctx.wait_for("two slices are left", |state| {
            state.children("pd").len() == 4 && state.is_ds_available("pd")
        })
        .await?;
        {
            let state = ctx.state();
            assert_eq!(state.role_status("pd", "decode"), [2, 2, 2, 2]);
            assert!(
                state
                    .children("pd")
                    .iter()
                    .all(|child| child.label(ds_label::SLICE) != Some("2"))
            );
            let pods = state.ds_pod_uids("pd");
            assert!(
                first.iter().all(|(name, uid)| pods.get(name) == Some(uid)),
                "slice 0 was not touched"
            );
        }
        ctx.wait_for("the slice deletion is reported", |state| {
            state.has_event("Normal", "LWSDeleted", "of removed slice 2")
        })
        .await
    })
    .await
}

#[tokio::test]
async fn adds_removes_and_renames_roles() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create(two_roles()).await?;
        ctx.wait_for_ds_available("pd").await?;
        let three = two_roles().role("encode", json!({}));
        ctx.replace_ds_spec(three.clone()).await?;
        ctx.wait_for_ds_available("pd").await?;
        assert_eq!(
            roles(&ctx.state().children("pd")),
            ["decode", "encode", "prefill"]
        );
        ctx.replace_ds_spec(three.clone().without("decode")).await?;
        ctx.wait_for_ds_available("pd").await?;
        assert_eq!(roles(&ctx.state().children("pd")), ["encode", "prefill"]);
        ctx.replace_ds_spec(DsBuilder::new("pd", &[("a", 2), ("b", 1)]))
            .await?;
        ctx.wait_for_ds_available("pd").await?;
        ctx.wait_for_steady_state().await?;
        let state = ctx.state();
        assert_eq!(roles(&state.children("pd")), ["a", "b"]);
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
        ctx.create(two_roles()).await?;
        ctx.wait_for_ds_available("pd").await?;
        let (name, uid) = {
            let state = ctx.state();
            let child = state.children_of_role("pd", "decode")[0];
            (child.name().to_owned(), child.uid().to_owned())
        };
        ctx.delete(Kind::Lws, &name).await?;
        ctx.wait_for("the child is recreated", |state| {
            state
                .find(Kind::Lws, &name)
                .is_some_and(|child| child.uid() != uid)
                && state.is_ds_available("pd")
        })
        .await
    })
    .await
}

#[tokio::test]
async fn foreground_deletion_removes_children_without_recreating_them() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create(two_roles().role("prefill", json!({"scaling": {"mode": "External"}})))
            .await?;
        ctx.wait_for_ds_available("pd").await?;
        ctx.wait_for_steady_state().await?;
        let mark = ctx.mark();
        ctx.delete_foreground(Kind::DisaggregatedSet, "pd").await?;
        ctx.wait_for("nothing is left", |state| {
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
        let created = state.history()[mark..]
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
        let policy = json!({"slices": 2, "placementPolicy": {"type": "ExclusiveSlice", "topology": "kubernetes.io/hostname"}});
        ctx.create(two_roles().spec(policy)).await?;
        ctx.wait_for_ds_available("pd").await?;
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
        let set = || DsBuilder::new("pd", &[("prefill", 2), ("decode", 2)]);
        // Child names contain the revision hash, so create the set once to learn the name.
        ctx.create(set()).await?;
        ctx.wait_for_ds_available("pd").await?;
        let child = ctx.state().children_of_role("pd", "prefill")[0].clone();
        let name = child.name();
        ctx.delete(Kind::DisaggregatedSet, "pd").await?;
        ctx.wait_for("nothing is left", |state| {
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
                    && state.role_status("pd", "decode") == [2, 2, 2, 2]
            },
        )
        .await?;
        ctx.replace_ds_spec(set().role("prefill", json!({"spec": {"replicas": 4}})))
            .await?;
        ctx.wait_for("the change is observed", |state| {
            state.role_status("pd", "prefill")[0] == 4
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
            assert_eq!(state.role_status("pd", "prefill"), [4, 0, 0, 0]);
            assert!(!state.get(Kind::DisaggregatedSet, "pd").is("Available"));
        }
        ctx.delete(Kind::Lws, name).await?;
        ctx.wait_for_ds_available("pd").await?;
        assert_eq!(ctx.state().role_status("pd", "prefill"), [4, 4, 4, 4]);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn foreign_lws_survives_deletion_of_the_disaggregated_set() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = || DsBuilder::new("pd", &[("prefill", 1)]);
        ctx.create(set()).await?;
        ctx.wait_for_ds_available("pd").await?;
        let name = ctx.state().child_names("pd")[0].to_owned();
        ctx.delete(Kind::DisaggregatedSet, "pd").await?;
        ctx.wait_for("nothing is left", |state| {
            state.names(Kind::Lws).is_empty() && state.names(Kind::Pod).is_empty()
        })
        .await?;
        ctx.create(lws_e2e::LwsBuilder::new(&name, 1, 1)).await?;
        ctx.create(set()).await?;
        ctx.wait_for("the conflict is reported", |state| {
            state.has_event("Warning", "LWSConflict", &name)
        })
        .await?;
        ctx.delete(Kind::DisaggregatedSet, "pd").await?;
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
        let named = |set: usize, role: usize, patch: Value| {
            let role = "r".repeat(role);
            let set = DsBuilder::new(&"s".repeat(set), &[(&role, 1)]);
            set.spec(json!({"slices": patch["slices"]}))
                .role(&role, json!({"spec": {"replicas": patch["replicas"]}}))
        };
        ctx.dry_run_create(named(20, 18, json!({"slices": 1, "replicas": 1})))
            .await?;
        ctx.dry_run_create(named(20, 17, json!({"slices": 11, "replicas": 1})))
            .await?;
        for (role, patch, combined) in [
            (19, json!({"slices": 1, "replicas": 1}), "38"),
            (18, json!({"slices": 11, "replicas": 1}), "37"),
            (18, json!({"slices": 1, "replicas": 11}), "37"),
        ] {
            let denial = ctx.expect_create_denied(named(20, role, patch)).await?;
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
