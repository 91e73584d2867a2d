//! Keeps the roles of a revision in proportion while it scales up or down.
//!
//! Throughput is limited by the role with the fewest groups relative to its size. So a role may be
//! ahead of the slowest role by at most 1/n, where n is the size of the smallest role. This range
//! is the *window*. With a narrower one, the smallest role could never advance.

/// The progress of a role, as a fraction of its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RoleProgress {
    /// Groups created or removed so far.
    pub done: u64,
    /// Size of the role, above 0.
    pub total: u64,
}

impl RoleProgress {
    fn is_behind(self, other: Self) -> bool {
        u128::from(self.done) * u128::from(other.total)
            < u128::from(other.done) * u128::from(self.total)
    }
}

/// Limits how far a role may get ahead of the slowest role in a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Window {
    /// The least advanced role.
    pub slowest: RoleProgress,
    /// The size of the smallest role.
    smallest: u64,
}

impl Window {
    /// Builds the window from each role's `(size, progress)`. Returns `None` if all sizes are 0.
    ///
    /// A role of size 0 is left out, because it has no progress to compare.
    // Test: `role_may_be_ahead_of_the_slowest_by_one_group_of_the_smallest_role`.
    pub fn new(roles: impl Iterator<Item = (u64, u64)>) -> Option<Self> {
        roles
            .filter(|(size, _)| *size > 0)
            .map(|(total, done)| Self {
                slowest: RoleProgress { done, total },
                smallest: total,
            })
            .reduce(|window, next| Self {
                slowest: if next.slowest.is_behind(window.slowest) {
                    next.slowest
                } else {
                    window.slowest
                },
                smallest: window.smallest.min(next.smallest),
            })
    }

    /// Returns how many groups a role of `size` may have created or removed without getting too far
    /// ahead of the slowest role.
    ///
    /// A role may lead by one group of the smallest role. With sizes 8 and 4, that is 1/4. So if
    /// the slowest role is 1/4 done, both may reach 2/4: 4 and 2 groups.
    pub fn max_progress(self, size: u64) -> u64 {
        let RoleProgress { done, total } = self.slowest;
        let (wide, done, total) = (u128::from(size), u128::from(done), u128::from(total));
        let smallest = u128::from(self.smallest);
        // Computes size * (done / total + 1 / smallest), rounded down. The products need 128 bits.
        // Test: `largest_replica_counts_do_not_overflow`.
        let max_progress = (wide * done * smallest + wide * total) / (total * smallest);
        u64::try_from(max_progress).map_or(size, |max_progress| max_progress.min(size))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_may_be_ahead_of_the_slowest_by_one_group_of_the_smallest_role() {
        // Each row has the sizes of the roles, their progress, and the progress that they may
        // reach.
        let rows: [(&[u64], &[u64], &[u64]); 8] = [
            (&[8, 4], &[6, 1], &[4, 2]),
            (&[8, 4], &[6, 2], &[6, 3]),
            (&[3, 7], &[1, 1], &[1, 3]),
            (&[3, 7], &[0, 0], &[1, 2]),
            (&[2, 4, 6], &[1, 1, 1], &[1, 2, 4]),
            (&[1, 5], &[0, 1], &[1, 5]),
            (&[0, 5], &[0, 2], &[0, 3]),
            (&[0, 0], &[0, 0], &[]),
        ];
        for (sizes, progress, expected) in rows {
            let window = Window::new(sizes.iter().copied().zip(progress.iter().copied()));
            let max_progress: Vec<u64> = window
                .map(|window| {
                    sizes
                        .iter()
                        .map(|size| window.max_progress(*size))
                        .collect()
                })
                .unwrap_or_default();
            assert_eq!(max_progress, expected, "{sizes:?} at {progress:?}");
        }
    }

    #[test]
    fn first_role_counts_as_the_slowest_if_progress_is_equal() {
        let window = Window::new([(3, 0), (7, 0)].into_iter()).unwrap();
        assert_eq!(window.slowest, RoleProgress { done: 0, total: 3 });
        assert_eq!(window.smallest, 3);
    }

    #[test]
    fn largest_replica_counts_do_not_overflow() {
        let max = u64::from(i32::MAX.unsigned_abs());
        let window = Window::new([(max, max - 1), (max, max)].into_iter()).unwrap();
        assert_eq!(window.max_progress(max), max);
    }
}
