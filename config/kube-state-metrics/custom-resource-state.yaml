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
      help: Groups that the set asks for.
      each:
        type: Gauge
        gauge: {path: [spec, replicas]}
    - name: status_replicas
      help: Groups that there are.
      each:
        type: Gauge
        gauge: {path: [status, replicas], nilIsZero: true}
    - name: status_ready_replicas
      help: Groups that are ready.
      each:
        type: Gauge
        gauge: {path: [status, readyReplicas], nilIsZero: true}
    - name: status_updated_replicas
      help: Groups of the current template.
      each:
        type: Gauge
        gauge: {path: [status, updatedReplicas], nilIsZero: true}
    - name: status_condition
      help: 1 for the status that a condition has.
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
      help: 1 for the status that a condition has.
      each:
        type: StateSet
        stateSet:
          labelName: status
          labelsFromPath: {type: [type]}
          list: ["True", "False", Unknown]
          path: [status, conditions]
          valueFrom: [status]
