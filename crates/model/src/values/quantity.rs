//! Kubernetes resource quantities with exact decimal values.
//!
//! The decimal form is an input of DisaggregatedSet revision hashes, so it must never change.

use std::fmt;

use serde::{Serialize, Serializer};
use serde_json::Value;

/// The largest exponent that is accepted. It bounds the length of the decimal form.
const MAX_EXPONENT: u32 = 60;
const NANOS_PER_UNIT: i128 = 1_000_000_000;
const DECIMAL_SUFFIXES: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
const BINARY_SUFFIXES: [&str; 7] = ["", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/// A parsed quantity, such as `500m` or `1Gi`.
#[derive(Clone, Debug)]
pub struct Quantity {
    decimal: String,
    format: Format,
}

/// The notation of a quantity, which Kubernetes preserves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    DecimalSi,
    BinarySi,
    DecimalExponent,
}

impl Quantity {
    /// Parses a JSON string or number. Returns `None` if it is not a quantity.
    pub fn parse(value: &Value) -> Option<Self> {
        let decimal = match value {
            Value::Number(number) => parse_decimal(&number.to_string())?,
            other => parse_decimal(other.as_str()?)?,
        };
        let text = value.as_str().unwrap_or_default();
        let format = if text.ends_with('i') {
            Format::BinarySi
        } else if text.ends_with(|last: char| last.is_ascii_digit()) && text.contains(['e', 'E']) {
            Format::DecimalExponent
        } else {
            Format::DecimalSi
        };
        Some(Self { decimal, format })
    }

    /// Returns the text that Go's `resource.Quantity` writes after reading `value`. Returns `None`
    /// if `value` is not a quantity, is negative, or exceeds 63 bits, at which Go may cap it.
    pub fn reencode(value: &Value) -> Option<String> {
        let quantity = Self::parse(value)?;
        if quantity.nanos()? / NANOS_PER_UNIT > i128::from(i64::MAX) {
            return None;
        }
        if let Some(text) = value.as_str()
            && passes_for_canonical(text)
        {
            return Some(text.to_owned());
        }
        let canonical = quantity.to_string();
        let (number, suffix) = split_suffix(&canonical);
        match (quantity.format, factor(suffix)?) {
            (Format::DecimalExponent, Factor::Decimal(power)) if power != 0 => {
                Some(format!("{number}e{power}"))
            }
            _ => Some(canonical),
        }
    }

    /// Returns the exact value without suffix, exponent or redundant zeros: `0.05` for `50m`.
    pub fn into_decimal(self) -> String {
        self.decimal
    }

    /// Returns a key that is equal for quantities that the API server stores identically.
    ///
    /// The format matters: changing `1Gi` to `1073741824` in a StatefulSet replaces its pods.
    pub fn storage_key(&self) -> String {
        // Kubernetes stores a quantity with the largest suffix that leaves an integer. If there is
        // no such suffix, it stores a plain number: `1.5Ki` becomes `1536`. The key must then not
        // depend on the notation.
        let nanos = self.nanos().unwrap_or_default();
        let is_multiple = |factor: i128| nanos != 0 && nanos % (factor * NANOS_PER_UNIT) == 0;
        let format = match self.format {
            Format::BinarySi if is_multiple(1024) => "i",
            Format::DecimalExponent if is_multiple(1000) || self.decimal.contains('.') => "e",
            Format::BinarySi | Format::DecimalExponent | Format::DecimalSi => "",
        };
        format!("{}{format}", self.decimal)
    }

    /// Returns the value in units of 10^-9, rounded up, or `None` if it is negative or overflows.
    pub fn nanos(&self) -> Option<i128> {
        if self.decimal.starts_with('-') {
            return None;
        }
        let (whole, fraction) = self.decimal.split_once('.').unwrap_or((&self.decimal, ""));
        let nanos: i128 = format!("{whole}{fraction:0<9.9}").parse().ok()?;
        nanos.checked_add((fraction.len() > 9).into())
    }

    /// Adds non-negative quantities. The sum has the format of the first non-zero operand.
    pub fn saturating_add(&self, other: &Self) -> Self {
        let [left, right] = [self, other].map(|operand| operand.nanos().unwrap_or(i128::MAX));
        let format = if left == 0 { other.format } else { self.format };
        Self::from_nanos(left.saturating_add(right), format)
    }

