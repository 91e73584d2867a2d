//! Finds and reports the parts of a stored spec that this version does not understand.
//!
//! Decoding drops unknown fields and enum values, so their defaults apply. Where acting on a
//! default could replace or remove running groups, the controllers ask [`Unsupported`] first.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde::Serialize;
use serde_json::Value;

use crate::conditions::{self, Cause};
use crate::notice::{Action, Notice, Reference};

/// Type and reason of the condition, and reason of the event.
pub const UNSUPPORTED_FIELDS: &str = "UnsupportedFields";

const RESTART_POLICY: &str = ".leaderWorkerTemplate.restartPolicy";

/// Enum fields that decide how groups are built or replaced.
const ROLLOUT_FIELDS: [&str; 7] = [
    ".groupIdentity",
    RESTART_POLICY,
    ".networkConfig.subdomainPolicy",
    ".subGroupPolicy.subGroupPolicyType",
    ".placementPolicy.type",
    ".placementPolicy.subGroup.type",
    ".rolloutStrategy.type",
];

/// The parts of a stored spec that decoding dropped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unsupported {
    /// Paths of unknown fields and enum values, each with its value if that is a string.
    unknown: Vec<(String, Option<String>)>,
    /// The error for a known field whose value does not fit its type.
    error: Option<String>,
}

impl Unsupported {
    /// Marks a spec that lost a known field. Nothing may be decided from such a spec: the default
    /// that replaces the field could scale the workload down.
    pub(crate) fn undecodable(error: &str) -> Self {
        Self {
            unknown: Vec::new(),
            error: Some(error.to_owned()),
        }
    }

    /// Returns whether a known field is missing from the decoded spec.
    pub fn is_undecodable(&self) -> bool {
        self.error.is_some()
    }

    /// Compares a stored spec with its decoded form.
    pub fn find(stored: &Value, decoded: &impl Serialize) -> Self {
        let mut found = Self::default();
        found.compare("spec", stored, serde_json::to_value(decoded).ok().as_ref());
        found
    }

    fn compare(&mut self, path: &str, stored: &Value, decoded: Option<&Value>) {
        let is_empty =
            stored.is_null() || stored == "" || stored.as_array().is_some_and(Vec::is_empty);
        if is_empty || decoded == Some(stored) {
            return;
        }
        let Some(decoded) = decoded else {
            return self
                .unknown
                .push((path.to_owned(), stored.as_str().map(str::to_owned)));
        };
        for (name, field) in stored.as_object().into_iter().flatten() {
            self.compare(&format!("{path}.{name}"), field, decoded.get(name));
        }
        for (index, item) in stored.as_array().into_iter().flatten().enumerate() {
            self.compare(&format!("{path}[{index}]"), item, decoded.get(index));
        }
    }

    /// Returns whether the desired template, or the way to roll it out, is unknown.
    pub fn blocks_rollout(&self) -> bool {
        ROLLOUT_FIELDS.iter().any(|field| self.has(field))
    }

    /// Returns whether it is unknown if a failed group may be deleted.
    pub fn blocks_recreation(&self) -> bool {
        self.has(RESTART_POLICY)
    }

    /// Returns whether it is unknown where the replica count of a role comes from.
    pub fn blocks_scaling(&self) -> bool {
        self.has(".scaling.mode")
    }

    fn has(&self, suffix: &str) -> bool {
        self.unknown.iter().any(|(path, _)| path.ends_with(suffix))
    }

    /// Sets or removes the condition. Returns an event if its message is new.
    pub(crate) fn report(
        &self,
        object: impl Into<Reference>,
        generation: i64,
        conditions: &mut Vec<Condition>,
        now: Timestamp,
    ) -> Option<Notice> {
        let cause =
            (*self != Self::default()).then(|| Cause::new(UNSUPPORTED_FIELDS, self.message()));
        let known = conditions::find_true(conditions, UNSUPPORTED_FIELDS);
        let event = cause
            .as_ref()
            .filter(|cause| known.is_none_or(|known| known.message != cause.message))
            .map(|cause| {
                Notice::warning(
                    object,
                    UNSUPPORTED_FIELDS,
                    Action::Ignore,
                    cause.message.clone(),
                )
            });
        conditions::set_or_remove(conditions, UNSUPPORTED_FIELDS, cause, generation, now);
        event
    }

    /// Describes what is unknown, and the consequence.
    pub(crate) fn message(&self) -> String {
        if let Some(error) = &self.error {
            return format!("Reconciliation is paused because the spec cannot be decoded: {error}");
        }
        let effect = if self.blocks_scaling() {
            "Scaling and rollouts are paused because of"
        } else if self.blocks_recreation() {
            "Rollouts and group recreation are paused because of"
        } else if self.blocks_rollout() {
            "Rollouts are paused because of"
        } else {
            "Ignoring"
        };
        let fields: Vec<String> = self
            .unknown
            .iter()
            .map(|(path, value)| match value {
                Some(value) => format!("{path}={value:?}"),
                None => path.clone(),
            })
            .collect();
        format!(
            "{effect} fields or values that this controller version does not support: {}",
            fields.join(", ")
        )
    }
}

#[cfg(test)]
mod tests {
    use lws_api::disaggregatedset::DisaggregatedSetSpec;
    use lws_api::leaderworkerset::LeaderWorkerSetSpec;
    use serde::de::DeserializeOwned;
    use serde_json::json;

