//! Tests failing revisions, and how their capacity is reclaimed. The revision `old` has been
//! available, and `new` was applied at second 0. Groups have one pod, and evictions wait for 100
//! seconds.

use std::sync::Arc;

use lws_api::names::annotation;
use lws_cache::Cache;
use lws_fixtures::evictions::{cluster, with_surge_eviction};
use lws_fixtures::*;
use lws_model::unsupported::Unsupported;
use lws_model::{Lws, Pod, StatefulSet, Timers};
use lws_policies::disruption::surge_evictions::SurgeEvictions;
use lws_status::template_check::Rejection;
use serde_json::{Value, json};

use super::fixture::{reconcile, revision};
use crate::context::LwsContext;
use crate::stop::cause::StopCause;
use crate::template::selection::{TemplateSource, select};
use crate::{LwsSnapshot, observe};

fn set(failing: Value) -> Builder<Lws> {
    with_surge_eviction(1)
        .max_surge(1)
        .max_unavailable(0)
        .spec(json!({"progressDeadlineSeconds": 900, "capacityPolicy": {}}))
        .status(json!({
            "everAvailableRevisions": ["old"], "failingRevisions": failing,
        }))
}

fn stalled() -> Builder<Lws> {
    set(json!([])).status(json!({"conditions": [{
        "type": "Stalled", "status": "True", "reason": "ProgressDeadlineExceeded",
        "message": "", "lastTransitionTime": NOW.to_string(),
    }]}))
}

fn entry(revision: &str, reason: &str, since: i64) -> Value {
    json!({"revision": revision, "reason": reason, "time": at(since).to_string()})
}

/// Builds a leader from `revision:state@second`, where the second is that of its creation.
fn group(index: usize, word: &str) -> Builder<Pod> {
    let (word, second) = word.split_once('@').unwrap_or((word, "0"));
    let ((revision, state), time) = (word.split_once(':').unwrap(), at(second.parse().unwrap()));
    let pod = leader("demo", index)
        .size(1)
        .revision(revision)
        .created_at(time)
        .phase("Pending");
    let waiting = |reason: &str| {
        let state = json!({"waiting": {"reason": reason}});
        json!({"name": "c", "restartCount": 0, "state": state})
    };
    let main = json!({"name": "main", "restartCount": 0, "ready": true});
    let with = |containers: Value| {
        pod.clone()
            .on_node("n")
            .status(json!({"containerStatuses": containers}))
    };
    match state {
        "unschedulable" => pod.condition(
            json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}),
        ),
        "pulling" => pod.on_node("n"),
        "unpullable" => with(json!([waiting("ErrImagePull")])),
        "half-pulled" => with(json!([main, waiting("ErrImagePull")])),
        "crashing" => with(json!([waiting("CrashLoopBackOff")])),
        "busy" => pod.on_node("n").newly_unready(),
        "loading" => pod.on_node("n").phase("Running"),
        "ready" => pod.on_node("n").ready_since(time),
        "leaving" => pod.on_node("n").terminating(),
        _ => panic!("unknown state {state}"),
    }
}

fn observed(set: Builder<Lws>, groups: &str) -> LwsSnapshot {
    observed_with(set, leader_sts("demo").revision("new"), groups)
}

fn observed_with(set: Builder<Lws>, workload: Builder<StatefulSet>, groups: &str) -> LwsSnapshot {
    let old = revision(&set.clone().size(2).build(), "old", 1);
    let mut new = revision(&set.clone().build(), "new", 2);
    Arc::make_mut(&mut new).meta.creation_timestamp = Some(NOW);
    let mut cache = Cache::default();
    cache.put(set);
    cache.put(workload);
    cache.relist([&old, &new]);
    for (index, word) in groups.split_whitespace().enumerate() {
        cache.put(group(index, word));
    }
    observe(&key("demo"), &cache).unwrap()
}

fn is_new_failing(snapshot: &LwsSnapshot, second: i64) -> bool {
    is_failing("new", snapshot, second)
}

fn is_failing(revision: &str, snapshot: &LwsSnapshot, second: i64) -> bool {
    let failing = snapshot.starts.failing_revisions(
        &snapshot.lws,
        "new",
        &snapshot.failures,
        &Timers::new(at(second)),
    );
    failing.iter().any(|it| it.revision == revision)
}

