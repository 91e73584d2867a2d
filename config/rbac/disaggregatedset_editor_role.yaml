# Aggregated into the built-in ClusterRole edit.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: disaggregatedset-editor-role
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets, disaggregatedsetrolescalers]
  verbs: [create, delete, get, list, patch, update, watch]
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets/status, disaggregatedsetrolescalers/status]
  verbs: [get]
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsetrolescalers/scale]
  verbs: [get, patch, update]
