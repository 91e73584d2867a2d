//! Tests the annotations that the forecast advises, and that admission accepts them.

use lws_admission::set::{mutate, validate};
use lws_api::names::annotation;
use lws_model::Capabilities;
use lws_resources::revision::revision_data;

use super::*;
use crate::{Manager, Note, PolicyChange};

const NO_RESTARTS: &str = "leaderWorkerTemplate: {restartPolicy: None}";

impl Fixture {
    /// Lists the values of the annotation in the remedies.
    pub(crate) fn annotations(&self) -> Vec<String> {
        let remedies = self.forecast().remedies.into_iter();
        remedies
            .filter_map(|remedy| Some(json!(remedy)["overrides"].as_str()?.to_owned()))
            .collect()
    }

    /// Sends an update with this annotation through admission, and returns the result and the
    /// warnings.
    pub(crate) fn admit(&self, overrides: &str) -> (Value, Vec<String>) {
        let annotations = json!({"metadata": {"annotations": {annotation::OVERRIDES: overrides}}});
        let (new, old) = (merged(self.object.clone(), annotations), Some(&self.object));
        let mutated = mutate(self.kind, &new, old, "kubectl").unwrap();
        let (object, capabilities) = (mutated.object, Capabilities::default());
        let errors = validate(self.kind, &object, old, "kubectl", &capabilities);
        assert!(errors.is_empty(), "{errors} for {overrides}");
        let warnings = [mutated.warnings.as_slice(), errors.warnings()].concat();
        (object, warnings)
    }

    /// Stores the set as if it had been created with this annotation, if any.
    pub(crate) fn stored(mut self, overrides: Option<&str>) -> Self {
        if let Some(overrides) = overrides {
            self.object["metadata"]["annotations"] = json!({annotation::OVERRIDES: overrides});
        }
        self.object = mutate(self.kind, &self.object, None, "kubectl")
            .unwrap()
            .object;
        self.object["metadata"]["uid"] = json!("uid");
        self
    }

    pub(crate) fn loading_for(mut self, seconds: i64) -> Self {
        for pod in &mut self.cluster.pods {
            pod["status"]["conditions"][1]["lastTransitionTime"] = json!(at(seconds).to_string());
        }
        self
    }

    pub(crate) fn patched(mut self, fields: &str) -> Self {
        self.object = merged(self.object, yaml(fields));
        self
    }

    /// Gives the first role of a DisaggregatedSet one sub-role.
    fn with_sub_role(mut self, fields: &str) -> Self {
        self.object["spec"]["roles"][0]["subRoles"] = json!([yaml(&format!("name: p, {fields}"))]);
        self.cluster.pods[0]["metadata"]["labels"][ds_label::SUBROLE] = json!("p");
        self
    }
}

/// Returns what decides whether the pods of a set are replaced.
fn revision(kind: Kind, object: &Value) -> Value {
    let spec = &object["spec"];
    if kind == Kind::LeaderWorkerSet {
        return revision_data(&serde_json::from_value(spec.clone()).unwrap());
    }
    let ds: lws_api::disaggregatedset::DisaggregatedSet =
        serde_json::from_value(object.clone()).unwrap();
    let children = crate::restart::first_slice(&ds.into());
    json!(children[0].meta.label(lws_api::names::ds_label::REVISION))
}

/// Returns sets of both kinds that admission accepts without a warning.
fn sets() -> Vec<Fixture> {
    let slow_probe = in_pod("containers: [{name: c, startupProbe: {failureThreshold: 720}}]");
    let mut sets = Vec::new();
    for fields in [
        "",
        "replicas: 2",
        "groupIdentity: Hash",
        "startupPolicy: LeaderReady",
        "podTerminationPolicy: Parallel",
        "leaderWorkerTemplate: {size: 1}",
        "progressDeadlineSeconds: 900",
        "minReadySeconds: 5000",
        "capacityPolicy: {}",
        "failurePolicy: {startupDeadlineSeconds: 700}, progressDeadlineSeconds: 800",
        "replicas: 2, disruptionPolicy: {minAvailable: 0}",
        "rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 50%, maxUnavailable: 0}}",
        NO_RESTARTS,
        slow_probe.as_str(),
    ] {
        sets.extend([
            Fixture::lws(fields),
            Fixture::ds(1, [fields, ""]),
            Fixture::ds(3, [fields, fields]),
        ]);
    }
    let queued = "metadata: {labels: {kueue.x-k8s.io/queue-name: q}}";
    sets.extend([
        Fixture::lws("replicas: 2, rolloutStrategy: {rollingUpdateConfiguration: {partition: 1}}"),
        Fixture::lws("").patched(queued),
        Fixture::ds(1, ["", ""]).patched("spec: {progressDeadlineSeconds: 900}"),
        Fixture::ds(1, ["", ""]).with_sub_role("replicas: 1"),
        Fixture::ds(1, ["", ""]).with_sub_role("replicas: 0"),
        Fixture::ds(1, ["", ""]).with_sub_role("maxSurge: 0"),
        // These sets have an admission warning, which the advised annotation must remove.
        Fixture::lws(SURGE).patched(queued),
        Fixture::lws("disruptionPolicy: {maxUnavailable: 0}"),
    ]);
    sets
}

