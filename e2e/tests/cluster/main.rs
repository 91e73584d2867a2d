//! The features, the plugin and the packaging, on the prebuilt control plane.
//!
//! Each top-level module is a part. `e2e/tests/README.md` says when it runs.

mod e2e {
    mod ds {
        mod lifecycle;
    }

    mod lws {
        mod create;
        mod hash_identity;
        mod recreate;
        mod rollout;
        mod scale;
    }

    mod readme;
}

mod edge_cases {
    mod ds {
        mod claims;
        mod history;
        mod rollout;
        mod rollout_limits;
    }

    mod lws {
        mod drift;
        mod foreign_objects;
        mod other_writers;
        mod ownership;
        mod rejected_pods;
        mod rejected_writes;
    }
}

mod features {
    mod capacity {
        mod quota;
        mod reclaims;
        mod rollouts;
        mod waiting;
    }

    mod ds {
        mod external_scaling;
        mod rollout;
        mod sub_roles;
        mod validation;
    }

    mod lws {
        mod admission;
        pub mod autoscaling;
        mod deletion;
        mod drain;
        mod exclusive_placement;
        mod failure_policy;
        mod group_readiness;
        mod resize;
        mod revision;
        mod rollout;
        mod schema;
        mod status;
        mod subgroups_and_tpus;
        mod usual_input;
    }
}

mod operations {
    mod examples;
    mod fake_nodes;
    mod freeze;
    mod helm_wait;
    mod least_privilege;
    mod metadata_protection;
    mod other_owners;
    mod overrides;
    mod plain_kubectl;
    mod plugin;
    mod plugin_conventions;
    mod plugin_dry_run;
    mod plugin_forecast;
    mod plugin_preview;
    mod restart;
    mod write_back;
}

mod packaging {
    mod chart;
    mod chart_parity;
    mod chart_values;
    mod deploy;
    mod image;
    mod kustomize;
    mod kustomize_component;
    mod monitoring;
}

mod smoke {
    mod disruption_policy;
    mod getting_started;
    mod node_loss;
    mod steady_state;
    mod upgrade;
    mod upgrade_slices;
    mod upstream_takeover;
    mod upstream_v1_1;
}
