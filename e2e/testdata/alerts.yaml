# promtool unit tests for the alerting rules. Each alert needs a case in which it fires, and one in
# which it does not. `0x4` is five samples, and `_x4` is four missing ones.
#
# The series must be those that managers really export. `a` holds the Lease and `b` is the standby.
# Both export the gauges of sets, but only the leader reconciles. When a manager exits, its series
# become `stale`, and its counters start again at zero.
rule_files: [rules.json]
evaluation_interval: 1m
tests:
- name: the last manager stops, while other programs keep running
  interval: 1m
  input_series:
  - series: 'lws_build_info{job="lws-metrics", instance="a"}'
    values: 1x19 stale
  - series: 'process_start_time_seconds{job="lws-metrics", instance="a"}'
    values: 0x19 stale
  - series: 'process_start_time_seconds{job="other", instance="c"}'
    values: 0x40
  alert_rule_test:
  - {eval_time: 15m, alertname: LwsManagerAbsent, exp_alerts: []}
  - {eval_time: 29m, alertname: LwsManagerAbsent, exp_alerts: []}
  - eval_time: 30m
    alertname: LwsManagerAbsent
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: The lws managers are down, keep restarting or cannot be scraped.
        description: Without a manager, admission fails and failed groups are not recreated.
        runbook_url: docs/troubleshooting/alerts.md#lwsmanagerabsent

# `a` exits after 60 seconds, and `b` after the 120 in which its cache must sync. The
# kubelet's backoff doubles from 10 to 300 seconds.
- name: both managers keep exiting
  interval: 1m
  input_series:
  - series: 'lws_build_info{job="lws-metrics", instance="a"}'
    values: 1 stale 1x1 stale 1 stale 1 stale _x2 1 stale _x4 1 stale _x4 1 stale _x4 1 stale _x4 1 stale
  - series: 'process_start_time_seconds{job="lws-metrics", instance="a"}'
    values: 0 stale 70 150 stale 250 stale 390 stale _x2 610 stale _x4 970 stale _x4 1330 stale _x4 1690 stale _x4 2050 stale
  - series: 'lws_build_info{job="lws-metrics", instance="b"}'
    values: _ 1x5 stale 1x1 stale 1x1 stale _x2 1x1 stale _x4 1x1 stale _x4 1x1 stale _x4 1x1 stale
  - series: 'process_start_time_seconds{job="lws-metrics", instance="b"}'
    values: _ 5x1 135x1 275x1 stale 435x1 stale 635x1 stale _x2 915x1 stale _x4 1335x1 stale _x4 1755x1 stale _x4 2175x1 stale
  alert_rule_test:
  - eval_time: 10m
    alertname: LwsManagerAbsent
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: The lws managers are down, keep restarting or cannot be scraped.
        description: Without a manager, admission fails and failed groups are not recreated.
        runbook_url: docs/troubleshooting/alerts.md#lwsmanagerabsent
  - eval_time: 40m
    alertname: LwsManagerAbsent
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: The lws managers are down, keep restarting or cannot be scraped.
        description: Without a manager, admission fails and failed groups are not recreated.
        runbook_url: docs/troubleshooting/alerts.md#lwsmanagerabsent

- name: an installation takes three minutes, and an upgrade later replaces the manager
  interval: 1m
  input_series:
  - series: 'lws_build_info{job="lws-metrics", instance="a"}'
    values: _x3 1x16 stale
  - series: 'process_start_time_seconds{job="lws-metrics", instance="a"}'
    values: _x3 180x16 stale
  - series: 'lws_build_info{job="lws-metrics", instance="b"}'
    values: _x20 1x20
  - series: 'process_start_time_seconds{job="lws-metrics", instance="b"}'
    values: _x20 1190x20
  alert_rule_test:
  - {eval_time: 7m, alertname: LwsManagerAbsent, exp_alerts: []}
  - {eval_time: 10m, alertname: LwsManagerAbsent, exp_alerts: []}
  - {eval_time: 24m, alertname: LwsManagerAbsent, exp_alerts: []}
  - {eval_time: 30m, alertname: LwsManagerAbsent, exp_alerts: []}

