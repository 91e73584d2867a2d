# promtool unit tests for the alerting rules.
rule_files: [rules.json]
evaluation_interval: 1m
tests:
- name: no manager is scraped
  interval: 1m
  input_series: []
  alert_rule_test:
  - {eval_time: 5m, alertname: LwsManagerAbsent, exp_alerts: []}
  - eval_time: 15m
    alertname: LwsManagerAbsent
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: Prometheus cannot scrape any lws manager.
        description: Without a manager, admission fails and failed groups are not recreated.

- name: a watch that keeps failing, and one that fails briefly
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
  - {eval_time: 25m, alertname: LwsWatchFailing, exp_alerts: []}

- name: no manager holds the Lease
  interval: 1m
  input_series:
  - series: 'leader_election_master_status{name="b8b2488c.x-k8s.io", pod="a"}'
    values: 1x10 0x10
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

- name: certificates that are renewed too late
  interval: 1m
  input_series:
  - series: 'lws_certificate_expiry_timestamp_seconds{pod="a", kind="ca"}'
    values: 86400000x200
  - series: 'lws_certificate_expiry_timestamp_seconds{pod="a", kind="serving"}'
    values: 864000x200
  alert_rule_test:
  - eval_time: 3h
    alertname: LwsCertificateExpires
    exp_alerts:
    - exp_labels: {severity: warning, pod: a, kind: serving}
      exp_annotations:
        summary: The serving certificate of a expires within 30 days.
        description: Renewal starts 90 days before expiry, so it is failing. Check the logs.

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
  - series: 'lws_group_recreations_total{namespace="n", name="failing", cause="PodFailed"}'
    values: 0+1x60
  - series: 'lws_group_recreations_total{namespace="n", name="healthy", cause="PodFailed"}'
    values: 7x60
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
  - eval_time: 40m
    alertname: LeaderWorkerSetGroupsRecreated
    exp_alerts:
    - exp_labels: {severity: warning, namespace: n, name: failing}
      exp_annotations:
        summary: Groups of n/failing are failing repeatedly.
        description: 30 recreations in 30 minutes. Consider maxGroupRestarts and restartBackoff.
  - {eval_time: 40m, alertname: LeaderWorkerSetRestartBudgetExhausted, exp_alerts: []}
  - eval_time: 50m
    alertname: LeaderWorkerSetRestartBudgetExhausted
    exp_alerts:
    - exp_labels: {severity: warning, namespace: n, name: failing}
      exp_annotations:
        summary: 2 groups of n/failing exhausted their restart budget.
        description: Inspect the retained pods, then run `kubectl lws recover failing -n n`.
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
