//! `failurePolicy.nodeLost` with nodes that stop sending heartbeats, as detected by the real node
//! lifecycle controller.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::Api;
use lws_api::names::{annotation, label};
use lws_e2e::fixtures::node_loss::{
    FAST_DETECTION, FREE_NODE, LOST, SETS, create_sets, live_pods, lws, wait_for_endpoints,
    wait_for_reason,
};
use lws_e2e::{DsBuilder, Kind, LwsBuilder, TestContext, on_own_cluster_with};
use serde_json::json;

/// Creates a set whose worker mounts a bound claim with this access mode.
async fn create_set_with_claim(ctx: &TestContext, name: &str, mode: &str) -> Result<()> {
    let storage = json!({"storage": "1Gi"});
    let volume = json!({"metadata": {"name": name}, "spec": {
        "accessModes": [mode], "capacity": storage, "hostPath": {"path": "/data"},
    }});
    Api::<PersistentVolume>::all(ctx.client())
        .create(&Default::default(), &serde_json::from_value(volume)?)
        .await?;
    ctx.create(json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
        "spec": {"accessModes": [mode], "resources": {"requests": storage}, "volumeName": name},
    }))
    .await?;
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": name}}]);
    ctx.create(lws(name, 2).pod(json!({"spec": {"volumes": volumes}})))
        .await
        .map(drop)
}

#[tokio::test]
async fn groups_on_a_lost_node_are_replaced() -> Result<()> {
    on_own_cluster_with("node-lost", FAST_DETECTION, async |ctx| {
        create_sets(ctx, 2).await?;
        create_set_with_claim(ctx, "shared", "ReadWriteMany").await?;
        create_set_with_claim(ctx, "exclusive", "ReadWriteOnce").await?;
        // Without force deletion, the old pod stays on the lost node, but a Hash group is still
        // replaced.
        let no_force = json!({"failurePolicy": {"nodeLost": {"forceDeleteAfterSeconds": null}}});
        ctx.create(lws("hash-unforced", 2).spec(no_force)).await?;
        // The pod on the healthy node has a long grace period, which the failure policy shortens.
        let slow = json!({"spec": {"terminationGracePeriodSeconds": 3600}});
        let slow_leader = lws("ordinal-worker", 2).group(json!({"leaderTemplate": slow}));
        let slow_worker = lws("hash-leader", 2).pod(slow);
        let role = |lws: LwsBuilder| json!({"spec": lws.json()["spec"]});
        let ds = DsBuilder::new("llm", &[]).role("prefill", role(slow_leader));
        ctx.create(ds.role("decode", role(slow_worker))).await?;
        wait_for_endpoints(ctx, "leaders", 9).await?;
        ctx.kubectl(&["uncordon", FREE_NODE]).await?;
        let old = live_pods(ctx);

        ctx.set_heartbeats(LOST, false).await?;
        ctx.wait_for("all groups except `exclusive` are replaced", |state| {
            let pods = || state.all(Kind::Pod);
            let stuck = pods().filter(|pod| pod.str_at("/spec/nodeName") == LOST);
            let new = pods().filter(|pod| pod.is_ready() && !old.contains(pod.uid()));
            // Eight of the nine groups, with two pods each.
            new.count() == 16
                && stuck
                    .filter_map(|pod| pod.label(label::NAME))
                    .eq(["exclusive", "hash-unforced"])
                && state.has_event("Warning", "ForceDeleteSkipped", "claim exclusive")
                && state.has_event("Warning", "PodForceDeleted", "shared-0-1")
        })
        .await?;
        wait_for_endpoints(ctx, "leaders", 8).await?;
        wait_for_reason(ctx, None).await?;

        let state = ctx.state();
        for lws in state.all(Kind::Lws) {
            assert_eq!(lws.annotation(annotation::GROUP_RESTART_COUNTS), None);
        }
        for name in SETS {
            let failure = state.lws(name).at("/status/recentFailures/0");
            assert_eq!(failure["reason"], "NodeLost");
            assert_eq!(failure["node"], LOST);
        }
        let slow_pods = state.versions(Kind::Pod).filter(|pod| {
            pod.int_at("/spec/terminationGracePeriodSeconds") == 3600 && pod.is_terminating()
        });
        let periods = slow_pods.map(|pod| pod.int_at("/metadata/deletionGracePeriodSeconds"));
        assert_eq!(periods.max(), Some(2));
        let mut versions = state.versions(Kind::DisaggregatedSet);
        assert!(versions.any(|ds| ds.is("NodeLost")));
        Ok(())
    })
    .await
}
