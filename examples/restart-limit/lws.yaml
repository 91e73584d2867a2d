# A failing group is recreated up to three times with exponential backoff. It is then exhausted,
# and its pods are retained for debugging.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: careful
spec:
  replicas: 2
  leaderWorkerTemplate:
    size: 2
    restartPolicy: RecreateGroupOnPodRestart
    maxGroupRestarts: 3
    restartBackoff: {baseSeconds: 10, capSeconds: 300}
    workerTemplate:
      spec:
        containers:
        - name: engine
          image: nginx:1.27
          resources:
            requests: {cpu: 50m, memory: 64Mi}
