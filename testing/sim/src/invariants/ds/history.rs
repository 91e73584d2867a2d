//! The facts about earlier writes that the DisaggregatedSet invariants need.
//!
//! Unless noted, a UID is that of the DisaggregatedSet.

use std::collections::{BTreeMap, BTreeSet};

use lws_disaggregatedset::DsSnapshot;
use serde_json::{Value, json};

use crate::actors::{number, uid};
use crate::apiserver::str_at;
use crate::invariants::objects::elements;

/// The `spec.replicas` of each child, by revision and role.
pub type ReplicaCounts = BTreeMap<(String, String), i64>;

/// History of a run.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The revision data, by UID and generation.
    pub revision_data: BTreeMap<(String, i64), String>,
    /// The revision hash, by UID and revision data.
    pub hashes: BTreeMap<(String, String), String>,
    /// The template of the first child, by UID, revision and role.
    pub templates: BTreeMap<(String, String, String), Value>,
    /// All desired sizes of a role, by UID, revision data and role.
    pub sizes: BTreeMap<(String, String, String), BTreeSet<i64>>,
    /// Roles that ever had a DisaggregatedSetRoleScaler or sub-roles.
    pub roles_with_scaler_or_sub_roles: BTreeSet<String>,
    /// The revision data that each child was created from, by child UID.
    pub created_from: BTreeMap<String, String>,
    /// UIDs of the children that a user edited.
    pub tampered: BTreeSet<String>,
    /// UIDs of the children that were scaled while their rollout was stopped.
    pub scaled_while_stopped: BTreeSet<String>,
    /// The UIDs of the leaders that were deleted to free capacity for another group.
    pub displaced: BTreeSet<String>,
    /// Something other than the controller removed a ready group or edited a child.
    pub disrupted: bool,
    /// The DisaggregatedSet has been Available.
    pub was_available: bool,
    /// The sequence of distinct replica counts that the controller observed.
    pub steps: Vec<ReplicaCounts>,
}

impl History {
    /// Records a spec.
    pub fn record(&mut self, ds: &Value) {
        let revision_data = revision_data(ds);
        let id = (uid(ds).to_owned(), number(ds, "/metadata/generation"));
        for role in elements(&ds["spec"]["roles"]) {
            let name = str_at(role, "/name").unwrap_or_default().to_owned();
            if role.get("scaling").is_some() || role.get("subRoles").is_some() {
                self.roles_with_scaler_or_sub_roles.insert(name.clone());
            }
            let key = (id.0.clone(), revision_data.clone(), name);
            let sizes = self.sizes.entry(key).or_default();
            sizes.insert(number(role, "/spec/replicas"));
        }
        self.revision_data.insert(id, revision_data);
    }

    /// Records the replica counts in a snapshot.
    pub fn record_snapshot(&mut self, snapshot: &DsSnapshot) {
        let children = snapshot.children.list.iter();
        let counts: ReplicaCounts = children
            .map(|child| {
                let key = (child.revision().to_owned(), child.role().to_owned());
                (key, child.replicas().into())
            })
            .collect();
        if self.steps.last() != Some(&counts) {
            self.steps.push(counts);
        }
    }
}

/// Returns the *revision data*, the serialized fields that define a revision: the role specs,
/// sorted by name, without replicas and rollout strategy.
pub fn revision_data(ds: &Value) -> String {
    let mut roles: Vec<(String, Value)> = elements(&ds["spec"]["roles"])
        .map(|role| {
            let name = str_at(role, "/name").unwrap_or_default().to_owned();
            let mut spec = role["spec"].clone();
            if let Some(fields) = spec.as_object_mut() {
                fields.remove("replicas");
                fields.remove("rolloutStrategy");
            }
            (name, spec)
        })
        .collect();
    roles.sort_by(|(one, _), (other, _)| one.cmp(other));
    json!(roles).to_string()
}
