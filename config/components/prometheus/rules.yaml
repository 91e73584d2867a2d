# Each runbook_url is relative to the root of the lws repository. Prefix it with the address of
# your copy.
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
      # A manager that cannot start serves metrics for minutes before it exits, so it must not count.
      expr: absent(lws_build_info and on (job, instance) (time() - process_start_time_seconds > 300))
      for: 10m
      labels: {severity: critical}
      annotations:
        summary: The lws managers are down, keep restarting or cannot be scraped.
        description: Without a manager, admission fails and failed groups are not recreated.
        runbook_url: docs/troubleshooting/alerts.md#lwsmanagerabsent
    - alert: LwsNoLeader
      expr: max(leader_election_master_status{name="b8b2488c.x-k8s.io"}) < 1
      for: 2m
      labels: {severity: critical}
      annotations:
        summary: No lws manager holds the leader election Lease.
        description: Failover normally takes up to 20 seconds. Check the Lease b8b2488c.x-k8s.io and the logs.
        runbook_url: docs/troubleshooting/alerts.md#lwsnoleader
    - alert: LwsTwoLeaders
      expr: sum(leader_election_master_status{name="b8b2488c.x-k8s.io"}) > 1
      for: 2m
      labels: {severity: critical}
      annotations:
        summary: Several lws managers report that they are the leader.
        description: Check for a second installation in this cluster.
        runbook_url: docs/troubleshooting/alerts.md#lwstwoleaders
    - alert: LwsWatchFailing
      expr: max by (pod, kind) (avg_over_time(lws_watch_failing[3m])) > 0.5
      for: 3m
      labels: {severity: critical}
      annotations:
        summary: "{{ $labels.pod }} cannot watch {{ $labels.kind }}."
        description: Its cache is stale, so it misses changes and pod failures. Run `kubectl lws doctor`.
        runbook_url: docs/troubleshooting/alerts.md#lwswatchfailing
    - alert: LwsCertificateExpires
      expr: min by (pod, kind) (lws_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
      for: 1h
      labels: {severity: warning}
      annotations:
        summary: "The {{ $labels.kind }} certificate of {{ $labels.pod }} expires within 30 days."
        description: It should have been renewed by now. Check the logs of the manager or of cert-manager.
        runbook_url: docs/troubleshooting/alerts.md#lwscertificateexpires
    - alert: LwsManagerMemoryHigh
      # Listing all objects again can double the memory.
      expr: max by (pod) (process_resident_memory_bytes / (lws_memory_limit_bytes > 0)) > 0.5
      for: 15m
      labels: {severity: warning}
      annotations:
        summary: "{{ $labels.pod }} uses {{ $value | humanizePercentage }} of its memory limit."
        description: It may be killed the next time that it lists all objects. Raise the limit.
        runbook_url: docs/troubleshooting/alerts.md#lwsmanagermemoryhigh
  - name: lws.reconciling
    rules:
    - alert: LwsReconcileErrors
      expr: sum by (controller) (rate(controller_runtime_reconcile_errors_total{job=~".*lws.*"}[10m])) > 0.1
      for: 15m
      labels: {severity: warning}
      annotations:
        summary: "The {{ $labels.controller }} controller is failing to reconcile."
        description: '{{ printf "%.1f" $value }} errors per second. Check the events and logs.'
        runbook_url: docs/troubleshooting/alerts.md#lwsreconcileerrors
    - alert: LwsReconcilePanics
      expr: sum by (controller) (increase(controller_runtime_reconcile_panics_total{job=~".*lws.*"}[15m])) > 0
      labels: {severity: warning}
      annotations:
        summary: "The {{ $labels.controller }} controller panicked."
        description: This is a bug. The panic is logged and the reconcile is retried.
        runbook_url: docs/troubleshooting/alerts.md#lwsreconcilepanics
    - alert: LwsQueueStuck
      expr: max by (controller) (workqueue_longest_running_processor_seconds{job=~".*lws.*"}) > 300
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: "A {{ $labels.controller }} reconcile has run for over 5 minutes."
        description: Check the API server's latency and clientConnection.qps.
        runbook_url: docs/troubleshooting/alerts.md#lwsqueuestuck
    - alert: LwsQueueGrows
      expr: sum by (controller) (workqueue_depth{job=~".*lws.*"}) > 100
      for: 15m
      labels: {severity: warning}
      annotations:
        summary: "The {{ $labels.controller }} work queue has a backlog."
        description: "The queue depth is {{ $value | humanize }}, and has been above 100 for 15 minutes."
        runbook_url: docs/troubleshooting/alerts.md#lwsqueuegrows
  - name: lws.admission
    rules:
    - alert: LwsAdmissionFails
      # A client that disconnects counts too. The range is shorter than `for`, so one error is ignored.
      expr: sum by (webhook) (rate(controller_runtime_webhook_requests_total{code="500", job=~".*lws.*"}[5m])) > 0
      for: 6m
      labels: {severity: critical}
      annotations:
        summary: "The webhook {{ $labels.webhook }} is returning errors."
        description: The API server rejects the affected requests. Check the logs.
        runbook_url: docs/troubleshooting/alerts.md#lwsadmissionfails
    - alert: LwsAdmissionPanics
      expr: sum(increase(controller_runtime_webhook_panics_total{job=~".*lws.*"}[10m])) > 0
      labels: {severity: critical}
      annotations:
        summary: An admission handler panicked.
        description: This is a bug. The panic is logged and the request was denied.
        runbook_url: docs/troubleshooting/alerts.md#lwsadmissionpanics
    - alert: LwsAdmissionSlow
      expr: histogram_quantile(0.99, sum by (webhook, le) (rate(controller_runtime_webhook_latency_seconds_bucket{job=~".*lws.*"}[10m]))) > 1
      for: 15m
      labels: {severity: warning}
      annotations:
        summary: "The webhook {{ $labels.webhook }} is slow."
        description: The p99 latency exceeds 1 second. By default, the API server rejects a request after 10 seconds.
        runbook_url: docs/troubleshooting/alerts.md#lwsadmissionslow
  - name: lws.sets
    rules:
    - record: role:lws_ready_groups:max
      expr: max by (kind, namespace, name, role, uid) (lws_role_ready_groups)
    # 1 from the first ready group of a role until it is scaled to zero. The rule reads its own last
    # value, so it outlasts an outage of any length. It forgets a role that a synced manager does not
    # report, and has no value after a gap in the evaluation until a manager reports the role again.
    - record: role:lws_has_served:bool
      expr: |
        max by (kind, namespace, name, role, uid) (lws_role_desired_groups) == 0
        or group by (kind, namespace, name, role, uid) (lws_role_ready_groups > 0)
        or (last_over_time(role:lws_has_served:bool[1h]) and on (uid, role) lws_role_ready_groups)
        or (role:lws_has_served:bool unless on () min without (kind) (lws_cache_synced) == 1)
    - alert: LwsNoReadyGroups
      # The last value keeps the alert pending or firing while the manager restarts.
      expr: last_over_time(role:lws_ready_groups:max[1h]) == 0 and role:lws_has_served:bool == 1
      for: 2m
      labels: {severity: critical}
      annotations:
        summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }}{{ with $labels.role }}, role {{ . }},{{ end }} has lost all of its ready groups."
        description: Run `kubectl lws status {{ $labels.name }} -n {{ $labels.namespace }}` for the cause.
        runbook_url: docs/troubleshooting/alerts.md#lwsnoreadygroups
    - alert: LwsNodeLost
      # A set with failurePolicy.nodeLost has the condition only until its groups are replaced.
      expr: max by (kind, namespace, name) (max_over_time(lws_set_node_lost[10m])) > 0
      labels: {severity: warning}
      annotations:
        summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} has lost a node."
        description: Run `kubectl lws status {{ $labels.name }} -n {{ $labels.namespace }}` to find the node.
        runbook_url: docs/troubleshooting/alerts.md#lwsnodelost
    - alert: LwsPartiallyScheduledGroups
      expr: max by (kind, namespace, name, role) (lws_role_partially_scheduled_groups) > 0
      for: 15m
      labels: {severity: warning}
      annotations:
        summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }}{{ with $labels.role }}, role {{ . }},{{ end }} has had partially scheduled groups for 15 minutes."
        description: They occupy nodes but cannot serve. Run `kubectl lws status {{ $labels.name }} -n {{ $labels.namespace }}` for the scheduler's reason.
        runbook_url: docs/troubleshooting/alerts.md#lwspartiallyscheduledgroups
    - alert: LwsDisruptionUnprotected
      expr: max by (kind, namespace, name) (lws_set_disruption_unprotected) > 0
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: "The disruptionPolicy of {{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} is not enforced."
        description: A drain can evict all of its groups at once. The condition DisruptionProtected gives the reason.
        runbook_url: docs/troubleshooting/alerts.md#lwsdisruptionunprotected
    - alert: LwsReplacementLacksCapacity
      # `for` is far below a typical waitForReplacementSeconds, which leaves time to add nodes.
      expr: max by (kind, namespace, name, role) (lws_role_replacements_without_capacity) > 0
      for: 2m
      labels: {severity: warning}
      annotations:
        summary: "{{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }}{{ with $labels.role }}, role {{ . }},{{ end }} lacks nodes or quota to replace a group before its eviction."
        description: Add capacity for one group, or cancel the drain. Run `kubectl lws status {{ $labels.name }} -n {{ $labels.namespace }}` for the time left.
        runbook_url: docs/troubleshooting/alerts.md#lwsreplacementlackscapacity
    - alert: LwsEvictionsBlocked
      expr: sum by (kind, namespace, name, role) (rate(lws_evictions_refused_total[5m])) > 0
      for: 15m
      labels: {severity: warning}
      annotations:
        summary: "The disruptionPolicy of {{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }}{{ with $labels.role }}, role {{ . }},{{ end }} keeps refusing evictions."
        description: A drain is waiting, usually for an unready group. Run `kubectl lws status {{ $labels.name }} -n {{ $labels.namespace }}`.
        runbook_url: docs/troubleshooting/alerts.md#lwsevictionsblocked
    - alert: LeaderWorkerSetNotReady
      expr: max by (namespace, name) (lws_leaderworkerset_ready_replicas < lws_leaderworkerset_desired_replicas)
      for: 30m
      labels: {severity: warning}
      annotations:
        summary: "{{ $labels.namespace }}/{{ $labels.name }} has had unready groups for 30 minutes."
        description: "{{ $value | humanize }} groups are ready. Run `kubectl lws status {{ $labels.name }} -n {{ $labels.namespace }}` for the cause."
        runbook_url: docs/troubleshooting/alerts.md#leaderworkersetnotready
    - alert: LeaderWorkerSetGroupsRecreated
      expr: sum by (namespace, name) (increase(lws_group_recreations_total{reason!="Reclaim"}[30m])) > 5
      labels: {severity: warning}
      annotations:
        summary: "Groups of {{ $labels.namespace }}/{{ $labels.name }} are failing repeatedly."
        description: '{{ printf "%.0f" $value }} recreations in 30 minutes. Consider maxGroupRestarts and restartBackoff.'
        runbook_url: docs/troubleshooting/alerts.md#leaderworkersetgroupsrecreated
    - alert: LeaderWorkerSetRestartBudgetExhausted
      expr: max by (namespace, name) (lws_group_restart_budget_exhausted) > 0
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: "{{ $value | humanize }} groups of {{ $labels.namespace }}/{{ $labels.name }} exhausted their restart limit."
        description: Inspect the retained pods, then run `kubectl lws recover {{ $labels.name }} -n {{ $labels.namespace }}`.
        runbook_url: docs/troubleshooting/alerts.md#leaderworkersetrestartbudgetexhausted
    - alert: LwsProgressDeadlineExceeded
      expr: max by (kind, namespace, name) (lws_progress_deadline_exceeded) > 0
      labels: {severity: warning}
      annotations:
        summary: "The rollout of {{ $labels.kind }} {{ $labels.namespace }}/{{ $labels.name }} exceeded its progress deadline."
        description: Run `kubectl lws status {{ $labels.name }} -n {{ $labels.namespace }}` for the cause, and `kubectl lws rollout undo {{ $labels.name }} -n {{ $labels.namespace }}` to roll back.
        runbook_url: docs/troubleshooting/alerts.md#lwsprogressdeadlineexceeded
    - alert: DisaggregatedSetRolloutBlocked
      expr: max by (namespace, name, slice) (disaggregatedset_rollout_blocked) > 0
      for: 15m
      labels: {severity: warning}
      annotations:
        summary: "The rollout of {{ $labels.namespace }}/{{ $labels.name }}, slice {{ $labels.slice }}, is blocked."
        description: New groups are not becoming ready. Run `kubectl describe disaggregatedset` to find the role.
        runbook_url: docs/troubleshooting/alerts.md#disaggregatedsetrolloutblocked
    - alert: LwsEventsDropped
      expr: sum by (controller) (increase(lws_events_dropped_total[1h])) > 0
      labels: {severity: info}
      annotations:
        summary: "Events of {{ $labels.controller }} were dropped."
        description: The event queue was full. The logs record the controller's actions.
        runbook_url: docs/troubleshooting/alerts.md#lwseventsdropped
