//! Validates the values of a configuration.

use lws_admission::formats::{is_dns1035_label, is_dns1123_subdomain};
use lws_model::{ErrorList, FieldError, FieldErrorType};
use validator::ValidationError;

use super::{ClientConnection, Configuration, GangSchedulingManagement, gates};

const PROVIDERS: [&str; 2] = ["kubernetes", "volcano"];

/// Returns all invalid fields.
pub(super) fn field_errors(configuration: &Configuration) -> Vec<FieldError> {
    let mut errors = ErrorList::default();
    errors.check_bounds("webhook", &configuration.webhook);
    let certificates = &configuration.internal_cert_management;
    if certificates.enable {
        errors.check_bounds("internalCertManagement", certificates);
    }
    let mut field_errors: Vec<FieldError> = errors.iter().cloned().collect();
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

/// Validates an RFC 1035 label: at most 63 characters, starting with a letter.
pub(super) fn dns_1035_label(name: &str) -> Result<(), ValidationError> {
    if is_dns1035_label(name) {
        Ok(())
    } else {
        Err(ValidationError::new("dns_name").with_message("must be a DNS-1035 label".into()))
    }
}

/// Validates an RFC 1123 subdomain: dot-separated labels, at most 253 characters.
pub(super) fn dns_1123_subdomain(name: &str) -> Result<(), ValidationError> {
    if is_dns1123_subdomain(name) {
        Ok(())
    } else {
        Err(ValidationError::new("dns_name").with_message("must be a DNS-1123 subdomain".into()))
    }
}
