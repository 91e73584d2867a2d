# vLLM on Ray. The leader is the head node and waits until all workers have joined. vLLM's image
# lacks Ray, so each pod installs it. For production, build an image with a pinned version.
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
          image: vllm/vllm-openai:v0.28.0
          command: [sh, -c]
          args:
          - >-
            pip install "ray[cgraph]" &&
            bash /vllm-workspace/examples/ray_serving/multi-node-serving.sh leader --ray_cluster_size=$(LWS_GROUP_SIZE);
            vllm serve meta-llama/Llama-3.1-405B-Instruct --port 8080 --distributed-executor-backend ray
            --tensor-parallel-size 8 --pipeline-parallel-size $(LWS_GROUP_SIZE)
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
          image: vllm/vllm-openai:v0.28.0
          command: [sh, -c]
          args:
          - >-
            pip install "ray[cgraph]" &&
            bash /vllm-workspace/examples/ray_serving/multi-node-serving.sh worker --ray_address=$(LWS_LEADER_ADDRESS)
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
