# The manager serves the certificate that cert-manager issues.
apiVersion: v1
kind: ConfigMap
metadata:
  name: manager-config
  namespace: system
data:
  controller_manager_config.yaml: |
    apiVersion: config.lws.x-k8s.io/v1
    kind: Configuration
    leaderElection:
      leaderElect: true
    internalCertManagement:
      enable: false
