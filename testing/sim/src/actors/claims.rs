//! The StatefulSet controller's handling of PersistentVolumeClaims.
//!
//! Claims are created before their pod. The retention policy determines their owner, and the
//! garbage collector deletes them with that owner.

use serde_json::{Value, json};

use super::workload::controller_ref;
use super::{Write, controller, owners, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};

/// The claims of one pod.
pub(super) struct Claims<'a> {
    /// The key of the StatefulSet.
    pub(super) key: &'a Key,
    pub(super) sts: &'a Value,
    pub(super) pod: &'a str,
    /// False if a scale-down removes the pod.
    pub(super) is_desired: bool,
}

impl Claims<'_> {
    /// Returns the write that creates the next missing claim.
    pub(super) fn missing(&self, store: &Store) -> Option<Write> {
        let mut templates = self.templates();
        let template = templates.find(|template| store.get(&self.name(template)).is_none())?;
        let mut labels = template["metadata"]["labels"].clone();
        json_patch::merge(&mut labels, &self.sts["spec"]["selector"]["matchLabels"]);
        let (owners, annotations) = (self.owners(None), &template["metadata"]["annotations"]);
        let body = json!({"metadata": {"labels": labels, "annotations": annotations, "ownerReferences": owners}, "spec": template["spec"]});
        Some(Write::Create(self.name(template), body))
    }

    /// Returns a patch for the next claim whose owners do not match the retention policy.
    pub(super) fn update_owners(&self, store: &Store, pod: &Value) -> Option<Write> {
        let desired = self.owners(Some(pod));
        let mut names = self.templates().map(|template| self.name(template));
        let (name, claim) = names.find_map(|name| {
            let claim = store.get(&name)?;
            // Kubernetes leaves a claim alone that has another controller.
            if controller(claim)
                .is_some_and(|owner| owner["uid"] != uid(self.sts) && owner["uid"] != uid(pod))
            {
                return None;
            }
            let current: Vec<&Value> = owners(claim).map(|owner| &owner["uid"]).collect();
            let is_expected = current == desired.iter().map(|o| &o["uid"]).collect::<Vec<_>>();
            (!is_expected && !is_terminating(claim)).then_some((name, claim))
        })?;
        let patch = json!({"metadata": {"uid": uid(claim), "ownerReferences": desired}});
        Some(Write::Patch(name, patch))
    }

    fn templates(&self) -> impl Iterator<Item = &Value> {
        let templates = self.sts["spec"]["volumeClaimTemplates"].as_array();
        templates.into_iter().flatten()
    }

    fn name(&self, template: &Value) -> Key {
        let prefix = str_at(template, "/metadata/name").unwrap_or_default();
        let name = format!("{prefix}-{}", self.pod);
        Key::new(Kind::PersistentVolumeClaim, &self.key.namespace, &name)
    }

    fn deletes(&self, when: &str) -> bool {
        self.sts["spec"]["persistentVolumeClaimRetentionPolicy"][when] == "Delete"
    }

    /// Returns the desired owner: a scaled-down pod for `whenScaled: Delete`, otherwise the
    /// StatefulSet for `whenDeleted: Delete`.
    fn owners(&self, pod: Option<&Value>) -> Vec<Value> {
        match pod {
            Some(pod) if !self.is_desired && self.deletes("whenScaled") => {
                vec![
                    json!({"apiVersion": "v1", "kind": "Pod", "name": self.pod, "uid": uid(pod), "controller": true, "blockOwnerDeletion": true}),
                ]
            }
            _ if self.deletes("whenDeleted") => vec![controller_ref(self.key, self.sts)],
            _ => Vec::new(),
        }
    }
}
