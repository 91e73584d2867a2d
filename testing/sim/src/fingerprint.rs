//! Hashing of simulator states, so that exhaustive search visits each state once.

use std::fmt::{self, Write as _};
use std::hash::{DefaultHasher, Hash, Hasher};

/// A hasher for everything that affects how a simulation continues.
#[derive(Default)]
pub struct Fingerprint(DefaultHasher);

impl Fingerprint {
    /// Adds the `Debug` representation of a value that does not implement `Hash`.
    pub fn hash_debug(&mut self, value: &impl fmt::Debug) {
        // Writing to a hasher cannot fail.
        let _ = write!(self, "{value:?};");
    }

    /// Adds a value.
    pub fn hash(&mut self, value: &impl Hash) {
        value.hash(&mut self.0);
    }

    /// Returns the hash.
    pub fn finish(&self) -> u64 {
        self.0.finish()
    }
}

impl fmt::Write for Fingerprint {
    fn write_str(&mut self, value: &str) -> fmt::Result {
        self.0.write(value.as_bytes());
        Ok(())
    }
}
