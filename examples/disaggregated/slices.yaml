# Two slices, which are copies of all roles. Each slice gets its own topology domain, here a node.
apiVersion: disaggregatedset.x-k8s.io/v1
kind: DisaggregatedSet
metadata:
  name: sliced
spec:
  slices: 2
  placementPolicy:
    type: ExclusiveSlice
    topology: kubernetes.io/hostname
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
    spec:
      replicas: 2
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
