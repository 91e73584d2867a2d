# Aggregated into the built-in ClusterRole admin.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: disaggregatedset-admin-role
  labels:
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets, disaggregatedsetrolescalers]
  verbs: ['*']
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets/status, disaggregatedsetrolescalers/status]
  verbs: [get]
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsetrolescalers/scale]
  verbs: [get, patch, update]
