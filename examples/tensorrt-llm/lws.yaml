# One group of two hosts. The leader finds its pods by label and starts MPI through `pods/exec`.
# Only applied to a cluster with fake nodes; not run with the real model server.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tensorrt-sa
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tensorrt-leader
rules:
- {apiGroups: [""], resources: [pods, pods/status], verbs: [get, list]}
- {apiGroups: [""], resources: [pods/exec], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tensorrt-leader
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: tensorrt-leader}
subjects:
- {kind: ServiceAccount, name: tensorrt-sa}
---
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: tensorrt
spec:
  replicas: 1
  leaderWorkerTemplate:
    size: 2
    leaderTemplate:
      metadata:
        labels: {role: leader}
      spec:
        serviceAccountName: tensorrt-sa
        containers:
        - name: triton
          image: nvcr.io/nvidia/tritonserver:25.08-trtllm-python-py3
          command: [python3, /opt/launch/server.py, leader]
          args:
          - --group-size=$(LWS_GROUP_SIZE)
          - --group-key=$(GROUP_KEY)
          env:
          - name: GROUP_KEY        # identifies the pods of this group
            valueFrom: {fieldRef: {fieldPath: "metadata.labels['leaderworkerset.sigs.k8s.io/group-key']"}}
          ports:
          - containerPort: 8000
          readinessProbe:
            httpGet: {path: /v2/health/ready, port: 8000}
            periodSeconds: 10
          resources:
            limits: {nvidia.com/gpu: "8"}
    workerTemplate:
      spec:
        containers:
        - name: triton
          image: nvcr.io/nvidia/tritonserver:25.08-trtllm-python-py3
          command: [python3, /opt/launch/server.py, worker]
          resources:
            limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Service
metadata:
  name: tensorrt-leader
spec:
  selector:
    leaderworkerset.sigs.k8s.io/name: tensorrt
    role: leader
  ports:
  - {name: http, port: 8000, targetPort: 8000}
