# vLLM on Ray. The leader is the head node and waits until all workers have joined.
# Only applied to a cluster with fake nodes; not run with the real model server.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: vllm-ray
spec:
  replicas: 2
  leaderWorkerTemplate:
    size: 2
    leaderTemplate:
      metadata:
        labels: {role: leader}
      spec:
        containers:
        - name: vllm
          image: vllm/vllm-openai:v0.10.2
          command: [sh, -c]
          args:
          - >-
            bash /vllm-workspace/examples/online_serving/multi-node-serving.sh leader --ray_cluster_size=$(LWS_GROUP_SIZE);
            vllm serve meta-llama/Llama-3.1-405B-Instruct --port 8080 --tensor-parallel-size 8 --pipeline-parallel-size 2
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
            limits: {nvidia.com/gpu: "8", memory: 1124Gi}
            requests: {cpu: "125"}
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 15Gi}
    workerTemplate:
      spec:
        containers:
        - name: vllm
          image: vllm/vllm-openai:v0.10.2
          command: [sh, -c]
          args:
          - bash /vllm-workspace/examples/online_serving/multi-node-serving.sh worker --ray_address=$(LWS_LEADER_ADDRESS)
          env:
          - name: HF_TOKEN
            valueFrom: {secretKeyRef: {name: hf-token, key: token}}
          resources:
            limits: {nvidia.com/gpu: "8", memory: 1124Gi}
            requests: {cpu: "125"}
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 15Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: vllm-ray-leader
spec:
  selector:
    leaderworkerset.sigs.k8s.io/name: vllm-ray
    role: leader
  ports:
  - {name: http, port: 8080, targetPort: 8080}
