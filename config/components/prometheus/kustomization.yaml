# Requires the Prometheus Operator.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- monitor.yaml
- role.yaml
- rules.yaml
configMapGenerator:
# Grafana's sidecar loads dashboards from ConfigMaps with this label.
- name: dashboard
  namespace: system
  files:
  - dashboard.json
  options:
    disableNameSuffixHash: true
    labels:
      grafana_dashboard: "1"
# With cert-manager, uncomment this to verify the metrics certificate.
# patches:
# - path: monitor_tls_patch.yaml
#   target: {kind: ServiceMonitor}
