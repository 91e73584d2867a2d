//! PriorityClasses, which are cached only for the Volcano provider.

use k8s_openapi::api::scheduling::v1 as scheduling;

use crate::Meta;

/// The cached fields of a PriorityClass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PriorityClass {
    /// Metadata. The namespace is empty.
    pub meta: Meta,
    /// The priority of the pods in this class. A higher value is more important.
    pub value: i32,
    /// Whether this class applies to pods without a `priorityClassName` (`globalDefault`).
    pub is_global_default: bool,
}

impl From<scheduling::PriorityClass> for PriorityClass {
    fn from(class: scheduling::PriorityClass) -> Self {
        Self {
            meta: Meta::filtered(&class.metadata),
            value: class.value.unwrap_or_default(),
            is_global_default: class.global_default.unwrap_or_default(),
        }
    }
}
