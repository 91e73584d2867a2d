//! A common view of the leader StatefulSet (Ordinal identity) and Deployment (Hash identity).

use lws_api::names::annotation;
use serde_json::{Value, json};

use crate::model::{Deployment, Lws, Meta, Pairs, StatefulSet, Uid};
use crate::plan::ownership::{Ownership, controller, is_orphan, judge};
use crate::revision::normalize;

/// The last apply of a LeaderWorkerSet's leader workload, used to skip no-op applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// Hash of the applied configuration.
    pub desired_hash: u64,
    /// UID in the response.
    pub uid: Uid,
    /// Generation in the response.
    pub generation: i64,
    /// Hash of the metadata in the response.
    pub metadata_hash: u64,
}

/// The fields that both kinds of leader workload share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload<'a> {
    pub meta: &'a Meta,
    pub template_annotations: &'a Pairs,
    pub template: Option<&'a Value>,
    selector: Option<&'a Pairs>,
    metadata_hash: u64,
    /// The managed fields from the initial create have not been moved to the apply manager yet.
    pub is_unclaimed: bool,
}

impl<'a> From<&'a StatefulSet> for Workload<'a> {
    fn from(set: &'a StatefulSet) -> Self {
        Self {
            meta: &set.meta,
            template_annotations: &set.template_annotations,
            template: set.leader_template.as_deref(),
            selector: set.selector.as_ref(),
            metadata_hash: set.metadata_hash,
            is_unclaimed: set.is_unclaimed,
        }
    }
}

impl<'a> From<&'a Deployment> for Workload<'a> {
    fn from(deployment: &'a Deployment) -> Self {
        Self {
            meta: &deployment.meta,
            template_annotations: &deployment.template_annotations,
            template: deployment.leader_template.as_deref(),
            selector: deployment.selector.as_ref(),
            metadata_hash: deployment.metadata_hash,
            is_unclaimed: deployment.is_unclaimed,
        }
    }
}

impl Workload<'_> {
    /// Returns whether the stored pod template matches `template`, ignoring server defaults. An
    /// unknown template is assumed to match, which avoids a needless rollout.
    pub fn is_made_of(&self, template: &Value) -> bool {
        let normalize = |template| normalize(&json!({"leaderTemplate": template}));
        self.template
            .is_none_or(|stored| covers(&normalize(stored), &normalize(template)))
    }

    /// Returns `spec.replicas` of the LWS as of the last apply.
    pub fn desired_replicas(&self) -> Option<u32> {
        self.meta.annotation(annotation::REPLICAS).parse().ok()
    }

    /// Returns the recorded baseline of the rollout.
    pub fn baseline(&self) -> Option<u32> {
        self.meta
            .annotation(annotation::ROLLOUT_BASELINE)
            .parse()
            .ok()
    }

    /// Returns whether the pod template is annotated for parallel termination.
    pub fn has_parallel_hint(&self) -> bool {
        has_parallel_hint(self.template_annotations)
    }

    /// Returns whether both the desired and the stored object are unchanged since the last apply.
    pub fn is_as_applied(&self, applied: Option<&Applied>, desired_hash: u64) -> bool {
        !self.is_unclaimed && applied.is_some_and(|last| *last == self.applied(desired_hash))
    }

    /// Builds the record of an apply that returned this object.
    pub fn applied(&self, desired_hash: u64) -> Applied {
        Applied {
            desired_hash,
            uid: self.meta.uid.clone(),
            generation: self.meta.generation,
            metadata_hash: self.metadata_hash,
        }
    }
}

/// Records the baseline of a rollout in the desired leader workload.
pub(super) fn record_baseline(workload: &mut Value, baseline: Option<u32>) {
    let baseline = baseline.map(|groups| groups.to_string());
    let patch = json!({"metadata": {"annotations": {annotation::ROLLOUT_BASELINE: baseline}}});
    json_patch::merge(workload, &patch);
}

/// Returns whether the annotations of a leader or its template request parallel termination.
pub fn has_parallel_hint(annotations: &Pairs) -> bool {
    annotations.text(annotation::POD_TERMINATION_POLICY) == "Parallel"
}

/// Returns whether `stored` contains all of `written`. Server defaults may have added fields.
fn covers(stored: &Value, written: &Value) -> bool {
    match (stored, written) {
        (Value::Object(stored), Value::Object(written)) => written
            .iter()
            .all(|(name, member)| stored.get(name).is_some_and(|found| covers(found, member))),
        (Value::Array(stored), Value::Array(written)) => {
            stored.len() == written.len()
                && stored
                    .iter()
                    .zip(written)
                    .all(|(found, item)| covers(found, item))
        }
        (stored, written) => stored == written,
    }
}

/// The ownership of the workload that has the LWS's name.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Found<'a> {
    Nothing,
    /// Controlled by the LWS, or an orphan that it can adopt.
    Ours(Workload<'a>),
    Foreign,
}

impl<'a> Found<'a> {
    /// Classifies a workload. Returns `None` if it is terminating or awaits garbage collection.
    pub fn judge(lws: &Lws, workload: Option<Workload<'a>>) -> Option<Self> {
        let Some(workload) = workload else {
            return Some(Self::Nothing);
        };
        match judge(workload.meta, &controller(lws)) {
            Ownership::Ours => (!workload.meta.is_terminating()).then_some(Self::Ours(workload)),
            Ownership::Leftover => None,
            Ownership::Foreign if is_orphan(workload.meta, workload.selector, lws.key()) => {
                Some(Self::Ours(workload))
            }
            Ownership::Foreign => Some(Self::Foreign),
        }
    }

    pub fn ours(self) -> Option<Workload<'a>> {
        match self {
            Self::Ours(workload) => Some(workload),
            Self::Nothing | Self::Foreign => None,
        }
    }
}
