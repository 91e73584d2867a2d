//! Detects memory growth in the manager.

use std::fmt;
use std::time::Duration;

/// The fraction of the process lifetime that is ignored while caches fill.
const WARM_UP: f64 = 0.2;
/// The minimum process lifetime for detecting growth.
const MIN_AGE: Duration = Duration::from_secs(240);
const NOISE_MIB: f64 = 4.0;

/// Samples of the resident set size in MiB, by process age.
#[derive(Clone, Debug, Default)]
pub struct MemorySamples(Vec<(Duration, f64)>);

impl MemorySamples {
    pub fn push(&mut self, age: Duration, rss_mib: f64) {
        self.0.push((age, rss_mib));
    }

    /// Returns the process age at the last sample.
    pub fn age(&self) -> Duration {
        self.0.last().map_or(Duration::ZERO, |(age, _)| *age)
    }

    /// Returns the samples after the warm-up.
    fn warm(&self) -> &[(Duration, f64)] {
        let start = self.age().mul_f64(WARM_UP);
        let first = self.0.partition_point(|(age, _)| *age < start);
        self.0.get(first..).unwrap_or_default()
    }

    /// Returns the mean of each third of the samples after the warm-up.
    pub fn thirds(&self) -> [f64; 3] {
        let warm = self.warm();
        let third = warm.len() / 3;
        [0, 1, 2].map(|index| {
            let part = warm.iter().skip(index * third).take(third);
            part.map(|(_, mib)| mib).sum::<f64>() / third as f64
        })
    }

    /// Returns the least-squares slope in MiB per hour.
    pub fn slope(&self) -> f64 {
        let warm = self.warm();
        let points = || {
            warm.iter()
                .map(|(age, mib)| (age.as_secs_f64() / 3600.0, *mib))
        };
        let count = warm.len() as f64;
        let mean_hours = points().map(|(hours, _)| hours).sum::<f64>() / count;
        let covariance: f64 = points()
            .map(|(hours, mib)| (hours - mean_hours) * mib)
            .sum();
        let variance: f64 = points()
            .map(|(hours, _)| (hours - mean_hours).powi(2))
            .sum();
        covariance / variance
    }

    /// Returns whether the last third exceeds the first by more than noise.
    pub fn is_growing(&self) -> bool {
        let [first, _, last] = self.thirds();
        self.age() >= MIN_AGE && last - first > NOISE_MIB
    }
}

impl fmt::Display for MemorySamples {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [first, middle, last] = self.thirds();
        write!(f, "{first:.1}, {middle:.1}, {last:.1} MiB over ")?;
        write!(f, "{:.0?} ({:+.1} MiB/h)", self.age(), self.slope())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Generates one sample every 10 seconds.
    fn memory(mib: impl Fn(f64) -> f64) -> MemorySamples {
        let samples =
            (0..100_u32).map(|index| (Duration::from_secs(10) * index, mib(index.into())));
        MemorySamples(samples.collect())
    }

    #[test]
    fn distinguishes_a_leak_from_noise_and_warm_up() {
        let flat = memory(|index| {
            if index < 15.0 {
                index
            } else {
                30.0 + index % 2.0
            }
        });
        assert!(!flat.is_growing());
        assert!(flat.slope().abs() < 1.0, "{}", flat.slope());
        let leak = memory(|index| 30.0 + index / 10.0);
        assert!(leak.is_growing());
        assert!((leak.slope() - 36.0).abs() < 0.01, "{}", leak.slope());
    }
}
