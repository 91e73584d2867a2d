//! Feature gates. As in Kubernetes, `AllAlpha` and `AllBeta` set the default of a whole stage.

use std::collections::BTreeMap;

use lws_model::{FieldError, FieldErrorType};

/// All feature gates with their defaults, sorted by name. A gate that is off by default is alpha.
/// The others are stable, and exist so that an installation can disable a feature and drop its RBAC
/// permissions.
pub const GATES: &[(&str, bool)] = &[
    ("AutoComputeDomain", false),
    ("ClaimDeletion", true),
    ("DisruptionPolicy", true),
    ("WorkloadAwareScheduling", false),
];

const ALL_ALPHA: &str = "AllAlpha";
const ALL_BETA: &str = "AllBeta";

/// The gates in effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureGates(BTreeMap<&'static str, bool>);

/// A malformed `--feature-gates` value.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("invalid feature gates {0:?}, expected A=true,B=false")]
pub struct InvalidGates(String);

impl FeatureGates {
    /// Resolves each gate from its explicit value, or else from its default and `AllAlpha`.
    pub fn effective(given: &BTreeMap<String, bool>) -> Self {
        let all = given.get(ALL_ALPHA) == Some(&true);
        Self(
            GATES
                .iter()
                .map(|(name, default)| {
                    (*name, given.get(*name).copied().unwrap_or(*default || all))
                })
                .collect(),
        )
    }

    /// Returns whether a gate is enabled.
    pub fn is_enabled(&self, name: &str) -> bool {
        self.0.get(name).copied().unwrap_or(false)
    }
}

/// Formats the gates as sorted, comma-separated `Name=bool` pairs.
impl std::fmt::Display for FeatureGates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let all: Vec<String> = self
            .0
            .iter()
            .map(|(name, on)| format!("{name}={on}"))
            .collect();
        f.write_str(&all.join(","))
    }
}

/// Parses `A=true,B=false`.
///
/// # Errors
/// Fails if an entry is malformed.
pub fn parse(text: &str) -> Result<BTreeMap<String, bool>, InvalidGates> {
    let entry = |entry: &str| {
        let (name, value) = entry.split_once('=')?;
        Some((name.trim().to_owned(), value.trim().parse().ok()?))
    };
    text.split(',')
        .filter(|part| !part.trim().is_empty())
        .map(|part| entry(part).ok_or_else(|| InvalidGates(text.to_owned())))
        .collect()
}

/// Returns an error for each unknown gate.
pub(super) fn field_errors(given: &BTreeMap<String, bool>) -> Vec<FieldError> {
    let known: Vec<&str> = [ALL_ALPHA, ALL_BETA]
        .into_iter()
        .chain(GATES.iter().map(|(name, _)| *name))
        .collect();
    given
        .keys()
        .filter(|name| !known.contains(&name.as_str()))
        .map(|name| {
            FieldError::new(
                format!("featureGates[{name}]"),
                FieldErrorType::Unsupported,
                format!("\"{name}\": supported values: {}", known.join(", ")),
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explicit_gate_overrides_all_alpha() {
        let effective = |text: &str| FeatureGates::effective(&parse(text).expect(text)).to_string();
        for (given, domains, gangs) in [
            ("", false, false),
            ("AllAlpha=true", true, true),
            ("AllAlpha=false", false, false),
            ("AllBeta=true", false, false),
            ("AllAlpha=true,WorkloadAwareScheduling=false", true, false),
        ] {
            let expected = format!(
                "AutoComputeDomain={domains},ClaimDeletion=true,DisruptionPolicy=true,\
                 WorkloadAwareScheduling={gangs}"
            );
            assert_eq!(effective(given), expected);
        }
    }

    #[test]
    fn rejects_malformed_entries() {
        for text in ["A", "A=", "A=1,B", "A=yes"] {
            assert_eq!(parse(text), Err(InvalidGates(text.into())));
        }
    }
}
