//! The text fits the terminal, and shows each cause once.

use lws_model::SCHEDULER_REPORT;

use super::*;

#[test]
fn four_pending_groups_fit_the_width_and_have_each_cause_once() {
    let scheduler = |nodes: usize| {
        format!(
            "0/{nodes} nodes are available: {nodes} Insufficient nvidia.com/gpu. no new claims to \
             deallocate, preemption: 0/{nodes} nodes are available: {nodes} No preemption victims \
             found for incoming pod"
        )
    };
    let mut snapshot = healthy();
    snapshot.pods.clear();
    for group in 0..4 {
        let pending = json!({"spec": {"nodeName": null}, "status": {"phase": "Pending", "conditions": [
            {"type": "PodScheduled", "status": "False", "message": scheduler(9 + group)},
        ]}});
        let (index, name) = (group.to_string(), format!("llm-{group}"));
        let pods = [
            pod(&name, &index, "0", pending.clone()),
            pod(&format!("{name}-1"), &index, "1", pending),
        ];
        snapshot.pods.extend(pods);
    }
    let advice = "4 group(s) cannot be scheduled. Add capacity";
    let message = format!("{advice}. {SCHEDULER_REPORT}llm-0: {}", scheduler(9));
    let detail = json!({"reason": "GroupUnschedulable", "message": message});
    let progressing = merged(condition("Progressing", "True"), detail);
    snapshot.lws.status = from_json(json!({"conditions": [progressing]}));
    let report = report(&snapshot);

    let ds: DisaggregatedSet = from_json(json!({"metadata": {"name": "pd"}, "spec": {}}));
    let roles = DsReport::new(&ds, &[], vec![report.clone(); 2], snapshot.now);
    for (text, more) in [(tree(&report, false), 4), (roles.render(view(false)), 12)] {
        let longest = text.lines().map(|line| line.chars().count()).max();
        assert!(longest <= Some(DEFAULT_WIDTH), "{text}");
        let words = text.replace('│', "");
        let words = words.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(words.matches("Insufficient").count(), 1, "{text}");
        assert_eq!(words.matches(advice).count(), 1, "{text}");
        assert!(words.find(advice) < words.find("Insufficient"), "{text}");
        let others = format!("(also llm-0-1, llm-1, llm-1-1 and {more} more)");
        assert!(words.contains(&others), "{text}");
    }
    assert_eq!(tree(&report, true).matches("Insufficient").count(), 8);
}

#[test]
fn long_names_of_pods_and_nodes_stay_whole_in_a_pipe() {
    let node = "gke-production-a3-highgpu-pool-1a2b3c4d-x9zk";
    for length in [5, 30, 45, 63] {
        let name = "n".repeat(length);
        let mut snapshot = healthy();
        let bound = json!({"spec": {"nodeName": node}});
        snapshot.pods = vec![pod(&name, "0", "0", bound), worker(unready())];
        let failure = json!({
            "time": "2026-01-01T00:00:00Z", "pod": name, "container": "vllm", "node": node,
            "reason": "OOMKilled", "exitCode": 137,
        });
        snapshot.lws.status = from_json(json!({"recentFailures": [failure]}));
        let report = report(&snapshot);
        let has_both = |line: &str| line.contains(&name) && line.contains(node);
        for text in [tree(&report, false), tree(&report, true)] {
            assert!(text.lines().any(has_both), "{text}");
        }
        let text = tree(&report, false);
        let (_, failures) = text.split_once("Recent failures").unwrap();
        assert!(failures.contains(&name), "{text}");
        let is_aligned = |line: &str| !line.starts_with("   ");
        assert!(failures.lines().all(is_aligned), "{text}");
        let longest = failures.lines().map(|line| line.chars().count()).max();
        assert!(longest <= Some(DEFAULT_WIDTH), "{text}");
    }
}

#[test]
fn each_pod_has_one_line_in_a_narrow_terminal() {
    let terminal = View {
        width: 80,
        is_terminal: true,
        ..view(false)
    };
    let set = "n".repeat(56);
    for (node, end) in [("n1".to_owned(), "          n1"), ("n".repeat(44), "")] {
        let mut report = report(&healthy());
        report.summary.name.clone_from(&set);
        for pod in &mut report.groups[0].pods {
            pod.name = pod.name.replace("llm", &set);
            pod.node.clone_from(&node);
        }
        let text = render::trees(&[report], terminal);
        let row = format!("\n   └─ …-0-1   yes     Running   r1         0{end}\n");
        assert!(text.contains(&row), "{text}");
    }
}

