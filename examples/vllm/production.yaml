# gpu.yaml plus draining, health checks, and policies for crashes, lost nodes, evictions and full
# clusters. The policies are not in upstream LWS; see docs/tasks/vllm.md.
# Tested with real vLLM and a small model on CPUs, but not on GPUs.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: vllm
spec:
  replicas: 2
  # `kubectl explain lws.spec.failurePolicy` shows the defaults of a policy.
  failurePolicy:
    startupDeadlineSeconds: 3600         # includes pulling the image and downloading the model
    # A force-deleted pod may still be running if its node is only cut off from the control plane.
    nodeLost: {forceDeleteAfterSeconds: 30}
  # If you have free capacity for one more group, add `waitForReplacementSeconds: 720`. A drain then
  # starts a group's replacement first. docs/tasks/drains.md says when to raise or omit the field.
  disruptionPolicy: {}                   # a node drain evicts one group at a time
  capacityPolicy: {}                     # groups do not block each other, and avoid faulty nodes
  # A rollout replaces one group at a time, and stops at a revision that does not stay ready.
  minReadySeconds: 10
  progressDeadlineSeconds: 4200          # more than startupDeadlineSeconds
  revisionHistoryLimit: 5                # for `kubectl lws rollout undo`
  leaderWorkerTemplate:
    size: 2
    restartBackoff: {}                   # slows a crash loop down
    leaderTemplate:
      metadata:
        labels: {role: leader}
      spec:
        priorityClassName: model-serving
        terminationGracePeriodSeconds: 75    # more than preStop plus --shutdown-timeout
        shareProcessNamespace: true      # as PID 1, vLLM would ignore SIGTERM during startup
        containers:
        - name: vllm
          image: vllm/vllm-openai:v0.28.0
          command: [vllm, serve, meta-llama/Llama-3.1-405B-Instruct]
          args:
          - --port=8080
          - --shutdown-timeout=60        # finish running requests after SIGTERM
          - --tensor-parallel-size=8
          - --pipeline-parallel-size=$(LWS_GROUP_SIZE)
          - --nnodes=$(LWS_GROUP_SIZE)
          - --node-rank=$(LWS_WORKER_INDEX)
          - --master-addr=$(LWS_LEADER_ADDRESS)
          env:
          - {name: HF_HOME, value: /weights}
          - {name: VLLM_CACHE_ROOT, value: /weights/vllm-cache}
          - name: HF_TOKEN
            valueFrom: {secretKeyRef: {name: hf-token, key: token}}
          ports:
          - containerPort: 8080
          lifecycle:
            # vLLM rejects new requests while it drains, so wait until clients drop the endpoint.
            preStop: {sleep: {seconds: 10}}
          startupProbe:
            httpGet: {path: /health, port: 8080}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 1800
          readinessProbe:
            httpGet: {path: /health, port: 8080}
            periodSeconds: 2
            timeoutSeconds: 5
          # /health succeeds while a worker is frozen, so generate a token. An overloaded group may
          # queue that request, and is healthy as long as it makes progress on other requests.
          livenessProbe:
            exec: {command: [python3, /scripts/check_progress.py]}
            periodSeconds: 20
            timeoutSeconds: 45
            failureThreshold: 3
            terminationGracePeriodSeconds: 2
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits: {nvidia.com/gpu: "8", memory: 1124Gi}
            requests: {cpu: "125"}
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
          - {name: weights, mountPath: /weights}
          - {name: scripts, mountPath: /scripts}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 15Gi}
        - {name: weights, persistentVolumeClaim: {claimName: vllm-weights}}
        - {name: scripts, configMap: {name: vllm-scripts}}
    workerTemplate:
      spec:
        priorityClassName: model-serving
        terminationGracePeriodSeconds: 75
        shareProcessNamespace: true
        containers:
        - name: vllm
          image: vllm/vllm-openai:v0.28.0
          command: [vllm, serve, meta-llama/Llama-3.1-405B-Instruct]
          args:
          - --headless
          - --tensor-parallel-size=8
          - --pipeline-parallel-size=$(LWS_GROUP_SIZE)
          - --nnodes=$(LWS_GROUP_SIZE)
          - --node-rank=$(LWS_WORKER_INDEX)
          - --master-addr=$(LWS_LEADER_ADDRESS)
          env:
          - {name: HF_HOME, value: /weights}
          - {name: VLLM_CACHE_ROOT, value: /weights/vllm-cache}
          - name: HF_TOKEN
            valueFrom: {secretKeyRef: {name: hf-token, key: token}}
          lifecycle:
            # The leader cannot finish requests without its workers. Wait until its port closes.
            preStop:
              exec: {command: [python3, /scripts/wait_for_leader.py]}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            limits: {nvidia.com/gpu: "8", memory: 1124Gi}
            requests: {cpu: "125"}
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
          - {name: weights, mountPath: /weights}
          - {name: scripts, mountPath: /scripts}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 15Gi}
        - {name: weights, persistentVolumeClaim: {claimName: vllm-weights}}
        - {name: scripts, configMap: {name: vllm-scripts}}
---
# Keeps the model and vLLM's compile cache, so that new groups need not download or compile.
# If your default StorageClass does not support ReadWriteMany, set storageClassName.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: vllm-weights
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 1Ti}
---
# An edit of this ConfigMap reaches all running pods at once. To roll a change out group by group,
# create a ConfigMap with a new name, and use that name in the pod template.
apiVersion: v1
kind: ConfigMap
metadata:
  name: vllm-scripts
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
  wait_for_leader.py: |
    import contextlib, os, socket, time

    leader = (os.environ["LWS_LEADER_ADDRESS"], 8080)
    with contextlib.suppress(OSError):
        while True:
            socket.create_connection(leader, timeout=2).close()
            time.sleep(1)
---
# Requests go to leaders only.
apiVersion: v1
kind: Service
metadata:
  name: vllm-leader
spec:
  selector:
    leaderworkerset.sigs.k8s.io/name: vllm
    role: leader
  ports:
  - {name: http, port: 8080, targetPort: 8080}
---
# The groups preempt batch work, which has priority 0 unless it has a class of its own. A
# PriorityClass is cluster-scoped: if you may not create one, name an existing class above.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: model-serving
value: 1000
