//! The input of the rules that validate one role of a DisaggregatedSet.

use std::collections::BTreeMap;

use lws_api::disaggregatedset::{Role, ScalingMode, SubRole};
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::template::PodTemplate;
use lws_model::json::raw;
use lws_resources::templates::normalize;
use serde_json::{Value, json};

use crate::set::lws::TEMPLATE_PATH;

/// A role that has a spec.
#[derive(Debug)]
pub(super) struct RoleView<'a> {
    /// The field path, such as `spec.roles[0]`.
    pub path: String,
    pub role: &'a Role,
    pub spec: &'a LeaderWorkerSetSpec,
    /// The spec as it was sent, including the unknown fields and enum values that decoding drops.
    pub raw_spec: &'a Value,
}

impl<'a> RoleView<'a> {
    /// Creates the view of the role at `index` of `ds`. Returns `None` if the role has no spec.
    pub fn new(ds: &'a Value, index: usize, role: &'a Role) -> Option<Self> {
        Some(Self {
            path: format!("spec.roles[{index}]"),
            role,
            spec: role.spec.as_ref()?,
            raw_spec: raw(ds, &format!("/spec/roles/{index}/spec")),
        })
    }

    pub fn field_path(&self, field: &str) -> String {
        format!("{}.{field}", self.path)
    }

    /// Iterates over the sub-roles with their paths.
    pub fn sub_roles(&self) -> impl Iterator<Item = (String, &'a SubRole)> {
        let sub_roles = self.role.sub_roles().iter().enumerate();
        sub_roles.map(|(index, sub_role)| (format!("{}.subRoles[{index}]", self.path), sub_role))
    }

    /// Returns whether one scaler (a DisaggregatedSetRoleScaler) sets the replicas of the whole
    /// role.
    pub fn is_external(&self) -> bool {
        !self.role.has_sub_roles() && self.role.scaling_mode() == ScalingMode::External
    }

    /// Returns whether a scaler sets the replicas of the role or of one of its sub-roles.
    pub fn has_scaler(&self) -> bool {
        self.is_external()
            || self
                .sub_roles()
                .any(|(_, it)| static_replicas(it).is_none())
    }

    /// Returns `spec.replicas`, or the sum over the sub-roles if there are any.
    pub fn replicas(&self) -> i32 {
        self.role
            .sub_roles()
            .iter()
            .map(SubRole::replicas)
            .reduce(i32::saturating_add)
            .unwrap_or(self.spec.replicas())
    }

    /// Returns whether the role differs from `old` at most in `spec.replicas`.
    pub fn is_only_scaled(&self, old: &Self) -> bool {
        let [new, old] = [self, old].map(|view| {
            let metadata = view.role.unpack_metadata();
            let mut role = json!({"metadata": metadata, "spec": view.raw_spec});
            json_patch::merge(&mut role, &json!({"spec": {"replicas": null}}));
            normalize(&role)
        });
        new == old
    }

    /// Returns whether the role has the same `scaling` and sub-roles as `old`, whatever their
    /// replicas.
    pub fn has_scaling_of(&self, old: &Self) -> bool {
        let [new, old] = [self.role, old.role].map(|role| {
            let sub_roles = role.sub_roles().iter().map(|it| {
                let settings = (it.scaling_mode(), &it.max_surge, &it.max_unavailable);
                (&it.name, settings)
            });
            (role.scaling_mode(), BTreeMap::from_iter(sub_roles))
        });
        new == old
    }

    /// Returns whether the role differs from `old` at most in its labels and annotations.
    pub fn differs_only_in_metadata(&self, old: &Self) -> bool {
        self.has_scaling_of(old)
            && self.replicas() == old.replicas()
            && normalize(self.raw_spec) == normalize(old.raw_spec)
    }

    /// Returns the paths at which the role or its pod templates set a label.
    pub fn label_paths(&self, key: &str) -> Vec<String> {
        let path = format!("metadata.labels[{key}]");
        let on_role = self.role.unpack_metadata().labels.unwrap_or_default();
        let mut paths = Vec::new();
        if on_role.contains_key(key) {
            paths.push(self.field_path(&path));
        }
        for (field, template) in self.pod_templates() {
            if template.labels().contains_key(key) {
                paths.push(self.field_path(&format!("{TEMPLATE_PATH}.{field}.{path}")));
            }
        }
        paths
    }

    /// Returns whether the role or one of its pod templates has an annotation with this value.
    pub fn has_annotation(&self, key: &str, value: &str) -> bool {
        let on_role = self.role.unpack_metadata().annotations;
        let on_pods = self.pod_templates().map(|(_, pod)| pod.annotations());
        on_role
            .into_iter()
            .chain(on_pods)
            .any(|annotations| annotations.get(key).is_some_and(|actual| actual == value))
    }

    /// Iterates over the pod templates with the names of their fields.
    pub fn pod_templates(&self) -> impl Iterator<Item = (&'static str, &'a PodTemplate)> {
        let group = &self.spec.leader_worker_template;
        let mut templates = vec![("workerTemplate", &group.worker_template)];
        if let Some(leader) = &group.leader_template {
            templates.push(("leaderTemplate", leader));
        }
        templates.into_iter()
    }
}

/// Returns the replicas of a sub-role, or `None` if a scaler sets them.
pub(super) fn static_replicas(sub_role: &SubRole) -> Option<i32> {
    if sub_role.scaling_mode() == ScalingMode::Static {
        Some(sub_role.replicas())
    } else {
        None
    }
}
