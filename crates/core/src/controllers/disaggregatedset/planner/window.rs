//! Keeps the roles of a revision in proportion while it grows or drains.
//!
//! Throughput is limited by the scarcest role. A role may therefore lead the slowest one only by
//! the fraction that one group of the smallest role represents. A narrower window would never let
//! the smallest role move.

/// The progress of a role, as a fraction of its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Progress {
    /// Groups created or drained so far.
    pub done: u64,
    /// Size of the role, above 0.
    pub of: u64,
}

impl Progress {
    fn is_behind(self, other: Self) -> bool {
        u128::from(self.done) * u128::from(other.of) < u128::from(other.done) * u128::from(self.of)
    }
}

/// The range of progress that all roles must stay in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Window {
    /// The least advanced role.
    pub least: Progress,
    smallest: u64,
}

impl Window {
    /// Builds the window from each role's `(size, progress)`. Returns `None` if all sizes are 0.
    pub fn over(roles: impl Iterator<Item = (u64, u64)>) -> Option<Self> {
        roles
            .filter(|(size, _)| *size > 0)
            .map(|(of, done)| Self {
                least: Progress { done, of },
                smallest: of,
            })
            .reduce(|window, next| Self {
                least: if next.least.is_behind(window.least) {
                    next.least
                } else {
                    window.least
                },
                smallest: window.smallest.min(next.smallest),
            })
    }

    /// Returns the most groups that a role of `size` may have created or drained.
    ///
    /// With sizes 8 and 4 and the slowest role at 1/4, both may reach 2/4: 4 and 2 groups.
    pub fn reach(self, size: u64) -> u64 {
        let Progress { done, of } = self.least;
        let (wide, done, of) = (u128::from(size), u128::from(done), u128::from(of));
        let smallest = u128::from(self.smallest);
        // size * (done / total + 1 / smallest), rounded down once. The products exceed 64 bits.
        let reach = (wide * done * smallest + wide * of) / (of * smallest);
        u64::try_from(reach).map_or(size, |reach| reach.min(size))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_lead_by_one_group_of_the_smallest_role() {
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
            let window = Window::over(sizes.iter().copied().zip(progress.iter().copied()));
            let reach: Vec<u64> = window
                .map(|window| sizes.iter().map(|size| window.reach(*size)).collect())
                .unwrap_or_default();
            assert_eq!(reach, expected, "{sizes:?} at {progress:?}");
        }
    }

    #[test]
    fn first_role_wins_ties() {
        let window = Window::over([(3, 0), (7, 0)].into_iter()).unwrap();
        assert_eq!(window.least, Progress { done: 0, of: 3 });
        assert_eq!(window.smallest, 3);
    }

    #[test]
    fn largest_replica_counts_do_not_overflow() {
        let most = u64::from(i32::MAX.unsigned_abs());
        let window = Window::over([(most, most - 1), (most, most)].into_iter()).unwrap();
        assert_eq!(window.reach(most), most);
    }
}
