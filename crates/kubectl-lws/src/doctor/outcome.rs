//! The result of a check. These types define the JSON and YAML output.

use serde::Serialize;

use crate::output::format_error;

/// The outcome of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[strum(serialize_all = "camelCase")]
#[serde(rename_all = "camelCase")]
pub enum CheckStatus {
    Good,
    /// The component works, but needs attention.
    Warning,
    /// The component does not work. The command exits with 1.
    Broken,
    /// The component could not be checked, or the check does not apply.
    Unknown,
}

/// One row of the report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    pub area: &'static str,
    pub status: CheckStatus,
    /// The observed state.
    pub found: String,
    /// The suggested fix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

impl Check {
    fn new(area: &'static str, status: CheckStatus, found: impl Into<String>) -> Self {
        let found = found.into();
        Self {
            area,
            status,
            found,
            advice: None,
        }
    }

    pub fn good(area: &'static str, found: impl Into<String>) -> Self {
        Self::new(area, CheckStatus::Good, found)
    }

    pub fn warning(area: &'static str, found: impl Into<String>) -> Self {
        Self::new(area, CheckStatus::Warning, found)
    }

    pub fn broken(area: &'static str, found: impl Into<String>) -> Self {
        Self::new(area, CheckStatus::Broken, found)
    }

    pub fn unknown(area: &'static str, found: impl Into<String>) -> Self {
        Self::new(area, CheckStatus::Unknown, found)
    }

    pub fn advise(self, advice: impl Into<String>) -> Self {
        let advice = Some(advice.into());
        Self { advice, ..self }
    }

    /// Creates an inconclusive check for an object that could not be read.
    pub fn unreadable(area: &'static str, message: &str) -> Self {
        Self::unknown(area, format!("cannot be read: {message}"))
    }

    /// Creates an inconclusive check for a request that failed.
    pub fn request_failed(area: &'static str, error: impl Into<anyhow::Error>) -> Self {
        Self::unreadable(area, &format_error(&error.into()))
    }
}
