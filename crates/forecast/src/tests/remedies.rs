//! Applies each advised remedy to each shape of a set, and compares the forecasts.

use std::collections::BTreeSet;
use std::iter::zip;

use super::*;
use crate::{CapacityCondition, Note, PolicyChange};

/// A set and its cluster, in a form that a remedy can change.
#[derive(Clone, Debug)]
struct Shape {
    /// The slices of a DisaggregatedSet with two equal roles, or `None` for a LeaderWorkerSet.
    slices: Option<u32>,
    /// The fields of the spec, or of each role's spec.
    fields: Value,
    overrides: Option<String>,
    free_nodes: usize,
}

impl Shape {
    fn forecast(&self) -> Forecast {
        let text = self.fields.to_string();
        let fields = &text[1..text.len() - 1];
        let fixture = match self.slices {
            Some(slices) => Fixture::ds(slices, [fields; 2]),
            None => Fixture::lws(fields),
        };
        let stored = fixture.stored(self.overrides.as_deref());
        stored.with_nodes(self.free_nodes, "").forecast()
    }

    fn with(&self, fields: &str) -> Self {
        Self {
            fields: merged(self.fields.clone(), yaml(fields)),
            ..self.clone()
        }
    }

    /// Applies the annotation that the forecast advises, if any. The other remedies assume it.
    fn annotated(self) -> Self {
        let remedies = self.forecast().remedies;
        let advised = remedies.iter().find_map(Remedy::overrides);
        Self {
            overrides: advised.map(str::to_owned).or(self.overrides.clone()),
            ..self
        }
    }

    /// Does what the remedy says, and then applies the annotation that is advised for the result.
    fn after(&self, remedy: &Remedy) -> Self {
        let with_capacity = |shape| Self {
            free_nodes: 12,
            ..shape
        };
        let changed = match remedy {
            Remedy::Annotate { when, .. } => {
                assert_eq!(*when, CapacityCondition::Now);
                self.clone()
            }
            Remedy::AddReadinessProbe => self.with(&in_pod(&format!(
                "containers: {}",
                pod_spec(8)["containers"]
            ))),
            Remedy::AddCapacity => with_capacity(self.clone()),
            Remedy::AllowOtherNodes => {
                with_capacity(self.with(&in_pod("nodeSelector: {kubernetes.io/hostname: null}")))
            }
            Remedy::AddGroup => self.with("replicas: 2"),
            Remedy::LeaveLostNodes { hash_helps: true } => self.with("groupIdentity: Hash"),
            Remedy::LeaveLostNodes { hash_helps: false } => {
                self.with("failurePolicy: {nodeLost: {forceDeleteAfterSeconds: 60}}")
            }
            Remedy::Edit(PolicyChange::AllowEviction) => {
                self.with("disruptionPolicy: {minAvailable: null, maxUnavailable: 1}")
            }
            other => panic!("no shape is known to get {other:?}, but {self:?} does"),
        };
        changed.annotated()
    }
}

fn shapes() -> Vec<Shape> {
    let unprobed = in_pod("containers: [{name: c, resources: {limits: {nvidia.com/gpu: 8}}}]");
    let names_group = in_pod(&format!(
        "containers: [{}]",
        merged(pod_spec(8)["containers"][0].clone(), yaml("args: [llm-0]"))
    ));
    let mut shapes = Vec::new();
    for fields in [
        "",
        "replicas: 2",
        "groupIdentity: Hash",
        "startupPolicy: LeaderReady",
        "leaderWorkerTemplate: {restartPolicy: None}",
        "leaderWorkerTemplate: {restartPolicy: Default}",
        "rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 4, maxUnavailable: 0}}",
        "rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 4, maxUnavailable: 1}}",
        "disruptionPolicy: {maxUnavailable: 0}",
        "disruptionPolicy: {minAvailable: 1}",
        "replicas: 2, disruptionPolicy: {minAvailable: 100%}",
        "capacityPolicy: {}",
        "disruptionPolicy: {waitForReplacementSeconds: 60}",
        WAIT,
        &unprobed,
        &names_group,
        &in_pod("nodeSelector: {kubernetes.io/hostname: node-0}"),
    ] {
        for slices in [None, Some(1), Some(3)] {
            shapes.extend([0, 12].map(|free_nodes| Shape {
                slices,
                fields: yaml(fields),
                overrides: None,
                free_nodes,
            }));
        }
    }
    shapes
}

fn outcomes(shape: &Shape) -> [PredictedOutcome; 4] {
    let found = shape.forecast().outcomes;
    [found.drain, found.rollout, found.crash, found.lost_node]
}

