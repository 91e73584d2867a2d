//! Builds previews with the controller's planners. These types define the JSON and YAML output.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSet};
use lws_core::controllers::leaderworkerset::Snapshot;
use lws_core::controllers::leaderworkerset::rollout::RolloutLimits;
use lws_core::model::{Ds, Lws};
use lws_core::preview::disaggregatedset::{SliceOutcome, SlicePreview};
use lws_core::preview::hash::HashPreview;
use lws_core::preview::ordinal::{InitialState, OrdinalPreview, PreviewError};
use lws_core::preview::{disaggregatedset, ordinal};
use serde::Serialize;
use serde_json::Value;

use super::fetch::{LiveState, Running};
use crate::cluster::Kind;
use crate::manifest::Manifest;
use crate::validate;
use crate::validate::AssumedConfig;

const GROUP_GAP: &str = "gap in serving: no group is ready during part of this change. \
    A rollout with maxUnavailable: 0 and maxSurge: 1 avoids that, but needs room for another group";
const LEADER_GATE: &str =
    "disruptionPolicy adds or removes the leaders' readiness gate, which replaces all groups";

/// The predicted effect of applying one object.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub kind: Kind,
    pub name: String,
    pub against: Against,
    /// The rejection message, if the object is invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub denial: Option<String>,
    /// Warnings from admission, and about availability or capacity.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Paths of the changed spec fields.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<String>,
    /// Set for a LeaderWorkerSet with Ordinal identity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<Groups>,
    /// Set for a LeaderWorkerSet with Hash identity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash_groups: Option<HashGroups>,
    /// Seconds that a LeaderWorkerSet waits for each ready group, if groups are recreated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_ready_seconds: Option<i32>,
    /// The progress deadline of a LeaderWorkerSet or of all roles, if groups are recreated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress_deadline_seconds: Option<i32>,
    /// The progress deadlines by role name, if groups are recreated and the roles differ in them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub role_progress_deadline_seconds: BTreeMap<String, i32>,
    /// Set for a DisaggregatedSet.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub slices: Vec<Slice>,
    /// The reason why the rollout cannot be predicted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preview_error: Option<String>,
}

/// The baseline of the comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Against {
    /// The object is new.
    Nothing,
    /// The object in the cluster.
    LiveObject,
    /// The object in the `--from` file.
    OtherFile,
}

/// The preview of a LeaderWorkerSet with Ordinal identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Groups {
    pub desired: u32,
    pub template_changed: bool,
    /// Indexes of the recreated groups, in order.
    pub replaced: Vec<u32>,
    /// Number of currently ready groups.
    pub ready: u32,
    /// Minimum number of ready groups during the change.
    pub lowest_ready: u32,
    /// The writes to the leader StatefulSet.
    pub steps: Vec<Step>,
}

/// A write to the leader StatefulSet, and its effects. The lists hold group indexes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Step {
    pub replicas: u32,
    pub partition: u32,
    pub replaced: Vec<u32>,
    pub created: Vec<u32>,
    pub removed: Vec<u32>,
    /// Groups that are not ready immediately after the write.
    pub not_ready: Vec<u32>,
    /// Minimum number of ready groups until the next write.
    pub lowest_ready: u32,
}

/// The preview of a LeaderWorkerSet with Hash identity. It has only group counts, because the
/// Deployment controller chooses the order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HashGroups {
    pub desired: u32,
    pub template_changed: bool,
    pub replaced: u32,
    pub created: u32,
    pub removed: u32,
    /// Number of currently ready groups.
    pub ready: u32,
    /// Minimum number of ready groups during the change.
    pub lowest_ready: u32,
    /// Maximum number of groups during the change.
    pub max_groups: u32,
}

/// The preview of one slice of a DisaggregatedSet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Slice {
    pub slice: u32,
    /// `created`, `removed`, `scaled`, `rolled` or `unchanged`.
    pub outcome: &'static str,
    /// Role names, in the order of the counts below.
    pub roles: Vec<String>,
    /// Groups before the change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<u64>,
    /// Groups after the change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<u64>,
    /// Minimum number of serving groups during the change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lowest_serving: Vec<u64>,
    /// Seconds that a rollout waits for each ready group. Empty if no role waits.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub min_ready_seconds: Vec<i32>,
    /// The steps of a rollout.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<RoleStep>,
}

