//! The state of a placeholder pod.

use lws_api::names::annotation;

use super::Annotation;
use crate::model::Meta;

/// Returns the UID of the pod whose node a placeholder reserves, or an empty string.
pub fn replaced_pod(placeholder: &Meta) -> &str {
    placeholder.annotation(annotation::REPLACED_POD)
}

/// Encodes [`replaced_pod`].
pub fn encode_replaced_pod(uid: &str) -> Annotation {
    (annotation::REPLACED_POD, uid.to_owned())
}
