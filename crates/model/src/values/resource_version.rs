//! Ordering of resourceVersions.

use std::cmp::Ordering;

/// Compares two resourceVersions of one kind as decimal integers of any length. Returns `None`
/// unless both are positive integers without leading zeros.
pub fn compare(a: &str, b: &str) -> Option<Ordering> {
    if !is_version(a) || !is_version(b) {
        return None;
    }
    // Without leading zeros, the longer number is the greater one.
    Some((a.len(), a).cmp(&(b.len(), b)))
}

fn is_version(text: &str) -> bool {
    !text.is_empty() && !text.starts_with('0') && text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use crate::resource_version::*;

    #[test]
    fn versions_compare_by_length_then_digits() {
        let huge = "340282366920938463463374607431768211456";
        for (a, b, order) in [
            ("5", "5", Some(Ordering::Equal)),
            ("9", "10", Some(Ordering::Less)),
            ("10", "9", Some(Ordering::Greater)),
            ("120", "119", Some(Ordering::Greater)),
            (huge, "9", Some(Ordering::Greater)),
            (
                huge,
                "340282366920938463463374607431768211457",
                Some(Ordering::Less),
            ),
            ("0", "1", None),
            ("1", "0", None),
            ("01", "1", None),
            ("", "1", None),
            ("1", "", None),
            ("-1", "1", None),
            ("1a", "1", None),
            ("1", "１", None),
        ] {
            assert_eq!(compare(a, b), order, "{a} {b}");
        }
    }
}