/// A step of a coordinated rollout. Counts are per role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RoleStep {
    /// `ordinary`, `release`, `bootstrap`, `fallback` or `growOnly`.
    pub kind: &'static str,
    /// Groups of all old revisions.
    pub old: Vec<u64>,
    /// Groups of the new revision.
    pub new: Vec<u64>,
    /// Groups that serve right after the step.
    pub serving: Vec<u64>,
}

/// Previews an update from `old`, or a creation, without a cluster.
pub fn offline(new: &Manifest, old: Option<&Manifest>, assumed: AssumedConfig) -> Result<Report> {
    let before = old.map(validate::with_defaults);
    let result = validate::validate(new, before.as_ref(), assumed)?;
    let against = match old {
        Some(_) => Against::OtherFile,
        None => Against::Nothing,
    };
    let after = validate::with_defaults(new);
    let mut report = Report::new(new, against);
    report.warnings = result.warnings;
    report.denial = result.denial;
    if report.denial.is_some() {
        return Ok(report);
    }
    report.changes = changes(before.as_ref(), &after);
    report.warn_of_leader_gate(before.as_ref(), &after)?;
    match new.kind {
        Kind::LeaderWorkerSet => {
            let after = lws(after)?;
            let before = before.map(lws).transpose()?;
            report.preview_groups(
                &after,
                &before.as_ref().map_or(Before::Nothing, Before::Steady),
            );
        }
        Kind::DisaggregatedSet => {
            let after = ds(after)?;
            report.preview_slices(
                &after,
                match before.map(ds).transpose()? {
                    Some(before) => disaggregatedset::preview_from_steady_state(&before, &after),
                    None => disaggregatedset::preview(&after, &Default::default(), |_| None),
                },
            );
        }
    }
    Ok(report)
}

/// Previews a change to the live state.
pub fn live(new: &Manifest, state: &LiveState) -> Result<Report> {
    let against = match &state.old {
        Some(_) => Against::LiveObject,
        None => Against::Nothing,
    };
    let mut report = Report::new(new, against);
    let after = match &state.new {
        Ok(after) => after,
        Err(denial) => {
            report.denial = Some(denial.clone());
            return Ok(report);
        }
    };
    report.changes = changes(state.old.as_ref(), after);
    report.warn_of_leader_gate(state.old.as_ref(), after)?;
    match &state.running {
        Running::Nothing if new.kind == Kind::LeaderWorkerSet => {
            report.preview_groups(&lws(after.clone())?, &Before::Nothing);
        }
        Running::Nothing => {
            let after = ds(after.clone())?;
            let previews = disaggregatedset::preview(&after, &Default::default(), |_| None);
            report.preview_slices(&after, previews);
        }
        Running::Groups(snapshot) => {
            report.preview_groups(&lws(after.clone())?, &Before::Running(snapshot));
        }
        Running::Slices { children, scalers } => {
            let scaler = |leaf: &_| scalers.get(leaf).copied();
            let after = ds(after.clone())?;
            let previews = disaggregatedset::preview(&after, children, scaler);
            report.preview_slices(&after, previews);
        }
    }
    Ok(report)
}

impl Report {
    fn new(manifest: &Manifest, against: Against) -> Self {
        Self {
            kind: manifest.kind,
            name: manifest.name().to_owned(),
            against,
            denial: None,
            warnings: Vec::new(),
            changes: Vec::new(),
            groups: None,
            hash_groups: None,
            min_ready_seconds: None,
            progress_deadline_seconds: None,
            role_progress_deadline_seconds: BTreeMap::new(),
            slices: Vec::new(),
            preview_error: None,
        }
    }

