//! Tests the predictions for sets and clusters that differ from the plain case in one way.

use lws_api::names::annotation;

use super::*;
use crate::PredictedOutcome::{
    DownUntilManagerRuns, DownUntilVolumeReturns, MayBeDown, MayShareNode, MayStayDown,
    WaitsForGroups, WaitsForManager,
};
use crate::{Manager, NoForecast, Note};

const DAY: i64 = 86_400;

/// Returns the fields that give the pods' container these additional `fields`.
fn in_container(fields: &str) -> String {
    let resources = format!("resources: {{limits: {{{GPU}: 8}}}}");
    in_pod(&format!("containers: [{{name: c, {resources}, {fields}}}]"))
}

#[test]
fn probe_that_failed_long_after_the_start_does_not_count_as_a_load() {
    let with_startup_probe = in_container("startupProbe: {failureThreshold: 90}");
    for (fields, ready_after, expected) in [
        ("", 2 * DAY, None),
        ("replicas: 2", 2 * DAY, Some(LOAD)),
        ("replicas: 2", LOAD + 60, Some(LOAD)),
        (with_startup_probe.as_str(), 900, Some(900)),
        (with_startup_probe.as_str(), 1800, None),
    ] {
        let mut fixture = Fixture::lws(fields).with_nodes(2, "");
        let ready = &mut fixture.cluster.pods[0]["status"]["conditions"][1];
        ready["lastTransitionTime"] = json!(at(ready_after).to_string());
        assert_eq!(fixture.forecast().load_seconds, expected, "{fields}");
        if expected.is_none() {
            assert_eq!(fixture.annotations(), [OVERRIDES_WITH_CAPACITY]);
        }
    }
}

#[test]
fn host_port_can_be_used_once_per_node() {
    let fields = in_container("ports: [{containerPort: 80, hostPort: 80}]");
    let large = "status: {allocatable: {nvidia.com/gpu: 16}}";
    assert_eq!(
        Fixture::lws(&fields).with_nodes(1, large).capacity(),
        "nodes"
    );
    for (other_port, expected) in [(80, "nodes"), (81, "yes")] {
        let mut fixture = Fixture::lws(&fields).with_nodes(2, "");
        let container = json!({"ports": [{"containerPort": other_port}]});
        let spec = json!({"nodeName": "node-3", "hostNetwork": true, "containers": [container]});
        fixture.cluster.pods.push(json!({"spec": spec}));
        assert_eq!(fixture.capacity(), expected);
    }
}

#[test]
fn capacity_is_unknown_if_the_group_would_have_to_preempt_pods() {
    for (own, other_priority, expected) in [
        ("priority: 0", -1, "preemption"),
        ("priority: 0", 0, "nodes"),
        ("priority: 9, preemptionPolicy: Never", -1, "nodes"),
    ] {
        let fixture = Fixture::lws("").with_nodes(2, "");
        let mut fixture = fixture.with_pods(&format!("spec: {{{own}}}"));
        let placed = json!({"nodeName": "node-3", "priority": other_priority});
        fixture
            .cluster
            .pods
            .push(json!({"spec": merged(pod_spec(8), placed)}));
        assert_eq!(fixture.capacity(), expected, "{own}");
    }
}

#[test]
fn exclusive_group_can_return_to_its_drained_domain() {
    let exclusive = "placementPolicy: {type: ExclusiveTopology, topology: rack}";
    for (policies, in_own_rack, expected) in [
        ("", 0, MayStayDown),
        ("", 1, down(LOAD)),
        ("capacityPolicy: {}", 0, down(LOAD + 300)),
        (WAIT, 0, Serves),
    ] {
        let fixture = Fixture::lws(&format!("{exclusive}, {policies}")).with_nodes(2, "");
        let fixture = fixture.with_nodes(in_own_rack, "metadata: {labels: {rack: used}}");
        assert_eq!(fixture.forecast().outcomes.drain, expected, "{policies}");
    }
}

