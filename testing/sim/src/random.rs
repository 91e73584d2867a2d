//! A splitmix64 generator, implemented here so that dependency updates cannot change a seed's run.

use std::ops::{RangeInclusive, RangeTo};

/// A seeded random number generator.
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    /// Creates a generator.
    pub fn new(seed: u64) -> Self {
        Self(seed ^ 0x5851_f42d_4c95_7f2d)
    }

    /// Returns a number from the whole range of `u64`.
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Returns a number in `range`. For an empty range, returns 0 and does not advance the
    /// generator.
    pub fn u64(&mut self, range: RangeTo<u64>) -> u64 {
        match range.end {
            0 => 0,
            end => self.next_u64() % end,
        }
    }

    /// Returns a number in `range`.
    pub fn i64(&mut self, range: RangeInclusive<i64>) -> i64 {
        let (min, max) = range.into_inner();
        min + self.u64(..max.abs_diff(min) + 1).cast_signed()
    }

    /// Returns true with the given probability, which is rounded to a multiple of 0.001.
    pub fn random_bool(&mut self, probability: f64) -> bool {
        self.u64(..1000) < (probability * 1000.0).round() as u64
    }

    /// Returns a copy of a random element.
    ///
    /// # Panics
    /// If the list is empty.
    pub fn choose<T: Clone>(&mut self, list: &[T]) -> T {
        self.try_choose(list).expect("the list is empty").clone()
    }

    /// Puts a list into a random order.
    pub fn shuffle<T>(&mut self, list: &mut [T]) {
        for last in (1..list.len()).rev() {
            list.swap(last, self.u64(..last as u64 + 1) as usize);
        }
    }

    /// Returns a random element, or `None` if the list is empty.
    pub fn try_choose<'a, T>(&mut self, list: &'a [T]) -> Option<&'a T> {
        list.get(self.u64(..list.len() as u64) as usize)
    }
}
