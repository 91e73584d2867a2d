# Divides the groups of `decode` into two pools, called sub-roles. A router selects a pool by the
# pod label disaggregatedset.x-k8s.io/subrole. Reassigning a group to another pool restarts no pod.
apiVersion: disaggregatedset.x-k8s.io/v1
kind: DisaggregatedSet
metadata:
  name: divided
spec:
  roles:
  - name: prefill
    spec:
      replicas: 1
      leaderWorkerTemplate:
        size: 1
        workerTemplate:
          spec:
            containers:
            - name: engine
              image: registry.k8s.io/pause:3.10
              resources: {requests: {cpu: 50m, memory: 64Mi}}
  - name: decode
    subRoles:
    - name: long                 # requests with a long context
      replicas: 1
    - name: short                # sized by the DisaggregatedSetRoleScaler `divided-decode-short`
      scaling: {mode: External}
    spec:
      rolloutStrategy:
        type: RollingUpdate
        rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}      # for each sub-role
      leaderWorkerTemplate:
        size: 2
        workerTemplate:
          spec:
            containers:
            - name: engine
              image: registry.k8s.io/pause:3.10
              resources: {requests: {cpu: 50m, memory: 64Mi}}
