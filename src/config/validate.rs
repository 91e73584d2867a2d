//! Validates the values of a configuration.

use std::borrow::Cow;

use lws_core::admission::formats::{is_dns1035_label, is_dns1123_subdomain};
use lws_core::model::{FieldError, FieldErrorType};
use validator::{Validate, ValidationError, ValidationErrors};

use super::{ClientConnection, Configuration, GangSchedulingManagement, gates};

const PROVIDERS: [&str; 2] = ["kubernetes", "volcano"];

/// Returns all invalid fields.
pub(super) fn field_errors(configuration: &Configuration) -> Vec<FieldError> {
    let mut field_errors = to_field_errors("webhook", configuration.webhook.validate());
    let certificates = &configuration.internal_cert_management;
    if certificates.enable {
        field_errors.extend(to_field_errors(
            "internalCertManagement",
            certificates.validate(),
        ));
    }
    if let Some(gang) = &configuration.gang_scheduling_management {
        field_errors.extend(provider_error(gang));
    }
    field_errors.extend(gates::field_errors(&configuration.feature_gates));
    field_errors.extend(qps_error(&configuration.client_connection));
    field_errors
}

/// Rejects a `qps` that overflowed `f32`. It would be logged as YAML that cannot be loaded again.
fn qps_error(client: &ClientConnection) -> Option<FieldError> {
    let qps = client.qps;
    if qps.is_finite() {
        return None;
    }
    Some(FieldError::new(
        "clientConnection.qps",
        FieldErrorType::Invalid,
        format!("{qps}: must fit in 32 bits"),
    ))
}

/// Validates the gang scheduling provider. As in upstream, the error path omits the section name.
fn provider_error(gang: &GangSchedulingManagement) -> Option<FieldError> {
    let (kind, detail) = match gang.scheduler_provider.as_deref().unwrap_or_default() {
        "" => (
            FieldErrorType::Required,
            "must be set when gang scheduling is enabled".to_owned(),
        ),
        known if PROVIDERS.contains(&known) => return None,
        other => (
            FieldErrorType::Unsupported,
            format!("\"{other}\": supported values: {}", PROVIDERS.join(", ")),
        ),
    };
    Some(FieldError::new("schedulerProvider", kind, detail))
}

/// Converts the errors of the `validator` crate into Kubernetes field errors under `section`.
fn to_field_errors(section: &str, result: Result<(), ValidationErrors>) -> Vec<FieldError> {
    let Err(errors) = result else {
        return Vec::new();
    };
    let mut field_errors: Vec<FieldError> = errors
        .field_errors()
        .into_iter()
        .flat_map(|(field, errors)| {
            let path = format!("{section}.{}", camel_case(&field));
            errors.iter().map(move |error| {
                FieldError::new(path.clone(), FieldErrorType::Invalid, detail(error))
            })
        })
        .collect();
    field_errors.sort_by(|a, b| a.path.cmp(&b.path));
    field_errors
}

fn detail(error: &ValidationError) -> String {
    let value = error
        .params
        .get("value")
        .map(ToString::to_string)
        .unwrap_or_default();
    let reason = error.message.clone().unwrap_or_else(|| {
        match (error.params.get("min"), error.params.get("max")) {
            (Some(min), Some(max)) => Cow::Owned(format!("must be between {min} and {max}")),
            (_, _) => error.code.clone(),
        }
    });
    format!("{value}: {reason}")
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

/// Validates an RFC 1035 label: at most 63 characters, starting with a letter.
pub(super) fn dns_1035_label(name: &str) -> Result<(), ValidationError> {
    if is_dns1035_label(name) {
        Ok(())
    } else {
        Err(invalid_name("must be a DNS-1035 label", name))
    }
}

/// Validates an RFC 1123 subdomain: dot-separated labels, at most 253 characters.
pub(super) fn dns_1123_subdomain(name: &str) -> Result<(), ValidationError> {
    if is_dns1123_subdomain(name) {
        Ok(())
    } else {
        Err(invalid_name("must be a DNS-1123 subdomain", name))
    }
}

fn invalid_name(reason: &'static str, value: &str) -> ValidationError {
    let mut error = ValidationError::new("dns_name").with_message(Cow::Borrowed(reason));
    error.add_param(Cow::Borrowed("value"), &value);
    error
}
