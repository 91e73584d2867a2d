//! Builds a value of the `overrides` annotation that contains the advised changes and passes
//! admission without a warning.

use lws_admission::set::lws::startup_probe_seconds;
use lws_admission::set::mutate;
use lws_api::leaderworkerset::LeaderWorkerTemplate;
use lws_api::names::annotation::OVERRIDES;
use lws_api::template::PodTemplate;
use lws_model::Kind;
use lws_model::json::raw;
use serde::Serialize;
use serde_json::{Value, json};

use super::object::annotation_of;
use super::set::{STARTUP_SECONDS, Set, Subject, Unit};

/// The recommended `overrides` annotation if the cluster has free capacity for one more group of
/// each role.
pub const OVERRIDES_WITH_CAPACITY: &str = "\
failurePolicy: {startupDeadlineSeconds: 3600}
disruptionPolicy: {waitForReplacementSeconds: 720}
capacityPolicy: {}
rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}}
progressDeadlineSeconds: 4200
";
/// The recommended `overrides` annotation on a full cluster, and under Kueue.
pub const OVERRIDES_WITHOUT_CAPACITY: &str = "\
failurePolicy: {startupDeadlineSeconds: 3600}
disruptionPolicy: {}
capacityPolicy: {}
";
/// The `waitForReplacementSeconds` in [`OVERRIDES_WITH_CAPACITY`].
pub const WAIT_SECONDS: i64 = 720;
/// The seconds by which the advised `progressDeadlineSeconds` exceeds `startupDeadlineSeconds`.
const PROGRESS_MARGIN_SECONDS: i64 = 600;

/// An advised change to the settings of a set. None of these changes restarts a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "change", rename_all = "camelCase")]
pub enum PolicyChange {
    /// Add `failurePolicy`, `disruptionPolicy` and `capacityPolicy` to a set that has none of them.
    AddPolicies,
    /// Let drains stop only one group at a time.
    LimitEvictions,
    /// Loosen a `disruptionPolicy` that allows no eviction.
    AllowEviction,
    /// Set or raise `waitForReplacementSeconds`.
    WaitForReplacement {
        /// The new value, which covers the model's load time if that time is known.
        seconds: i64,
    },
    /// Set `maxUnavailable: 0`, and raise `maxSurge` to 1.
    Surge,
    /// Set `maxSurge: 0` and `maxUnavailable: 1`.
    RollInPlace,
    /// Set `rolloutStrategy.maxConcurrentSlices: 1`.
    UpdateOneSlice,
}

impl PolicyChange {
    /// Returns a change that makes `waitForReplacementSeconds` cover the model's load time. The new
    /// value is never lower than the current value of any role.
    pub(crate) fn wait(set: &Set<'_>) -> Self {
        let current = set.units.iter().filter_map(Unit::wait_seconds);
        let seconds = current.chain(long_load(set)).fold(WAIT_SECONDS, i64::max);
        Self::WaitForReplacement { seconds }
    }

    /// Returns whether this change is valid for every role. Only then can the `overrides`
    /// annotation make the change, because the annotation applies to all roles.
    pub(crate) fn suits_all_roles(self, set: &Set<'_>) -> bool {
        let mut units = set.all_units();
        match self {
            Self::AddPolicies | Self::UpdateOneSlice => true,
            Self::LimitEvictions | Self::AllowEviction => units
                .filter_map(|unit| unit.spec.disruption_policy.as_ref())
                .all(|policy| policy.min_available.is_none()),
            Self::WaitForReplacement { .. } => {
                let wait = "/disruptionPolicy/waitForReplacementSeconds";
                let overridden = set.overrides.as_ref().and_then(|it| it.pointer(wait));
                overridden.is_some() || units.all(Unit::supports_surge_eviction)
            }
            // The annotation would lower the `maxSurge` of one role to raise that of another.
            Self::Surge
                if lacks_surge(set) && set.units.iter().any(|it| it.limits.max_surge > 1) =>
            {
                false
            }
            Self::Surge | Self::RollInPlace => !units.any(|unit| unit.has_own_limits),
        }
    }