#[test]
fn load_of_any_length_is_no_failure() {
    for groups in [
        "old:unschedulable new:loading",
        "old:loading new:unschedulable",
    ] {
        let snapshot = observed(set(json!([entry("other", "CrashLoop", 0)])), groups);
        for revision in ["old", "new"] {
            assert!(
                !is_failing(revision, &snapshot, 100_000),
                "{revision} in {groups}"
            );
        }
    }
}

#[test]
fn new_revision_is_failing_after_a_minute_without_the_capacity_of_the_old_one() {
    let record = json!({"phase": "Updating", "unscheduledTime": NOW.to_string()});
    for (groups, second, expected) in [
        ("new:unschedulable", 59, false),
        ("new:unschedulable", 60, true),
        ("old:leaving new:unschedulable", 60, false),
        ("old:unpullable new:unschedulable", 60, false),
        ("new:loading new:unschedulable", 60, false),
    ] {
        let snapshot = observed(set(json!([])).status(json!({"record": record})), groups);
        assert_eq!(
            is_new_failing(&snapshot, second),
            expected,
            "{groups} {second}"
        );
    }
}

#[test]
fn old_group_is_given_up_between_two_starts_or_a_minute_after_it_could_not_start() {
    for (reason, since, groups, expected) in [
        ("CrashLoop", -600, "old:loading", false),
        ("CrashLoop", -1, "old:leaving", true),
        ("CrashLoop", -1, "old:unschedulable", true),
        ("CrashLoop", -600, "old:leaving old:ready", false),
        ("ImagePullError", -59, "old:unpullable", false),
        ("ImagePullError", -60, "old:unpullable", true),
    ] {
        let groups_of =
            observed(set(json!([entry("old", reason, since)])), groups).non_serving_groups;
        let is_given_up = groups_of.are_all_down_for_good("new", 1, &Timers::new(NOW));
        assert_eq!(is_given_up, expected, "{reason} since {since}, {groups}");
    }
}

#[test]
fn blocked_container_is_no_evidence_if_it_is_ignored_or_another_group_has_pulled_it() {
    let not_yet_scheduled = || set(json!([]));
    let was_available = not_yet_scheduled().status(json!({"everAvailableRevisions": ["new"]}));
    let rule = json!({"action": "Ignore", "containerNames": ["c"]});
    let ignoring = not_yet_scheduled().spec(json!({"failurePolicy": {"rules": [rule]}}));
    for (set, groups, expected) in [
        (not_yet_scheduled(), "new:unpullable new:pulling", true),
        (not_yet_scheduled(), "new:unpullable new:loading", false),
        (not_yet_scheduled(), "new:unpullable new:ready", false),
        (not_yet_scheduled(), "new:crashing new:loading", true),
        (was_available, "new:unpullable new:loading", true),
        (not_yet_scheduled(), "new:half-pulled", true),
        (ignoring, "new:half-pulled", false),
    ] {
        let is_failing = is_new_failing(&observed(set, groups), 0);
        assert_eq!(is_failing, expected, "{groups}");
    }
}

#[test]
fn revision_is_failing_after_more_failed_starts_than_it_has_unready_groups() {
    // The failures are listed from the newest. `false` is the crash of a group that was ready.
    for (groups, failed_starts, expected) in [
        ("new:loading", &[true][..], false),
        ("new:loading", &[true, true], true),
        ("new:loading", &[true, false, true], false),
        ("new:loading new:leaving", &[true, true], false),
        ("new:loading new:leaving", &[true, true, true], true),
        ("new:loading new:ready@45", &[true, true], false),
    ] {
        let mut snapshot = observed(set(json!([entry("other", "CrashLoop", 0)])), groups);
        for (second, failed_start) in [50, 40, 30].into_iter().zip(failed_starts) {
            let failure = json!({"container": "c", "failedStart": failed_start});
            snapshot.failures.push(
                serde_json::from_value(merged(entry("new", "Error", second), failure)).unwrap(),
            );
        }
        assert_eq!(
            is_new_failing(&snapshot, 50),
            expected,
            "{groups} {failed_starts:?}"
        );
    }
}

