# `prefill` processes prompts and `decode` generates tokens. Both roles roll out together.
apiVersion: disaggregatedset.x-k8s.io/v1
kind: DisaggregatedSet
metadata:
  name: nginx-disagg
spec:
  roles:
  - name: prefill
    spec:
      replicas: 1                  # number of groups, here of one pod each
      rolloutStrategy:             # the only group serves until its replacement is ready
        type: RollingUpdate
        rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}
      leaderWorkerTemplate:
        size: 1
        workerTemplate:
          spec:
            containers:
            - name: nginx
              image: nginx:1.27
              resources: {requests: {cpu: 50m, memory: 64Mi}}
  - name: decode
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
            - name: nginx
              image: nginx:1.27
              resources: {requests: {cpu: 50m, memory: 64Mi}}
