apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: leader-election-role
  namespace: system
rules:
# RBAC cannot restrict create by name.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
# The name must match leaderElection.resourceName in the configuration.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [b8b2488c.x-k8s.io]
  verbs: [get, list, update, watch]
