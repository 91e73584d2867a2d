//! Whether the memory of a process grows.

use std::fs;
use std::time::Duration;

/// What a process takes up while its caches fill says nothing of later: so much of its life is left out.
const WARM_UP: f64 = 0.2;
/// A life that is shorter than this is told of, but not judged.
const LONG_ENOUGH: Duration = Duration::from_secs(240);
/// What may come from moment to moment, in MiB.
const NOISE: f64 = 4.0;

/// MiB that are resident, by age of the process.
#[derive(Clone, Debug, Default)]
pub struct Memory(Vec<(Duration, f64)>);

impl Memory {
    /// Adds a look at a process.
    pub fn look(&mut self, pid: u32, age: Duration) {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        self.0.extend(resident(&status).map(|mib| (age, mib)));
    }

    /// How long it was looked at.
    pub fn age(&self) -> Duration {
        self.0.last().map_or(Duration::ZERO, |(age, _)| *age)
    }

    /// Looks after the warm-up.
    fn warm(&self) -> &[(Duration, f64)] {
        let start = self.age().mul_f64(WARM_UP);
        let first = self.0.partition_point(|(age, _)| *age < start);
        self.0.get(first..).unwrap_or_default()
    }

    /// Means of the first, the middle and the last third after the warm-up.
    pub fn thirds(&self) -> [f64; 3] {
        let warm = self.warm();
        let third = warm.len() / 3;
        [0, 1, 2].map(|index| {
            let part = warm.iter().skip(index * third).take(third);
            let (sum, count) = part.fold((0.0, 0.0), |(sum, count), (_, mib)| {
                (sum + mib, count + 1.0)
            });
            sum / count
        })
    }

    /// MiB an hour, by least squares.
    pub fn slope(&self) -> f64 {
        let warm = self.warm();
        let points = || {
            warm.iter()
                .map(|(age, mib)| (age.as_secs_f64() / 3600.0, *mib))
        };
        let count: f64 = points().map(|_| 1.0).sum();
        let (x, y) = points().fold((0.0, 0.0), |(a, b), (x, y)| (a + x / count, b + y / count));
        let (over, under) = points().fold((0.0, 0.0), |(over, under), (at, mib)| {
            (over + (at - x) * (mib - y), under + (at - x) * (at - x))
        });
        over / under
    }

    /// Whether it took clearly more at the end than at the start.
    pub fn grows(&self) -> bool {
        let [first, _, last] = self.thirds();
        self.age() >= LONG_ENOUGH && last - first > NOISE
    }
}

fn resident(status: &str) -> Option<f64> {
    let mut lines = status.lines();
    let line = lines.find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: u32 = line.split_whitespace().next()?.parse().ok()?;
    Some(f64::from(kib) / 1024.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A look every ten seconds.
    fn memory(mib: impl Fn(f64) -> f64) -> Memory {
        let looks = (0..100_u32).map(|index| (Duration::from_secs(10) * index, mib(index.into())));
        Memory(looks.collect())
    }

    #[test]
    fn leak_is_told_from_noise_and_from_the_warm_up() {
        let flat = memory(|index| {
            if index < 15.0 {
                index
            } else {
                30.0 + index % 2.0
            }
        });
        assert!(!flat.grows());
        assert!(flat.slope().abs() < 1.0, "{}", flat.slope());
        let leak = memory(|index| 30.0 + index / 10.0);
        assert!(leak.grows());
        assert!((leak.slope() - 36.0).abs() < 0.01, "{}", leak.slope());
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
    fn memory_of_this_process_is_found() {
        let mut memory = Memory::default();
        memory.look(std::process::id(), Duration::ZERO);
        assert!(memory.0[0].1 > 1.0);
    }
}