    /// Explains a rollout that `disruptionPolicy` causes although no template changes.
    fn warn_of_leader_gate(&mut self, old: Option<&Value>, new: &Value) -> Result<()> {
        let Some(old) = old else {
            return Ok(());
        };
        let specs = |object: &Value| -> Result<BTreeMap<_, _>> {
            if self.kind == Kind::LeaderWorkerSet {
                return Ok([(String::new(), lws(object.clone())?.spec)].into());
            }
            let roles = ds(object.clone())?.spec.roles.into_iter();
            Ok(roles
                .filter_map(|role| Some((role.name, role.spec?)))
                .collect())
        };
        let (old, new) = (specs(old).unwrap_or_default(), specs(new)?);
        let mut pairs = new
            .iter()
            .filter_map(|(role, new)| Some((old.get(role)?, new)));
        if pairs.any(|(old, new)| old.adds_leader_gate() != new.adds_leader_gate()) {
            self.warnings.push(LEADER_GATE.to_owned());
        }
        Ok(())
    }

    fn preview_groups(&mut self, object: &Lws, before: &Before<'_>) {
        let result = match object.spec.group_identity() {
            GroupIdentity::Ordinal => {
                Groups::preview(object, before).map(|groups| self.groups = Some(groups))
            }
            GroupIdentity::Hash => {
                HashGroups::preview(object, before).map(|groups| self.hash_groups = Some(groups))
            }
        };
        if let Err(error) = result {
            self.preview_error = Some(error.to_string());
        }
        if self.groups.iter().any(|it| !it.replaced.is_empty())
            || self.hash_groups.iter().any(|it| it.replaced > 0)
        {
            self.min_ready_seconds = object.spec.min_ready_seconds.filter(|seconds| *seconds > 0);
            self.progress_deadline_seconds = object.spec.progress_deadline_seconds;
        }
        let ordinal = self.groups.iter().map(|it| (it.ready, it.lowest_ready));
        let hash = self
            .hash_groups
            .iter()
            .map(|it| (it.ready, it.lowest_ready));
        let has_gap = ordinal
            .chain(hash)
            .any(|(now, lowest)| now > 0 && lowest == 0);
        if has_gap && object.spec.replicas() > 0 {
            self.warnings.push(GROUP_GAP.to_owned());
        }
    }

    fn preview_slices(
        &mut self,
        ds: &Ds,
        previews: Result<Vec<SlicePreview>, disaggregatedset::PreviewError>,
    ) {
        match previews {
            Ok(previews) => {
                self.warnings
                    .extend(super::slice_warnings::warnings(&previews));
                self.slices = previews
                    .into_iter()
                    .map(|preview| Slice::new(ds, preview))
                    .collect();
            }
            Err(error) => self.preview_error = Some(error.to_string()),
        }
        if self.slices.iter().all(|slice| slice.steps.is_empty()) {
            return;
        }
        let (spec, roles) = (&ds.spec, &ds.spec.roles);
        let first = roles
            .first()
            .and_then(|role| spec.progress_deadline_for(role));
        if roles
            .iter()
            .all(|role| spec.progress_deadline_for(role) == first)
        {
            self.progress_deadline_seconds = first;
        } else {
            self.role_progress_deadline_seconds = roles
                .iter()
                .filter_map(|role| Some((role.name.clone(), spec.progress_deadline_for(role)?)))
                .collect();
        }
    }
}