    /// Multiplies a non-negative quantity.
    pub fn saturating_mul(&self, factor: u32) -> Self {
        let nanos = self.nanos().unwrap_or(i128::MAX);
        Self::from_nanos(nanos.saturating_mul(factor.into()), self.format)
    }

    fn from_nanos(nanos: i128, format: Format) -> Self {
        let digits: Vec<u8> = nanos
            .unsigned_abs()
            .to_string()
            .bytes()
            .map(|digit| digit - b'0')
            .collect();
        Self {
            decimal: decimal(&digits, -9),
            format,
        }
    }

    /// Returns whether Kubernetes writes the quantity with a binary suffix such as `Ki`. It does so
    /// only for integers of at least 1024.
    fn keeps_binary_format(&self) -> bool {
        let is_small = matches!(self.decimal.parse::<i16>(), Ok(-1023..=1023));
        self.format == Format::BinarySi && !self.decimal.contains('.') && !is_small
    }
}

/// Formats as an integer with the largest possible suffix.
impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut number, base, mut suffixes) = match self.nanos() {
            None | Some(0) => return f.write_str(&self.decimal),
            Some(nanos) if self.keeps_binary_format() => (
                nanos / NANOS_PER_UNIT,
                1024_i128,
                BINARY_SUFFIXES.as_slice(),
            ),
            Some(nanos) => (nanos, 1000, DECIMAL_SUFFIXES.as_slice()),
        };
        while let [_, larger @ ..] = suffixes
            && !larger.is_empty()
            && number % base == 0
        {
            number /= base;
            suffixes = larger;
        }
        write!(f, "{number}{}", suffixes.first().unwrap_or(&""))
    }
}

