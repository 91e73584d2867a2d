//! What runs the leaders of a set: a StatefulSet, or with Hash identity a Deployment. Both are judged, adopted and written alike.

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

/// The leader workload under the name of a set, as far as its kind does not matter.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload<'a> {
    pub meta: &'a Meta,
    pub template_annotations: &'a Pairs,
    pub template: Option<&'a Value>,
    selector: Option<&'a Pairs>,
    metadata_hash: u64,
    /// Fields that our POST wrote are not yet part of our apply (KRS-54).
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
    /// ORD-33: making this workload of `template` would leave its leaders as they are, as far as that shows. What is not known is taken to be so.
    pub fn is_made_of(&self, template: &Value) -> bool {
        let normalize = |template| normalize(&json!({"leaderTemplate": template}));
        self.template
            .is_none_or(|stored| covers(&normalize(stored), &normalize(template)))
    }

    /// Returns `spec.replicas` of the set as of the last apply.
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

    /// FAIL-94: leaders carry the hint that groups end in parallel.
    pub fn has_parallel_hint(&self) -> bool {
        has_parallel_hint(self.template_annotations)
    }

    /// KRS-57: neither what is wanted nor what is there has changed since the last apply.
    pub fn is_as_applied(&self, applied: Option<&Applied>, desired_hash: u64) -> bool {
        !self.is_unclaimed && applied.is_some_and(|last| *last == self.applied(desired_hash))
    }

    /// KRS-57: what is remembered of an apply that gave this.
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

/// FAIL-94, of the annotations of a leader or its template.
pub fn has_parallel_hint(annotations: &Pairs) -> bool {
    annotations.text(annotation::POD_TERMINATION_POLICY) == "Parallel"
}

/// The API server adds what was left out to what was written, so `stored` may have more members.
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

/// ORD-135: what stands under the name of the set, when it is nothing that will be collected.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Found<'a> {
    Nothing,
    /// Ours, or an orphan to adopt.
    Ours(Workload<'a>),
    Foreign,
}

impl<'a> Found<'a> {
    /// ORD-20 steps 4 and 5; `None` for a leftover.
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