    fn fields(self, set: &Set<'_>) -> Value {
        let limits = |surge: u32, unavailable: u32| {
            let limits = json!({"maxSurge": surge, "maxUnavailable": unavailable});
            json!({"rolloutStrategy": {"rollingUpdateConfiguration": limits}})
        };
        let mut templates = set.all_units().map(|it| &it.spec.leader_worker_template);
        match self {
            // An empty `failurePolicy` has no effect with `restartPolicy: None`.
            Self::AddPolicies if !templates.any(LeaderWorkerTemplate::recreates_groups) => {
                json!({"disruptionPolicy": {}, "capacityPolicy": {}})
            }
            Self::AddPolicies => {
                json!({"failurePolicy": {}, "disruptionPolicy": {}, "capacityPolicy": {}})
            }
            Self::LimitEvictions | Self::AllowEviction => {
                json!({"disruptionPolicy": {"maxUnavailable": 1}})
            }
            Self::WaitForReplacement { seconds } => {
                json!({"disruptionPolicy": {"waitForReplacementSeconds": seconds}})
            }
            Self::Surge if lacks_surge(set) => limits(1, 0),
            Self::Surge => {
                json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"maxUnavailable": 0}}})
            }
            Self::RollInPlace => limits(0, 1),
            Self::UpdateOneSlice => json!({"rolloutStrategy": {"maxConcurrentSlices": 1}}),
        }
    }
}

fn lacks_surge(set: &Set<'_>) -> bool {
    set.all_units().any(|unit| unit.limits.max_surge == 0)
}

/// Returns the set's `overrides` annotation with the `changes` applied.
pub(crate) fn with_changes(set: &Set<'_>, changes: &[PolicyChange]) -> String {
    let mut fields = set.overrides.clone().unwrap_or_else(|| json!({}));
    json_patch::merge(&mut fields, &changed_fields(set, changes));
    to_yaml(&fields)
}

/// Returns the set's object as the webhook of lws would store it. `overrides` replaces the value of
/// the annotation.
pub(crate) fn admitted(subject: Subject<'_>, overrides: Option<&str>) -> Value {
    let mut object = subject.object.clone();
    let Some(overrides) = overrides.or(annotation_of(subject.object, OVERRIDES)) else {
        return object;
    };
    let annotation = json!({"metadata": {"annotations": {OVERRIDES: overrides}}});
    json_patch::merge(&mut object, &annotation);
    let mutated = mutate(subject.kind, &object, Some(subject.object), "kubectl");
    mutated.map_or(object, |it| it.object)
}

/// Returns the fields that the `changes` set, as a partial spec. Also adds or raises the startup
/// and progress deadlines where necessary.
pub(crate) fn changed_fields(set: &Set<'_>, changes: &[PolicyChange]) -> Value {
    let mut fields = json!({});
    for change in changes {
        json_patch::merge(&mut fields, &change.fields(set));
    }
    let startup = startup_deadline(set, changes);
    if let Some(seconds) = startup {
        let policy = json!({"failurePolicy": {"startupDeadlineSeconds": seconds}});
        json_patch::merge(&mut fields, &policy);
    }
    if let Some(seconds) = progress_deadline(set, changes, startup) {
        json_patch::merge(&mut fields, &json!({"progressDeadlineSeconds": seconds}));
    }
    fields
}

/// Formats `fields` as YAML with one top-level key per line. The text contains no single quote, so
/// a shell command can quote it.
pub(crate) fn to_yaml(fields: &Value) -> String {
    let mut entries = Vec::from_iter(fields.as_object().into_iter().flatten());
    entries.sort_by_key(|(key, _)| {
        OVERRIDES_WITH_CAPACITY
            .find(key.as_str())
            .unwrap_or(usize::MAX)
    });
    let lines = entries.into_iter().map(|entry| flow_entry(entry) + "\n");
    lines.collect()
}

/// Returns the seconds to allow for loading the model, or `None` unless the observed load time
/// exceeds [`WAIT_SECONDS`].
fn long_load(set: &Set<'_>) -> Option<i64> {
    let load = set.units.iter().filter_map(Unit::load_seconds).max()?;
    // Add 25% and round up to minutes, because a node that has not cached the model is slower.
    (load > WAIT_SECONDS).then_some((load + load / 4) / 60 * 60 + 60)
}