- name: a running manager loses the permission for one watch, and another watch fails briefly
  interval: 1m
  input_series:
  - series: 'lws_watch_failing{pod="a", kind="Pod"}'
    values: 0x4 1x14 0x10
  - series: 'lws_watch_failing{pod="a", kind="Node"}'
    values: 0x10 1 1 0x17
  alert_rule_test:
  - {eval_time: 7m, alertname: LwsWatchFailing, exp_alerts: []}
  - eval_time: 12m
    alertname: LwsWatchFailing
    exp_alerts:
    - exp_labels: {severity: critical, pod: a, kind: Pod}
      exp_annotations:
        summary: a cannot watch Pod.
        description: Its cache is stale, so it misses changes and pod failures. Run `kubectl lws doctor`.
        runbook_url: docs/troubleshooting/alerts.md#lwswatchfailing
  - {eval_time: 25m, alertname: LwsWatchFailing, exp_alerts: []}

- name: the leader exits because it cannot renew the Lease, and no manager can acquire it
  interval: 1m
  input_series:
  - series: 'leader_election_master_status{name="b8b2488c.x-k8s.io", pod="a"}'
    values: 1x10 stale 0x9
  - series: 'leader_election_master_status{name="b8b2488c.x-k8s.io", pod="b"}'
    values: 0x20
  alert_rule_test:
  - {eval_time: 8m, alertname: LwsNoLeader, exp_alerts: []}
  - {eval_time: 8m, alertname: LwsTwoLeaders, exp_alerts: []}
  - eval_time: 15m
    alertname: LwsNoLeader
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: No lws manager holds the leader election Lease.
        description: Failover normally takes up to 20 seconds. Check the Lease b8b2488c.x-k8s.io and the logs.
        runbook_url: docs/troubleshooting/alerts.md#lwsnoleader

- name: one certificate is not renewed, and cert-manager renews another 30 days before it expires
  interval: 1m
  input_series:
  - series: 'lws_certificate_expiry_timestamp_seconds{pod="a", kind="ca"}'
    values: 86400000x200
  - series: 'lws_certificate_expiry_timestamp_seconds{pod="a", kind="serving"}'
    values: 2595600x200
  - series: 'lws_certificate_expiry_timestamp_seconds{pod="c", kind="serving"}'
    values: 2595600x62 7779600x137
  alert_rule_test:
  - {eval_time: 62m, alertname: LwsCertificateExpires, exp_alerts: []}
  - eval_time: 3h
    alertname: LwsCertificateExpires
    exp_alerts:
    - exp_labels: {severity: warning, pod: a, kind: serving}
      exp_annotations:
        summary: The serving certificate of a expires within 30 days.
        description: It should have been renewed by now. Check the logs of the manager or of cert-manager.
        runbook_url: docs/troubleshooting/alerts.md#lwscertificateexpires