#[test]
fn surge_group_is_not_advised_beside_a_read_write_once_claim() {
    let volumes = "volumes: [{persistentVolumeClaim: {claimName: model}}]";
    let leader = format!("leaderTemplate: {{spec: {{containers: [{{name: c}}], {volumes}}}}}");
    // Each group has its leader on another node.
    for (mode, replicas, may_surge) in [
        ("ReadWriteOnce", 1, false),
        ("ReadWriteOncePod", 1, false),
        ("ReadWriteOnce", 2, true),
        ("ReadWriteMany", 1, true),
    ] {
        let fields = format!("replicas: {replicas}, leaderWorkerTemplate: {{{leader}}}");
        let mut fixture = Fixture::lws(&fields).with_nodes(2, "");
        for leader in fixture.cluster.pods.iter_mut().step_by(2) {
            json_patch::merge(&mut leader["spec"], &yaml(volumes));
        }
        fixture.cluster.volumes = vec![yaml("metadata: {name: v}")];
        fixture.cluster.claims = vec![yaml(&format!(
            "metadata: {{name: model, namespace: ns}}, spec: {{volumeName: v, accessModes: [{mode}]}}"
        ))];
        let remedies = fixture.forecast().remedies;
        let mut advised = remedies.iter().filter_map(Remedy::overrides).peekable();
        assert!(advised.peek().is_some(), "{mode} {replicas}");
        let surges = |it: &str| it.contains("waitForReplacementSeconds") || it.contains("maxSurge");
        assert_eq!(advised.any(surges), may_surge, "{mode} {replicas}");
    }
}

#[test]
fn group_cannot_leave_the_node_of_its_local_volume() {
    let volumes = "volumes: [{persistentVolumeClaim: {claimName: model}}]";
    for (rack, expected) in [("own", DownUntilVolumeReturns), ("free", Serves)] {
        let leader = "leaderTemplate: {spec: {containers: [{name: c}], VOLUMES}}";
        let leader = leader.replace("VOLUMES", volumes);
        let fields = format!("{WAIT}, leaderWorkerTemplate: {{{leader}}}");
        let mut fixture = Fixture::lws(&fields).with_nodes(2, "");
        json_patch::merge(&mut fixture.cluster.pods[0]["spec"], &yaml(volumes));
        fixture.nodes()[0]["metadata"]["labels"]["rack"] = json!("own");
        let term = format!("{{matchExpressions: [{{key: rack, operator: In, values: [{rack}]}}]}}");
        let affinity = format!("nodeAffinity: {{required: {{nodeSelectorTerms: [{term}]}}}}");
        fixture.cluster.volumes = vec![yaml(&format!(
            "metadata: {{name: v}}, spec: {{{affinity}}}"
        ))];
        fixture.cluster.claims = vec![yaml(
            "metadata: {name: model, namespace: ns}, spec: {volumeName: v, accessModes: [ReadOnlyMany]}",
        )];
        assert_eq!(*fixture.forecast().outcomes.drain.given(true), expected);

        fixture.cluster.volumes.clear();
        assert!(fixture.forecast().notes.contains(&Note::VolumeMayBeLocal));
    }
}

#[test]
fn outage_includes_a_known_sleep() {
    // The outages of a drain, a rollout and a crash, beyond the load.
    for (hook, fields, expected) in [
        ("sleep: {seconds: 20}", "", [20, 20, 20]),
        ("exec: {command: [/bin/sh, -c, sleep 20]}", "", [20, 20, 20]),
        ("sleep: {seconds: 60}", "", [30, 30, 30]),
        ("sleep: {seconds: 20}", "failurePolicy: {}", [20, 20, 2]),
        ("exec: {command: [drain]}", "", [0, 0, 0]),
    ] {
        let mut fixture = Fixture::lws(fields).with_nodes(2, "");
        let container = &mut fixture.cluster.pods[0]["spec"]["containers"][0];
        container["lifecycle"] = json!({"preStop": yaml(hook)});
        let Forecast {
            outcomes, notes, ..
        } = fixture.forecast();
        let found = [outcomes.drain, outcomes.rollout, outcomes.crash];
        assert_eq!(found, expected.map(|it| down(LOAD + it)), "{hook}");
        let unknown = Note::UnknownHookDuration {
            grace_period_seconds: 30,
        };
        assert_eq!(notes.contains(&unknown), hook.contains("drain"));
    }
}

