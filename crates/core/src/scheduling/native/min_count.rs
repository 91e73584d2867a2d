//! The `minCount` of a gang that spans a LeaderWorkerSet while a rollout changes the group size.

/// Returns the number of pods that is guaranteed to exist. A higher count could block the gang
/// indefinitely.
///
/// `existing` holds the sizes of the current groups and `size` is the desired size. An existing
/// group may keep its size or be replaced with the desired one, and a missing group may be
/// recreated with the smallest size in use. With 3 replicas of size 3 and existing groups of 3 and
/// 2, the result is 3 + 2 + 2.
pub(crate) fn lws_min_count(replicas: u32, size: u32, existing: &[u32]) -> u32 {
    let mut guaranteed: Vec<u32> = existing.iter().map(|group| size.min(*group)).collect();
    guaranteed.sort_unstable();
    let desired = usize::try_from(replicas).unwrap_or(usize::MAX);
    let missing = u32::try_from(desired.saturating_sub(guaranteed.len())).unwrap_or(u32::MAX);
    let smallest = guaranteed.first().copied().unwrap_or(size);
    let sum = guaranteed
        .iter()
        .take(desired)
        .fold(missing.saturating_mul(smallest), |sum, group| {
            sum.saturating_add(*group)
        });
    // `minCount` is a positive int32.
    sum.clamp(1, i32::MAX.unsigned_abs())
}
