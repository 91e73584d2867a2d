//! Adopts the children and scalers that have no owner after a restore from a backup or a deletion
//! with `--cascade=orphan`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use lws_api::names::ds_label;

use super::PlanBuilder;
use crate::controllers::disaggregatedset::children::Child;
use crate::controllers::disaggregatedset::snapshot::Snapshot;
use crate::model::{Kind, Meta, RoleScaler};
use crate::plan::events::{Action, Event};
use crate::plan::ownership::{adopt, check_owner, controller_reference};
use crate::resources::{child_lws, role_scaler};

/// The objects without an owner whose names match their labels.
pub(super) struct Orphans<'a> {
    children: Vec<Child>,
    scalers: Vec<&'a RoleScaler>,
}

impl<'a> Orphans<'a> {
    pub fn find(snapshot: &'a Snapshot) -> Self {
        let name = &snapshot.ds.key().name;
        let children = snapshot
            .orphans
            .iter()
            .filter_map(Child::from_lws)
            .filter(|child| {
                let pods = &child.lws.spec.leader_worker_template.worker_template;
                pods.label(ds_label::NAME) == Some(&**name)
                    && **child.name()
                        == child_lws::name(name, child.slice, child.revision(), child.role())
            })
            .collect();
        let scalers = snapshot
            .scalers
            .iter()
            .map(|scaler| &**scaler)
            .filter(|scaler| {
                let (role, sub_role) = scaler.target();
                let sub_role = Some(sub_role).filter(|name| !name.is_empty());
                scaler.meta.is_adoptable()
                    && *scaler.key().name == role_scaler::name(name, role, sub_role)
            })
            .collect();
        Self { children, scalers }
    }

    pub fn is_empty(&self) -> bool {
        self.children.is_empty() && self.scalers.is_empty()
    }
}

impl PlanBuilder<'_> {
    pub(super) fn adopt_orphans(&mut self, orphans: &Orphans<'_>) {
        let ds = self.ds();
        let owner = controller_reference(Kind::DisaggregatedSet, &ds.meta);
        self.push_guarded(check_owner(Kind::DisaggregatedSet, &ds.meta));
        for child in &orphans.children {
            // Children do not block the foreground deletion of their DisaggregatedSet.
            let owner = OwnerReference {
                block_owner_deletion: None,
                ..owner.clone()
            };
            self.adopt_orphan(Kind::LeaderWorkerSet, &child.lws.meta, owner);
        }
        for scaler in &orphans.scalers {
            self.adopt_orphan(Kind::RoleScaler, &scaler.meta, owner.clone());
        }
    }

    fn adopt_orphan(&mut self, kind: Kind, orphan: &Meta, owner: OwnerReference) {
        let message = format!("Failed to adopt {} {}", kind.name(), orphan.key.name);
        let failed = Event::warning(self.ds(), "FailedUpdate", Action::Update, message);
        self.push_guarded(adopt(kind, orphan, vec![owner]).event_on_failure(failed));
    }
}
