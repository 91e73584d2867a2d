# Two groups of four hosts. Each group is a 4x4 TPU slice, described by the TPU_* variables.
# Only applied to a cluster with fake nodes; not run with the real model server.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: vllm-tpu
spec:
  placementPolicy:
    type: ExclusiveTopology
    topology: cloud.google.com/gke-nodepool
  replicas: 2
  leaderWorkerTemplate:
    size: 4
    leaderTemplate:
      metadata:
        labels: {role: leader}
      spec:
        nodeSelector:
          cloud.google.com/gke-tpu-accelerator: tpu-v5-lite-podslice
          cloud.google.com/gke-tpu-topology: 4x4
        containers:
        - name: vllm
          image: vllm/vllm-tpu:v0.28.0
          command: [sh, -c]
          args:
          - >-
            bash /workspace/vllm/examples/ray_serving/multi-node-serving.sh leader --ray_cluster_size=$(LWS_GROUP_SIZE);
            vllm serve meta-llama/Llama-3.1-70B-Instruct --port 8000 --tensor-parallel-size 16 --distributed-executor-backend ray
          env:
          - {name: TPU_MULTIHOST_BACKEND, value: ray}
          - name: HF_TOKEN
            valueFrom: {secretKeyRef: {name: hf-token, key: token}}
          ports:
          - containerPort: 8000
          readinessProbe:
            tcpSocket: {port: 8000}
            periodSeconds: 10
          resources:
            limits: {google.com/tpu: "4"}
    workerTemplate:
      spec:
        nodeSelector:
          cloud.google.com/gke-tpu-accelerator: tpu-v5-lite-podslice
          cloud.google.com/gke-tpu-topology: 4x4
        containers:
        - name: vllm
          image: vllm/vllm-tpu:v0.28.0
          command: [sh, -c]
          args:
          - bash /workspace/vllm/examples/ray_serving/multi-node-serving.sh worker --ray_address=$(LWS_LEADER_ADDRESS)
          env:
          - {name: TPU_MULTIHOST_BACKEND, value: ray}
          - name: HF_TOKEN
            valueFrom: {secretKeyRef: {name: hf-token, key: token}}
          resources:
            limits: {google.com/tpu: "4"}
