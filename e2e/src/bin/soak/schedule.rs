//! Chooses when to kill the manager and the API server.

use std::time::Duration;

use fastrand::Rng;

const MANAGER_INTERVAL: Duration = Duration::from_secs(150);
const API_SERVER_INTERVAL: Duration = Duration::from_secs(600);

/// A process to kill with SIGKILL and restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProcessKill {
    Manager,
    ApiServer,
}

/// Returns the kills in order, with their offsets from the start.
///
/// The manager is killed only in the first half, so that the second half can reveal a memory leak.
pub fn schedule(duration: Duration, rng: &mut Rng) -> Vec<(Duration, ProcessKill)> {
    let manager = spread(duration / 2, MANAGER_INTERVAL, rng);
    let api_server = spread(duration, API_SERVER_INTERVAL, rng);
    let manager = manager.into_iter().map(|at| (at, ProcessKill::Manager));
    let api_server = api_server
        .into_iter()
        .map(|at| (at, ProcessKill::ApiServer));
    let mut all: Vec<_> = manager.chain(api_server).collect();
    all.sort_unstable();
    all
}

/// Splits `duration` into parts of about `interval` and picks one offset in each. It is in the
/// middle half of its part, so that no two offsets are close together.
fn spread(duration: Duration, interval: Duration, rng: &mut Rng) -> Vec<Duration> {
    let parts = u32::try_from(duration.as_secs() / interval.as_secs()).unwrap_or(u32::MAX);
    let part = duration / parts.max(1);
    (0..parts.max(1))
        .map(|index| part * index + part * rng.u32(250..750) / 1000)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manager_is_killed_only_in_the_first_half() {
        let duration = Duration::from_secs(30 * 60);
        let kills = schedule(duration, &mut Rng::with_seed(3));
        let offsets = |kind| {
            let kills = kills.iter().filter(move |(_, kill)| *kill == kind);
            kills.map(|(at, _)| *at).collect::<Vec<_>>()
        };
        assert_eq!(offsets(ProcessKill::Manager).len(), 6);
        assert_eq!(offsets(ProcessKill::ApiServer).len(), 3);
        assert!(
            offsets(ProcessKill::Manager)
                .iter()
                .all(|at| *at < duration / 2)
        );
        assert!(kills.is_sorted());
    }

    #[test]
    fn short_run_kills_each_process_once() {
        let kills = schedule(Duration::from_secs(60), &mut Rng::with_seed(3));
        assert_eq!(kills.len(), 2);
    }
}
