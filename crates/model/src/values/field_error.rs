//! Validation errors in the format of Kubernetes' `field.Error` and `field.ErrorList`.

use std::collections::{BTreeMap, HashSet};
use std::fmt;

use serde::Serialize;
use serde_json::Value;
use validator::{Validate, ValidationError};

/// The maximum number of errors, and of warnings, in a response. Further errors are only counted,
/// and further warnings are dropped.
const MAX_MESSAGES: usize = 100;

/// The type of a [`FieldError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, strum::Display)]
pub enum FieldErrorType {
    /// The value violates a rule.
    #[strum(to_string = "Invalid value")]
    Invalid,
    /// The field must be set.
    #[strum(to_string = "Required value")]
    Required,
    /// The value is well-formed but not allowed here.
    Forbidden,
    /// The value is not one of the enumerated values.
    #[strum(to_string = "Unsupported value")]
    Unsupported,
    /// The value must be unique in its list.
    #[strum(to_string = "Duplicate value")]
    Duplicate,
    /// The list has too many items.
    #[strum(to_string = "Too many")]
    TooMany,
    /// The list has too few items.
    #[strum(to_string = "Too few")]
    TooFew,
}

/// An error in one field, displayed as `<path>: <type>[: <value>][: <detail>]`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct FieldError {
    /// The field path, such as `spec.roles[0].name`.
    pub path: String,
    /// The category, which is shown between the path and the value.
    pub type_: FieldErrorType,
    /// The rejected value, if it is shown.
    pub value: Option<Value>,
    /// The explanation for the user. May be empty.
    pub detail: String,
}

impl FieldError {
    /// Creates an error that shows no value.
    pub fn new(path: impl Into<String>, type_: FieldErrorType, detail: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            type_,
            value: None,
            detail: detail.into(),
        }
    }

    /// Adds the rejected value.
    #[must_use]
    pub fn with_value(mut self, value: impl Serialize) -> Self {
        self.value = serde_json::to_value(value).ok();
        self
    }
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path, self.type_)?;
        if let Some(value) = &self.value {
            write!(f, ": {value}")?;
        }
        if !self.detail.is_empty() {
            write!(f, ": {}", self.detail)?;
        }
        Ok(())
    }
}

/// The errors and warnings of one validation, in the order in which they were found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ErrorList {
    errors: Vec<FieldError>,
    warnings: Vec<String>,
}

impl ErrorList {
    /// Returns whether there are no errors. Warnings do not count.
    pub fn is_empty(&self) -> bool {
        self.errors.is_empty()
    }

    /// Iterates over the errors in the order in which they were found.
    pub fn iter(&self) -> impl Iterator<Item = &FieldError> {
        self.errors.iter()
    }

    /// Lists the errors, so that the caller can edit them.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut FieldError> {
        self.errors.iter_mut()
    }

    /// Removes the errors for which `is_kept` returns false.
    pub fn retain(&mut self, is_kept: impl FnMut(&FieldError) -> bool) {
        self.errors.retain(is_kept);
    }

    /// Returns the messages that are shown to the client without denying its request.
    pub fn warnings(&self) -> &[String] {
        self.warnings.get(..MAX_MESSAGES).unwrap_or(&self.warnings)
    }

    /// Appends an error, which denies the request.
    pub fn push(&mut self, error: FieldError) {
        self.errors.push(error);
    }

    /// Adds an error for a field whose `value` is invalid.
    pub fn invalid(
        &mut self,
        path: impl Into<String>,
        value: impl Serialize,
        detail: impl Into<String>,
    ) {
        self.push(FieldError::new(path, FieldErrorType::Invalid, detail).with_value(value));
    }

    /// Adds an error for a field that is missing.
    pub fn required(&mut self, path: impl Into<String>, detail: impl Into<String>) {
        self.push(FieldError::new(path, FieldErrorType::Required, detail));
    }

    /// Adds an error for a field that must not be set.
    pub fn forbidden(&mut self, path: impl Into<String>, detail: impl Into<String>) {
        self.push(FieldError::new(path, FieldErrorType::Forbidden, detail));
    }

    /// Adds an error for a `value` that is none of the `supported` ones.
    pub fn unsupported(&mut self, path: impl Into<String>, value: &str, supported: &[&str]) {
        let detail = format!("supported values: \"{}\"", supported.join("\", \""));
        self.push(FieldError::new(path, FieldErrorType::Unsupported, detail).with_value(value));
    }

    /// Checks the `#[validate]` attributes of the `object` at `path`, in the order of the field
    /// names. Nested objects are not checked, so that the caller can choose the order of their
    /// errors.
    pub fn check_bounds(&mut self, path: &str, object: &impl Validate) {
        self.check_bounds_of(path, object, |_| true);
    }

    /// Like [`Self::check_bounds`], but checks only the fields whose JSON name passes
    /// `is_selected`.
    pub fn check_bounds_of(
        &mut self,
        path: &str,
        object: &impl Validate,
        is_selected: impl Fn(&str) -> bool,
    ) {
        let found = object.validate().err().unwrap_or_default();
        for (field, errors) in BTreeMap::from_iter(found.field_errors()) {
            let field = camel_case(&field);
            if is_selected(&field) {
                for error in errors {
                    let value = error.params.get("value");
                    self.invalid(format!("{path}.{field}"), value, describe(error));
                }
            }
        }
    }

    /// Adds an error if a list has more than `max` items.
    pub fn limit_items(&mut self, path: &str, length: usize, max: usize) {
        if length > max {
            let unit = if max == 1 { "item" } else { "items" };
            let detail = format!("must have at most {max} {unit}");
            self.push(FieldError::new(path, FieldErrorType::TooMany, detail).with_value(length));
        }
    }

    /// Adds a warning, which does not deny the request.
    pub fn warn(&mut self, warning: String) {
        self.warnings.push(warning);
    }

    /// Appends the results of another validation of the same object.
    pub fn extend(&mut self, other: Self) {
        self.errors.extend(other.errors);
        self.warnings.extend(other.warnings);
    }

    /// Appends the results for an object that is nested at the path `prefix`.
    pub fn append_nested(&mut self, prefix: &str, nested: Self) {
        for mut error in nested.errors {
            error.path = format!("{prefix}.{}", error.path);
            self.push(error);
        }
        self.warnings.extend(nested.warnings);
    }

    /// Runs `check` on `new` and keeps the errors that `old` does not have, like validation
    /// ratcheting in Kubernetes. A stored object that violates a rule therefore stays editable.
    pub fn ratchet<T>(&mut self, new: T, old: Option<T>, check: impl Fn(T, &mut Self)) {
        let (mut current, mut previous) = (Self::default(), Self::default());
        check(new, &mut current);
        if let Some(old) = old {
            check(old, &mut previous);
        }
        let previous: HashSet<&FieldError> = previous.iter().collect();
        current.errors.retain(|error| !previous.contains(error));
        self.extend(current);
    }
}

