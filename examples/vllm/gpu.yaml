# Two groups of two hosts with eight GPUs each, using vLLM's built-in launcher instead of Ray.
# This minimal manifest uses only upstream fields. It does not drain requests; see production.yaml.
# Tested with real vLLM and a small model on CPUs, but not on GPUs.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: vllm
spec:
  replicas: 2
  rolloutStrategy:
    type: RollingUpdate
    rollingUpdateConfiguration: {maxUnavailable: 1, maxSurge: 1}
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
          - name: HF_TOKEN
            valueFrom: {secretKeyRef: {name: hf-token, key: token}}
          ports:
          - containerPort: 8080
          readinessProbe:
            tcpSocket: {port: 8080}
            initialDelaySeconds: 15
            periodSeconds: 10
          resources:
            limits: {nvidia.com/gpu: "8", memory: 1124Gi, ephemeral-storage: 800Gi}
            requests: {cpu: "125", ephemeral-storage: 800Gi}
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 15Gi}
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
          - name: HF_TOKEN
            valueFrom: {secretKeyRef: {name: hf-token, key: token}}
          resources:
            limits: {nvidia.com/gpu: "8", memory: 1124Gi, ephemeral-storage: 800Gi}
            requests: {cpu: "125", ephemeral-storage: 800Gi}
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 15Gi}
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
