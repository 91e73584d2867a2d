//! The name formats that the Kubernetes API server enforces.

/// Matches `[a-z]([-a-z0-9]*[a-z0-9])?`, at most 63 characters.
pub fn is_dns1035_label(text: &str) -> bool {
    is_dns1123_label(text) && text.starts_with(|c: char| c.is_ascii_lowercase())
}

/// Matches `[a-z0-9]([-a-z0-9]*[a-z0-9])?`, at most 63 characters.
pub(super) fn is_dns1123_label(text: &str) -> bool {
    text.len() <= 63 && is_dns_part(text)
}

/// Matches DNS labels of any length joined by dots, at most 253 characters.
pub fn is_dns1123_subdomain(text: &str) -> bool {
    text.len() <= 253 && text.split('.').all(is_dns_part)
}

/// Matches a label key, annotation key or finalizer: `[<subdomain>/]<name>`.
pub(super) fn is_qualified_name(text: &str) -> bool {
    match text.split_once('/') {
        Some((prefix, name)) => is_dns1123_subdomain(prefix) && is_name_part(name),
        None => is_name_part(text),
    }
}

pub(super) fn is_label_value(text: &str) -> bool {
    text.is_empty() || is_name_part(text)
}

fn is_dns_part(text: &str) -> bool {
    is_alphanumeric_with(text, "-") && !text.contains(char::is_uppercase)
}

fn is_name_part(text: &str) -> bool {
    text.len() <= 63 && is_alphanumeric_with(text, "-_.")
}

/// Matches ASCII letters and digits, with `separators` allowed anywhere except at the ends.
fn is_alphanumeric_with(text: &str, separators: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
    let is_allowed = |c: char| is_alphanumeric(c) || separators.contains(c);
    text.starts_with(is_alphanumeric)
        && text.ends_with(is_alphanumeric)
        && text.chars().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_dns_labels_and_subdomains() {
        let long = "a".repeat(64);
        let longest = "a".repeat(63);
        for (text, dns1035, dns1123, subdomain) in [
            ("demo", true, true, true),
            ("a", true, true, true),
            (longest.as_str(), true, true, true),
            ("2cube", false, true, true),
            ("de.mo", false, false, true),
            (long.as_str(), false, false, true),
            ("-a", false, false, false),
            ("a-", false, false, false),
            ("A", false, false, false),
            ("a..b", false, false, false),
            ("ü", false, false, false),
            ("", false, false, false),
        ] {
            let found = (
                is_dns1035_label(text),
                is_dns1123_label(text),
                is_dns1123_subdomain(text),
            );
            assert_eq!(found, (dns1035, dns1123, subdomain), "{text}");
        }
    }

    #[test]
    fn recognizes_label_keys_and_values() {
        for (text, key, value) in [
            ("a", true, true),
            ("A.b_c-9", true, true),
            ("topology.kubernetes.io/zone", true, false),
            ("", false, true),
            ("-a", false, false),
            ("a/b/c", false, false),
            ("/a", false, false),
            ("Upper.io/a", false, false),
            ("a b", false, false),
        ] {
            assert_eq!(
                (is_qualified_name(text), is_label_value(text)),
                (key, value),
                "{text}"
            );
        }
    }
}
