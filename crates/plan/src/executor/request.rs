//! The requests that an [`Intent`] becomes.

use std::sync::Arc;

use lws_model::{Kind, Target, Uid};
use serde_json::{Value, json};

use crate::{Intent, Precondition, Propagation, Requirement, Subresource};

/// One request to the API server.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// A POST, which fails if the name is taken.
    Create {
        /// The kind, namespace and name of the new object.
        target: Target,
        /// The complete object.
        body: Arc<Value>,
        /// Whether the caller needs the `managedFields` of the response, to convert the new entry
        /// to `Apply`.
        upgrade_managed_fields: bool,
    },
    /// POST with `dryRun=All`, which stores nothing.
    DryRun {
        /// The object to check.
        target: Target,
        /// The complete object.
        body: Arc<Value>,
    },
    /// A LIST of ResourceQuotas.
    ListQuotas {
        /// Identifies the namespace whose quotas are listed. The kind and name are ignored.
        target: Target,
    },
    /// One page of a LIST of the pods that can refer to a ComputeDomain.
    ListDomainPods {
        /// The ComputeDomain.
        target: Target,
        /// If true, lists the pods that are labeled with the ComputeDomain's name. If false, lists
        /// the pods that have no ComputeDomain label and have not ended.
        is_labeled: bool,
        /// The `continue` token of the previous page, or empty.
        page: String,
    },
    /// A GET of one object.
    Read {
        /// The object to read from the API server, bypassing the cache.
        target: Target,
    },
    /// A forced server-side apply (`application/apply-patch+yaml`).
    Apply {
        /// The existing object to apply the configuration to.
        target: Target,
        /// The configuration to apply, with `metadata.uid` as a precondition.
        body: Value,
    },
    /// A JSON merge patch (`application/merge-patch+json`).
    Patch {
        /// The object to merge the patch into.
        target: Target,
        /// The subresource to patch.
        subresource: Subresource,
        /// The patch, with `metadata.uid` and optionally `metadata.resourceVersion`.
        body: Value,
    },
    /// A strategic merge patch of the status, which merges conditions by type.
    MergeStatus {
        /// The pod whose condition is set.
        target: Target,
        /// The patch, with `metadata.uid` and optionally `metadata.resourceVersion`.
        body: Value,
    },
    /// DELETE with a UID precondition.
    Delete {
        /// The object to delete, by name.
        target: Target,
        /// The UID precondition, which protects a replacement of the same name.
        uid: Uid,
        /// The optional resourceVersion precondition.
        resource_version: Option<Arc<str>>,
        /// Whether the object remains until its dependents are deleted.
        propagation: Propagation,
        /// The grace period of a pod, or `None` for the one in its spec.
        grace_period_seconds: Option<u32>,
    },
    /// POST to the `eviction` subresource.
    Evict {
        /// The pod.
        target: Target,
        /// The UID precondition.
        uid: Uid,
    },
}

impl Request {
    /// Returns the object that the request addresses.
    pub fn target(&self) -> &Target {
        match self {
            Self::Create { target, .. }
            | Self::DryRun { target, .. }
            | Self::ListQuotas { target }
            | Self::ListDomainPods { target, .. }
            | Self::Read { target }
            | Self::Apply { target, .. }
            | Self::Patch { target, .. }
            | Self::MergeStatus { target, .. }
            | Self::Evict { target, .. }
            | Self::Delete { target, .. } => target,
        }
    }

    /// Returns whether the executor needs only the metadata of the response.
    pub fn reads_metadata_only(&self) -> bool {
        match self {
            Self::Create {
                upgrade_managed_fields,
                ..
            } => !upgrade_managed_fields,
            Self::Patch { .. } | Self::MergeStatus { .. } => true,
            Self::DryRun { target, .. } => target.kind == Kind::Pod,
            // The response to a DELETE can be a `Status` instead of the object, so it is read in
            // full.
            Self::Read { .. } | Self::Apply { .. } | Self::Delete { .. } | Self::Evict { .. } => {
                false
            }
            Self::ListQuotas { .. } | Self::ListDomainPods { .. } => false,
        }
    }

    /// Returns whether the request can change stored objects.
    pub fn is_write(&self) -> bool {
        !matches!(
            self,
            Self::Read { .. }
                | Self::ListQuotas { .. }
                | Self::ListDomainPods { .. }
                | Self::DryRun { .. }
        )
    }
}

/// Returns the main request of an intent. `page` is the `continue` token of a LIST.
pub(super) fn request(intent: Intent, page: &str) -> Request {
    match intent {
        Intent::Verify {
            target,
            requirement: requirement @ (Requirement::NoPodInDomain | Requirement::NoClaimFrom(_)),
        } => Request::ListDomainPods {
            target,
            is_labeled: requirement == Requirement::NoPodInDomain,
            page: page.to_owned(),
        },
        Intent::Verify { target, .. } => Request::Read { target },
        Intent::CheckQuotas { target, .. } => Request::ListQuotas { target },
        Intent::DryRun { target, body, .. } => Request::DryRun { target, body },
        Intent::Create {
            target,
            body,
            upgrade_managed_fields,
            on_already_exists: _,
        } => Request::Create {
            target,
            body,
            upgrade_managed_fields,
        },
        Intent::Apply {
            target,
            mut precondition,
            body,
            upgrade_managed_fields,
        } => {
            // Drop the resourceVersion precondition, which would now conflict. The preceding
            // `managedFields` patch has checked that version and then changed it.
            if upgrade_managed_fields {
                precondition.resource_version = None;
            }
            Request::Apply {
                target,
                body: with_precondition(Arc::unwrap_or_clone(body), &precondition),
            }
        }
        Intent::Patch {
            target,
            precondition,
            subresource,
            body,
        } => Request::Patch {
            target,
            subresource,
            body: with_precondition(body, &precondition),
        },
        Intent::SetCondition {
            target,
            precondition,
            condition,
        } => Request::MergeStatus {
            target,
            body: with_precondition(
                json!({"status": {"conditions": [condition]}}),
                &precondition,
            ),
        },
        Intent::Evict { target, uid } => Request::Evict { target, uid },
        Intent::Delete {
            target,
            precondition,
            propagation,
            grace_period_seconds,
        } => Request::Delete {
            target,
            uid: precondition.uid,
            resource_version: precondition.resource_version,
            propagation,
            grace_period_seconds,
        },
    }
}

fn with_precondition(mut body: Value, precondition: &Precondition) -> Value {
    let uid = precondition.uid.as_str();
    json_patch::merge(&mut body, &json!({"metadata": {"uid": uid}}));
    if let Some(version) = &precondition.resource_version {
        let metadata = json!({"resourceVersion": &**version});
        json_patch::merge(&mut body, &json!({"metadata": metadata}));
    }
    body
}
