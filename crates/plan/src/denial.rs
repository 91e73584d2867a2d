//! Classifies the error messages of the API server.
//!
//! The code and reason of a `Status` are too coarse. A missing permission, an exceeded quota and a
//! violation of Pod Security are all `403 Forbidden`. A ValidatingAdmissionPolicy denies with
//! `422 Invalid`, just as validation does. A `FailedCreate` event has only the message.
//!
//! No other module depends on the wording. Callers classify a message when it arrives, and then use
//! only the result.

use lws_model::Quantity;

/// The message with which the pod webhook denies a new leader while other groups need the remaining
/// quota. It is classified as [`ApiDenial::OtherQuotaExceeded`], so the creation is retried as
/// after any quota denial.
pub const LEADER_DENIAL: &str =
    "other groups have exceeded quota, so this leader waits until they have their pods";

/// The reason for which the API server refused a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiDenial {
    /// Server-side apply cannot interpret the object, for example because of duplicate list keys.
    MalformedApply,
    /// RBAC does not allow creating the object, for example because lws was upgraded without its
    /// ClusterRole, or the requester may not write the controllers' labels.
    MissingPermission,
    /// The object would exceed a ResourceQuota.
    QuotaExceeded,
    /// The object alone exceeds the hard limit of a ResourceQuota, so deleting other objects cannot
    /// help.
    AboveHardLimit,
    /// The usage of a ResourceQuota has not been calculated yet.
    QuotaUnknown,
    /// An admission webhook has side effects, so the request cannot be a dry run.
    DryRunUnsupported,
    /// The object failed validation, so no retry of the same object can succeed.
    Invalid,
    /// A quota is exceeded, but the message comes from another source than ResourceQuota admission,
    /// such as a webhook.
    OtherQuotaExceeded,
    /// The object refers to a missing object, such as a ServiceAccount or a PriorityClass.
    MissingDependency,
    /// Any other reason, typically an admission policy.
    Other,
}

impl ApiDenial {
    /// Classifies the message of a `Status`, or of an event that quotes one.
    pub fn from_message(message: &str) -> Self {
        if message.contains("failed to create typed patch object") {
            Self::MalformedApply
        } else if message.contains("cannot create resource") || is_by_metadata_protection(message) {
            Self::MissingPermission
        } else if message.contains("exceeded quota:") {
            if is_above_hard_limit(message) {
                Self::AboveHardLimit
            } else {
                Self::QuotaExceeded
            }
        } else if message.contains("status unknown for quota:") {
            Self::QuotaUnknown
        } else if message.contains("does not support dry run") {
            Self::DryRunUnsupported
        } else if message.contains("\" is invalid: ") {
            Self::Invalid
        } else if message.contains("exceeded quota") {
            Self::OtherQuotaExceeded
        } else if message.ends_with("not found") || message.contains("no PriorityClass") {
            Self::MissingDependency
        } else {
            Self::Other
        }
    }

    /// Returns whether the request exceeded a quota.
    pub fn exceeds_quota(self) -> bool {
        matches!(
            self,
            Self::QuotaExceeded | Self::AboveHardLimit | Self::OtherQuotaExceeded
        )
    }

    /// Returns whether this denial of a dry run indicates an error in the pod template.
    pub fn is_template_error(self) -> bool {
        match self {
            // The API server did not finish checking the object, so these denials say nothing about
            // the template.
            Self::MissingPermission | Self::DryRunUnsupported => false,
            // A full quota is no template error. Quotas are checked last, so the template has
            // passed all other admission, and the rollout will free the quota of the old pods.
            Self::QuotaExceeded | Self::QuotaUnknown => false,
            Self::MalformedApply
            | Self::AboveHardLimit
            | Self::Invalid
            | Self::OtherQuotaExceeded
            | Self::MissingDependency
            | Self::Other => true,
        }
    }
}

/// The part of its name that the metadata protection policy has in every installation of lws or of
/// upstream.
pub const METADATA_PROTECTION: &str = "metadata-protection";

/// Returns whether a request was denied because it writes a controller's label or annotation.
pub fn is_by_metadata_protection(message: &str) -> bool {
    let policy = message.split("ValidatingAdmissionPolicy '").nth(1);
    policy
        .and_then(|rest| rest.split_once('\''))
        .is_some_and(|(name, _)| name.contains(METADATA_PROTECTION))
}

/// Returns whether an admission webhook or a ValidatingAdmissionPolicy has denied a request. Unlike
/// the API server's own checks, they may treat the manager differently from Kubernetes'
/// controllers.
pub(super) fn is_by_policy(message: &str) -> bool {
    message.contains("denied the request") || message.contains("ValidatingAdmissionPolicy")
}

/// Formats a message like the one with which the ResourceQuota `name` denies a request. `amounts`
/// are the requested quantity of `resource`, the used quantity and the hard limit.
pub(super) fn quota_denial(name: &str, resource: &str, amounts: [&Quantity; 3]) -> String {
    let [requested, used, limited] = amounts.map(|amount| format!("{resource}={amount}"));
    format!("exceeded quota: {name}, requested: {requested}, used: {used}, limited: {limited}")
}

/// Returns why a workload could not create a pod, from the message of its `FailedCreate` event. The
/// generated pod name and the quota usage are removed, so that the result is the same for each
/// retry.
pub fn lasting_reason(message: &str) -> String {
    let starts = [
        " is forbidden: ",
        " is invalid: ",
        " failed error: ",
        "Error creating: ",
    ];
    let found = starts.iter().find_map(|start| message.split_once(start));
    without_usage(found.map_or(message, |(_, reason)| reason))
}

