//! Names of Workloads and PodGroups. They match those of the upstream Go controller, so running
//! pods keep their PodGroup after a migration from it.

use lws_api::names::label;
use lws_model::identity::{is_safe_string, safe_digits};
use lws_model::{Lws, Pod, state};
use lws_resources::templates::fnv::fnv_1a;

/// The maximum length of an object name.
const MAX_NAME_LENGTH: usize = 253;
/// The length of the random suffix that distinguishes a recreated group from its predecessor, so
/// that each gets its own PodGroup.
pub const RANDOM_SUFFIX_LENGTH: usize = 5;

/// The pods that a PodGroup covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodGroupScope {
    /// All pods of the LeaderWorkerSet.
    Lws,
    /// All pods of a group.
    Group,
    /// The leader of a group.
    Leader,
    /// The workers of a group.
    Workers,
}

/// Returns `<name>-<hash of the UID>`, the name of a new Workload.
pub fn workload_name(lws: &Lws) -> String {
    // Upstream hashes Go's debug representation of the UID.
    let printed = format!("(types.UID){}", lws.meta.uid);
    let suffix = format!("-{}", safe_digits(fnv_1a(printed.as_bytes())));
    join_truncated(&lws.key().name, &suffix)
}

/// Builds a PodGroup name. `group` and `revision` are the group index and revision labels.
pub fn pod_group_name(workload: &str, scope: PodGroupScope, group: &str, revision: &str) -> String {
    let suffix = match scope {
        PodGroupScope::Lws => "-lws".to_owned(),
        PodGroupScope::Group => format!("-{group}-{revision}"),
        PodGroupScope::Leader => format!("-{group}-leader-{revision}"),
        PodGroupScope::Workers => format!("-{group}-worker-{revision}"),
    };
    join_truncated(workload, &suffix)
}

/// Appends `suffix`, truncating `base` to keep the name valid.
fn join_truncated(base: &str, suffix: &str) -> String {
    let capacity = MAX_NAME_LENGTH.saturating_sub(suffix.len());
    let base: String = base.chars().take(capacity).collect();
    format!("{base}{suffix}")
}

/// Splits a `workload-name` annotation, `<workload>[.<random suffix>]`, into its two parts.
pub fn split_random_suffix(value: &str) -> (&str, &str) {
    value.split_once('.').unwrap_or((value, ""))
}

/// Returns the `workload-name` annotation for the leader's workers. That is the leader's own value
/// if it is well formed and refers to `workload`, and otherwise `workload` itself.
pub(crate) fn worker_annotation<'a>(leader: &'a Pod, workload: &'a str) -> &'a str {
    let value = state::workload_name(&leader.meta).unwrap_or_default();
    let (name, random) = split_random_suffix(value);
    let is_well_formed =
        name == workload && (name == value || is_safe_string(random, RANDOM_SUFFIX_LENGTH));
    if is_well_formed { value } else { workload }
}

impl PodGroupScope {
    /// Returns the name of this PodGroup for the group of `leader`.
    pub(crate) fn name_for(self, workload: &str, leader: &Pod) -> String {
        let group = leader.meta.label(label::GROUP_INDEX);
        let revision = leader.meta.label(label::REVISION);
        pod_group_name(workload, self, group, revision)
    }
}
