//! The ControllerRevisions of a DisaggregatedSet.

use k8s_openapi::api::apps::v1::ControllerRevision;
use k8s_openapi::apimachinery::pkg::runtime::RawExtension;
use lws_api::disaggregatedset::Role;
use lws_api::names::{annotation, ds_label, label};
use lws_model::{Ds, Kind, state};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{owned_metadata, string_map, to_json};

/// The inputs of a ControllerRevision.
#[derive(Clone, Copy, Debug)]
pub struct DsRevision<'a> {
    /// The revision label of the roles' LeaderWorkerSets.
    pub revision: &'a str,
    /// The hash of the roles.
    pub hash: &'a str,
    /// The `revision` field, which orders the history.
    pub number: i64,
    /// The value of the annotation `kubernetes.io/change-cause`.
    pub change_cause: Option<&'a str>,
    /// The `data` field, which stores the roles. [`data`] builds it.
    pub data: &'a Value,
}

impl DsRevision<'_> {
    /// Builds the ControllerRevision, with `ds` as its controller.
    pub fn build(&self, ds: &Ds) -> Value {
        let labels = string_map([
            (ds_label::NAME, &*ds.key().name),
            (ds_label::REVISION, self.revision),
            // Set this label because lws watches only the ControllerRevisions that have it. Leave
            // it empty, so that no LeaderWorkerSet selects this revision.
            (label::NAME, ""),
        ]);
        let mut metadata = owned_metadata(
            &name(ds, self.hash),
            labels,
            Kind::DisaggregatedSet,
            &ds.meta,
        );
        let cause = self
            .change_cause
            .map(|cause| (annotation::CHANGE_CAUSE, cause.to_owned()));
        let hash = state::encode_content_hash(self.hash);
        metadata.annotations = Some(string_map(cause.into_iter().chain([hash])));
        to_json(ControllerRevision {
            metadata,
            data: RawExtension(self.data.clone()),
            revision: Some(self.number),
        })
    }
}

/// Returns the name of the ControllerRevision for the roles with `hash`.
pub fn name(ds: &Ds, hash: &str) -> String {
    format!("{}-{hash}", ds.key().name)
}

/// Returns the `data` field that stores `roles`.
pub fn data(roles: &[Role]) -> Value {
    json!({"spec": {"roles": roles}})
}

/// Decodes the roles from the `data` field of a ControllerRevision.
pub fn roles(data: &Value) -> serde_json::Result<Vec<Role>> {
    Vec::deserialize(data.pointer("/spec/roles").unwrap_or(&Value::Null))
}
