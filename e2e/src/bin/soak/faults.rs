//! Chooses the faults that the proxy injects, using a seeded RNG.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;

/// The number of occurrences of each fault per 1,000 requests.
const FAULTS_PER_THOUSAND: u64 = 10;
const MIN_WATCH_DURATION: Duration = Duration::from_secs(10);
const MAX_WATCH_JITTER_SECONDS: u64 = 180;
const WATCH_STALL: Duration = Duration::from_secs(20);
const MAX_DELAY_MILLIS: u64 = 2_000;

/// A fault that affects one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Return 429 with `Retry-After` without forwarding the request.
    Throttled,
    /// Return 500 without forwarding the request.
    Failed,
    /// Forward the request, but return 504.
    ResponseLost,
    /// Forward the request after a delay.
    Delayed(Duration),
}

/// A fault that terminates a watch early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatchFault {
    /// The time for which the watch works normally.
    pub after: Duration,
    /// The time for which it then stays open without delivering events.
    pub stall: Duration,
    /// Whether the connection is reset instead of closed cleanly.
    pub reset: bool,
}

/// A fault generator that counts the injected faults.
#[derive(Debug)]
pub struct Faults {
    rng: Rng,
    pub enabled: bool,
    pub injected: BTreeMap<&'static str, u64>,
}

impl Faults {
    /// Creates a disabled generator.
    pub fn new(seed: u64) -> Self {
        Self {
            rng: Rng::with_seed(seed),
            enabled: false,
            injected: BTreeMap::new(),
        }
    }

    /// Chooses the fault for the next request, if any.
    pub fn for_request(&mut self) -> Option<Fault> {
        if !self.enabled {
            return None;
        }
        let delay = Duration::from_millis(self.rng.u64(..MAX_DELAY_MILLIS));
        let (name, fault) = match self.rng.u64(..1000) / FAULTS_PER_THOUSAND {
            0 => ("429", Fault::Throttled),
            1 => ("500", Fault::Failed),
            2 => ("response lost", Fault::ResponseLost),
            3 => ("delayed", Fault::Delayed(delay)),
            _ => return None,
        };
        self.count(name);
        Some(fault)
    }

    /// Chooses the fault for a new watch.
    pub fn for_watch(&mut self) -> WatchFault {
        let jitter = Duration::from_secs(self.rng.u64(..MAX_WATCH_JITTER_SECONDS));
        let stalls = self.rng.u64(..4) == 0;
        WatchFault {
            after: MIN_WATCH_DURATION + jitter,
            stall: if stalls { WATCH_STALL } else { Duration::ZERO },
            reset: self.rng.bool(),
        }
    }

    /// Returns whether to inject a watch fault that is due, and counts it if so.
    pub fn inject_watch_fault(&mut self, fault: WatchFault) -> bool {
        if self.enabled {
            let stalls = !fault.stall.is_zero();
            self.count(if stalls {
                "watch stalled"
            } else {
                "watch closed"
            });
        }
        self.enabled
    }

    fn count(&mut self, name: &'static str) {
        *self.injected.entry(name).or_default() += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn injects_each_fault_at_its_rate_while_enabled() {
        let mut faults = Faults::new(1);
        assert!((0..10_000).all(|_| faults.for_request().is_none()));
        faults.enabled = true;
        let injected = (0..10_000).filter_map(|_| faults.for_request()).count();
        assert!((200..800).contains(&injected), "{injected}");
        assert_eq!(faults.injected.len(), 4);
        for (name, count) in &faults.injected {
            assert!((50..200).contains(count), "{name}: {count}");
        }
        faults.enabled = false;
        let fault = faults.for_watch();
        assert!(!faults.inject_watch_fault(fault));
    }
}