/// The state of a LeaderWorkerSet before the change.
enum Before<'a> {
    /// It does not exist yet.
    Nothing,
    /// This object, with all groups ready.
    Steady(&'a Lws),
    /// The observed state in the cluster.
    Running(&'a Snapshot),
}

impl HashGroups {
    fn preview(object: &Lws, before: &Before<'_>) -> Result<Self, PreviewError> {
        let budget = RolloutLimits::from_spec(&object.spec)?;
        let preview = match before {
            Before::Nothing => HashPreview::for_new_lws(budget),
            Before::Steady(old) => HashPreview::from_steady_state(budget, &old.spec, &object.spec),
            Before::Running(snapshot) => HashPreview::from_snapshot(snapshot)?,
        };
        Ok(Self {
            desired: budget.desired_replicas,
            template_changed: preview.template_changed,
            replaced: preview.replaced,
            created: preview.created,
            removed: preview.removed,
            ready: preview.ready,
            lowest_ready: preview.min_ready,
            max_groups: preview.max_groups,
        })
    }
}

impl Groups {
    fn preview(object: &Lws, before: &Before<'_>) -> Result<Self, PreviewError> {
        let start = match before {
            Before::Nothing => InitialState::for_new_lws(),
            Before::Steady(old) => InitialState::from_steady_state(&old.spec, &object.spec)?,
            Before::Running(snapshot) => InitialState::from_snapshot(snapshot)?,
        };
        let budget = RolloutLimits::from_spec(&object.spec)?;
        let template_changed = start.template_changed;
        let OrdinalPreview {
            steps: rollout_steps,
            ready,
            min_ready: lowest,
        } = ordinal::simulate(budget, start)?;
        let steps: Vec<Step> = rollout_steps
            .into_iter()
            .map(|predicted| Step {
                replicas: predicted.parameters.replicas,
                partition: predicted.parameters.partition,
                replaced: predicted.replaced,
                created: predicted.created,
                removed: predicted.removed,
                not_ready: predicted.waiting,
                lowest_ready: predicted.ready,
            })
            .collect();
        Ok(Self {
            desired: budget.desired_replicas,
            template_changed,
            replaced: steps
                .iter()
                .flat_map(|step| step.replaced.clone())
                .collect(),
            ready,
            lowest_ready: lowest,
            steps,
        })
    }
}

impl Slice {
    fn new(ds: &Ds, preview: SlicePreview) -> Self {
        let SlicePreview {
            slice,
            roles,
            outcome,
        } = preview;
        let mut min_ready_seconds: Vec<i32> = roles
            .iter()
            .map(|leaf| ds.spec.roles.iter().find(|role| role.name == *leaf.role))
            .map(|role| {
                role.and_then(|role| ds.spec.min_ready_seconds_for(role))
                    .unwrap_or(0)
            })
            .collect();
        if min_ready_seconds.iter().all(|seconds| *seconds == 0) {
            min_ready_seconds.clear();
        }
        let roles = roles.iter().map(|role| role.to_string()).collect();
        let plain = |outcome, from, to| Self {
            slice,
            outcome,
            roles,
            from,
            to,
            lowest_serving: Vec::new(),
            min_ready_seconds,
            steps: Vec::new(),
        };
        match outcome {
            SliceOutcome::Created(to) => plain("created", Vec::new(), to),
            SliceOutcome::Removed => plain("removed", Vec::new(), Vec::new()),
            SliceOutcome::Scaled { from, to } => plain("scaled", from, to),
            SliceOutcome::Unchanged => plain("unchanged", Vec::new(), Vec::new()),
            SliceOutcome::Rolled {
                from,
                simulation: rollout,
            } => {
                let last = rollout.steps.last();
                let to = last.map(|step| step.target.clone()).unwrap_or_default();
                Self {
                    lowest_serving: rollout.min_serving,
                    steps: rollout.steps.into_iter().map(RoleStep::new).collect(),
                    ..plain("rolled", from, to)
                }
            }
        }
    }
}

impl RoleStep {
    fn new(step: lws_core::preview::slice::SliceStep) -> Self {
        let lws_core::preview::slice::SliceStep {
            kind,
            old,
            target,
            serving,
        } = step;
        let sum = |position: usize| old.iter().filter_map(|counts| counts.get(position)).sum();
        Self {
            kind: kind.into(),
            old: (0..target.len()).map(sum).collect(),
            new: target,
            serving,
        }
    }
}

/// Returns the paths of changed fields directly under `spec` and `spec.leaderWorkerTemplate`.
fn changes(old: Option<&Value>, new: &Value) -> Vec<String> {
    let Some(old) = old else {
        return Vec::new();
    };
    let mut paths = Vec::new();
    for path in ["spec", "spec.leaderWorkerTemplate"] {
        let pointer = format!("/{}", path.replace('.', "/"));
        let fields = |object: &Value| object.pointer(&pointer).and_then(Value::as_object).cloned();
        let (old, new) = (
            fields(old).unwrap_or_default(),
            fields(new).unwrap_or_default(),
        );
        let names = old
            .keys()
            .chain(new.keys().filter(|name| !old.contains_key(*name)));
        let differing = names.filter(|name| old.get(*name) != new.get(*name));
        paths.extend(differing.map(|name| format!("{path}.{name}")));
    }
    if paths
        .iter()
        .any(|path| path.starts_with("spec.leaderWorkerTemplate."))
    {
        paths.retain(|path| path != "spec.leaderWorkerTemplate");
    }
    paths
}

/// Decodes a LeaderWorkerSet into the controller's model.
pub fn lws(object: Value) -> Result<Lws> {
    let set: LeaderWorkerSet = serde_json::from_value(object).context("not a LeaderWorkerSet")?;
    Ok(set.into())
}

/// Decodes a DisaggregatedSet into the controller's model.
pub fn ds(object: Value) -> Result<Ds> {
    let set: DisaggregatedSet = serde_json::from_value(object).context("not a DisaggregatedSet")?;
    Ok(set.into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::manifest::parse;

    fn manifest(image: &str, spec: &str) -> Manifest {
        let template = format!("{{spec: {{containers: [{{name: c, image: '{image}'}}]}}}}");
        let text = format!(
            "{{apiVersion: leaderworkerset.x-k8s.io/v1, kind: LeaderWorkerSet, metadata: {{name: llm}}, spec: {{leaderWorkerTemplate: {{size: 2, workerTemplate: {template}}}, {spec}}}}}"
        );
        parse(&text).unwrap().remove(0)
    }

    fn report(new: &Manifest, old: Option<&Manifest>) -> Report {
        offline(new, old, AssumedConfig::default()).unwrap()
    }

    const BUDGET: &str = "replicas: 4, rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 2, maxUnavailable: 2}}";

    #[test]
    fn huge_sets_are_validated_but_not_simulated() {
        for (from, to) in [(1, 1_000_000), (1_000_000, 1), (1_000_000, 1_000_000)] {
            let old = manifest("a", &format!("replicas: {from}"));
            let report = report(&manifest("b", &format!("replicas: {to}")), Some(&old));
            assert_eq!((report.denial, report.groups), (None, None));
            assert!(report.preview_error.unwrap().contains("up to 1000 groups"));
        }
    }

    #[test]
    fn update_lists_every_step() {
        let report = report(&manifest("b", BUDGET), Some(&manifest("a", BUDGET)));
        assert_eq!(report.changes, ["spec.leaderWorkerTemplate.workerTemplate"]);
        let groups = report.groups.unwrap();
        let pairs: Vec<_> = groups
            .steps
            .iter()
            .map(|step| (step.replicas, step.partition))
            .collect();
        assert_eq!(pairs, [(6, 4), (6, 2), (6, 1), (6, 0), (4, 0)]);
        assert_eq!(
            (groups.ready, groups.lowest_ready, groups.replaced),
            (4, 2, vec![3, 2, 1, 0])
        );
    }

    #[test]
    fn preview_warns_if_no_group_serves() {
        let surge =
            "rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}},";
        for identity in ["Ordinal", "Hash"] {
            for (from, to, budget, has_gap) in [
                (1, 1, "", true),
                (1, 2, "", true),
                (1, 2, surge, false),
                (4, 8, "", false),
                (1, 0, "", false),
            ] {
                let spec =
                    |replicas| format!("{budget} replicas: {replicas}, groupIdentity: {identity}");
                let report = report(&manifest("b", &spec(to)), Some(&manifest("a", &spec(from))));
                assert_eq!(report.warnings == [GROUP_GAP], has_gap, "{report:?}");
            }
        }
    }

    #[test]
    fn scaling_and_startup_policy_recreate_no_groups() {
        let new = manifest("a", "replicas: 5, startupPolicy: LeaderReady");
        let report = report(&new, Some(&manifest("a", "replicas: 4")));
        assert_eq!(report.changes, ["spec.replicas", "spec.startupPolicy"]);
        let groups = report.groups.unwrap();
        assert!(!groups.template_changed && groups.replaced.is_empty());
        assert_eq!(groups.steps[0].created, [4]);
    }

    #[test]
    fn rejected_manifest_has_no_steps() {
        let report = report(&manifest("a", "replicas: -1"), None);
        assert!(report.denial.is_some() && report.groups.is_none());
        let hash = manifest("a", "groupIdentity: Hash");
        let report = offline(
            &hash,
            Some(&manifest("a", "replicas: 1")),
            AssumedConfig::default(),
        )
        .unwrap();
        assert!(
            report.denial.unwrap().contains("groupIdentity"),
            "immutable"
        );
    }

    #[test]
    fn hash_rollout_reports_group_counts() {
        let spec = "replicas: 4, groupIdentity: Hash";
        let report = report(&manifest("b", spec), Some(&manifest("a", spec)));
        let groups = report.hash_groups.unwrap();
        assert!(groups.template_changed && report.preview_error.is_none());
        assert_eq!((groups.replaced, groups.created, groups.removed), (4, 0, 0));
        assert_eq!(
            (groups.ready, groups.lowest_ready, groups.max_groups),
            (4, 3, 4)
        );
    }

    #[test]
    fn adding_a_disruption_policy_is_a_rollout_but_changing_it_is_not() {
        let with = |policy: &str| {
            let mut set = manifest("a", &format!("replicas: 4{policy}"));
            set.object["spec"]["leaderWorkerTemplate"]["size"] = json!(2);
            set
        };
        let new = with(", disruptionPolicy: {maxUnavailable: 1}");
        for (old, rolls) in [("", true), (", disruptionPolicy: {minAvailable: 1}", false)] {
            let report = report(&new, Some(&with(old)));
            assert_eq!(report.warnings == [LEADER_GATE], rolls);
            assert_eq!(report.groups.unwrap().template_changed, rolls);
        }
    }

    #[test]
    fn timing_is_shown_only_for_a_rollout() {
        for identity in ["groupIdentity: Ordinal", "groupIdentity: Hash"] {
            let timed = format!("{identity}, minReadySeconds: 30, progressDeadlineSeconds: 90");
            for (image, rolls) in [("a", false), ("b", true)] {
                let report = report(&manifest(image, &timed), Some(&manifest("a", identity)));
                let text = crate::preview::render::render(&[report], Default::default());
                assert_eq!(text.contains("ready for 30s"), rolls, "{text}");
                assert_eq!(text.contains("90s without progress"), rolls, "{text}");
            }
        }
    }

    #[test]
    fn changed_placement_is_a_rollout() {
        for spec in ["replicas: 4", "replicas: 4, groupIdentity: Hash"] {
            let mut placed = manifest("a", spec);
            placed.object["metadata"]["annotations"] =
                json!({lws_api::names::annotation::EXCLUSIVE_TOPOLOGY: "rack"});
            let changed = report(&placed, Some(&manifest("a", spec)));
            let ordinal = changed
                .groups
                .map(|groups| (groups.template_changed, groups.lowest_ready));
            let hash = changed
                .hash_groups
                .map(|groups| (groups.template_changed, groups.lowest_ready));
            assert_eq!(ordinal.or(hash), Some((true, 3)));
            assert_eq!(report(&placed, None).preview_error, None, "as a new set");
        }
    }

    #[test]
    fn ds_rollout_reports_steps_per_role() {
        let pair = |image: &str| {
            let role = |name: &str, replicas: i32| {
                format!(
                    "{{name: {name}, spec: {{replicas: {replicas}, leaderWorkerTemplate: {{workerTemplate: {{spec: {{containers: [{{name: c, image: '{image}'}}]}}}}}}}}}}"
                )
            };
            let text = format!(
                "{{apiVersion: disaggregatedset.x-k8s.io/v1, kind: DisaggregatedSet, metadata: {{name: pd}}, spec: {{roles: [{}, {}]}}}}",
                role("prefill", 1),
                role("decode", 2)
            );
            parse(&text).unwrap().remove(0)
        };
        let report = report(&pair("b"), Some(&pair("a")));
        let [slice] = report.slices.as_slice() else {
            panic!("{report:?}");
        };
        assert_eq!(
            (slice.outcome, slice.roles.as_slice()),
            (
                "rolled",
                ["prefill".to_owned(), "decode".to_owned()].as_slice()
            )
        );
        assert_eq!(
            (
                slice.from.as_slice(),
                slice.to.as_slice(),
                slice.lowest_serving.as_slice()
            ),
            ([1, 2].as_slice(), [1, 2].as_slice(), [0, 0].as_slice())
        );
        assert_eq!(slice.steps.len(), 4);
    }
}
