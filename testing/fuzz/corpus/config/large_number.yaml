apiVersion: config.lws.x-k8s.io/v1
kind: Configuration
clientConnection: {qps: 1e300}
