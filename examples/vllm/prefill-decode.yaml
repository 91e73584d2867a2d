# `prefill` processes prompts and `decode` generates tokens, on separate hosts. They transfer the
# model's key-value (KV) cache with NIXL, NVIDIA's transfer library. A router is needed; see
# README.md. The policies and the readiness gate are extensions to the upstream LWS API.
# Only applied to a cluster with fake nodes; not run with the real model server.
apiVersion: disaggregatedset.x-k8s.io/v1
kind: DisaggregatedSet
metadata:
  name: vllm-pd
spec:
  roles:
  - name: prefill
    spec:
      replicas: 2
      disruptionPolicy: {}
      failurePolicy:
        startupDeadlineSeconds: 3600
        nodeLost: {forceDeleteAfterSeconds: 30}
      leaderWorkerTemplate:
        size: 1
        workerTemplate:
          spec:
            readinessGates:
            - conditionType: leaderworkerset.sigs.k8s.io/group-ready
            terminationGracePeriodSeconds: 75
            shareProcessNamespace: true
            containers:
            - name: vllm
              image: vllm/vllm-openai:v0.28.0
              command: [vllm, serve, meta-llama/Llama-3.1-70B-Instruct]
              args:
              - --port=8080
              - --shutdown-timeout=60
              - --tensor-parallel-size=8
              - '--kv-transfer-config={"kv_connector": "NixlConnector", "kv_role": "kv_producer"}'
              env:
              - name: HF_TOKEN
                valueFrom: {secretKeyRef: {name: hf-token, key: token}}
              - name: VLLM_NIXL_SIDE_CHANNEL_HOST
                valueFrom: {fieldRef: {fieldPath: status.podIP}}
              ports:
              - containerPort: 8080
              lifecycle:
                preStop: {sleep: {seconds: 10}}
              readinessProbe:
                httpGet: {path: /health, port: 8080}
                periodSeconds: 2
                timeoutSeconds: 5
              terminationMessagePolicy: FallbackToLogsOnError
              resources:
                limits: {nvidia.com/gpu: "8"}
              volumeMounts:
              - {name: dshm, mountPath: /dev/shm}
            volumes:
            - name: dshm
              emptyDir: {medium: Memory, sizeLimit: 15Gi}
  - name: decode
    spec:
      replicas: 2
      disruptionPolicy: {}
      failurePolicy:
        startupDeadlineSeconds: 3600
        nodeLost: {forceDeleteAfterSeconds: 30}
      leaderWorkerTemplate:
        size: 1
        workerTemplate:
          spec:
            readinessGates:
            - conditionType: leaderworkerset.sigs.k8s.io/group-ready
            terminationGracePeriodSeconds: 75
            shareProcessNamespace: true
            containers:
            - name: vllm
              image: vllm/vllm-openai:v0.28.0
              command: [vllm, serve, meta-llama/Llama-3.1-70B-Instruct]
              args:
              - --port=8080
              - --shutdown-timeout=60
              - --tensor-parallel-size=8
              - '--kv-transfer-config={"kv_connector": "NixlConnector", "kv_role": "kv_consumer"}'
              env:
              - name: HF_TOKEN
                valueFrom: {secretKeyRef: {name: hf-token, key: token}}
              - name: VLLM_NIXL_SIDE_CHANNEL_HOST
                valueFrom: {fieldRef: {fieldPath: status.podIP}}
              ports:
              - containerPort: 8080
              lifecycle:
                preStop: {sleep: {seconds: 10}}
              readinessProbe:
                httpGet: {path: /health, port: 8080}
                periodSeconds: 2
                timeoutSeconds: 5
              terminationMessagePolicy: FallbackToLogsOnError
              resources:
                limits: {nvidia.com/gpu: "8"}
              volumeMounts:
              - {name: dshm, mountPath: /dev/shm}
            volumes:
            - name: dshm
              emptyDir: {medium: Memory, sizeLimit: 15Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: vllm-prefill
spec:
  selector:
    disaggregatedset.x-k8s.io/name: vllm-pd
    disaggregatedset.x-k8s.io/role: prefill
  ports:
  - {name: http, port: 8080, targetPort: 8080}
---
apiVersion: v1
kind: Service
metadata:
  name: vllm-decode
spec:
  selector:
    disaggregatedset.x-k8s.io/name: vllm-pd
    disaggregatedset.x-k8s.io/role: decode
  ports:
  - {name: http, port: 8080, targetPort: 8080}
