# Aggregated into the built-in ClusterRole view.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: disaggregatedset-viewer-role
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets, disaggregatedsetrolescalers]
  verbs: [get, list, watch]
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets/status, disaggregatedsetrolescalers/status]
  verbs: [get]
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsetrolescalers/scale]
  verbs: [get]
