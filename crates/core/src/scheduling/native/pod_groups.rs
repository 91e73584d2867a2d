//! Creates a PodGroup and updates its labels, owners and `minCount`.

use std::sync::Arc;

use serde_json::{Value, json};

use super::drift::{Difference, compare, drifted};
use crate::model::{Kind, Lws, Meta, ObjectKey, PodGroup, Target, Terms};
use crate::plan::ownership::controller;
use crate::plan::{Accept, Intent, Step, Why};
use crate::scheduling::native::resources::{
    PodGroupBody, pod_group, pod_group_policy_patch, workload_reference,
};
use crate::scheduling::{Fault, Reason};

/// A desired PodGroup.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct WantedGroup<'a> {
    pub lws: &'a Lws,
    pub name: String,
    pub labels: Vec<(&'static str, String)>,
    /// The Workload as an additional owner. `None` for a parent Workload.
    pub workload: Option<&'a Meta>,
    /// The Workload name and template name in `spec.workloadRef`.
    pub made_from: (String, String),
    pub terms: Terms,
}

impl WantedGroup<'_> {
    fn key(&self) -> ObjectKey {
        self.lws.key().sibling(&self.name)
    }

    fn told(&self) -> String {
        format!("PodGroup {}", self.name)
    }

    fn foreign(&self) -> String {
        format!(
            "{} exists and is not controlled by LeaderWorkerSet {}",
            self.told(),
            self.lws.key().name
        )
    }
}

/// Returns the step, if any, that creates or updates the PodGroup.
pub(crate) fn ensure(
    wanted: &WantedGroup<'_>,
    stored: Option<&Arc<PodGroup>>,
) -> Result<Option<Step>, Fault> {
    let Some(stored) = stored else {
        return Ok(Some(create(wanted)));
    };
    let count_differs = judge(wanted, stored)?;
    let body = changes(wanted, stored, count_differs);
    let is_same = body == json!({});
    let intent = Intent::patch_unchanged(Kind::PodGroup, &stored.meta, body);
    Ok((!is_same).then(|| Step::new(Why::PodGroupDiffers, intent)))
}

fn create(wanted: &WantedGroup<'_>) -> Step {
    let (workload, template) = &wanted.made_from;
    let body = pod_group(&PodGroupBody {
        lws: wanted.lws,
        name: &wanted.name,
        labels: &wanted.labels,
        workload: wanted.workload,
        made_from: (workload, template),
        terms: &wanted.terms,
    });
    let intent = Intent::Create {
        target: Target {
            kind: Kind::PodGroup,
            key: wanted.key(),
        },
        body: Arc::new(body),
        accept: Accept::Controlled {
            by: controller(wanted.lws),
            foreign: wanted.foreign(),
        },
        claim: false,
    };
    Step::new(Why::PodGroupMissing, intent)
}

/// Returns whether `minCount` needs an update. Fails if the PodGroup is terminating, has another
/// owner, or differs in an immutable field.
pub(crate) fn judge(wanted: &WantedGroup<'_>, stored: &PodGroup) -> Result<bool, Fault> {
    if stored.meta.is_terminating() {
        return Err(Fault::new(
            Reason::CleanupBlocked,
            format!("{} is being deleted", wanted.told()),
        ));
    }
    if !stored.meta.is_controlled_by(&wanted.lws.meta.uid) {
        return Err(Fault::new(Reason::PodGroupCreateFailed, wanted.foreign()));
    }
    let (workload, template) = &wanted.made_from;
    let is_from = stored
        .made_from
        .as_ref()
        .is_some_and(|(from, of)| **from == **workload && **of == **template);
    if !is_from {
        return Err(drifted(&wanted.told()));
    }
    compare(&stored.terms, &wanted.terms, &wanted.told())
        .map(|difference| difference == Difference::Count)
}

fn changes(wanted: &WantedGroup<'_>, stored: &PodGroup, count_differs: bool) -> Value {
    let mut body = json!({});
    for (key, value) in &wanted.labels {
        if stored.meta.label(key) != value {
            let label = json!({"metadata": {"labels": {*key: value}}});
            json_patch::merge(&mut body, &label);
        }
    }
    if let Some(workload) = wanted.workload {
        let mut owners = stored.owners.iter();
        if !owners.any(|owner| owner.uid == workload.uid.as_str()) {
            let mut owners = stored.owners.clone();
            owners.push(workload_reference(workload));
            let owners = json!({"metadata": {"ownerReferences": owners}});
            json_patch::merge(&mut body, &owners);
        }
    }
    if count_differs {
        json_patch::merge(&mut body, &pod_group_policy_patch(wanted.terms.policy));
    }
    body
}
