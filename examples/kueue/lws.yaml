# Kueue admits a group when the queue has quota for all of its pods.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: queued
  labels:
    kueue.x-k8s.io/queue-name: user-queue
spec:
  replicas: 2
  leaderWorkerTemplate:
    size: 3
    leaderTemplate:
      spec:
        containers:
        - name: leader
          image: nginx:1.27
          resources:
            requests: {cpu: 100m, memory: 64Mi}
    workerTemplate:
      # With topology-aware scheduling, this places all workers of a group on one host:
      # metadata:
      #   annotations: {kueue.x-k8s.io/podset-required-topology: kubernetes.io/hostname}
      spec:
        containers:
        - name: worker
          image: nginx:1.27
          resources:
            requests: {cpu: 200m, memory: 64Mi}