#[test]
fn revision_stays_failing_until_a_group_gets_further() {
    for (reason, groups, expected) in [
        ("ImagePullError", "", true),
        ("ImagePullError", "new:unschedulable@20", true),
        ("ImagePullError", "new:pulling@20", true),
        ("ImagePullError", "new:loading", false),
        ("CrashLoop", "new:loading@20", true),
        ("CrashLoop", "new:ready@20", false),
        ("Unschedulable", "new:unschedulable@20", true),
        ("Unschedulable", "new:loading@20", false),
        // Earlier releases stored this reason for a load that outlasted the wait.
        ("NotReadyInTime", "new:loading@10", false),
    ] {
        let snapshot = observed(set(json!([entry("new", reason, 10)])), groups);
        assert_eq!(is_new_failing(&snapshot, 30), expected, "{reason} {groups}");
    }
}

#[test]
fn groups_that_were_ready_before_the_fault_end_it_once_no_other_group_can_start() {
    for (ready, conditions, groups, expected) in [
        (1, "", "new:ready@5", false),
        (0, "", "new:ready@5", true),
        (1, "SurgeEviction=True", "new:ready@5", true),
        (1, "", "new:ready@5 new:loading", true),
        (1, "", "", true),
    ] {
        let status = json!({"readyReplicas": ready, "conditions": parse_conditions(conditions)});
        let set = set(json!([entry("new", "CrashLoop", 10)])).status(status);
        let is_failing = is_new_failing(&observed(set, groups), 30);
        assert_eq!(is_failing, expected, "{ready} {conditions} {groups}");
    }
    // The set has two replicas, of which one is ready.
    let rolling = json!({"phase": "Updating", "updateStartTime": at(0).to_string()});
    for (groups, record, expected) in [
        ("new:ready@5 new:unschedulable", json!({}), false),
        ("new:ready@5 new:leaving", json!({}), true),
        ("new:ready@5", json!({}), true),
        // A rollout may have taken the nodes of the group that failed.
        ("new:ready@5 new:unschedulable other:loading", rolling, true),
    ] {
        let set = set(json!([entry("new", "CrashLoop", 10)])).replicas(2);
        let snapshot = observed(
            set.status(json!({"readyReplicas": 1, "record": record})),
            groups,
        );
        assert_eq!(is_new_failing(&snapshot, 30), expected, "{groups}");
    }
}

#[test]
fn failed_start_from_before_the_set_was_available_is_not_consecutive() {
    // Starts have failed at the seconds 40 and 50.
    for (unavailable_since, expected) in [(40, true), (41, false)] {
        let mut conditions = parse_conditions("Available=False");
        conditions[0].last_transition_time.0 = at(unavailable_since);
        let status = json!({"everAvailableRevisions": ["new"], "conditions": conditions});
        let set = set(json!([entry("other", "CrashLoop", 0)])).status(status);
        let mut snapshot = observed(set, "new:loading");
        for second in [50, 40] {
            let failed_start = json!({"container": "c", "failedStart": true});
            let failure = merged(entry("new", "Error", second), failed_start);
            snapshot
                .failures
                .push(serde_json::from_value(failure).unwrap());
        }
        assert_eq!(
            is_new_failing(&snapshot, 50),
            expected,
            "{unavailable_since}"
        );
    }
}

#[test]
fn old_group_that_goes_down_during_a_rollout_keeps_its_revision() {
    let failing = |revision, since| set(json!([entry(revision, "CrashLoop", since)]));
    let with_policy = |policy: Value| set(json!([])).spec(json!({"capacityPolicy": policy}));
    let no_deadline = failing("new", 5).spec(json!({"progressDeadlineSeconds": null}));
    let no_reclaims = with_policy(json!({"schedulingDeadlineSeconds": 0}));
    for (case, set, group, expected) in [
        ("restarts", set(json!([])), "old:loading@1", true),
        ("no policy", with_policy(Value::Null), "old:loading@1", true),
        ("reclaims are off", no_reclaims, "old:loading@1", false),
        ("was down before", set(json!([])), "old:loading@-1", false),
        ("its fix fails", failing("new", 5), "old:loading@-1", true),
        (
            "fix fails, no deadline",
            no_deadline,
            "old:loading@-1",
            true,
        ),
        ("keeps failing", failing("old", 1), "old:loading@9", false),
        ("failed before", failing("old", -1), "old:loading@9", false),
        ("never available", set(json!([])), "other:loading@1", false),
        (
            "may be replaced in place",
            set(json!([])).max_unavailable(1),
            "old:loading@1",
            false,
        ),
    ] {
        assert_eq!(
            observed(set, group).lets_old_groups_restart("new"),
            expected,
            "{case}"
        );
    }
}