- name: groups that are unready, are recreated or exceed maxGroupRestarts
  interval: 1m
  input_series:
  - series: 'lws_leaderworkerset_desired_replicas{namespace="n", name="failing", pod="a"}'
    values: 3x60
  - series: 'lws_leaderworkerset_desired_replicas{namespace="n", name="failing", pod="b"}'
    values: 3x60
  - series: 'lws_leaderworkerset_ready_replicas{namespace="n", name="failing", pod="a"}'
    values: 2x60
  - series: 'lws_leaderworkerset_ready_replicas{namespace="n", name="failing", pod="b"}'
    values: 2x60
  - series: 'lws_leaderworkerset_desired_replicas{namespace="n", name="healthy"}'
    values: 3x60
  - series: 'lws_leaderworkerset_ready_replicas{namespace="n", name="healthy"}'
    values: 3x60
  # At minute 21, `a` restarts and `b` takes over.
  - series: 'lws_group_recreations_total{namespace="n", name="failing", reason="PodRestart", cause="container_restarted", pod="a"}'
    values: 0+1x20 0x39
  - series: 'lws_group_recreations_total{namespace="n", name="failing", reason="PodRestart", cause="container_restarted", pod="b"}'
    values: 0x20 1+1x19 20x19
  - series: 'lws_group_recreations_total{namespace="n", name="healthy", reason="PodRestart", cause="container_restarted", pod="a"}'
    values: 7x20 0x39
  - series: 'lws_group_recreations_total{namespace="n", name="healthy", reason="Reclaim", cause="competitor", pod="b"}'
    values: 0x20 1+1x39
  - series: 'lws_group_restart_budget_exhausted{namespace="n", name="failing", pod="a"}'
    values: 0x40 2x20
  - series: 'lws_group_restart_budget_exhausted{namespace="n", name="failing", pod="b"}'
    values: 0x40 2x20
  alert_rule_test:
  - {eval_time: 20m, alertname: LeaderWorkerSetNotReady, exp_alerts: []}
  - eval_time: 40m
    alertname: LeaderWorkerSetNotReady
    exp_alerts:
    - exp_labels: {severity: warning, namespace: n, name: failing}
      exp_annotations:
        summary: n/failing has had unready groups for 30 minutes.
        description: 2 groups are ready. Run `kubectl lws status failing -n n` for the cause.
        runbook_url: docs/troubleshooting/alerts.md#leaderworkersetnotready
  - {eval_time: 3m, alertname: LeaderWorkerSetGroupsRecreated, exp_alerts: []}
  - eval_time: 25m
    alertname: LeaderWorkerSetGroupsRecreated
    exp_alerts:
    - exp_labels: {severity: warning, namespace: n, name: failing}
      exp_annotations:
        summary: Groups of n/failing are failing repeatedly.
        description: 25 recreations in 30 minutes. Consider maxGroupRestarts and restartBackoff.
        runbook_url: docs/troubleshooting/alerts.md#leaderworkersetgroupsrecreated
  - {eval_time: 40m, alertname: LeaderWorkerSetRestartBudgetExhausted, exp_alerts: []}
  - eval_time: 50m
    alertname: LeaderWorkerSetRestartBudgetExhausted
    exp_alerts:
    - exp_labels: {severity: warning, namespace: n, name: failing}
      exp_annotations:
        summary: 2 groups of n/failing exhausted their restart limit.
        description: Inspect the retained pods, then run `kubectl lws recover failing -n n`.
        runbook_url: docs/troubleshooting/alerts.md#leaderworkersetrestartbudgetexhausted

- name: progress deadline
  interval: 1m
  input_series:
  - series: 'lws_progress_deadline_exceeded{kind="LeaderWorkerSet", namespace="n", name="llm", pod="a"}'
    values: 0x10 1x10
  - series: 'lws_progress_deadline_exceeded{kind="LeaderWorkerSet", namespace="n", name="llm", pod="b"}'
    values: 0x10 1x10
  alert_rule_test:
  - {eval_time: 10m, alertname: LwsProgressDeadlineExceeded, exp_alerts: []}
  - eval_time: 15m
    alertname: LwsProgressDeadlineExceeded
    exp_alerts:
    - exp_labels: {severity: warning, kind: LeaderWorkerSet, namespace: n, name: llm}
      exp_annotations:
        summary: The rollout of LeaderWorkerSet n/llm exceeded its progress deadline.
        description: Run `kubectl lws status llm -n n` for the cause, and `kubectl lws rollout undo llm -n n` to roll back.
        runbook_url: docs/troubleshooting/alerts.md#lwsprogressdeadlineexceeded

- name: the scrapes of a failover overlap, and later a second installation gets its own Lease
  interval: 1m
  input_series:
  - series: 'leader_election_master_status{name="b8b2488c.x-k8s.io", pod="a"}'
    values: 1x5 stale
  - series: 'leader_election_master_status{name="b8b2488c.x-k8s.io", pod="b"}'
    values: 0x4 1x15
  - series: 'leader_election_master_status{name="b8b2488c.x-k8s.io", pod="c"}'
    values: _x11 1x9
  alert_rule_test:
  - {eval_time: 5m, alertname: LwsTwoLeaders, exp_alerts: []}
  - {eval_time: 7m, alertname: LwsTwoLeaders, exp_alerts: []}
  - {eval_time: 8m, alertname: LwsNoLeader, exp_alerts: []}
  - eval_time: 15m
    alertname: LwsTwoLeaders
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: Several lws managers report that they are the leader.
        description: Check for a second installation in this cluster.
        runbook_url: docs/troubleshooting/alerts.md#lwstwoleaders

