# A minimal Ray cluster whose pods find each other through the LWS_* environment variables, as in
# examples/vllm/ray.yaml.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: primes
spec:
  replicas: 1
  leaderWorkerTemplate:
    size: 3
    leaderTemplate:
      spec:
        containers:
        - name: job
          image: lws.example/ray:local
          command: [/bin/sh, -c]
          args:
          - |
            trap exit TERM
            {
              ray start --head --port=6379 --num-cpus=1 --object-store-memory=80000000 \
                --include-dashboard=false --include-log-monitor=false --no-monitor --disable-usage-stats &&
              python3 /jobs/primes.py
            } & wait $!
          readinessProbe:
            httpGet: {path: /primes/10, port: 8080}
            periodSeconds: 1
            timeoutSeconds: 60
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
          - {name: tmp, mountPath: /tmp}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 100Mi}
        - name: tmp
          emptyDir: {}
    workerTemplate:
      spec:
        containers:
        - name: job
          image: lws.example/ray:local
          command: [/bin/sh, -c]
          # Retry until the node has joined, which creates the socket. After that, exit when any Ray
          # process exits.
          args:
          - |
            trap exit TERM
            {
              until ray start --address=$(LWS_LEADER_ADDRESS):6379 --num-cpus=1 --object-store-memory=80000000 \
                --include-log-monitor=false --block || test -S /tmp/ray/session_latest/sockets/raylet
              do sleep 1; done
              exit 1
            } & wait $!
          volumeMounts:
          - {name: dshm, mountPath: /dev/shm}
          - {name: tmp, mountPath: /tmp}
        volumes:
        - name: dshm
          emptyDir: {medium: Memory, sizeLimit: 100Mi}
        - name: tmp
          emptyDir: {}
