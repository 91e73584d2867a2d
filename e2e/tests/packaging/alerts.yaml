# When alerts fire, and when not: unit tests of promtool. Labels and texts are those of the rules.
rule_files: [rules.json]
evaluation_interval: 1m
tests:
- name: a manager that nobody scrapes
  interval: 1m
  input_series: []
  alert_rule_test:
  - {eval_time: 5m, alertname: LwsManagerAbsent, exp_alerts: []}
  - eval_time: 15m
    alertname: LwsManagerAbsent
    exp_alerts:
    - exp_labels: {severity: critical}
      exp_annotations:
        summary: No manager of LeaderWorkerSets is scraped.
        description: Sets cannot be written, their pods cannot be created, and failed groups are not recreated.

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

- name: a leader, and a time without one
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
        summary: No manager leads.
        description: A standby takes over within 20 seconds; look at the Lease b8b2488c.x-k8s.io and at the logs.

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
        summary: The certificate (serving) of a ends within 30 days.
        description: Certificates are renewed 90 days ahead, so renewing has failed for long.

- name: sets that lack groups, restart, or have given up
  interval: 1m
  input_series:
  - series: 'lws_leaderworkerset_desired_replicas{namespace="n", name="short", pod="a"}'
    values: 3x60
  - series: 'lws_leaderworkerset_desired_replicas{namespace="n", name="short", pod="b"}'
    values: 3x60
  - series: 'lws_leaderworkerset_ready_replicas{namespace="n", name="short", pod="a"}'
    values: 2x60
  - series: 'lws_leaderworkerset_ready_replicas{namespace="n", name="short", pod="b"}'
    values: 2x60
  - series: 'lws_leaderworkerset_desired_replicas{namespace="n", name="whole"}'
    values: 3x60
  - series: 'lws_leaderworkerset_ready_replicas{namespace="n", name="whole"}'
    values: 3x60
  - series: 'lws_group_recreations_total{namespace="n", name="short", cause="PodFailed"}'
    values: 0+1x60
  - series: 'lws_group_recreations_total{namespace="n", name="whole", cause="PodFailed"}'
    values: 7x60
  - series: 'lws_group_restart_budget_exhausted{namespace="n", name="short", pod="a"}'
    values: 0x40 2x20
  - series: 'lws_group_restart_budget_exhausted{namespace="n", name="short", pod="b"}'
    values: 0x40 2x20
  alert_rule_test:
  - {eval_time: 20m, alertname: LeaderWorkerSetNotReady, exp_alerts: []}
  - eval_time: 40m
    alertname: LeaderWorkerSetNotReady
    exp_alerts:
    - exp_labels: {severity: warning, namespace: n, name: short}
      exp_annotations:
        summary: n/short has lacked ready groups for 30 minutes.
        description: 2 groups are ready. `kubectl describe lws` says why.
  - eval_time: 40m
    alertname: LeaderWorkerSetGroupsRecreated
    exp_alerts:
    - exp_labels: {severity: warning, namespace: n, name: short}
      exp_annotations:
        summary: Groups of n/short fail again and again.
        description: 30 recreations in 30 minutes. Consider maxGroupRestarts and restartBackoff.
  - {eval_time: 40m, alertname: LeaderWorkerSetRestartBudgetExhausted, exp_alerts: []}
  - eval_time: 50m
    alertname: LeaderWorkerSetRestartBudgetExhausted
    exp_alerts:
    - exp_labels: {severity: warning, namespace: n, name: short}
      exp_annotations:
        summary: 2 groups of n/short are not recreated any more.
        description: They have used up maxGroupRestarts. `kubectl lws recover` brings them back.
