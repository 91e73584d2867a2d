# A distributed job without accelerators: each pod contributes a number and receives the sum.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: rendezvous
spec:
  replicas: 2
  leaderWorkerTemplate:
    size: 3
    workerTemplate:
      spec:
        containers:
        - name: job
          image: python:3.15-alpine
          command: [python3, -u, -c]
          args:
          - |
            import argparse, signal, sys, time
            from multiprocessing.connection import Client, Listener, wait

            arguments = argparse.ArgumentParser()
            arguments.add_argument("--master-addr")
            arguments.add_argument("--nnodes", type=int)
            arguments.add_argument("--node-rank", type=int)
            given = arguments.parse_args()
            signal.signal(signal.SIGTERM, lambda *_: sys.exit())

            def meet():
                while True:
                    try:
                        return Client((given.master_addr, 29500))
                    except OSError:  # The leader is not listening yet.
                        time.sleep(0.5)

            own = 10 ** given.node_rank
            if given.node_rank == 0:
                listener = Listener(("", 29500))
                peers = [listener.accept() for _ in range(given.nnodes - 1)]
                total = own + sum(peer.recv() for peer in peers)
                for peer in peers:
                    peer.send(total)
            else:
                peers = [meet()]
                peers[0].send(own)
                total = peers[0].recv()

            print(f"rank {given.node_rank} of {given.nnodes}: sum {total}")
            open("/ready", "w").close()
            wait(peers)  # No more data is sent, so this returns when a peer exits.
            sys.exit("a member is gone")
          - --master-addr=$(LWS_LEADER_ADDRESS)
          - --nnodes=$(LWS_GROUP_SIZE)
          - --node-rank=$(LWS_WORKER_INDEX)
          readinessProbe:
            exec: {command: [/bin/sh, -c, test -f /ready]}
            periodSeconds: 1
