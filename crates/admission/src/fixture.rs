//! Fixtures for admission tests.

use lws_model::ErrorList;

/// Returns `<path>: <type>` for each error.
pub(super) fn summaries(errors: &ErrorList) -> Vec<String> {
    errors
        .iter()
        .map(|error| format!("{}: {}", error.path, error.type_))
        .collect()
}
