# Schedules either all pods of a group or none.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: llm
spec:
  replicas: 2
  scheduling: {}
  leaderWorkerTemplate:
    size: 4
    workerTemplate:
      spec:
        containers:
        - name: engine
          image: nginx:1.27
          resources: {requests: {cpu: 100m}}
