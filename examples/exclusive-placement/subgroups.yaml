# Places four workers in two subgroups, each in its own rack. The leader belongs to neither.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: rack-halves
spec:
  placementPolicy:
    subGroup:
      type: ExclusiveTopology
      topology: example.com/rack
  replicas: 1
  leaderWorkerTemplate:
    size: 5
    subGroupPolicy:
      subGroupPolicyType: LeaderExcluded
      subGroupSize: 2
    workerTemplate:
      spec:
        containers:
        - name: engine
          image: nginx:1.27
          resources:
            requests: {cpu: 100m, memory: 64Mi}