impl Serialize for Quantity {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The multiplier of a suffix.
#[derive(Clone, Copy)]
enum Factor {
    /// A power of 10.
    Decimal(i32),
    /// A power of 1024.
    Binary(u32),
}

/// Returns whether Go's `resource.Quantity` keeps `text` as it is, instead of reformatting it. Go's
/// quick check also accepts some forms that are not canonical: `1.250` is kept, but `1.25` becomes
/// `1250m`.
fn passes_for_canonical(text: &str) -> bool {
    let (number, suffix) = split_suffix(text.trim_start_matches(['+', '0']));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = format!("{whole}{fraction}");
    let (Ok(value), Ok(places)) = (digits.parse::<u64>(), i32::try_from(fraction.len())) else {
        return false;
    };
    if whole.is_empty() {
        return false;
    }
    match factor(suffix) {
        Some(Factor::Decimal(power)) => {
            let scale = power - places;
            digits.len() <= 18 && scale >= -9 && scale % 3 == 0 && !digits.ends_with("000")
        }
        Some(Factor::Binary(power)) => {
            places == 0 && value.checked_ilog10().unwrap_or(0) + 3 * power < 14 && value & 7 != 0
        }
        None => false,
    }
}

/// Splits an unsigned quantity into its number and its suffix.
fn split_suffix(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    end.and_then(|end| text.split_at_checked(end))
        .unwrap_or((text, ""))
}

fn parse_decimal(text: &str) -> Option<String> {
    let (is_negative, unsigned) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let (number, suffix) = split_suffix(unsigned);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if fraction.contains('.') || (whole.is_empty() && fraction.is_empty()) {
        return None;
    }
    let digits: Vec<u8> = whole
        .bytes()
        .chain(fraction.bytes())
        .map(|digit| digit.wrapping_sub(b'0'))
        .collect();
    let shift = i32::try_from(fraction.len()).ok()?;
    let plain = match factor(suffix)? {
        Factor::Decimal(power) => decimal(&digits, power - shift),
        Factor::Binary(power) => decimal(
            &(0..power).fold(digits, |digits, _| times_1024(&digits)),
            -shift,
        ),
    };
    Some(if is_negative && plain != "0" {
        format!("-{plain}")
    } else {
        plain
    })
}

fn factor(suffix: &str) -> Option<Factor> {
    let decimal = (-9..).step_by(3).map(Factor::Decimal).zip(DECIMAL_SUFFIXES);
    let binary = (0..).map(Factor::Binary).zip(BINARY_SUFFIXES);
    if let Some((factor, _)) = decimal.chain(binary).find(|(_, name)| *name == suffix) {
        return Some(factor);
    }
    let power: i32 = suffix.strip_prefix(['e', 'E'])?.parse().ok()?;
    if power.unsigned_abs() > MAX_EXPONENT {
        return None;
    }
    Some(Factor::Decimal(power))
}

fn times_1024(digits: &[u8]) -> Vec<u8> {
    let mut carry: u32 = 0;
    let mut product = Vec::new();
    for digit in digits.iter().rev() {
        let value = u32::from(*digit) * 1024 + carry;
        product.push(last_digit(value));
        carry = value / 10;
    }
    while carry > 0 {
        product.push(last_digit(carry));
        carry /= 10;
    }
    product.reverse();
    product
}

fn last_digit(value: u32) -> u8 {
    u8::try_from(value % 10).unwrap_or_default()
}

/// Formats `digits` times 10^`power` without an exponent.
fn decimal(digits: &[u8], power: i32) -> String {
    let mut text: String = digits
        .iter()
        .map(|digit| char::from(b'0' + digit))
        .collect();
    let places = usize::try_from(power.unsigned_abs()).unwrap_or_default();
    if power >= 0 {
        text.extend(std::iter::repeat_n('0', places));
    } else {
        if text.len() <= places {
            text.insert_str(0, &"0".repeat(places + 1 - text.len()));
        }
        text.insert(text.len() - places, '.');
        text.truncate(text.trim_end_matches('0').trim_end_matches('.').len());
    }
    let trimmed = text.trim_start_matches('0');
    if trimmed.is_empty() || trimmed.starts_with('.') {
        format!("0{trimmed}")
    } else {
        trimmed.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn canonical(value: &Value) -> Option<String> {
        Quantity::parse(value).map(Quantity::into_decimal)
    }

    #[test]
    fn parses_exact_decimal_values() {
        for (text, number) in [
            ("1000m", "1"),
            ("50m", "0.05"),
            ("64Mi", "67108864"),
            ("1", "1"),
            ("007", "7"),
            (".5", "0.5"),
            ("1.", "1"),
            ("1.50", "1.5"),
            ("0", "0"),
            ("-0", "0"),
            ("0.000", "0"),
            ("+2", "2"),
            ("-100m", "-0.1"),
            ("-2k", "-2000"),
            ("2Ki", "2048"),
            ("1e3", "1000"),
            ("1E-3", "0.001"),
            ("1E", "1000000000000000000"),
            ("0.5Ki", "512"),
            ("1.5Gi", "1610612736"),
            ("3n", "0.000000003"),
            ("16Ei", "18446744073709551616"),
        ] {
            assert_eq!(canonical(&json!(text)).as_deref(), Some(number), "{text}");
        }
        assert_eq!(canonical(&json!(4)).as_deref(), Some("4"));
    }

    #[test]
    fn quantities_are_stored_alike_only_with_the_same_value_and_format() {
        let stored = |quantity: Value| Quantity::parse(&quantity).unwrap().storage_key();
        for (one, other) in [
            (json!("1Gi"), json!("1024Mi")),
            (json!("1000m"), json!(1)),
            (json!("1k"), json!("1000")),
            (json!("0.5Ki"), json!("512")),
            (json!("1.5Ki"), json!("1536")),
            (json!("5e1"), json!("50")),
            (json!("0.5"), json!("500m")),
        ] {
            assert_eq!(stored(one.clone()), stored(other.clone()), "{one} {other}");
        }
        for (one, other) in [
            (json!("1Gi"), json!("1073741824")),
            (json!("1Ki"), json!(1024)),
            (json!("1e3"), json!("1k")),
            (json!("1E"), json!("1e18")),
        ] {
            assert_ne!(stored(one.clone()), stored(other.clone()), "{one} {other}");
        }
    }

    #[test]
    fn rejects_malformed_quantities() {
        for value in [
            json!(""),
            json!("x"),
            json!("1.2.3"),
            json!("1Xi"),
            json!("Gi"),
            json!("1x"),
            json!("1e"),
            json!("1e99999"),
            json!(null),
            json!([]),
        ] {
            assert_eq!(canonical(&value), None, "{value}");
        }
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text in ".*", number in "[-+]?[0-9.]{0,45}(Ei|e[-+]?[0-9]{0,12}|m)?") {
            canonical(&json!(text));
            canonical(&json!(number));
            Quantity::reencode(&json!(number));
        }
    }
}
