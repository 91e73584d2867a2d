# Places all pods of a group in one rack, which other groups can use too.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: shared-rack
spec:
  replicas: 3
  capacityPolicy: {} # not in upstream LWS: try another rack if a group does not fit
  leaderWorkerTemplate:
    size: 3
    workerTemplate:
      spec:
        affinity:
          podAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: example.com/rack
              labelSelector: {}
              matchLabelKeys: [leaderworkerset.sigs.k8s.io/group-key]
        containers:
        - name: engine
          image: nginx:1.27
          resources:
            requests: {cpu: 100m, memory: 64Mi}
