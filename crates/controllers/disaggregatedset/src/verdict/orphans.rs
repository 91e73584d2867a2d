//! Finds the children and scalers that have no owner after a restore from a backup or a deletion
//! with `--cascade=orphan`.

use lws_api::names::ds_label;
use lws_model::{Creator, RoleScaler};
use lws_resources::{child_lws, role_scaler};

use crate::children::DsChild;
use crate::scalers::scaling_unit;
use crate::snapshot::DsSnapshot;

/// The ownerless children and scalers that the DisaggregatedSet should adopt. Anyone can set a
/// label, so an object qualifies only if it also has the name that this controller would give it.
pub(crate) struct DsOrphans<'a> {
    pub children: Vec<DsChild>,
    pub scalers: Vec<&'a RoleScaler>,
}

impl<'a> DsOrphans<'a> {
    pub fn find(snapshot: &'a DsSnapshot) -> Self {
        let name = &snapshot.ds.key().name;
        let children = snapshot
            .orphans
            .iter()
            .filter_map(DsChild::from_lws)
            .filter(|child| {
                let pods = &child.lws.spec.leader_worker_template.worker_template;
                let expected = child_lws::name(name, child.slice, child.revision(), child.role());
                pods.labels().get(ds_label::NAME).map(String::as_str) == Some(&**name)
                    && (**child.name() == expected || child.lws.predates_slices())
            })
            .collect();
        let scalers = snapshot
            .scalers
            .iter()
            .map(|scaler| &**scaler)
            .filter(|scaler| {
                let unit = scaling_unit(scaler);
                let expected = role_scaler::name(name, &unit.role, unit.sub_role.as_deref());
                scaler.meta.is_adoptable()
                    && scaler.meta.creator != Creator::OtherTool
                    && *scaler.key().name == expected
            })
            .collect();
        Self { children, scalers }
    }

    pub fn is_empty(&self) -> bool {
        self.children.is_empty() && self.scalers.is_empty()
    }
}
