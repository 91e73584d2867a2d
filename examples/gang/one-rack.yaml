# Schedules all pods of a group together in one rack.
# Requires the Kubernetes feature gate TopologyAwareWorkloadScheduling.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: llm
spec:
  replicas: 2
  scheduling:
    replica:
      schedulingPolicy: {gang: {}}
      schedulingConstraints: {topology: [{key: example.com/rack}]}
      disruptionMode: {all: {}}
  leaderWorkerTemplate:
    size: 4
    workerTemplate:
      spec:
        containers:
        - name: engine
          image: nginx:1.27
          resources: {requests: {cpu: 100m}}