#[test]
fn cause_that_a_stalled_ds_quotes_from_its_child_is_shown_once() {
    let stalled = |message: &str| {
        let detail = json!({"reason": "TemplateRejected", "message": message});
        json!({"conditions": [merged(condition("Stalled", "True"), detail)]})
    };
    let mut snapshot = healthy();
    snapshot.lws.status = from_json(stalled("Invalid value"));
    let status = stalled("LeaderWorkerSet llm: Invalid value");
    let ds = from_json(json!({"metadata": {"name": "pd"}, "spec": {}, "status": status}));
    let roles = DsReport::new(&ds, &[], vec![report(&snapshot)], snapshot.now);
    let text = roles.render(view(false));
    assert_eq!(text.matches("Invalid value").count(), 1, "{text}");
}

#[test]
fn ds_shows_the_remedy_of_a_rollout_that_its_limits_hold() {
    let expected = "If the new groups need the capacity or the volumes of the old ones, raise \
                    maxUnavailable of decode to 1, which can interrupt serving";
    let message = format!("LeaderWorkerSet llm: 1 group(s) cannot be scheduled. {expected}");
    let progressing = merged(
        condition("Progressing", "True"),
        json!({"message": message}),
    );
    let status = json!({"conditions": [progressing]});
    let ds = from_json(json!({"metadata": {"name": "pd"}, "spec": {}, "status": status}));
    let roles = DsReport::new(&ds, &[], Vec::new(), healthy().now);
    assert_eq!(roles.reason.as_deref(), Some(expected));
}

#[test]
fn quota_that_rejects_the_pods_of_several_roles_is_shown_once() {
    // Kubernetes 1.34 starts the message in lower case, and 1.37 in upper case.
    let rejection = |verb: &str, pod: &str, gpus: u32| {
        format!(
            "{verb} Pod {pod} in StatefulSet s failed error: pods \"{pod}\" is forbidden: \
             exceeded quota: team-quota, requested: nvidia.com/gpu={gpus}"
        )
    };
    let messages = [rejection("create", "a-0", 4), rejection("Create", "b-0", 8)];
    let sets = messages.each_ref().map(|message| {
        let mut snapshot = healthy();
        snapshot.pods.clear();
        snapshot.events = vec![failed_create("llm-sts-uid", message)];
        report(&snapshot)
    });
    let detail = json!({"reason": "FailedCreate", "message": format!("LeaderWorkerSet llm: {}", messages[0])});
    let status = json!({"conditions": [merged(condition("ReplicaFailure", "True"), detail)]});
    let ds = from_json(json!({"metadata": {"name": "pd"}, "spec": {}, "status": status}));
    let text = DsReport::new(&ds, &[], sets.into(), Timestamp::UNIX_EPOCH).render(view(false));
    assert_eq!(text.matches("team-quota").count(), 1, "{text}");
}

#[test]
fn groups_that_share_a_cause_across_sets_are_named_with_their_set() {
    let sets = ["a", "b"].map(|name| {
        let mut report = report(&healthy());
        report.summary.name = name.to_owned();
        report.groups[0].reasons = vec!["group 0 is exhausted".to_owned().into()];
        report
    });
    let text = render::trees(&sets, view(false));
    assert!(text.contains("exhausted (also group 0 of b)"), "{text}");
}

#[test]
fn different_causes_are_all_shown() {
    let exited = |code: i32| {
        let status = json!({"name": "c", "state": {"terminated": {"exitCode": code}}});
        json!({"status": {"conditions": [], "containerStatuses": [status]}})
    };
    let mut snapshot = healthy();
    snapshot.pods = vec![leader(exited(1)), worker(exited(137))];
    let text = tree(&report(&snapshot), false);
    assert!(
        text.contains("code 1 ") && text.contains("code 137 "),
        "{text}"
    );
}

#[test]
fn heading_has_only_a_partition_that_the_user_has_set() {
    let mut snapshot = healthy();
    snapshot.stateful_sets[0].spec.update_strategy =
        from_json(json!({"rollingUpdate": {"partition": 1}}));
    assert!(!tree(&report(&snapshot), false).contains("partition"));
    let limits = json!({"rollingUpdateConfiguration": {"partition": 2}});
    snapshot.lws.spec.rollout_strategy = from_json(limits);
    assert!(tree(&report(&snapshot), false).contains(", partition 2"));
}