/// Returns the new `startupDeadlineSeconds`, or `None` if no change is needed or if the value would
/// be invalid for a role.
fn startup_deadline(set: &Set<'_>, changes: &[PolicyChange]) -> Option<i64> {
    let probes = set.all_units().map(seconds_for_probes);
    let needed = probes.chain(long_load(set)).max()?;
    let current = startup_deadlines(set);
    let seconds = if changes.contains(&PolicyChange::AddPolicies) {
        needed.max(STARTUP_SECONDS)
    } else if current.iter().any(|&seconds| seconds < needed) {
        current.into_iter().fold(needed, i64::max)
    } else {
        return None;
    };
    let suits = |unit: &Unit<'_>| {
        // The startup deadline must not exceed a role's own `progressDeadlineSeconds`, because the
        // `overrides` annotation cannot raise that field.
        let own = unit.spec.progress_deadline_seconds;
        let is_too_late = set.subject.kind == Kind::DisaggregatedSet
            && own.is_some_and(|it| i64::from(it) < seconds);
        unit.spec.leader_worker_template.recreates_groups() && !is_too_late
    };
    let is_valid = i32::try_from(seconds.saturating_add(PROGRESS_MARGIN_SECONDS)).is_ok();
    (is_valid && set.all_units().all(suits)).then_some(seconds)
}

/// Returns the new `progressDeadlineSeconds`, or `None` if no change is needed. Adds a deadline if
/// the `changes` set `maxSurge`. Raises an existing deadline if it could expire while a group is
/// still starting.
fn progress_deadline(
    set: &Set<'_>,
    changes: &[PolicyChange],
    new_startup: Option<i64>,
) -> Option<i64> {
    let spec = &set.subject.object["spec"];
    let startup = new_startup.or(startup_deadlines(set).into_iter().max());
    let start = startup.max(long_load(set));
    let is_needed = match spec["progressDeadlineSeconds"].as_i64() {
        Some(current) => {
            Some(current) < start.max(new_startup.map(|it| it + PROGRESS_MARGIN_SECONDS))
        }
        None => changes.contains(&PolicyChange::Surge),
    };
    let of_roles = set.all_units().filter_map(|it| it.spec.min_ready_seconds);
    let longest = of_roles
        .map(i64::from)
        .chain(spec["minReadySeconds"].as_i64())
        .chain(start)
        .fold(startup.unwrap_or(STARTUP_SECONDS), i64::max);
    is_needed.then_some(longest + PROGRESS_MARGIN_SECONDS)
}

fn startup_deadlines(set: &Set<'_>) -> Vec<i64> {
    let policies = set
        .all_units()
        .filter_map(|it| it.spec.failure_policy.as_ref());
    let deadlines = policies.filter_map(|policy| policy.startup_deadline_seconds);
    deadlines.map(i64::from).collect()
}

/// Returns the shortest startup deadline that is longer than the time limit of every startup probe
/// and the initial delay of every readiness probe.
fn seconds_for_probes(unit: &Unit<'_>) -> i64 {
    let templates = &unit.spec.leader_worker_template;
    let pods = [templates.leader_template(), &templates.worker_template];
    let lists = pods.map(|pod: &PodTemplate| [pod.containers(), pod.init_containers()].concat());
    let seconds = lists.iter().flatten().filter_map(|container| {
        let delay = raw(container, "/readinessProbe/initialDelaySeconds").as_i64();
        startup_probe_seconds(container).max(delay.map(|it| it.saturating_add(1)))
    });
    seconds.max().unwrap_or(0)
}

fn flow_entry((key, value): (&String, &Value)) -> String {
    format!("{key}: {}", flow(value))
}

/// Formats a value in the flow style of YAML.
fn flow(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            let entries = Vec::from_iter(fields.iter().map(flow_entry));
            format!("{{{}}}", entries.join(", "))
        }
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(flow)).join(", ")),
        scalar => scalar.to_string().replace('\'', "\\u0027"),
    }
}
