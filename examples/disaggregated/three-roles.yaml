# `encode` processes images, `prefill` processes prompts, and `decode` generates tokens.
# With maxSurge 1 and maxUnavailable 0, no role loses capacity during a rollout.
apiVersion: disaggregatedset.x-k8s.io/v1
kind: DisaggregatedSet
metadata:
  name: epd
spec:
  roles:
  - name: encode
    metadata: {labels: {component: encode}}      # copied to the child LeaderWorkerSet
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
  - name: prefill
    metadata: {labels: {component: prefill}}      # copied to the child LeaderWorkerSet
    spec:
      replicas: 4
      rolloutStrategy:
        type: RollingUpdate
        rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}
      leaderWorkerTemplate:
        size: 2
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
