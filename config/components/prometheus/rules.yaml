apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: controller-manager-rules
  namespace: system
  labels:
    control-plane: controller-manager
spec:
  groups:
  - name: lws.manager
    rules:
    - alert: LwsManagerAbsent
      expr: absent(lws_build_info)
      for: 10m
      labels: {severity: critical}
      annotations:
        summary: No manager of LeaderWorkerSets is scraped.
        description: Sets cannot be written, their pods cannot be created, and failed groups are not recreated.
    - alert: LwsNoLeader
      expr: max(leader_election_master_status{name="b8b2488c.x-k8s.io"}) < 1
      for: 2m
      labels: {severity: critical}
      annotations:
        summary: No manager leads.
        description: A standby takes over within 20 seconds; look at the Lease b8b2488c.x-k8s.io and at the logs.
    - alert: LwsTwoLeaders
      expr: sum(leader_election_master_status{name="b8b2488c.x-k8s.io"}) > 1
      for: 2m
      labels: {severity: critical}
      annotations:
        summary: More than one manager says that it leads.
        description: Are there two installations in this cluster?
    - alert: LwsCacheNotSynced
      expr: min by (pod, kind) (lws_cache_synced) < 1
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: "{{ $labels.pod }} has not listed {{ $labels.kind }}."
        description: It decides nothing before. Are its roles those of this version?
    - alert: LwsWatchFailing
      expr: max by (pod, kind) (avg_over_time(lws_watch_failing[3m])) > 0.5
      for: 3m
      labels: {severity: critical}
      annotations:
        summary: "{{ $labels.pod }} cannot watch {{ $labels.kind }}."
        description: Its cache is stale, so it misses changes and pod failures. Run `kubectl lws doctor`.
    - alert: LwsCertificateExpires
      expr: min by (pod, kind) (lws_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
      for: 1h
      labels: {severity: warning}
      annotations:
        summary: "The certificate ({{ $labels.kind }}) of {{ $labels.pod }} ends within 30 days."
        description: Certificates are renewed 90 days ahead, so renewing has failed for long.
  - name: lws.reconciling
    rules:
    - alert: LwsReconcileErrors
      expr: sum by (controller) (rate(controller_runtime_reconcile_errors_total{controller=~"leaderworkerset|pod|disaggregatedset", job=~".*lws.*"}[10m])) > 0.1
      for: 15m
      labels: {severity: warning}
      annotations:
        summary: "{{ $labels.controller }} fails again and again."
        description: "{{ $value | humanize }} errors a second; events of the objects and the log say which."
    - alert: LwsReconcilePanics
      expr: sum by (controller) (increase(controller_runtime_reconcile_panics_total{job=~".*lws.*"}[15m])) > 0
      labels: {severity: warning}
      annotations:
        summary: "{{ $labels.controller }} has a bug."
        description: The log has the panic; the object is tried again.
    - alert: LwsQueueStuck
      expr: max by (controller) (workqueue_longest_running_processor_seconds{controller=~"leaderworkerset|pod|disaggregatedset", job=~".*lws.*"}) > 300
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: "{{ $labels.controller }} works at one object for minutes."
        description: Is the API server slow, or clientConnection.qps too low?
    - alert: LwsQueueGrows
      expr: min_over_time(sum by (controller) (workqueue_depth{controller=~"leaderworkerset|pod|disaggregatedset", job=~".*lws.*"})[15m:1m]) > 100
      labels: {severity: warning}
      annotations:
        summary: "{{ $labels.controller }} does not keep up."
        description: "At least {{ $value | humanize }} objects have waited for 15 minutes."
  - name: lws.admission
    rules:
    - alert: LwsAdmissionFails
      expr: sum by (webhook) (rate(controller_runtime_webhook_requests_total{code="500", job=~".*lws.*"}[10m])) > 0
      for: 5m
      labels: {severity: critical}
      annotations:
        summary: "The webhook {{ $labels.webhook }} does not answer in time."
        description: The API server gives up on it and refuses what it asked about.
    - alert: LwsAdmissionPanics
      expr: sum(increase(controller_runtime_webhook_panics_total{job=~".*lws.*"}[10m])) > 0
      labels: {severity: critical}
      annotations:
        summary: The admission server has a bug.
        description: The log has the panic. What was asked about was refused.
    - alert: LwsAdmissionSlow
      expr: histogram_quantile(0.99, sum by (webhook, le) (rate(controller_runtime_webhook_latency_seconds_bucket{job=~".*lws.*"}[10m]))) > 1
      for: 15m
      labels: {severity: warning}
      annotations:
        summary: "The webhook {{ $labels.webhook }} is slow."
        description: The API server waits for 10 seconds at most, and refuses then.
  - name: lws.sets
    rules:
    - alert: LeaderWorkerSetNotReady
      expr: max by (namespace, name) (lws_leaderworkerset_ready_replicas < lws_leaderworkerset_desired_replicas)
      for: 30m
      labels: {severity: warning}
      annotations:
        summary: "{{ $labels.namespace }}/{{ $labels.name }} has lacked ready groups for 30 minutes."
        description: "{{ $value | humanize }} groups are ready. `kubectl describe lws` says why."
    - alert: LeaderWorkerSetGroupsRecreated
      expr: sum by (namespace, name) (increase(lws_group_recreations_total[30m])) > 5
      labels: {severity: warning}
      annotations:
        summary: "Groups of {{ $labels.namespace }}/{{ $labels.name }} fail again and again."
        description: "{{ $value | humanize }} recreations in 30 minutes. Consider maxGroupRestarts and restartBackoff."
    - alert: LeaderWorkerSetRestartBudgetExhausted
      expr: max by (namespace, name) (lws_group_restart_budget_exhausted) > 0
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: "{{ $value | humanize }} groups of {{ $labels.namespace }}/{{ $labels.name }} are not recreated any more."
        description: They have used up maxGroupRestarts. `kubectl lws recover` brings them back.
    - alert: DisaggregatedSetRolloutBlocked
      expr: disaggregatedset_rollout_blocked > 0
      for: 15m
      labels: {severity: warning}
      annotations:
        summary: "The rollout of {{ $labels.namespace }}/{{ $labels.name }}, slice {{ $labels.slice }}, does not advance."
        description: New groups of a role do not get ready. `kubectl describe disaggregatedset` says which.
    - alert: LwsEventsDropped
      expr: sum by (controller) (increase(lws_events_dropped_total[1h])) > 0
      labels: {severity: info}
      annotations:
        summary: "Events of {{ $labels.controller }} were dropped."
        description: Objects may lack events; what was done is in the log.
