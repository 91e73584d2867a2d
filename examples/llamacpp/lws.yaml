# One group of five CPU-only pods. The leader derives the workers' addresses from its own.
# Only applied to a cluster with fake nodes; not run with the real model server.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: llamacpp-llama3-8b
spec:
  replicas: 1
  leaderWorkerTemplate:
    size: 5
    leaderTemplate:
      metadata:
        labels: {role: leader}
      spec:
        containers:
        - name: llamacpp
          image: example.com/llama.cpp:rpc     # built with RPC, see README.md
          command: [bash, -c]
          args:
          - |
            address='$(LWS_LEADER_ADDRESS)'; size='$(LWS_GROUP_SIZE)'
            leader=${address%%.*}; domain=${address#*.}
            hosts=
            for i in $(seq 1 $((size - 1))); do
              worker="$leader-$i.$domain"
              until (exec 3<>"/dev/tcp/$worker/50052") 2>/dev/null; do sleep 3; done
              hosts="${hosts:+$hosts,}$worker:50052"
            done
            exec /app/llama-server --host 0.0.0.0 --port 8080 --rpc "$hosts" -m /models/llama-3-8b.gguf
          ports:
          - containerPort: 8080
          readinessProbe:
            httpGet: {path: /health, port: 8080}
            periodSeconds: 10
          resources:
            requests: {cpu: "4", memory: 8Gi}
          volumeMounts:
          - {name: models, mountPath: /models}
        volumes:
        - name: models
          persistentVolumeClaim: {claimName: models, readOnly: true}
    workerTemplate:
      spec:
        containers:
        - name: llamacpp
          image: example.com/llama.cpp:rpc     # built with RPC, see README.md
          command: [/app/ggml-rpc-server]
          args: [--host, 0.0.0.0, --port, "50052"]
          ports:
          - containerPort: 50052
          resources:
            requests: {cpu: "4", memory: 8Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: llamacpp
spec:
  selector:
    leaderworkerset.sigs.k8s.io/name: llamacpp-llama3-8b
    role: leader
  ports:
  - {name: http, port: 80, targetPort: 8080}
