//! The granularity of gang scheduling.

use lws_api::scheduling::Scheduling;

/// The *scheduling level* of `spec.scheduling`: which pods share one PodGroup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Level {
    /// One PodGroup for the whole LeaderWorkerSet.
    #[strum(serialize = "lws")]
    Set,
    /// One PodGroup per group.
    Replica,
    /// Two PodGroups per group: one for the leader and one for the workers.
    Role,
}

impl Level {
    /// Returns the configured level, which defaults to `Replica`. Returns `None` if `scheduling`
    /// has fields of several levels.
    pub fn from_spec(scheduling: &Scheduling) -> Option<Self> {
        let replica = scheduling.replica.as_ref();
        let for_lws = scheduling.scheduling_policy.is_some()
            || scheduling.scheduling_constraints.is_some()
            || scheduling.disruption_mode.is_some();
        let role = replica.is_some_and(|fields| fields.leader.is_some() || fields.worker.is_some());
        let has_replica_fields = replica.is_some_and(|fields| {
            fields.scheduling_policy.is_some()
                || fields.scheduling_constraints.is_some()
                || fields.disruption_mode.is_some()
        });
        let group = has_replica_fields || (replica.is_some() && !role);
        match (for_lws, group, role) {
            (true, false, false) => Some(Self::Set),
            (false, _, false) => Some(Self::Replica),
            (false, false, true) => Some(Self::Role),
            (true, _, true) | (true, true, false) | (false, true, true) => None,
        }
    }

    /// Returns the value of the pods' `workload-aware-scheduling` annotation.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// Parses the `workload-aware-scheduling` annotation. Older upstream releases wrote `true` for
    /// `replica`.
    pub(crate) fn from_annotation(mode: &str) -> Option<Self> {
        match mode {
            "lws" => Some(Self::Set),
            "replica" | "true" => Some(Self::Replica),
            "role" => Some(Self::Role),
            _ => None,
        }
    }
}

/// The pod annotations from which the pod webhook derives a PodGroup name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodGroupRef {
    /// Which pods share the PodGroup.
    pub level: Level,
    /// The name of the Workload. It may end in a random suffix that is unique to one leader pod.
    pub workload: String,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn spec_configures_at_most_one_scheduling_level() {
        for (scheduling, level) in [
            (json!({}), Some(Level::Replica)),
            (json!({"replica": {}}), Some(Level::Replica)),
            (
                json!({"replica": {"schedulingConstraints": {"topology": []}}}),
                Some(Level::Replica),
            ),
            (
                json!({"replica": {"schedulingPolicy": {"basic": {}}}}),
                Some(Level::Replica),
            ),
            (json!({"schedulingPolicy": {"gang": {}}}), Some(Level::Set)),
            (
                json!({"schedulingConstraints": {"topology": []}}),
                Some(Level::Set),
            ),
            (
                json!({"replica": {"worker": {"schedulingPolicy": {"gang": {}}}}}),
                Some(Level::Role),
            ),
            (json!({"replica": {"leader": {}}}), Some(Level::Role)),
            (
                json!({"schedulingPolicy": {"basic": {}}, "replica": {}}),
                None,
            ),
            (
                json!({"schedulingPolicy": {"basic": {}}, "replica": {"leader": {}}}),
                None,
            ),
            (
                json!({"replica": {"disruptionMode": {"all": {}}, "worker": {}}}),
                None,
            ),
        ] {
            let typed: Scheduling = serde_json::from_value(scheduling.clone()).unwrap();
            assert_eq!(Level::from_spec(&typed), level, "{scheduling}");
        }
    }
}