#[test]
fn every_annotation_is_admitted_without_a_warning_and_restarts_no_pod() {
    let mut checked = 0;
    for (free, load) in [(0, LOAD), (4, LOAD), (12, LOAD), (12, 3400)] {
        for fixture in sets() {
            let mut fixture = fixture.stored(None).with_nodes(free, "").loading_for(load);
            for quotas in [Some(Vec::new()), None] {
                fixture.cluster.quotas = quotas;
                for overrides in fixture.annotations() {
                    let (admitted, warnings) = fixture.admit(&overrides);
                    let context = format!("{overrides} for {}", fixture.object);
                    assert!(warnings.is_empty(), "{warnings:?} of {context}");
                    let [old, new] =
                        [&fixture.object, &admitted].map(|it| revision(fixture.kind, it));
                    assert_eq!(old, new, "{context}");
                    checked += 1;
                }
            }
        }
    }
    assert!(checked > sets().len(), "{checked}");
}

#[test]
fn set_without_policies_gets_the_recommended_annotation() {
    for (free, expected) in [
        (0, OVERRIDES_WITHOUT_CAPACITY),
        (4, OVERRIDES_WITH_CAPACITY),
    ] {
        for fixture in [Fixture::lws(""), Fixture::ds(1, ["", ""])] {
            assert_eq!(fixture.with_nodes(free, "").annotations(), [expected]);
        }
    }
}

#[test]
fn added_capacity_changes_the_annotation_and_keeps_its_other_keys() {
    let others = "groupIdentity: \"Hash\"\nrevisionHistoryLimit: 5\n";
    let overrides = format!("{OVERRIDES_WITHOUT_CAPACITY}{others}");
    let full = Fixture::lws("").stored(Some(&overrides));
    assert!(full.annotations().is_empty());

    let mut fixture = full.with_nodes(2, "");
    let expected = format!("{OVERRIDES_WITH_CAPACITY}{others}");
    assert_eq!(fixture.annotations(), [expected.as_str()]);
    let (admitted, warnings) = fixture.admit(&expected);
    assert!(warnings.is_empty(), "{warnings:?}");
    fixture.object = admitted;
    let outcomes = fixture.forecast().outcomes;
    assert_eq!([outcomes.drain, outcomes.rollout], [Serves, Serves]);
    assert!(fixture.annotations().is_empty());
}

#[test]
fn wait_and_deadlines_cover_a_long_load() {
    for (load, [wait, startup, progress]) in [
        (960, ["1260", "3600", "4200"]),
        (3000, ["3780", "3780", "4380"]),
    ] {
        let expected = OVERRIDES_WITH_CAPACITY
            .replace("720", wait)
            .replace("3600", startup)
            .replace("4200", progress);
        for overrides in [None, Some(OVERRIDES_WITH_CAPACITY)] {
            let fixture = Fixture::lws("").stored(overrides).with_nodes(2, "");
            let mut fixture = fixture.loading_for(load);
            let advised = fixture.annotations().concat();
            fixture.object = fixture.admit(&advised).0;
            assert_eq!(fixture.forecast().outcomes.drain, Serves, "{advised}");
            assert_eq!(advised, expected);
        }
    }
}

#[test]
fn slices_that_may_split_the_capacity_get_a_limit_in_their_annotation() {
    let fixture = Fixture::ds(3, ["", ""]).stored(Some(OVERRIDES_WITH_CAPACITY));
    let expected = OVERRIDES_WITH_CAPACITY.replace(
        "rolloutStrategy: {",
        "rolloutStrategy: {maxConcurrentSlices: 1, ",
    );
    assert_eq!(fixture.with_nodes(4, "").annotations(), [expected]);
}

#[test]
fn rolling_in_place_is_a_separate_remedy() {
    let fixture = Fixture::lws("").stored(Some(OVERRIDES_WITH_CAPACITY));
    assert_eq!(fixture.remedies()[..2], ["addCapacity", "rollInPlace"]);
    let in_place = OVERRIDES_WITH_CAPACITY.replace("1, maxUnavailable: 0", "0, maxUnavailable: 1");
    assert_eq!(fixture.annotations(), [in_place]);
}

#[test]
fn wait_that_one_role_cannot_use_is_advised_for_the_others() {
    let fixture = Fixture::ds(1, [NO_RESTARTS, ""]).with_nodes(4, "");
    assert!(!fixture.annotations().concat().contains("waitFor"));
    let edit = Remedy::Edit(PolicyChange::WaitForReplacement { seconds: 720 });
    assert!(fixture.forecast().remedies.contains(&edit));
}

#[test]
fn advice_ends_if_the_capacity_is_unknown() {
    for fixture in sets() {
        let mut fixture = fixture.stored(None);
        fixture.cluster.nodes = None;
        if let Some(first) = fixture.annotations().first() {
            fixture.object = fixture.admit(first).0;
        }
        assert_eq!(fixture.annotations(), [""; 0], "{}", fixture.object);
        assert!(!fixture.remedies().contains(&"addCapacity".to_owned()));
    }
}

#[test]
fn annotation_that_upstream_ignores_is_not_advised_again() {
    let mut fixture = Fixture::lws("").with_nodes(2, "");
    fixture.cluster.controller = Manager::Upstream;
    assert_eq!(fixture.annotations(), [OVERRIDES_WITH_CAPACITY]);

    fixture.object["metadata"]["annotations"] =
        json!({annotation::OVERRIDES: OVERRIDES_WITH_CAPACITY});
    let found = fixture.forecast();
    assert_eq!(
        [found.outcomes.drain, found.with_policies.drain],
        [down(LOAD), Serves]
    );
    assert!(fixture.annotations().is_empty());

    fixture.cluster.controller = Manager::Running;
    assert_eq!(fixture.forecast().notes, [Note::OverridesNotInEffect]);
}