#[test]
fn hook_is_advised_only_after_the_probe() {
    let fixture = Fixture::lws(&in_pod("containers: [{name: c}]"));
    assert_eq!(fixture.remedies()[0], "addReadinessProbe");
    assert!(!fixture.remedies().contains(&"addPreStopHook".to_owned()));
}

#[test]
fn groups_of_a_manifest_may_share_a_node_that_fits_both() {
    for (gpus, expected) in [(8, Degraded), (16, MayShareNode)] {
        let node = format!("status: {{allocatable: {{{GPU}: {gpus}}}}}");
        let mut fixture =
            Fixture::new(Kind::LeaderWorkerSet, spec("replicas: 2")).with_nodes(6, &node);
        assert_eq!(fixture.forecast().outcomes.lost_node, expected);
        fixture.cluster.nodes = None;
        assert_eq!(fixture.forecast().notes, [Note::GroupsMayShareNode]);
    }
}

#[test]
fn notes_name_what_the_outcomes_do_not_show() {
    let probed = in_container("readinessProbe: {httpGet: {port: 80}}");
    let queued = "metadata: {labels: {kueue.x-k8s.io/queue-name: q}}";
    for (fixture, expected) in [
        (
            Fixture::lws("leaderWorkerTemplate: {restartPolicy: None}"),
            Note::NoSurgeGroupWithoutRestarts,
        ),
        (
            Fixture::lws("").patched(queued),
            Note::NoSurgeGroupUnderKueue,
        ),
        (Fixture::lws(&probed), Note::WorkersMayServe),
    ] {
        assert_eq!(fixture.with_nodes(2, "").forecast().notes, [expected]);
    }
}

#[test]
fn no_policy_acts_while_the_manager_is_stopped() {
    let mut fixture = Fixture::lws(&format!("{WAIT}, {SURGE}")).with_nodes(2, "");
    fixture.cluster.controller = Manager::Stopped;
    let found = fixture.forecast();
    let outcomes = [found.outcomes.drain, found.outcomes.rollout];
    assert_eq!(outcomes, [DownUntilManagerRuns, WaitsForManager]);
    assert_eq!(found.remedies, []);
}

#[test]
fn upstream_has_no_policies_and_may_stop_a_role_of_one_group() {
    let hash = format!("{WAIT}, failurePolicy: {{}}, groupIdentity: Hash");
    for (mut fixture, expected) in [
        (
            Fixture::lws(&hash),
            [down(LOAD), down(LOAD), DownUntilNodeReturns],
        ),
        (
            Fixture::ds(1, ["", SURGE]),
            [down(LOAD), MayBeDown, DownUntilNodeReturns],
        ),
        (
            Fixture::ds(1, [SURGE, SURGE]),
            [down(LOAD), Serves, DownUntilNodeReturns],
        ),
    ] {
        fixture.cluster.controller = Manager::Upstream;
        let found = fixture.with_nodes(4, "").forecast().outcomes;
        assert_eq!([found.drain, found.rollout, found.lost_node], expected);
    }
}

#[test]
fn only_ready_groups_count_as_serving() {
    for (fields, drain) in [("", down(LOAD)), ("disruptionPolicy: {}", WaitsForGroups)] {
        let mut fixture = Fixture::lws(&format!("replicas: 2, {fields}")).with_nodes(2, "");
        fixture.make_unready(1);
        let found = fixture.forecast();
        assert_eq!(
            [found.outcomes.drain, found.outcomes.crash],
            [drain, down(LOAD)]
        );
        assert_eq!(found.notes, [Note::UnreadyGroups { ready: 1 }]);

        fixture.make_unready(2);
        let found = forecast(&[fixture.subject()], &fixture.cluster, &[]);
        assert_eq!(found, [Err(NoForecast::NotServing)]);
    }
}

/// Returns a status in which each of these conditions is true, with its reason.
fn status(conditions: &[(&str, &str)]) -> String {
    let conditions = conditions.iter().map(|(kind, reason)| {
        json!({
            "type": kind, "status": "True", "reason": reason, "message": "",
            "lastTransitionTime": at(0).to_string(),
        })
    });
    format!(
        "status: {}",
        json!({"conditions": Vec::from_iter(conditions)})
    )
}

