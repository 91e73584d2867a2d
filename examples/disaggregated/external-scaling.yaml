# The controller creates the DisaggregatedSetRoleScaler `autoscaled-decode`, which sets the size of
# `decode`. To scale it manually:
# kubectl scale disaggregatedsetrolescaler autoscaled-decode --replicas=3
apiVersion: disaggregatedset.x-k8s.io/v1
kind: DisaggregatedSet
metadata:
  name: autoscaled
spec:
  roles:
  - name: prefill
    metadata: {labels: {component: prefill}}      # copied to the child LeaderWorkerSet
    spec:
      replicas: 1
      rolloutStrategy:
        type: RollingUpdate
        rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}
      leaderWorkerTemplate:
        size: 1
        workerTemplate:
          spec:
            containers:
            - name: engine
              image: registry.k8s.io/pause:3.10
              resources: {requests: {cpu: 50m, memory: 64Mi}}
  - name: decode
    metadata: {labels: {component: decode}}      # copied to the child LeaderWorkerSet
    scaling: {mode: External}
    spec:
      rolloutStrategy:
        type: RollingUpdate
        rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}
      leaderWorkerTemplate:
        size: 1
        workerTemplate:
          spec:
            containers:
            - name: engine
              image: registry.k8s.io/pause:3.10
              resources: {requests: {cpu: 50m, memory: 64Mi}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: autoscaled-decode
spec:
  scaleTargetRef:
    apiVersion: disaggregatedset.x-k8s.io/v1
    kind: DisaggregatedSetRoleScaler       # do not target the child LeaderWorkerSet
    name: autoscaled-decode
  minReplicas: 1
  maxReplicas: 5
  metrics:
  - type: Resource
    resource: {name: cpu, target: {type: Utilization, averageUtilization: 60}}