- name: memory that grows toward its limit, and a manager without a limit
  interval: 1m
  input_series:
  - series: 'process_resident_memory_bytes{pod="a"}'
    values: 300x19 800x20
  - series: 'lws_memory_limit_bytes{pod="a"}'
    values: 1000x40
  - series: 'process_resident_memory_bytes{pod="b"}'
    values: 800x40
  - series: 'lws_memory_limit_bytes{pod="b"}'
    values: 0x40
  alert_rule_test:
  - {eval_time: 19m, alertname: LwsManagerMemoryHigh, exp_alerts: []}
  - eval_time: 40m
    alertname: LwsManagerMemoryHigh
    exp_alerts:
    - exp_labels: {severity: warning, pod: a}
      exp_annotations:
        summary: a uses 80% of its memory limit.
        description: It may be killed the next time that it lists all objects. Raise the limit.
        runbook_url: docs/troubleshooting/alerts.md#lwsmanagermemoryhigh

# An object whose writes keep failing is retried once per minute.
- name: the writes of one set fail, and after half an hour those of 12 ComputeDomains
  interval: 1m
  input_series:
  - series: 'controller_runtime_reconcile_errors_total{controller="leaderworkerset", job="lws-metrics"}'
    values: 0 14+1x59
  - series: 'controller_runtime_reconcile_errors_total{controller="computedomain", job="lws-metrics"}'
    values: 0x30 168+12x29
  - series: 'controller_runtime_reconcile_errors_total{controller="pod", job="other"}'
    values: 0+600x60
  alert_rule_test:
  - {eval_time: 30m, alertname: LwsReconcileErrors, exp_alerts: []}
  - eval_time: 55m
    alertname: LwsReconcileErrors
    exp_alerts:
    - exp_labels: {severity: warning, controller: computedomain}
      exp_annotations:
        summary: The computedomain controller is failing to reconcile.
        description: 0.2 errors per second. Check the events and logs.
        runbook_url: docs/troubleshooting/alerts.md#lwsreconcileerrors

- name: the reconcile of one group panics at every retry
  interval: 1m
  input_series:
  - series: 'controller_runtime_reconcile_panics_total{controller="pod", job="lws-metrics", pod="a"}'
    values: 0x50 14+1x9
  alert_rule_test:
  - {eval_time: 30m, alertname: LwsReconcilePanics, exp_alerts: []}
  - eval_time: 55m
    alertname: LwsReconcilePanics
    exp_alerts:
    - exp_labels: {severity: warning, controller: pod}
      exp_annotations:
        summary: The pod controller panicked.
        description: This is a bug. The panic is logged and the reconcile is retried.
        runbook_url: docs/troubleshooting/alerts.md#lwsreconcilepanics

- name: a reconcile does not end, and the queue of the leader fills
  interval: 1m
  input_series:
  - series: 'workqueue_longest_running_processor_seconds{controller="pod", job="lws-metrics", pod="a"}'
    values: 0x30 60+60x30
  - series: 'workqueue_longest_running_processor_seconds{controller="pod", job="lws-metrics", pod="b"}'
    values: 0x60
  - series: 'workqueue_depth{controller="pod", job="lws-metrics", pod="a"}'
    values: 5x30 200x30
  - series: 'workqueue_depth{controller="pod", job="lws-metrics", pod="b"}'
    values: 0x60
  alert_rule_test:
  - {eval_time: 30m, alertname: LwsQueueStuck, exp_alerts: []}
  - eval_time: 55m
    alertname: LwsQueueStuck
    exp_alerts:
    - exp_labels: {severity: warning, controller: pod}
      exp_annotations:
        summary: A pod reconcile has run for over 5 minutes.
        description: Check the API server's latency and clientConnection.qps.
        runbook_url: docs/troubleshooting/alerts.md#lwsqueuestuck
  - {eval_time: 30m, alertname: LwsQueueGrows, exp_alerts: []}
  - eval_time: 55m
    alertname: LwsQueueGrows
    exp_alerts:
    - exp_labels: {severity: warning, controller: pod}
      exp_annotations:
        summary: The pod work queue has a backlog.
        description: The queue depth is 200, and has been above 100 for 15 minutes.
        runbook_url: docs/troubleshooting/alerts.md#lwsqueuegrows

- name: a burst of events overflows their queue
  interval: 1m
  input_series:
  - series: 'lws_events_dropped_total{controller="leaderworkerset", pod="a"}'
    values: 0x30 9x30
  alert_rule_test:
  - {eval_time: 30m, alertname: LwsEventsDropped, exp_alerts: []}
  - eval_time: 55m
    alertname: LwsEventsDropped
    exp_alerts:
    - exp_labels: {severity: info, controller: leaderworkerset}
      exp_annotations:
        summary: Events of leaderworkerset were dropped.
        description: The event queue was full. The logs record the controller's actions.
        runbook_url: docs/troubleshooting/alerts.md#lwseventsdropped