#[test]
fn drain_gets_a_surge_group_unless_a_rollout_is_active() {
    let rolling = |kind, reason| status(&[("UpdateInProgress", "r"), (kind, reason)]);
    let partition = "spec: {rolloutStrategy: {rollingUpdateConfiguration: {partition: 1}}}";
    let smaller = "spec: {leaderWorkerTemplate: {size: 1}}";
    let at_partition = format!("{partition}, status: {{record: {{phase: Idle, held: true}}}}");
    let paused = "status: {record: {phase: Updating, held: true}}";
    let paused_and_smaller = format!("{paused}, {smaller}");
    for (conditions, patch, free, expected) in [
        (rolling("Progressing", "r"), "", 2, MayBeDown),
        (rolling("Progressing", "r"), partition, 2, MayBeDown),
        (
            status(&[("Reconciling", "WaitingForSurgeEviction")]),
            "",
            2,
            MayBeDown,
        ),
        (rolling("Available", "r"), &at_partition, 2, Serves),
        (rolling("Paused", "r"), paused, 2, Serves),
        (
            rolling("Stalled", "ProgressDeadlineExceeded"),
            "",
            2,
            Serves,
        ),
        (rolling("Stalled", "TemplateRejected"), "", 2, Serves),
        (rolling("Paused", "r"), paused, 1, MayBeDown),
        (rolling("Paused", "r"), &paused_and_smaller, 1, MayBeDown),
    ] {
        let fixture = Fixture::lws(WAIT).with_nodes(free, "");
        let found = fixture.patched(&conditions).patched(patch).forecast();
        assert_eq!(found.outcomes.drain, expected, "{conditions} {patch}");
        let note = if patch.contains("held") {
            Note::RolloutHeld
        } else {
            Note::RolloutInProgress
        };
        assert_eq!(found.notes, [note]);
    }
}

#[test]
fn drain_of_a_surge_group_waits_for_its_index() {
    for (is_scheduled, is_requested, free, expected) in [
        (false, false, 2, Serves),
        (false, false, 0, DownUntilCapacity),
        (true, false, 0, MayBeDown),
        (false, true, 2, MayBeDown),
    ] {
        // Group 1 is the surge group, and serves in place of group 0.
        let mut fixture = Fixture::lws(&format!("replicas: 2, {WAIT}"))
            .with_nodes(free, "")
            .patched(&status(&[("SurgeEviction", "r")]))
            .patched("spec: {replicas: 1}");
        for pod in [0, 1] {
            fixture.make_unready(pod);
            if !is_scheduled {
                fixture.cluster.pods[pod]["spec"]["nodeName"].take();
                fixture.nodes()[pod]["spec"] = json!({"unschedulable": true});
            }
        }
        if is_requested {
            let request = json!({annotation::EVICTION_REQUESTED: at(0).to_string()});
            fixture.cluster.pods[2]["metadata"]["annotations"] = request;
        }
        let found = fixture.forecast();
        let has_note = found.notes.contains(&Note::SurgeEvictionInProgress);
        assert_eq!(has_note, expected == MayBeDown, "{expected:?}");
        assert_eq!(found.outcomes.drain, expected);
    }
}

#[test]
fn new_image_with_more_replicas_stops_the_model_only_without_capacity() {
    for (free_nodes, is_down) in [(2, false), (0, true)] {
        let fixture = Fixture::lws("replicas: 1").with_nodes(free_nodes, "");
        let manifest = merged(fixture.object.clone(), json!({"spec": {"replicas": 2}}));
        let subject = Subject {
            object: &manifest,
            is_applied: false,
            rolls_from: Some(&fixture.object),
            ..fixture.subject()
        };
        let result = forecast(&[subject], &fixture.cluster, &[]).remove(0);
        let rollout = result.unwrap().outcomes.rollout;
        let stops = matches!(
            rollout,
            PredictedOutcome::Down { .. } | PredictedOutcome::DownUntilCapacity
        );
        assert_eq!(stops, is_down, "{rollout:?}");
    }
}
