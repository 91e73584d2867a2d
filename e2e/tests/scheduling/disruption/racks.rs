//! Slices that are tied to a rack, with the real scheduler and `kubectl drain`.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::{Result, ensure};
use lws_api::names::ds_label;
use lws_e2e::{DsBuilder, Kind, on_shared_cluster};
use serde_json::json;

/// The way in which the nodes of a rack are drained.
#[derive(Clone, Copy, Debug)]
enum Drain {
    /// One command cordons all nodes, and then drains them in turn.
    Rack,
    /// Each node is cordoned only once the previous one is empty.
    NodeByNode,
}

/// Each slice has 2 prefill groups and 1 decode group, which fill a rack of 3 nodes.
#[tokio::test]
async fn drained_slice_restarts_in_a_free_rack_while_the_other_serves() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let cases = [
            (2, "Ordinal", None, Drain::Rack),
            (2, "Hash", None, Drain::NodeByNode),
            (2, "Hash", Some(8), Drain::Rack),
            (1, "Ordinal", None, Drain::Rack),
        ];
        ctx.for_every_case(cases.len(), cases, async |ctx, case| {
            let (slices, identity, wait, drain) = case;
            let rack = ctx.add_gpu_nodes("a", 3, 1).await?;
            if slices > 1 {
                ctx.add_gpu_nodes("b", 3, 1).await?;
            }
            let placement = json!({"type": "ExclusiveSlice", "topology": "rack"});
            let set = DsBuilder::new("llm", &[("prefill", 2), ("decode", 1)])
                .spec(json!({"slices": slices, "placementPolicy": placement}))
                .pods(ctx.gpu_pod(1))
                .each_role(json!({"spec": {
                    "groupIdentity": identity,
                    "failurePolicy": {"startupDeadlineSeconds": 3600},
                    "disruptionPolicy": {"waitForReplacementSeconds": wait},
                    "capacityPolicy": {},
                }}));
            ctx.create_ds_and_wait(set).await?;
            ctx.add_gpu_nodes("free", 3, 1).await?;
            ctx.wait_for_steady_state().await?;
            let mut others: Vec<_> = ctx.state().all(Kind::Pod).cloned().collect();
            others.retain(|pod| !rack.iter().any(|node| node == pod.str_at("/spec/nodeName")));

            let commands = match drain {
                Drain::Rack => vec![rack.join(" ")],
                Drain::NodeByNode => rack,
            };
            for nodes in commands {
                ctx.kubectl_line(&format!("drain {nodes} --timeout=60s"))
                    .await?;
            }
            ctx.wait_for("all groups serve", |state| {
                state.serving_groups().len() == 3 * slices
            })
            .await?;
            for pod in &others {
                let is_kept = ctx.state().all(Kind::Pod).any(|it| it.uid() == pod.uid());
                let slice = pod.label(ds_label::SLICE);
                ensure!(is_kept, "{} of slice {slice:?} was removed", pod.name());
            }
            Ok(())
        })
        .await
    })
    .await
}