    use super::*;
    use crate::disaggregatedset::tests::fixture as ds;
    use crate::leaderworkerset::tests::fixture::{bare, demo_with, pass, settled};

    fn find<S: DeserializeOwned + Serialize>(spec: &Value) -> Unsupported {
        Unsupported::find(spec, &S::deserialize(spec).unwrap())
    }

    #[test]
    fn lists_only_what_decoding_drops() {
        let template = json!({"workerTemplate": {"spec": {"future": 1}}});
        let spec = json!({
            "future": {}, "groupIdentity": "", "leaderWorkerTemplate": template,
            "podTerminationPolicy": "Default", "startupPolicy": "Soon",
        });
        let found = find::<DisaggregatedSetSpec>(&json!({"roles": [{"name": "a", "spec": spec}]}));
        let list = r#": spec.roles[0].spec.future, spec.roles[0].spec.startupPolicy="Soon""#;
        assert!(found.message().ends_with(list), "{found:?}");
        assert!(!found.blocks_rollout());
    }

    #[test]
    fn reports_once_and_clears_the_condition() {
        let (set, mut conditions) = (demo_with(json!({})), Vec::new());
        let found = find::<LeaderWorkerSetSpec>(&json!({"future": 1}));
        for (found, expected) in [
            (&found, (true, 1)),
            (&found, (false, 1)),
            (&set.unsupported, (false, 0)),
        ] {
            let event = found.report(&set, 1, &mut conditions, Timestamp::UNIX_EPOCH);
            assert_eq!((event.is_some(), conditions.len()), expected);
        }
    }

    #[test]
    fn set_scales_but_rolls_only_if_its_template_is_understood() {
        for (spec, rolls) in [
            (json!({"future": 1}), true),
            (json!({"podTerminationPolicy": "Future"}), true),
            (json!({"groupIdentity": "Future"}), false),
            (json!({"rolloutStrategy": {"type": "Future"}}), false),
            (json!({"placementPolicy": {"type": "Future"}}), false),
            (
                json!({"leaderWorkerTemplate": {"restartPolicy": "Future"}}),
                false,
            ),
        ] {
            let mut set =
                demo_with(json!({"spec": {"replicas": 3, "leaderWorkerTemplate": {"size": 9}}}));
            set.unsupported = find::<LeaderWorkerSetSpec>(&spec);
            let writes = pass(&bare(set.clone())).writes().join(",");
            assert_eq!(writes.contains("StatefulSet"), rolls, "{spec}");
            let mut snapshot = settled(demo_with(json!({})), (2, 0), "NN");
            snapshot.lws = set.into();
            let written = pass(&snapshot).body("StatefulSet")["spec"].take();
            let size =
                &written["template"]["metadata"]["annotations"][lws_api::names::annotation::SIZE];
            assert_eq!(size == "9", rolls, "{spec}");
            assert!(rolls || written["replicas"] == 3, "{spec}");
        }
    }

    #[test]
    fn undecodable_spec_changes_only_the_status() {
        let undecodable = Unsupported::undecodable("spec.replicas: too large");
        let mut lws = demo_with(json!({}));
        lws.unsupported = undecodable.clone();
        let steps = pass(&bare(lws.clone())).plan.plan.steps;
        assert_eq!(steps.len(), 1);
        assert!(steps[0].on_success[0].note.ends_with("too large"));
        let mut conditions = Vec::new();
        undecodable.report(
            &lws,
            lws.meta.generation,
            &mut conditions,
            Timestamp::UNIX_EPOCH,
        );
        lws.status.conditions = conditions;
        assert!(pass(&bare(lws)).writes().is_empty());

        let mut set = ds::nginx(json!({}), json!({}));
        let mut child = ds::built_child(&set, 0, "907fa611", "prefill");
        std::sync::Arc::make_mut(&mut child.lws).unsupported = undecodable.clone();
        let with_bad_child = ds::snapshot(set.clone(), vec![child]);
        set.unsupported = undecodable;
        for snapshot in [with_bad_child, ds::snapshot(set, Vec::new())] {
            let planned = crate::disaggregatedset::plan(&snapshot, Timestamp::UNIX_EPOCH);
            assert_eq!(planned.plan.steps, []);
        }
    }

    #[test]
    fn disaggregated_set_acts_only_on_what_it_understands() {
        for (role, creates, scales) in [
            (json!({"future": 1}), true, true),
            (json!({"spec": {"groupIdentity": "Future"}}), false, true),
            (json!({"scaling": {"mode": "Future"}}), false, false),
        ] {
            let mut set = ds::nginx(json!({}), json!({}));
            let children =
                ["prefill", "decode"].map(|role| ds::built_child(&set, 0, "907fa611", role));
            set.spec.roles[0].spec.as_mut().unwrap().replicas = Some(7);
            set.unsupported = find::<DisaggregatedSetSpec>(&json!({"roles": [role]}));
            let writes = [Vec::new(), children.to_vec()].map(|children| {
                let snapshot = ds::snapshot(set.clone(), children);
                !crate::disaggregatedset::plan(&snapshot, Timestamp::UNIX_EPOCH)
                    .plan
                    .steps
                    .is_empty()
            });
            assert_eq!(writes, [creates, scales], "{role}");
        }
    }
}