/// Removes the requested and used amounts from a ResourceQuota's denial message, and keeps the
/// limit. This makes the message stable, because the usage changes with every pod in the namespace.
pub fn without_usage(message: &str) -> String {
    let Some((quota, amounts)) = message.split_once(", requested: ") else {
        return message.to_owned();
    };
    match amounts.split_once(", limited: ") {
        Some((_, limit)) => format!("{quota}, limited: {limit}"),
        None => quota.to_owned(),
    }
}

/// Returns whether the request alone exceeds a limit in the denial of a ResourceQuota. The message
/// has the form `requested: a=1,b=2, used: a=0,b=0, limited: a=4,b=1`.
fn is_above_hard_limit(message: &str) -> bool {
    let amounts = |field: &str| {
        let (_, rest) = message.split_once(field).unwrap_or_default();
        let (list, _) = rest.split_once(", ").unwrap_or((rest, ""));
        list.split(',').filter_map(|entry| {
            let (resource, amount) = entry.split_once('=')?;
            Some((resource, Quantity::parse(&amount.into())?.nanos()?))
        })
    };
    amounts(", requested: ").any(|(resource, requested)| {
        amounts(", limited: ").any(|(limited, limit)| limited == resource && requested > limit)
    })
}

/// How an admission webhook made a request fail. This is independent of [`ApiDenial`], because a
/// webhook's message can match any of its variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WebhookFailure {
    /// The API server got no answer from the webhook.
    CallFailed(WebhookCallError),
    /// The webhook answered with a denial.
    Denied,
}

/// The reason for which the API server could not call a webhook.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WebhookCallError {
    /// The API server does not trust the webhook's serving certificate.
    Certificate,
    /// The Service has no endpoints, or they refuse the connection.
    NoServer,
    /// The call timed out.
    Timeout,
    /// Any other reason.
    Other,
}

impl WebhookFailure {
    /// Classifies a message. Returns `None` if no webhook caused the failure.
    pub fn from_message(message: &str) -> Option<Self> {
        if message.contains("failed calling webhook") {
            Some(Self::CallFailed(WebhookCallError::from_message(message)))
        } else if message.contains("denied the request") {
            Some(Self::Denied)
        } else {
            None
        }
    }
}

impl WebhookCallError {
    fn from_message(message: &str) -> Self {
        if message.contains("x509") || message.contains("certificate") {
            Self::Certificate
        } else if message.contains("no endpoints") || message.contains("connection refused") {
            Self::NoServer
        } else if message.contains("deadline") || message.contains("timeout") {
            Self::Timeout
        } else {
            Self::Other
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_denials_that_depend_on_the_template_are_template_errors() {
        for (message, denial, is_template_error) in [
            (
                r#"User "manager" cannot create resource "pods""#,
                ApiDenial::MissingPermission,
                false,
            ),
            (
                r#"pods "a" is forbidden: exceeded quota: gpus"#,
                ApiDenial::QuotaExceeded,
                false,
            ),
            (
                "exceeded quota: q, requested: a=2,b=1Gi, used: a=1,b=1Gi, limited: a=2,b=1Gi",
                ApiDenial::QuotaExceeded,
                false,
            ),
            (
                "exceeded quota: q, requested: a=2,b=1Gi, used: a=1,b=0, limited: a=2,b=1G",
                ApiDenial::AboveHardLimit,
                true,
            ),
            (
                "status unknown for quota: gpus",
                ApiDenial::QuotaUnknown,
                false,
            ),
            (
                r#"admission webhook "w" does not support dry run"#,
                ApiDenial::DryRunUnsupported,
                false,
            ),
            (
                "failed to create typed patch object",
                ApiDenial::MalformedApply,
                true,
            ),
            (
                r#"Pod "a" is invalid: volume not found"#,
                ApiDenial::Invalid,
                true,
            ),
            (
                "denied the request: the team exceeded quota",
                ApiDenial::OtherQuotaExceeded,
                true,
            ),
            (
                r#"serviceaccount "s" not found"#,
                ApiDenial::MissingDependency,
                true,
            ),
            (
                "no PriorityClass with name p was found",
                ApiDenial::MissingDependency,
                true,
            ),
            ("violates PodSecurity", ApiDenial::Other, true),
        ] {
            assert_eq!(ApiDenial::from_message(message), denial, "{message}");
            assert_eq!(denial.is_template_error(), is_template_error, "{message}");
        }
    }

    #[test]
    fn failed_webhook_call_is_distinguished_from_a_denial() {
        for (detail, error) in [
            ("x509: unknown authority", WebhookCallError::Certificate),
            ("no endpoints available", WebhookCallError::NoServer),
            ("context deadline exceeded", WebhookCallError::Timeout),
            ("EOF", WebhookCallError::Other),
        ] {
            let message = format!(r#"failed calling webhook "w": {detail}"#);
            let expected = Some(WebhookFailure::CallFailed(error));
            assert_eq!(WebhookFailure::from_message(&message), expected);
        }
        let denied = r#"admission webhook "w" denied the request: Pod "a" is invalid: no image"#;
        assert_eq!(
            WebhookFailure::from_message(denied),
            Some(WebhookFailure::Denied)
        );
        assert_eq!(WebhookFailure::from_message("violates PodSecurity"), None);
    }
}