fn is_worse(before: &PredictedOutcome, after: &PredictedOutcome) -> bool {
    use PredictedOutcome::Down;
    // A probe only reveals the length of an outage.
    after > before && !matches!((before, after), (Down { seconds: None }, Down { .. }))
}

#[test]
fn each_remedy_improves_an_outcome_and_worsens_none() {
    let (mut failures, mut applied) = (Vec::new(), BTreeSet::new());
    for shape in shapes() {
        for remedy in shape.forecast().remedies {
            let base = match remedy {
                // The hook affects only running requests. Rolling in place trades a rollout that
                // waits for an outage, and is printed as that choice.
                Remedy::AddPreStopHook { .. } | Remedy::RollInPlace { .. } => continue,
                Remedy::Annotate { .. } => shape.clone(),
                _ => shape.clone().annotated(),
            };
            let (before, after) = (outcomes(&base), outcomes(&base.after(&remedy)));
            let name = json!(remedy)["remedy"].to_string();
            // The first policies also recreate hung groups, which no outcome shows.
            let adds_policies = matches!(&remedy, Remedy::Annotate { changes, .. }
                if changes.contains(&PolicyChange::AddPolicies));
            let is_useless = before == after && !adds_policies;
            if is_useless || zip(&before, &after).any(|(before, after)| is_worse(before, after)) {
                failures.push(format!("{name}: {before:?} to {after:?} for {base:?}"));
            }
            applied.insert(name);
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert_eq!(applied.len(), 7, "{applied:?}");
}

#[test]
fn rollout_in_place_is_not_advised_for_larger_groups() {
    for (message, expected) in [
        ("Add capacity", true),
        (lws_status::message::LARGER_GROUP_REMEDY, false),
    ] {
        let condition = json!({"type": "Progressing", "status": "True", "reason": "r", "message": message, "lastTransitionTime": "2026-01-01T00:00:00Z"});
        let fixture = Fixture::lws(SURGE).with_nodes(0, "");
        let found = fixture
            .patched(&format!("status: {{conditions: [{condition}]}}"))
            .forecast();
        let is_advised = found
            .remedies
            .iter()
            .any(|it| matches!(it, Remedy::RollInPlace { .. }));
        assert_eq!(is_advised, expected, "{message}");
    }
}

#[test]
fn ordinal_set_under_karpenter_is_advised_no_wait() {
    for (identity, is_managed, expected) in [
        ("Ordinal", false, true),
        ("Ordinal", true, false),
        ("Hash", true, true),
    ] {
        let mut fixture = Fixture::lws(&format!("groupIdentity: {identity}")).with_nodes(2, "");
        for node in fixture.nodes().iter_mut().filter(|_| is_managed) {
            node["metadata"]["labels"]["karpenter.sh/nodepool"] = json!("gpus");
        }
        let forecast = fixture.forecast();
        let mut advised = forecast.remedies.iter().filter_map(Remedy::overrides);
        let has_wait = advised.any(|it| it.contains("waitForReplacementSeconds"));
        assert_eq!(has_wait, expected, "{identity} {is_managed}");
        assert_eq!(
            forecast.notes.contains(&Note::OrdinalUnderKarpenter),
            !expected
        );
    }
}

#[test]
fn startup_deadline_far_above_the_load_gets_a_note_on_a_full_cluster() {
    for (deadline, free_nodes, expected) in [(3600, 0, true), (1200, 0, false), (3600, 2, false)] {
        let policy = format!("{SURGE}, failurePolicy: {{startupDeadlineSeconds: {deadline}}}");
        let notes = Fixture::lws(&policy)
            .with_nodes(free_nodes, "")
            .forecast()
            .notes;
        let has_note = notes.contains(&Note::LongStartupDeadline { load_seconds: LOAD });
        assert_eq!(has_note, expected, "{deadline} {free_nodes}");
    }
}

#[test]
fn group_that_a_service_selects_gets_no_surge_group() {
    for (selector, expected) in [
        (json!({label::NAME: "llm"}), false),
        (json!({label::NAME: "llm", label::GROUP_INDEX: "0"}), true),
        (
            json!({label::NAME: "other", label::GROUP_INDEX: "0"}),
            false,
        ),
    ] {
        let mut fixture = Fixture::lws(WAIT).with_nodes(2, "");
        let metadata = json!({"name": "api", "namespace": "ns"});
        let service = json!({"metadata": metadata, "spec": {"selector": selector}});
        fixture.cluster.services.push(service);
        let notes = fixture.forecast().notes;
        let has_note = notes.contains(&Note::NoSurgeGroupForSelectedGroup);
        assert_eq!(has_note, expected, "{selector}");
    }
}
