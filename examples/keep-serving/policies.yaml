# A set with the recommended policies in its spec. The policies need free capacity for one more
# group, and are not meant for use with Kueue. Every field with a comment is optional. "ours" marks
# an alpha field that upstream's API lacks. See docs/tasks/keep-serving.md.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata: {name: llm}
spec:
  replicas: 1
  groupIdentity: Hash                                 # replacements do not wait for a lost node
  failurePolicy: {startupDeadlineSeconds: 3600}       # ours: recover from hangs and lost nodes
  disruptionPolicy: {waitForReplacementSeconds: 720}  # ours: drains wait for a replacement
  capacityPolicy: {}                                  # ours: handle full clusters and bad nodes
  minReadySeconds: 90                                 # ours: a new group must stay ready for 90s
  progressDeadlineSeconds: 4200                       # ours: stop a bad rollout
  revisionHistoryLimit: 5                             # ours: allow `kubectl lws rollout undo`
  rolloutStrategy:                                    # old groups serve until replaced
    rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}
  leaderWorkerTemplate:
    size: 2
    leaderTemplate:
      spec:
        containers:
        - name: engine
          image: &image example.com/engine:1
          args: &args ["--node-rank=$(LWS_WORKER_INDEX)", "--master-addr=$(LWS_LEADER_ADDRESS)"]
          resources: &gpus {limits: {nvidia.com/gpu: 8}}
          readinessProbe: {httpGet: {path: /health, port: 8080}}
    workerTemplate:
      spec:
        containers:
        - {name: engine, image: *image, args: *args, resources: *gpus}