#[test]
fn old_template_is_restored_only_for_a_healthy_revision_that_lacks_groups() {
    let [old, new] = ["old", "new"].map(|it| entry(it, "CrashLoop", 0));
    let failing = || set(json!([new]));
    let was_available =
        |revisions: [&str; 2]| failing().status(json!({"everAvailableRevisions": revisions}));
    let paused = failing().annotation(annotation::PAUSED, "true");
    for (case, set, groups, expected) in [
        ("whole", failing(), "old:ready", Some(false)),
        ("unschedulable", failing(), "old:unschedulable", Some(false)),
        ("restarts", failing(), "old:leaving", Some(true)),
        ("scaled up", failing().replicas(2), "old:ready", Some(true)),
        ("nothing fails", set(json!([])), "old:leaving", None),
        ("both fail", set(json!([old, new])), "old:leaving", None),
        (
            "has been available",
            was_available(["old", "new"]),
            "old:leaving",
            None,
        ),
        (
            "two serve",
            was_available(["old", "other"]),
            "old:leaving other:ready",
            None,
        ),
        ("paused", paused.clone(), "old:leaving", Some(false)),
        (
            "paused without an old group",
            paused,
            "new:loading",
            Some(true),
        ),
        ("canary", failing().partition(1), "old:leaving", None),
        (
            "in place",
            failing().max_unavailable(1),
            "old:leaving",
            None,
        ),
        (
            "no deadline",
            failing().spec(json!({"progressDeadlineSeconds": null})),
            "old:ready",
            None,
        ),
        (
            "no deadline, and nothing serves",
            failing().spec(json!({"progressDeadlineSeconds": null})),
            "old:leaving",
            Some(true),
        ),
    ] {
        assert_eq!(
            observed(set, groups).stable.map(|it| it.lacks_groups),
            expected,
            "{case}"
        );
    }
}

#[test]
fn stable_revision_lacks_groups_until_it_has_replaced_the_new_ones() {
    let failing = || set(json!([entry("new", "CrashLoop", 0)]));
    // The second column is the revision of the leader workload.
    for (set, template, groups, expected) in [
        (failing(), "old", "old:ready new:loading", true),
        (failing(), "old", "old:ready new:leaving", false),
        (failing(), "new", "old:ready new:loading", false),
        (failing().replicas(0), "new", "", true),
        // An old group that is recreated discards only a new group that is not loading.
        (failing(), "new", "old:leaving new:loading", false),
        (failing(), "new", "old:leaving new:crashing", true),
        (failing(), "new", "old:leaving new:unschedulable", true),
        (failing().replicas(2), "new", "old:ready new:loading", true),
        // A stalled rollout adds old groups by itself, for as long as it has one.
        (stalled(), "new", "new:loading", true),
        (stalled(), "new", "old:leaving new:loading", false),
        (stalled(), "old", "old:leaving new:loading", true),
        (stalled(), "new", "new:leaving", false),
        (stalled().replicas(0), "new", "new:loading", false),
    ] {
        let partition = json!({"updateStrategy": {"rollingUpdate": {"partition": 1}}});
        let workload = leader_sts("demo").revision(template).spec(partition);
        let snapshot = observed_with(set, workload, groups);
        let lacks_groups = snapshot.stable.map(|it| it.lacks_groups);
        assert_eq!(lacks_groups, Some(expected), "{template}: {groups}");
    }
}

