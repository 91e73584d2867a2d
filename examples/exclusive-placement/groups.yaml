# Each group in a rack of its own: all of its pods on nodes with the same value of the label, and no other group there.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: rack-each
spec:
  placementPolicy: # newer than upstream v1.0.0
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