- name: a new manager works through its initial queue
  interval: 1m
  input_series:
  - series: 'workqueue_depth{controller="pod", job="lws-metrics"}'
    values: 900 600 300 0x20
  alert_rule_test:
  - {eval_time: 2m, alertname: LwsQueueGrows, exp_alerts: []}

- name: a restarting API server drops one admission request
  interval: 1m
  input_series:
  - series: 'controller_runtime_webhook_requests_total{webhook="/mutate--v1-pod", code="500", job="lws-metrics"}'
    values: 0x9 1x20
  alert_rule_test:
  - {eval_time: 15m, alertname: LwsAdmissionFails, exp_alerts: []}
  - {eval_time: 17m, alertname: LwsAdmissionFails, exp_alerts: []}

- name: a webhook that becomes unhealthy after half an hour
  interval: 1m
  input_series:
  - series: 'controller_runtime_webhook_requests_total{webhook="/mutate--v1-pod", code="200", job="lws-metrics"}'
    values: 0+60x60
  - series: 'controller_runtime_webhook_requests_total{webhook="/mutate--v1-pod", code="500", job="lws-metrics"}'
    values: 0x30 1+1x30
  - series: 'controller_runtime_webhook_panics_total{job="lws-metrics"}'
    values: 0x50 1x10
  - series: 'controller_runtime_webhook_latency_seconds_bucket{webhook="/mutate--v1-pod", le="1", job="lws-metrics"}'
    values: 0+60x30 1800x29
  - series: 'controller_runtime_webhook_latency_seconds_bucket{webhook="/mutate--v1-pod", le="10", job="lws-metrics"}'
    values: 0+60x60
  - series: 'controller_runtime_webhook_latency_seconds_bucket{webhook="/mutate--v1-pod", le="+Inf", job="lws-metrics"}'
    values: 0+60x60
  alert_rule_test:
  - {eval_time: 30m, alertname: LwsAdmissionFails, exp_alerts: []}
  - eval_time: 55m
    alertname: LwsAdmissionFails
    exp_alerts:
    - exp_labels: {severity: critical, webhook: /mutate--v1-pod}
      exp_annotations:
        summary: The webhook /mutate--v1-pod is returning errors.
        description: The API server rejects the affected requests. Check the logs.
        runbook_url: docs/troubleshooting/alerts.md#lwsadmissionfails
  - {eval_time: 30m, alertname: LwsAdmissionPanics, exp_alerts: []}
  - eval_time: 55m
    alertname: LwsAdmissionPanics
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: An admission handler panicked.
        description: This is a bug. The panic is logged and the request was denied.
        runbook_url: docs/troubleshooting/alerts.md#lwsadmissionpanics
  - {eval_time: 30m, alertname: LwsAdmissionSlow, exp_alerts: []}
  - eval_time: 55m
    alertname: LwsAdmissionSlow
    exp_alerts:
    - exp_labels: {severity: warning, webhook: /mutate--v1-pod}
      exp_annotations:
        summary: The webhook /mutate--v1-pod is slow.
        description: The p99 latency exceeds 1 second. By default, the API server rejects a request after 10 seconds.
        runbook_url: docs/troubleshooting/alerts.md#lwsadmissionslow

