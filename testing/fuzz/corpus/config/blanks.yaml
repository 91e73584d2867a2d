apiVersion: config.lws.x-k8s.io/v1
kind: Configuration
leaderElection: {resourceNamespace: "b "}
