# A complete disaggregated service. `prefill` processes the prompt, and `decode` generates the
# tokens from the key-value (KV) cache, which it reads from prefill with NIXL. Each revision has its
# own routers, which use only that revision's engines. See docs/tasks/prefill-decode.md.
# The policies and the three settings above `roles` are not in upstream LWS. production.yaml
# explains those fields and the probes.
# Tested with real vLLM and a small model on CPUs, but not on GPUs.
apiVersion: disaggregatedset.x-k8s.io/v1
kind: DisaggregatedSet
metadata:
  name: vllm-pd
spec:
  minReadySeconds: 10
  progressDeadlineSeconds: 4200
  revisionHistoryLimit: 5
  roles:
  # The router has no failurePolicy. A router is ready only while it has engines, so that policy
  # would recreate the router whenever the engines fail.
  # The router has no preStop sleep either. The last router of a revision stops together with its
  # engines, so it could only return errors during the sleep.
  # Keep this role first in the list, so that the router stops before the engines.
  - name: router
    spec:
      replicas: 2                        # as many as the smallest role has groups
      groupIdentity: Hash
      # A rollout or a drain starts the new group first, so the cluster needs free capacity for one
      # more group of each role.
      # Without that capacity, remove rolloutStrategy and set `disruptionPolicy: {}` in all roles.
      rolloutStrategy: &rolloutStrategy
        type: RollingUpdate
        rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}
      # If the model needs longer to load, raise waitForReplacementSeconds as far as the timeout of
      # your drains allows. On spot machines, omit the field.
      disruptionPolicy: &disruptionPolicy {waitForReplacementSeconds: 720}
      leaderWorkerTemplate:
        workerTemplate:
          spec:
            serviceAccountName: vllm-pd-router
            priorityClassName: vllm-pd
            terminationGracePeriodSeconds: 75    # the same as the engines' grace period
            containers:
            - name: router
              image: vllm/vllm-router:v0.1.17
              command: [vllm-router]
              args:
              - --host=0.0.0.0
              - --port=8080
              - --policy=round_robin
              - --vllm-pd-disaggregation
              - --health-check-interval-secs=1
              - --service-discovery
              - --service-discovery-port=8080
              - --service-discovery-namespace=$(NAMESPACE)
              # Selects leaders of the router's revision. Engines of different revisions return
              # errors, or wrong answers if only their weights differ.
              - --prefill-selector
              - disaggregatedset.x-k8s.io/name=$(DISAGGREGATEDSET_NAME)
              - disaggregatedset.x-k8s.io/slice=$(DISAGGREGATEDSET_SLICE)
              - disaggregatedset.x-k8s.io/revision=$(DISAGGREGATEDSET_REVISION)
              - disaggregatedset.x-k8s.io/role=prefill
              - leaderworkerset.sigs.k8s.io/worker-index=0
              - --decode-selector
              - disaggregatedset.x-k8s.io/name=$(DISAGGREGATEDSET_NAME)
              - disaggregatedset.x-k8s.io/slice=$(DISAGGREGATEDSET_SLICE)
              - disaggregatedset.x-k8s.io/revision=$(DISAGGREGATEDSET_REVISION)
              - disaggregatedset.x-k8s.io/role=decode
              - leaderworkerset.sigs.k8s.io/worker-index=0
              env:
              - name: NAMESPACE
                valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
              ports:
              - containerPort: 8080
              readinessProbe:
                httpGet: {path: /readiness, port: 8080}
                periodSeconds: 1
                timeoutSeconds: 5
              terminationMessagePolicy: FallbackToLogsOnError
              resources:
                requests: {cpu: "1", memory: 512Mi}
  - name: prefill
    spec:
      replicas: 2                        # one group serves while the other recovers from a crash
      groupIdentity: Hash
      rolloutStrategy: *rolloutStrategy
      disruptionPolicy: *disruptionPolicy
      failurePolicy: &failurePolicy {startupDeadlineSeconds: 3600}
      capacityPolicy: {}
      leaderWorkerTemplate:
        size: 1
        restartBackoff: {}
        workerTemplate:
          spec:
            priorityClassName: vllm-pd
            terminationGracePeriodSeconds: 75
            shareProcessNamespace: true
            enableServiceLinks: false    # vLLM warns of every variable that starts with VLLM_
            containers:
            - name: vllm
              image: vllm/vllm-openai:v0.28.0
              command: [vllm, serve, meta-llama/Llama-3.3-70B-Instruct]
              args:
              - --port=8080
              - --shutdown-timeout=60
              - --tensor-parallel-size=4
              - '--kv-transfer-config={"kv_connector": "NixlConnector", "kv_role": "kv_producer"}'
              resources:
                limits: {nvidia.com/gpu: "4"}
              env: &env
              - {name: HF_HOME, value: /weights}
              - {name: VLLM_CACHE_ROOT, value: /weights/vllm-cache}
              - name: HF_TOKEN
                valueFrom: {secretKeyRef: {name: hf-token, key: token}}
              - name: VLLM_NIXL_SIDE_CHANNEL_HOST    # the address at which decode reaches prefill
                valueFrom: {fieldRef: {fieldPath: status.podIP}}
              ports:
              - containerPort: 8080
              lifecycle: &lifecycle
                preStop: {sleep: {seconds: 10}}
              startupProbe: &startupProbe
                httpGet: {path: /health, port: 8080}
                periodSeconds: 2
                timeoutSeconds: 5
                failureThreshold: 1800
              readinessProbe: &readinessProbe
                httpGet: {path: /health, port: 8080}
                periodSeconds: 2
                timeoutSeconds: 5
              livenessProbe: &livenessProbe
                exec: {command: [python3, /scripts/check_progress.py]}
                periodSeconds: 20
                timeoutSeconds: 45
                failureThreshold: 3
                terminationGracePeriodSeconds: 2
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts: &volumeMounts
              - {name: dshm, mountPath: /dev/shm}
              - {name: weights, mountPath: /weights}
              - {name: scripts, mountPath: /scripts}
            volumes: &volumes
            - name: dshm
              emptyDir: {medium: Memory, sizeLimit: 15Gi}
            - {name: weights, persistentVolumeClaim: {claimName: vllm-pd-weights}}
            - {name: scripts, configMap: {name: vllm-pd-scripts}}
  - name: decode
    spec:
      replicas: 2
      groupIdentity: Hash
      rolloutStrategy: *rolloutStrategy
      disruptionPolicy: *disruptionPolicy
      failurePolicy: *failurePolicy
      capacityPolicy: {}
      leaderWorkerTemplate:
        size: 1
        restartBackoff: {}
        workerTemplate:
          spec:
            priorityClassName: vllm-pd
            terminationGracePeriodSeconds: 75
            shareProcessNamespace: true
            enableServiceLinks: false    # vLLM warns of every variable that starts with VLLM_
            containers:
            - name: vllm
              image: vllm/vllm-openai:v0.28.0
              command: [vllm, serve, meta-llama/Llama-3.3-70B-Instruct]
              args:
              - --port=8080
              - --shutdown-timeout=60
              - --tensor-parallel-size=4
              - '--kv-transfer-config={"kv_connector": "NixlConnector", "kv_role": "kv_consumer"}'
              resources:
                limits: {nvidia.com/gpu: "4"}
              env: *env
              ports:
              - containerPort: 8080
              lifecycle: *lifecycle
              startupProbe: *startupProbe
              readinessProbe: *readinessProbe
              livenessProbe: *livenessProbe
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts: *volumeMounts
            volumes: *volumes
