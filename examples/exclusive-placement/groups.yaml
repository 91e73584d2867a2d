# Places all pods of a group in one rack, which no other group can use.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: rack-each
spec:
  placementPolicy:
    type: ExclusiveTopology
    topology: example.com/rack
  replicas: 3
  leaderWorkerTemplate:
    size: 4
    workerTemplate:
      spec:
        containers:
        - name: engine
          image: nginx:1.27
          resources:
            requests: {cpu: 100m, memory: 64Mi}
