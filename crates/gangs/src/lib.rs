//! Gang scheduling: the objects that make a scheduler place several pods together or not at all.
//!
//! There are two providers: `native` (`scheduling.k8s.io`) and `volcano`. A controller describes a
//! LeaderWorkerSet or a group to the configured one, which returns the required writes and whether
//! pods may be created. When a gang starts, or is recreated, is up to the controller.
//!
//! Start at `provider`, which dispatches, and `interface`, which has the inputs and results. Then
//! read `native::plan` or `volcano::plan`. `snapshot` reads the cache, `adoption` and `cleanup`
//! handle orphaned and unused objects, and `condition` reports the result in the status.
//!
//! # Adding a scheduler
//!
//! Schedulers are variants of an enum, not plugins. For an example, run `git grep -il volcano`. The
//! compiler does not find the comparisons with `Some(SchedulerProvider::` and `"volcano"`.
//!
//! 1. Add a `SchedulerProvider` in `model/src/capabilities.rs`. Add its name to the manager's
//!    `config/validate.rs`, and to `discovery.rs`, which checks that the cluster serves its API.
//! 2. Add a `Kind`, a reduced type in `model/src/gang`, and a watch in the manager's `watches.rs`.
//!    Store the objects in `cache/src/scheduling.rs`, and list the labels and annotations that you
//!    read in `model/src/meta/cached_keys.rs`.
//! 3. Plan its objects in a new module here, and extend `provider`, `snapshot` and `adoption`.
//! 4. Make pods join their gang in `admission/src/pod/gang.rs`. Reject the settings that the
//!    scheduler lacks in `admission/src/set/lws/scheduling.rs`.
//! 5. Say in `model/src/group/placement.rs` when a group waits in a queue, because rollouts and
//!    `capacityPolicy` depend on that. Only `model/src/pod/scheduler_report.rs` parses messages.
//! 6. Grant the permissions in a new directory of `config/components`, and list that directory in
//!    `xtask/src/manifests/chart_rules.rs`. In the chart, extend `templates/rbac.yaml` and
//!    `values.schema.json`.
//! 7. In the plugin, extend `admission.rs`, `status/reasons.rs`, `doctor/installation.rs`,
//!    `doctor/gang.rs` and `doctor/permissions.rs`.
//! 8. Test against the real scheduler in `e2e/tests/integrations`, and update
//!    `docs/tasks/gangs.md`.

#![deny(missing_docs)]

mod adoption;
mod cleanup;
pub mod condition;
mod error;
mod interface;
pub mod native;
mod provider;
mod snapshot;
pub mod volcano;

pub use self::error::{SchedulingError, SchedulingReason};
pub use self::interface::{GangReadiness, GroupInput, LwsGangPlan, LwsInput};
pub use self::native::names::{
    PodGroupScope, RANDOM_SUFFIX_LENGTH, pod_group_name, split_random_suffix, workload_name,
};
pub use self::native::parent::Parent;
pub use self::native::resources::DesiredPodGroup;
pub use self::native::templates::DesiredTemplate;
pub use self::snapshot::GangSnapshot;