---
# Clients use this Service, which selects the routers of all revisions.
apiVersion: v1
kind: Service
metadata:
  name: vllm-pd
spec:
  selector:
    disaggregatedset.x-k8s.io/name: vllm-pd
    disaggregatedset.x-k8s.io/role: router
  ports:
  - {name: http, port: 8080, targetPort: 8080}
---
# A router finds its engines by watching pods.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: vllm-pd-router
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: vllm-pd-router
rules:
- {apiGroups: [""], resources: [pods], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: vllm-pd-router
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: vllm-pd-router}
subjects:
- {kind: ServiceAccount, name: vllm-pd-router}
---
# Keeps the model and vLLM's compile cache. If your default StorageClass does not support
# ReadWriteMany, set storageClassName.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: vllm-pd-weights
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 500Gi}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: vllm-pd-scripts
data:
  check_progress.py: |
    import os, re
    from http.client import HTTPConnection

    def call(method, path, body=None):
        server = HTTPConnection("127.0.0.1", 8080, timeout=20)
        key = "Bearer " + os.environ.get("VLLM_API_KEY", "none")
        headers = {"Content-Type": "application/json", "Authorization": key}
        server.request(method, path, body, headers)
        return server.getresponse()

    def progress():
        metrics = call("GET", "/metrics").read().decode()
        return re.findall("vllm:(?:generation_tokens_total|kv_cache_usage).*", metrics)

    before = progress()
    try:
        call("POST", "/v1/completions", '{"prompt": "Hi", "max_tokens": 1}')
        stalled = False
    except TimeoutError:
        stalled = progress() == before
    with open("/dev/termination-log", "w") as log:  # shown in status.recentFailures
        log.write("vLLM stopped generating tokens" if stalled else "")
    raise SystemExit(stalled)
---
# If you may not create a PriorityClass, set priorityClassName above to an existing class.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: vllm-pd
value: 1000