- name: a set loses its groups for hours, during which the manager is replaced
  interval: 1m
  input_series:
  - series: 'lws_role_desired_groups{kind="LeaderWorkerSet", namespace="ns", name="llm", uid="u1", pod="a"}'
    values: 2x29 stale
  - series: 'lws_role_ready_groups{kind="LeaderWorkerSet", namespace="ns", name="llm", uid="u1", pod="a"}'
    values: 2x9 0x19 stale
  - series: 'lws_role_desired_groups{kind="LeaderWorkerSet", namespace="ns", name="llm", uid="u1", pod="b"}'
    values: _x40 2x200
  - series: 'lws_role_ready_groups{kind="LeaderWorkerSet", namespace="ns", name="llm", uid="u1", pod="b"}'
    values: _x40 0x160 1x39
  alert_rule_test:
  - {eval_time: 11m, alertname: LwsNoReadyGroups, exp_alerts: []}
  - eval_time: 12m
    alertname: LwsNoReadyGroups
    exp_alerts:
    - exp_labels: {severity: critical, kind: LeaderWorkerSet, namespace: ns, name: llm, uid: u1}
      exp_annotations:
        summary: LeaderWorkerSet ns/llm has lost all of its ready groups.
        description: Run `kubectl lws status llm -n ns` for the cause.
        runbook_url: docs/troubleshooting/alerts.md#lwsnoreadygroups
  - eval_time: 35m
    alertname: LwsNoReadyGroups
    exp_alerts:
    - exp_labels: {severity: critical, kind: LeaderWorkerSet, namespace: ns, name: llm, uid: u1}
      exp_annotations:
        summary: LeaderWorkerSet ns/llm has lost all of its ready groups.
        description: Run `kubectl lws status llm -n ns` for the cause.
        runbook_url: docs/troubleshooting/alerts.md#lwsnoreadygroups
  - eval_time: 3h
    alertname: LwsNoReadyGroups
    exp_alerts:
    - exp_labels: {severity: critical, kind: LeaderWorkerSet, namespace: ns, name: llm, uid: u1}
      exp_annotations:
        summary: LeaderWorkerSet ns/llm has lost all of its ready groups.
        description: Run `kubectl lws status llm -n ns` for the cause.
        runbook_url: docs/troubleshooting/alerts.md#lwsnoreadygroups
  - {eval_time: 3h25m, alertname: LwsNoReadyGroups, exp_alerts: []}

- name: a set loses its groups while no manager runs for hours, and is deleted later
  interval: 1m
  input_series:
  - series: 'lws_cache_synced{kind="Pod", pod="a"}'
    values: 1x9 stale
  - series: 'lws_role_ready_groups{kind="LeaderWorkerSet", namespace="ns", name="llm", uid="u1", pod="a"}'
    values: 2x9 stale
  - series: 'lws_cache_synced{kind="Node", pod="b"}'
    values: _x178 1x30
  - series: 'lws_cache_synced{kind="LeaderWorkerSet", pod="b"}'
    values: _x178 0 0 1x28
  - series: 'lws_role_ready_groups{kind="LeaderWorkerSet", namespace="ns", name="llm", uid="u1", pod="b"}'
    values: _x180 0x9 stale
  alert_rule_test:
  - {eval_time: 30m, alertname: LwsNoReadyGroups, exp_alerts: []}
  - eval_time: 3h2m
    alertname: LwsNoReadyGroups
    exp_alerts:
    - exp_labels: {severity: critical, kind: LeaderWorkerSet, namespace: ns, name: llm, uid: u1}
      exp_annotations:
        summary: LeaderWorkerSet ns/llm has lost all of its ready groups.
        description: Run `kubectl lws status llm -n ns` for the cause.
        runbook_url: docs/troubleshooting/alerts.md#lwsnoreadygroups
  - {eval_time: 3h10m, alertname: LwsNoReadyGroups, exp_alerts: []}

- name: a set without ready groups is deleted, and the manager stops afterwards
  interval: 1m
  input_series:
  - series: 'lws_cache_synced{kind="LeaderWorkerSet"}'
    values: 1x19 stale
  - series: 'lws_role_ready_groups{kind="LeaderWorkerSet", namespace="ns", name="llm", uid="u1"}'
    values: 2x4 0x4 stale
  alert_rule_test:
  - {eval_time: 25m, alertname: LwsNoReadyGroups, exp_alerts: []}

- name: sets that are starting, from creation, from zero, or with the name of a deleted set
  interval: 1m
  input_series:
  - series: 'lws_role_desired_groups{kind="LeaderWorkerSet", namespace="ns", name="new", uid="u1"}'
    values: 2x30
  - series: 'lws_role_ready_groups{kind="LeaderWorkerSet", namespace="ns", name="new", uid="u1"}'
    values: 0x30
  - series: 'lws_role_desired_groups{kind="LeaderWorkerSet", namespace="ns", name="woken", uid="u2"}'
    values: 1x4 0x4 1x20
  - series: 'lws_role_ready_groups{kind="LeaderWorkerSet", namespace="ns", name="woken", uid="u2"}'
    values: 1x5 0x24
  - series: 'lws_role_desired_groups{kind="LeaderWorkerSet", namespace="ns", name="llm", uid="u3"}'
    values: 1x4 stale
  - series: 'lws_role_ready_groups{kind="LeaderWorkerSet", namespace="ns", name="llm", uid="u3"}'
    values: 1x4 stale
  - series: 'lws_role_desired_groups{kind="LeaderWorkerSet", namespace="ns", name="llm", uid="u4"}'
    values: _x5 1x25
  - series: 'lws_role_ready_groups{kind="LeaderWorkerSet", namespace="ns", name="llm", uid="u4"}'
    values: _x5 0x25
  - series: 'lws_cache_synced{kind="LeaderWorkerSet"}'
    values: 1x30
  alert_rule_test:
  - {eval_time: 9m, alertname: LwsNoReadyGroups, exp_alerts: []}
  - {eval_time: 20m, alertname: LwsNoReadyGroups, exp_alerts: []}

