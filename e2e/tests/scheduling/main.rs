//! Full nodes, quotas, preemptions and drains. Most tests run many scenarios at once.
//!
//! Each top-level module is a part. `e2e/tests/README.md` says when it runs.

mod capacity {
    mod claims;
    mod corrections;
    mod faulty_nodes;
    mod last_group;
    mod precedence;
    mod priority;
    mod reclaims;
    mod role_limits;
    mod rollouts;
    mod shared_racks;
    mod waiting;
}

mod disruption {
    mod budgets;
    mod evictions;
    mod fleet;
    mod late_failures;
    mod loads;
    mod pause;
    mod racks;
    mod rollbacks;
    mod shared_cause;
    mod slices;
    mod special_drains;
    mod surge_evictions;
    mod two_at_once;
}
