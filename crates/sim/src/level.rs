//! The size of randomized tests, selected by `LWS_TEST_LEVEL`.

/// The size of a test run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Plain `cargo test`.
    Quick,
    /// `cargo xtask test`.
    Standard,
    /// `cargo xtask test --suite simulation`.
    Full,
}

impl Level {
    /// Reads the level from the environment.
    ///
    /// # Panics
    /// If the variable has an unknown value.
    pub fn current() -> Self {
        match std::env::var("LWS_TEST_LEVEL").as_deref() {
            Ok("quick") | Err(_) => Self::Quick,
            Ok("standard") => Self::Standard,
            Ok("full") => Self::Full,
            Ok(other) => panic!("LWS_TEST_LEVEL must be quick, standard or full, not {other:?}"),
        }
    }
}

/// Returns whether the level is [`Level::Full`].
pub fn is_full() -> bool {
    Level::current() == Level::Full
}

/// Returns the number of seeds to run: `LWS_SIM_SEEDS` if it is set, `full` at the full level, and
/// otherwise `standard`.
pub fn seed_count(standard: u64, full: u64) -> u64 {
    env_number("LWS_SIM_SEEDS").unwrap_or(if is_full() { full } else { standard })
}

/// Returns the distance between the seeds that are run.
///
/// The quick level runs every seventh seed. Scripted scenarios have 8 seeds and inject faults for
/// the odd ones, so they run once without faults (seed 0) and once with them (seed 7). In crash
/// scenarios, the seed also selects at which stage of a request the manager crashes, and 7 is
/// coprime to the number of stages, so all of them are covered.
pub fn stride() -> usize {
    let is_sampled = Level::current() == Level::Quick && env_number("LWS_SIM_SEEDS").is_none();
    if is_sampled { 7 } else { 1 }
}

/// Reads a numeric environment variable.
pub fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}
