# Two groups of two hosts. All pods connect to port 20000 of the leader, which also serves HTTP.
# Only applied to a cluster with fake nodes; not run with the real model server.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: sglang
spec:
  replicas: 2
  leaderWorkerTemplate:
    size: 2
    restartPolicy: RecreateGroupOnPodRestart
    leaderTemplate:
      metadata:
        labels: {role: leader}
      spec:
        containers:
        - name: sglang
          image: lmsysorg/sglang:v0.5.3
          command: [python3, -m, sglang.launch_server]
          args:
          - --model-path=meta-llama/Meta-Llama-3.1-8B-Instruct
          - --tp=2
          - --dist-init-addr=$(LWS_LEADER_ADDRESS):20000
          - --nnodes=$(LWS_GROUP_SIZE)
          - --node-rank=$(LWS_WORKER_INDEX)
          - --host=0.0.0.0
          - --port=40000
          env:
          - name: HF_TOKEN
            valueFrom: {secretKeyRef: {name: hf-token, key: token}}
          ports:
          - containerPort: 40000
          readinessProbe:
            tcpSocket: {port: 40000}
            initialDelaySeconds: 15
            periodSeconds: 10
          resources:
            limits: {nvidia.com/gpu: "1"}
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 15Gi}
    workerTemplate:
      spec:
        containers:
        - name: sglang
          image: lmsysorg/sglang:v0.5.3
          command: [python3, -m, sglang.launch_server]
          args:
          - --model-path=meta-llama/Meta-Llama-3.1-8B-Instruct
          - --tp=2
          - --dist-init-addr=$(LWS_LEADER_ADDRESS):20000
          - --nnodes=$(LWS_GROUP_SIZE)
          - --node-rank=$(LWS_WORKER_INDEX)
          env:
          - name: HF_TOKEN
            valueFrom: {secretKeyRef: {name: hf-token, key: token}}
          resources:
            limits: {nvidia.com/gpu: "1"}
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 15Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: sglang-leader
spec:
  selector:
    leaderworkerset.sigs.k8s.io/name: sglang
    role: leader
  ports:
  - {name: http, port: 40000, targetPort: 40000}