- name: a rollout drains a child, and later one role fails
  interval: 1m
  input_series:
  - series: 'lws_role_desired_groups{kind="DisaggregatedSet", namespace="ns", name="llm", role="decode", uid="u1"}'
    values: 2x30
  - series: 'lws_role_ready_groups{kind="DisaggregatedSet", namespace="ns", name="llm", role="decode", uid="u1"}'
    values: 2x4 1x4 2x9 0x10
  - series: 'lws_role_desired_groups{kind="DisaggregatedSet", namespace="ns", name="llm", role="prefill", uid="u1"}'
    values: 1x30
  - series: 'lws_role_ready_groups{kind="DisaggregatedSet", namespace="ns", name="llm", role="prefill", uid="u1"}'
    values: 1x30
  - series: 'lws_leaderworkerset_desired_replicas{namespace="ns", name="llm-0-old-decode"}'
    values: 2x4 0x25
  - series: 'lws_leaderworkerset_ready_replicas{namespace="ns", name="llm-0-old-decode"}'
    values: 2x4 0x25
  alert_rule_test:
  - {eval_time: 15m, alertname: LwsNoReadyGroups, exp_alerts: []}
  - eval_time: 25m
    alertname: LwsNoReadyGroups
    exp_alerts:
    - exp_labels: {severity: critical, kind: DisaggregatedSet, namespace: ns, name: llm, role: decode, uid: u1}
      exp_annotations:
        summary: DisaggregatedSet ns/llm, role decode, has lost all of its ready groups.
        description: Run `kubectl lws status llm -n ns` for the cause.
        runbook_url: docs/troubleshooting/alerts.md#lwsnoreadygroups

- name: a node is lost for one minute
  interval: 1m
  input_series:
  - series: 'lws_set_node_lost{kind="LeaderWorkerSet", namespace="ns", name="llm", pod="a"}'
    values: 0x9 1 0x20
  - series: 'lws_set_node_lost{kind="LeaderWorkerSet", namespace="ns", name="llm", pod="b"}'
    values: 0x9 1 0x20
  alert_rule_test:
  - {eval_time: 9m, alertname: LwsNodeLost, exp_alerts: []}
  - eval_time: 15m
    alertname: LwsNodeLost
    exp_alerts:
    - exp_labels: {severity: warning, kind: LeaderWorkerSet, namespace: ns, name: llm}
      exp_annotations:
        summary: LeaderWorkerSet ns/llm has lost a node.
        description: Run `kubectl lws status llm -n ns` to find the node.
        runbook_url: docs/troubleshooting/alerts.md#lwsnodelost
  - {eval_time: 25m, alertname: LwsNodeLost, exp_alerts: []}

- name: a group is partially scheduled until a node is added, and later permanently
  interval: 1m
  input_series:
  - series: 'lws_role_partially_scheduled_groups{kind="DisaggregatedSet", namespace="ns", name="llm", role="decode"}'
    values: 1x9 0x9 1x20
  alert_rule_test:
  - {eval_time: 16m, alertname: LwsPartiallyScheduledGroups, exp_alerts: []}
  - eval_time: 40m
    alertname: LwsPartiallyScheduledGroups
    exp_alerts:
    - exp_labels: {severity: warning, kind: DisaggregatedSet, namespace: ns, name: llm, role: decode}
      exp_annotations:
        summary: DisaggregatedSet ns/llm, role decode, has had partially scheduled groups for 15 minutes.
        description: They occupy nodes but cannot serve. Run `kubectl lws status llm -n ns` for the scheduler's reason.
        runbook_url: docs/troubleshooting/alerts.md#lwspartiallyscheduledgroups

