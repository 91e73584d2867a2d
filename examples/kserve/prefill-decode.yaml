# KServe runs decode as the LeaderWorkerSet llm-pd-kserve-mn and prefill as
# llm-pd-kserve-mn-prefill, and copies the annotation to both.
apiVersion: serving.kserve.io/v1alpha2
kind: LLMInferenceService
metadata:
  name: llm-pd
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
  parallelism: &parallelism {data: 16, dataLocal: 8, expert: true}    # a group has 16 / 8 = 2 pods
  # KServe's presets add the image, the command and the probes.
  template: &pod
    containers:
    - name: main
      resources: {limits: {nvidia.com/gpu: "8"}}
  worker: *pod
  prefill:
    replicas: 1
    parallelism: *parallelism
    template: *pod
    worker: *pod
