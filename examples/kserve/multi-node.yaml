# KServe runs this service as the LeaderWorkerSet llm-kserve-mn, and copies the annotation to it.
apiVersion: serving.kserve.io/v1alpha2
kind: LLMInferenceService
metadata:
  name: llm
  # These policies need free capacity for one more group, and are not meant for use with Kueue.
  # See docs/tasks/keep-serving.md.
  annotations:
    leaderworkerset.sigs.k8s.io/overrides: |
      groupIdentity: Hash
      failurePolicy: {startupDeadlineSeconds: 3600}
      disruptionPolicy: {waitForReplacementSeconds: 720}
      capacityPolicy: {}
      rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}}
      progressDeadlineSeconds: 4200
spec:
  model: {uri: "hf://Qwen/Qwen3-30B-A3B", name: qwen}
  replicas: 1
  parallelism: {data: 16, dataLocal: 8, expert: true}    # a group has 16 / 8 = 2 pods
  # KServe's presets add the image, the command and the probes.
  template: &pod
    containers:
    - name: main
      resources: {limits: {nvidia.com/gpu: "8"}}
  worker: *pod
