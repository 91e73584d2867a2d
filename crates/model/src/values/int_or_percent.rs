//! Values of `maxSurge` and `maxUnavailable`.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

/// A number of groups, either absolute or relative to the replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IntOrPercent {
    /// An absolute number.
    Int(i32),
    /// A percentage of some total.
    Percent(i32),
}

/// The rounding of a percentage: down for `maxUnavailable`, up for `maxSurge`.
#[derive(Clone, Copy, Debug)]
pub enum Round {
    /// Toward zero, as for `maxUnavailable`.
    Down,
    /// Away from zero, as for `maxSurge`.
    Up,
}

impl IntOrPercent {
    /// Parses a stored value. A string must be a percentage, so the result for `"1"` is `None`.
    pub fn parse(value: &IntOrString) -> Option<Self> {
        match value {
            IntOrString::Int(count) => Some(Self::Int(*count)),
            IntOrString::String(value) => value.strip_suffix('%')?.parse().ok().map(Self::Percent),
        }
    }

    /// Parses a value at admission, where a string must match `^[0-9]+%$`. Saturates on overflow.
    pub fn parse_strict(value: &IntOrString) -> Option<Self> {
        if let IntOrString::String(value) = value {
            let digits = value.strip_suffix('%')?;
            if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
                return None;
            }
        }
        Self::parse(value).or(Some(Self::Percent(i32::MAX)))
    }

    /// Returns whether the value is 0 for any number of replicas.
    pub fn is_zero(self) -> bool {
        matches!(self, Self::Int(0) | Self::Percent(0))
    }

    /// Returns the number of groups that the value means for `replicas`. A negative value gives a
    /// negative result.
    pub fn scale(self, replicas: i64, round: Round) -> i64 {
        let bias = match round {
            Round::Down => 0,
            Round::Up => 99,
        };
        match self {
            Self::Int(count) => count.into(),
            Self::Percent(percent) => {
                replicas.saturating_mul(percent.into()).saturating_add(bias) / 100
            }
        }
    }

    /// Parses and scales a stored value, clamped to `u32`. Returns `None` if it is malformed.
    pub fn resolve(value: &IntOrString, replicas: u32, round: Round) -> Option<u32> {
        let count = Self::parse(value)?.scale(replicas.into(), round);
        Some(u32::try_from(count.max(0)).unwrap_or(u32::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::IntOrPercent::{Int, Percent};
    use super::*;

    #[test]
    fn strict_parsing_accepts_only_unsigned_whole_percentages() {
        let parse = |value: &str| IntOrPercent::parse_strict(&IntOrString::String(value.into()));
        for percent in [1, 100, 101] {
            assert_eq!(parse(&format!("{percent}%")), Some(Percent(percent)));
        }
        assert_eq!(parse("99999999999999999999%"), Some(Percent(i32::MAX)));
        for malformed in ["1", "%", "-1%", "+1%", "1.5%", "1%%", "abc"] {
            assert_eq!(parse(malformed), None, "{malformed}");
        }
    }

    #[test]
    fn scales_and_rounds_percentages() {
        for (value, replicas, expected) in [
            (Percent(25), 2, [0, 1]),
            (Percent(25), 4, [1, 1]),
            (Percent(25), 5, [1, 2]),
            (Percent(0), 5, [0, 0]),
            (Percent(i32::MAX), i64::MAX, [i64::MAX / 100; 2]),
            (Int(10), 1, [10, 10]),
        ] {
            let actual = [Round::Down, Round::Up].map(|round| value.scale(replicas, round));
            assert_eq!(actual, expected, "{value:?} of {replicas}");
        }
    }
}