#[test]
fn old_template_is_restored_for_a_surge_group_or_a_lasting_fault_until_it_fails_too() {
    let failing = || set(json!([entry("new", "CrashLoop", 0)]));
    let both = set(json!([
        entry("new", "CrashLoop", 0),
        entry("old", "CrashLoop", 10)
    ]));
    let other_target = set(json!([entry("other", "CrashLoop", 0)]));
    for (set, template, eviction_surge, groups, second, expected) in [
        (failing(), "new", 0, "new:crashing", 60, true),
        (failing(), "new", 0, "new:crashing", 59, false),
        (failing(), "new", 0, "new:loading", 60, false),
        (other_target, "new", 0, "new:loading", 60, false),
        (failing(), "new", 0, "old:ready", 60, false),
        (failing(), "new", 1, "old:ready", 0, true),
        (stalled(), "new", 0, "new:loading", 0, true),
        (failing().replicas(0), "new", 0, "", 0, true),
        (both.clone(), "old", 0, "new:loading", 69, true),
        (both, "old", 0, "new:loading", 70, false),
    ] {
        let workload = leader_sts("demo").revision(template);
        let workload = workload.annotation(annotation::SURGE_EVICTION_REPLICAS, eviction_surge);
        let snapshot = observed_with(set, workload, groups);
        let context = LwsContext::new(&snapshot).unwrap();
        let is_restored =
            select(&context, None, &Timers::new(at(second))).source == TemplateSource::Stable;
        assert_eq!(is_restored, expected, "{eviction_surge} {groups} {second}");
    }
}

/// The spec has the revision `new`, and the leader workload still has `old`.
#[test]
fn first_reason_that_applies_selects_the_template() {
    use TemplateSource::*;

    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Reason {
        Unsupported,
        PausedAtZero,
        FailingBesideSurgeGroup,
        EvictionWaits,
        Rejected,
    }
    let precedence = [
        (Reason::Unsupported, PreviousBecauseUnsupported),
        (Reason::PausedAtZero, OldAtZeroReplicas(StopCause::Paused)),
        (Reason::FailingBesideSurgeGroup, Stable),
        (Reason::EvictionWaits, PreviousDuringEviction),
        (
            Reason::Rejected,
            PreviousBecauseRejected { is_permanent: true },
        ),
    ];
    let source = |reasons: &[Reason]| {
        let has = |reason| reasons.contains(&reason);
        let mut set = set(json!([]));
        let mut workload = leader_sts("demo").revision("old");
        if has(Reason::FailingBesideSurgeGroup) {
            set = set.status(json!({"failingRevisions": [entry("new", "CrashLoop", 0)]}));
        }
        if has(Reason::PausedAtZero) {
            set = set.annotation(annotation::PAUSED, "true");
            workload = workload.annotation(annotation::REPLICAS, 0);
        }
        let mut snapshot = observed_with(set, workload, "old:ready");
        if has(Reason::EvictionWaits) {
            let set = with_surge_eviction(1).build();
            snapshot.surge_evictions =
                SurgeEvictions::observe(&set, &cluster(&set, 1, "ready@0 loading"));
        }
        if has(Reason::Unsupported) {
            let stored = json!({"leaderWorkerTemplate": {"restartPolicy": "Future"}});
            let decoded = json!({"leaderWorkerTemplate": {}});
            Arc::make_mut(&mut snapshot.lws).unsupported = Unsupported::find(&stored, &decoded);
        }
        let rejection = has(Reason::Rejected).then(|| Rejection {
            message: String::new(),
            is_permanent: true,
        });
        select(
            &LwsContext::new(&snapshot).unwrap(),
            rejection.as_ref(),
            &Timers::new(NOW),
        )
        .source
    };
    for (position, (_, expected)) in precedence.iter().enumerate() {
        let reasons = Vec::from_iter(precedence[position..].iter().map(|(reason, _)| *reason));
        assert_eq!(source(&reasons), *expected, "{reasons:?}");
    }
    assert_eq!(source(&[]), Spec);
}

#[test]
fn restored_template_is_reported_with_its_cause() {
    let failing = set(json!([entry("new", "ImagePullError", -60)]));
    let paused = set(json!([]))
        .replicas(0)
        .annotation(annotation::PAUSED, "true");
    for (set, groups, cause) in [
        (failing, "new:unpullable", "is failing (ImagePullError)"),
        (stalled(), "new:loading", "has stalled"),
        (paused, "old:ready", "is paused"),
    ] {
        let events = reconcile(&observed(set, groups)).events();
        let expected = format!("Running revision old, because the rollout of revision new {cause}");
        let is_reported = |it: &String| it.contains("TemplateRestored") && it.contains(&expected);
        assert!(events.iter().any(is_reported), "{cause}: {events:?}");
    }
}
