# Pass this file to kube-state-metrics with --custom-resource-state-config-file. Its ServiceAccount
# needs list and watch on CustomResourceDefinitions, and the ClusterRoles
# lws-leaderworkerset-viewer-role and lws-disaggregatedset-viewer-role.
kind: CustomResourceStateMetrics
spec:
  resources:
  - groupVersionKind:
      group: leaderworkerset.x-k8s.io
      version: v1
      kind: LeaderWorkerSet
    metricNamePrefix: kube_leaderworkerset
    labelsFromPath:
      name: [metadata, name]
      namespace: [metadata, namespace]
    metrics:
    - name: spec_replicas
      help: Number of desired groups.
      each:
        type: Gauge
        gauge: {path: [spec, replicas]}
    - name: status_replicas
      help: Number of existing groups.
      each:
        type: Gauge
        gauge: {path: [status, replicas], nilIsZero: true}
    - name: status_ready_replicas
      help: Number of ready groups.
      each:
        type: Gauge
        gauge: {path: [status, readyReplicas], nilIsZero: true}
    - name: status_available_replicas
      help: Number of groups that have been ready for minReadySeconds.
      each:
        type: Gauge
        gauge: {path: [status, availableReplicas], nilIsZero: true}
    - name: status_updated_replicas
      help: Number of groups on the current revision.
      each:
        type: Gauge
        gauge: {path: [status, updatedReplicas], nilIsZero: true}
    - name: status_condition
      help: 1 for the current status of each condition.
      each:
        type: StateSet
        stateSet:
          labelName: status
          labelsFromPath: {type: [type]}
          list: ["True", "False", Unknown]
          path: [status, conditions]
          valueFrom: [status]
  - groupVersionKind:
      group: disaggregatedset.x-k8s.io
      version: v1
      kind: DisaggregatedSet
    metricNamePrefix: kube_disaggregatedset
    labelsFromPath:
      name: [metadata, name]
      namespace: [metadata, namespace]
    metrics:
    - name: status_condition
      help: 1 for the current status of each condition.
      each:
        type: StateSet
        stateSet:
          labelName: status
          labelsFromPath: {type: [type]}
          list: ["True", "False", Unknown]
          path: [status, conditions]
          valueFrom: [status]
