# RBAC-1: what the manager may do in the whole cluster. It reads no Secret by way of this role (RBAC-8).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: manager-role
rules:
# Retained pods are released when their namespace is deleted.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# Topology of the node of a leader.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# Groups. Pods are created only as dry runs, to check a new template.
- apiGroups: [""]
  resources: [pods]
  verbs: [create, delete, get, list, patch, update, watch]
# Hash: the readiness of a group is a condition of its leader.
- apiGroups: [""]
  resources: [pods/status]
  verbs: [get, patch, update]
# A leader owns its worker StatefulSet with blockOwnerDeletion.
- apiGroups: [""]
  resources: [pods/finalizers]
  verbs: [update]
- apiGroups: [""]
  resources: [services]
  verbs: [create, delete, get, list, patch, update, watch]
# Enforces persistentVolumeClaimRetentionPolicy.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [delete, list, patch, watch]
- apiGroups: ["", events.k8s.io]
  resources: [events]
  verbs: [create, get, list, patch, update, watch]
# Injects the CA into caBundle. List and watch requests select the object by name.
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  resourceNames: [lws-mutating-webhook-configuration]
  verbs: [get, list, update, watch]
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  resourceNames: [lws-validating-webhook-configuration]
  verbs: [get, list, update, watch]
- apiGroups: [apps]
  resources: [statefulsets, controllerrevisions]
  verbs: [create, delete, get, list, patch, update, watch]
# Hash: leaders, and what became of them.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [create, delete, get, list, patch, update, watch]
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [get, list, watch]
- apiGroups: [apps]
  resources: [statefulsets/finalizers, controllerrevisions/finalizers]
  verbs: [update]
# The children of DisaggregatedSets are created and deleted, too.
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets]
  verbs: [create, delete, get, list, patch, update, watch]
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets/status]
  verbs: [get, patch, update]
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets/finalizers]
  verbs: [update]
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets, disaggregatedsetrolescalers]
  verbs: [create, delete, get, list, patch, update, watch]
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets/status, disaggregatedsetrolescalers/status]
  verbs: [get, patch, update]
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets/finalizers]
  verbs: [update]
# Gang scheduling by Kubernetes; without effect where the API is absent.
- apiGroups: [scheduling.k8s.io]
  resources: [workloads, podgroups]
  verbs: [create, delete, get, list, patch, update, watch]
- apiGroups: [scheduling.k8s.io]
  resources: [compositepodgroups]
  verbs: [get, list, watch]
