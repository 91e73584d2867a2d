//! Tests that stop managers, change cluster-scoped objects or count requests. Each starts its own
//! cluster.
//!
//! `SMOKE_TESTS` in `xtask/src/test.rs` lists those that every change must pass. The others form
//! the nightly suite `dedicated`, unless they are ignored.

mod lws {
    mod compute_domains;
    mod disruption_policy;
    mod karpenter;
    mod large_rollout;
    mod namespace_deletion;
    mod node_loss;
    mod without_webhooks;
}

mod gang {
    mod kueue;
    mod unavailable;
    mod volcano;
    mod volcano_scheduler;
}

mod operations {
    mod certificates;
    mod connection;
    mod failed_rollout;
    mod getting_started;
    mod image;
    mod install;
    mod kserve;
    mod kubernetes_upgrade;
    mod leader_election;
    mod manager_crash;
    mod manager_restart;
    mod metrics;
    mod migration;
    mod prefill_decode;
    mod rbac;
    mod real_node;
    mod steady_state;
    mod stored_objects;
    mod tenant_isolation;
    mod unrelated_objects;
    mod upgrade;
    mod upstream_takeover;
    mod vllm;
}
