//! Validation messages shared by the webhook and the CEL rules, so that both report the same error.

/// `subGroupPolicy` has no `subGroupSize`.
pub const SUBGROUP_SIZE_REQUIRED: &str = "must be set when subGroupPolicy is set";
/// `subGroupSize` is zero or negative.
pub const SUBGROUP_SIZE_POSITIVE: &str = "must be at least 1";
/// The group does not split into equal subgroups.
pub const SUBGROUP_SIZE_DIVIDES: &str = "size or size - 1 must be divisible by subGroupSize";
/// A subgroup is larger than the group.
pub const SUBGROUP_SIZE_FITS: &str = "must not be greater than size";
/// The workers do not split into equal subgroups under `LeaderExcluded`.
pub const SUBGROUP_SIZE_EXCLUDED: &str =
    "size - 1 must be divisible by subGroupSize when the leader is excluded";
/// `maxGroupRestarts` is set, but groups are never recreated.
pub const MAX_GROUP_RESTARTS_POLICY: &str =
    "maxGroupRestarts is only supported when restartPolicy recreates the group";
/// A restart backoff is set, but groups are never recreated.
pub const RESTART_BACKOFF_POLICY: &str =
    "restartBackoff is only supported when restartPolicy recreates the group";
/// The initial backoff exceeds the maximum.
pub const RESTART_BACKOFF_ORDER: &str = "baseSeconds must not be greater than capSeconds";
/// Immediate replacement is combined with `groupIdentity: Ordinal`, which reuses pod names.
pub const IMMEDIATE_NEEDS_HASH: &str = "Immediate requires groupIdentity Hash";
/// `groupIdentity: Hash` is combined with claim templates, which need stable pod names.
pub const HASH_WITHOUT_CLAIMS: &str = "Hash is not supported together with volumeClaimTemplates";
/// `groupIdentity: Hash` is combined with a partition, which needs ordinals.
pub const HASH_WITHOUT_PARTITION: &str = "Hash is not supported together with a partition";
/// An exclusive `placementPolicy` has no topology key.
pub const TOPOLOGY_REQUIRED: &str = "topology is required when type is ExclusiveTopology";
/// A `placementPolicy` that is not exclusive has a topology key.
pub const TOPOLOGY_UNUSED: &str = "topology must be empty when type is None";
/// An update adds `subGroupPolicy`.
pub const SUBGROUP_POLICY_ADDED: &str = "subGroupPolicy cannot be added after creation";
/// An update removes `subGroupPolicy`.
pub const SUBGROUP_POLICY_REMOVED: &str = "subGroupPolicy cannot be removed after creation";
/// An update changes an immutable field.
pub const IMMUTABLE: &str = "field is immutable";
/// An update grows a LeaderWorkerSet beyond [`MAX_SET_PODS`](crate::leaderworkerset::MAX_SET_PODS).
pub const POD_LIMIT: &str = "replicas * size must not be greater than 1000000";
/// Some roles have 0 replicas and others do not. Roles with external scaling or sub-roles are
/// exempt.
pub const ROLES_ZERO_OR_NOT: &str = "replicas must be zero for all non-External unpartitioned roles or non-zero for all non-External unpartitioned roles";
/// An External sub-role sets `replicas`.
pub const EXTERNAL_WITHOUT_REPLICAS: &str =
    "replicas must be omitted when scaling.mode is External";
