//! Tests that stop managers, change cluster-scoped objects or count requests. Each starts its own
//! cluster.
//!
//! Each top-level module is a part. `e2e/tests/README.md` says when it runs.

mod dedicated {
    mod certificates;
    mod compute_domains;
    mod connection;
    mod evictions;
    mod failed_rollout;
    mod install;
    mod leader_election;
    mod manager_crash;
    mod manager_restart;
    mod metrics;
    mod migration;
    mod namespace_deletion;
    mod node_loss;
    mod rbac;
    mod steady_state;
    mod stored_objects;
    mod tenant_isolation;
    mod unrelated_objects;
    mod upgrade;
    mod upgrade_in_progress;
    mod volcano;
    mod without_webhooks;
}

mod failover {
    mod leader_election;
}