- name: a replacement lacks nodes briefly, and later for most of its wait
  interval: 1m
  input_series:
  - series: 'lws_role_replacements_without_capacity{kind="DisaggregatedSet", namespace="ns", name="llm", role="decode"}'
    values: 1 1 0x7 1x9 0
  alert_rule_test:
  - {eval_time: 1m, alertname: LwsReplacementLacksCapacity, exp_alerts: []}
  - eval_time: 12m
    alertname: LwsReplacementLacksCapacity
    exp_alerts:
    - exp_labels: {severity: warning, kind: DisaggregatedSet, namespace: ns, name: llm, role: decode}
      exp_annotations:
        summary: DisaggregatedSet ns/llm, role decode, lacks nodes or quota to replace a group before its eviction.
        description: Add capacity for one group, or cancel the drain. Run `kubectl lws status llm -n ns` for the time left.
        runbook_url: docs/troubleshooting/alerts.md#lwsreplacementlackscapacity
  - {eval_time: 20m, alertname: LwsReplacementLacksCapacity, exp_alerts: []}

- name: a set lacks its budget briefly, and later for good
  interval: 1m
  input_series:
  - series: 'lws_set_disruption_unprotected{kind="LeaderWorkerSet", namespace="ns", name="llm"}'
    values: 1 0x18 1x20
  alert_rule_test:
  - {eval_time: 15m, alertname: LwsDisruptionUnprotected, exp_alerts: []}
  - eval_time: 35m
    alertname: LwsDisruptionUnprotected
    exp_alerts:
    - exp_labels: {severity: warning, kind: LeaderWorkerSet, namespace: ns, name: llm}
      exp_annotations:
        summary: The disruptionPolicy of LeaderWorkerSet ns/llm is not enforced.
        description: A drain can evict all of its groups at once. The condition DisruptionProtected gives the reason.
        runbook_url: docs/troubleshooting/alerts.md#lwsdisruptionunprotected

- name: a drain that waits for five minutes, and one that is stuck
  interval: 1m
  input_series:
  # Either manager can receive a retry.
  - series: 'lws_evictions_refused_total{kind="LeaderWorkerSet", namespace="ns", name="llm", pod="a"}'
    values: 0+12x5 60x24 72+12x9 180x19
  - series: 'lws_evictions_refused_total{kind="LeaderWorkerSet", namespace="ns", name="llm", pod="b"}'
    values: 0x40 12+12x19
  - series: 'lws_evictions_refused_total{kind="LeaderWorkerSet", namespace="ns", name="other"}'
    values: 0x60
  alert_rule_test:
  - {eval_time: 20m, alertname: LwsEvictionsBlocked, exp_alerts: []}
  - eval_time: 55m
    alertname: LwsEvictionsBlocked
    exp_alerts:
    - exp_labels: {severity: warning, kind: LeaderWorkerSet, namespace: ns, name: llm}
      exp_annotations:
        summary: The disruptionPolicy of LeaderWorkerSet ns/llm keeps refusing evictions.
        description: A drain is waiting, usually for an unready group. Run `kubectl lws status llm -n ns`.
        runbook_url: docs/troubleshooting/alerts.md#lwsevictionsblocked

# Only the leader has this series.
- name: a rollout stays blocked through a failover
  interval: 1m
  input_series:
  - series: 'disaggregatedset_rollout_blocked{namespace="ns", name="llm", slice="0", pod="a"}'
    values: 0x19 1x9 stale
  - series: 'disaggregatedset_rollout_blocked{namespace="ns", name="llm", slice="0", pod="b"}'
    values: _x30 1x10
  alert_rule_test:
  - {eval_time: 19m, alertname: DisaggregatedSetRolloutBlocked, exp_alerts: []}
  - eval_time: 36m
    alertname: DisaggregatedSetRolloutBlocked
    exp_alerts:
    - exp_labels: {severity: warning, namespace: ns, name: llm, slice: "0"}
      exp_annotations:
        summary: The rollout of ns/llm, slice 0, is blocked.
        description: New groups are not becoming ready. Run `kubectl describe disaggregatedset` to find the role.
        runbook_url: docs/troubleshooting/alerts.md#disaggregatedsetrolloutblocked
