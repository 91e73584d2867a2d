# lws recreates a failing group up to three times, with exponential backoff. If the group fails
# again, it stays down ("exhausted"), and its pod objects are kept for debugging.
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
