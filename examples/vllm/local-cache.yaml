# gpu.yaml with the weights and vLLM's compile cache on each node's local disk. See
# docs/tasks/vllm.md. Not tested with a real engine.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: vllm-local
spec:
  replicas: 2
  capacityPolicy: {}                             # not in upstream LWS: avoid faulty nodes
  rolloutStrategy:
    type: RollingUpdate
    rollingUpdateConfiguration: {maxUnavailable: 1, maxSurge: 0}
  leaderWorkerTemplate:
    size: 2
    restartPolicy: RecreateGroupOnPodRestart     # a failed process blocks all others
    leaderTemplate:
      metadata:
        labels: {role: leader}
      spec:
        containers:
        - name: vllm
          image: vllm/vllm-openai:v0.28.0
          command: [vllm, serve, meta-llama/Llama-3.1-405B-Instruct]
          args:
          - --port=8080
          - --tensor-parallel-size=8
          - --pipeline-parallel-size=$(LWS_GROUP_SIZE)
          - --nnodes=$(LWS_GROUP_SIZE)
          - --node-rank=$(LWS_WORKER_INDEX)
          - --master-addr=$(LWS_LEADER_ADDRESS)
          env:
          - {name: HF_HOME, value: /cache/huggingface}
          - {name: VLLM_CACHE_ROOT, value: /cache/vllm}
          - name: HF_TOKEN
            valueFrom: {secretKeyRef: {name: hf-token, key: token}}
          ports:
          - containerPort: 8080
          readinessProbe:
            tcpSocket: {port: 8080}
            initialDelaySeconds: 15
            periodSeconds: 10
          resources:
            limits: {nvidia.com/gpu: "8", memory: 1124Gi}
            requests: {cpu: "125"}
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
          - {name: cache, mountPath: /cache}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 15Gi}
        - name: cache
          hostPath: {path: /mnt/local-ssd/vllm-local, type: DirectoryOrCreate}
    workerTemplate:
      spec:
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
          - {name: HF_HOME, value: /cache/huggingface}
          - {name: VLLM_CACHE_ROOT, value: /cache/vllm}
          - name: HF_TOKEN
            valueFrom: {secretKeyRef: {name: hf-token, key: token}}
          resources:
            limits: {nvidia.com/gpu: "8", memory: 1124Gi}
            requests: {cpu: "125"}
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
          - {name: cache, mountPath: /cache}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 15Gi}
        - name: cache
          hostPath: {path: /mnt/local-ssd/vllm-local, type: DirectoryOrCreate}
---
# Requests go to leaders only.
apiVersion: v1
kind: Service
metadata:
  name: vllm-local-leader
spec:
  selector:
    leaderworkerset.sigs.k8s.io/name: vllm-local
    role: leader
  ports:
  - {name: http, port: 8080, targetPort: 8080}
