apiVersion: config.lws.x-k8s.io/v1
kind: Configuration
health: &a
  readinessEndpointName: |
    yes
  livenessEndpointName: "\x00: #"
