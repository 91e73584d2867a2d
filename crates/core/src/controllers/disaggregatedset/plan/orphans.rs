//! Adopts the children and scalers that have no owner after a restore from a backup or a deletion
//! with `--cascade=orphan`.
//!
//! See `docs/design/disaggregatedset.md#terms` for *child*, *scaler* and related terms.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use lws_api::names::ds_label;

use super::PlanBuilder;
use crate::controllers::disaggregatedset::children::Child;
use crate::model::Kind;
use crate::plan::events::{Action, Event};
use crate::plan::ownership::{adopt, check_owner, controller_reference};
use crate::resources::{child_lws, role_scaler};

impl PlanBuilder<'_> {
    /// Adopts the orphans whose names match their labels, and returns whether there are any.
    ///
    /// Nothing else may be planned until they are adopted, because the snapshot ignores the groups
    /// of such a child and the replicas of such a scaler.
    pub(super) fn adopt_orphans(&mut self) -> bool {
        let (ds, snapshot) = (self.ds(), self.snapshot);
        let name = &ds.key().name;
        let owner = || controller_reference(Kind::DisaggregatedSet, &ds.meta);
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
            .map(|child| {
                let owner = OwnerReference {
                    block_owner_deletion: None,
                    ..owner()
                };
                adopt(Kind::LeaderWorkerSet, &child.lws.meta, vec![owner])
            });
        let scalers = snapshot
            .scalers
            .iter()
            .filter(|scaler| {
                let (role, sub_role) = scaler.target();
                let sub_role = Some(sub_role).filter(|name| !name.is_empty());
                scaler.meta.is_adoptable()
                    && *scaler.key().name == role_scaler::name(name, role, sub_role)
            })
            .map(|scaler| adopt(Kind::RoleScaler, &scaler.meta, vec![owner()]));
        let steps: Vec<_> = children.chain(scalers).collect();
        if steps.is_empty() {
            return false;
        }
        self.push(check_owner(Kind::DisaggregatedSet, &ds.meta));
        for step in steps {
            let target = step.intent.target();
            let message = format!("Failed to adopt {} {}", target.kind.name(), target.key.name);
            self.push(step.event_on_failure(Event::warning(
                ds,
                "FailedUpdate",
                Action::Update,
                message,
            )));
        }
        true
    }
}
