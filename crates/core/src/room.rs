//! Observes which groups lack room, and in which nodes.
//!
//! | Question | Answered by |
//! |---|---|
//! | Does this group lack room, since when, and why? | [`Shortage`] |
//! | Which groups of this set do? | [`Shortages`] |
//!
//! The policies keep their own thresholds and decisions. See `docs/design/capacity.md`.

mod shortage;

pub use self::shortage::{Lack, Shortage, Shortages};
