//! The size of randomized tests, selected by `LWS_TEST_LEVEL`.

/// The seeds of every scenario that either the quick or the sparse level runs.
///
/// Scripted scenarios have 8 seeds and inject faults for the odd ones, so they run once without
/// faults and once with them.
pub const SAMPLE: [u64; 2] = [0, 7];
/// The quick level runs the [`SAMPLE`] of one scenario in this many, and leaves the others to the
/// sparse level.
const QUICK_STRIDE: usize = 10;

/// The sparse level runs one seed in this many. The number is prime, because scenarios derive their
/// faults and crash points from the remainders of the seed.
const STRIDE: u64 = 13;
/// The first seed of the sparse level, which is beyond those of the scripted scenarios.
const FIRST_SPARSE: u64 = 8;

/// The size of a test run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// A sample of the scenarios and of their seeds, as in `cargo test`.
    Quick,
    /// The other scenarios, and more seeds of the large ones, as in the part `seeds`.
    Sparse,
    /// All standard seeds.
    Standard,
    /// Many more seeds, as in the suite `simulation`.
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
            Ok("sparse") => Self::Sparse,
            Ok("standard") => Self::Standard,
            Ok("full") => Self::Full,
            Ok(other) => {
                panic!("LWS_TEST_LEVEL must be quick, sparse, standard or full, not {other:?}")
            }
        }
    }

    /// Returns whether the level runs `seed` of the scenario at `position` in its suite.
    pub fn includes(self, position: usize, seed: u64) -> bool {
        let is_quick = position.is_multiple_of(QUICK_STRIDE);
        match self {
            Self::Quick => is_quick && SAMPLE.contains(&seed),
            Self::Sparse => seed % STRIDE == FIRST_SPARSE || (!is_quick && SAMPLE.contains(&seed)),
            Self::Standard | Self::Full => true,
        }
    }
}

/// Returns whether the level is [`Level::Full`].
pub fn is_full() -> bool {
    Level::current() == Level::Full
}

/// Returns the seeds of the current level for the scenario at `position` in its suite, given how
/// many the standard and the full level have.
pub fn seeds(position: usize, standard: u64, full: u64) -> impl Iterator<Item = u64> + Send {
    let level = Level::current();
    let count = if level == Level::Full { full } else { standard };
    (0..count).filter(move |seed| level.includes(position, *seed))
}

/// Reads a numeric environment variable.
pub fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}