fn describe(error: &ValidationError) -> String {
    let (min, max) = (error.params.get("min"), error.params.get("max"));
    match (&error.message, min, max) {
        (Some(message), _, _) => message.to_string(),
        (None, Some(min), Some(max)) => format!("must be between {min} and {max}"),
        (None, Some(min), None) if min.as_i64() == Some(0) => "must not be negative".to_owned(),
        (None, Some(min), None) => format!("must be at least {min}"),
        (None, None, _) => error.code.to_string(),
    }
}

fn camel_case(field: &str) -> String {
    let mut words = field.split('_');
    let mut name = words.next().unwrap_or_default().to_owned();
    for word in words {
        let (head, tail) = word.split_at_checked(1).unwrap_or((word, ""));
        name.push_str(&head.to_uppercase());
        name.push_str(tail);
    }
    name
}

impl From<FieldError> for ErrorList {
    fn from(error: FieldError) -> Self {
        Self::from_iter([error])
    }
}

impl FromIterator<FieldError> for ErrorList {
    fn from_iter<I: IntoIterator<Item = FieldError>>(errors: I) -> Self {
        Self {
            errors: errors.into_iter().collect(),
            warnings: Vec::new(),
        }
    }
}

/// Formats the errors like a Kubernetes aggregate error: without duplicates, and in brackets if
/// there are several.
impl fmt::Display for ErrorList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut messages = Vec::new();
        for error in self.iter().take(MAX_MESSAGES) {
            let message = error.to_string();
            if !messages.contains(&message) {
                messages.push(message);
            }
        }
        if self.errors.len() > MAX_MESSAGES {
            messages.push(format!("and {} more", self.errors.len() - MAX_MESSAGES));
        }
        match messages.as_slice() {
            [single] => f.write_str(single),
            several => write!(f, "[{}]", several.join(", ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::FieldErrorType::*;
    use super::*;

    fn error(type_: FieldErrorType) -> FieldError {
        FieldError::new("x", type_, "detail")
    }

    #[test]
    fn formats_like_kubernetes() {
        for (type_, value, expected) in [
            (Invalid, Some(json!(-1)), "Invalid value: -1"),
            (Invalid, Some(json!("5")), r#"Invalid value: "5""#),
            (Invalid, Some(json!({"a": 1})), r#"Invalid value: {"a":1}"#),
            (Invalid, Some(Value::Null), "Invalid value: null"),
            (Required, None, "Required value"),
            (Forbidden, None, "Forbidden"),
            (Unsupported, Some(json!("y")), r#"Unsupported value: "y""#),
            (TooMany, Some(json!(2)), "Too many: 2"),
        ] {
            let errors = ErrorList::from(FieldError {
                value,
                ..error(type_)
            });
            assert_eq!(errors.to_string(), format!("x: {expected}: detail"));
        }
    }

    #[test]
    fn long_list_is_truncated() {
        let errors: ErrorList = (0..150).map(|n| error(Invalid).with_value(n)).collect();
        assert!(errors.to_string().ends_with("99: detail, and 50 more]"));
    }

    #[test]
    fn list_keeps_order_and_omits_duplicates() {
        let errors = ErrorList::from_iter([Required, Forbidden, Required].map(error));
        assert_eq!(
            errors.to_string(),
            "[x: Required value: detail, x: Forbidden: detail]"
        );
    }
}
