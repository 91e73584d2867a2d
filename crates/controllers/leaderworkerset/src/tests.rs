//! Complete reconciles of a LeaderWorkerSet: from a snapshot to writes, events and status.

mod blocked;
mod causes;
mod compute_domains;
mod failing_pods;
mod failing_revisions;
pub(crate) mod fixture;
mod full_cluster;
mod history;
mod malformed_objects;
mod missing_revision;
mod other_writers;
mod ownership;
mod progress;
mod reconcile;
mod revisions;
mod rollouts;
mod service;
mod stale_spec;
mod status;
mod surge_evictions;
mod template_check;
mod unschedulable;
mod unsupported;
mod vocabulary;
mod worker_sts_names;
