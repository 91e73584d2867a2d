"""Counts primes on a Ray cluster that consists of the pods of one group.

The leader waits for LWS_GROUP_SIZE nodes and then serves GET /primes/N. Each node selects its
share of the numbers by LWS_WORKER_INDEX, and the leader sums the results.
"""

import json
import os
import socket
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

import ray
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy

SIZE = int(os.environ["LWS_GROUP_SIZE"])


@ray.remote
def count(limit):
    """Counts the primes in this node's share of the numbers below `limit`."""
    index = int(os.environ["LWS_WORKER_INDEX"])
    share = range(2 + index, limit, SIZE)
    primes = sum(all(number % divisor for divisor in range(2, int(number**0.5) + 1)) for number in share)
    return {"index": index, "host": socket.gethostname(), "primes": primes}


def nodes():
    return [node["NodeID"] for node in ray.nodes() if node["Alive"]]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        limit = int(self.path.rpartition("/")[2])
        strategies = [NodeAffinitySchedulingStrategy(node, soft=False) for node in nodes()]
        results = ray.get([count.options(scheduling_strategy=each).remote(limit) for each in strategies])
        primes = sum(result["primes"] for result in results)
        body = json.dumps({"primes": primes, "members": results}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ray.init(address="auto")
while len(nodes()) < SIZE:
    time.sleep(0.5)
HTTPServer(("", 8080), Handler).serve_forever()
