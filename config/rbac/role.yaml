# Cluster-wide permissions of the manager. They include no access to Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: manager-role
rules:
# Retained pods are released when their namespace is deleted.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# Exclusive placement reads topology labels, and node loss detection the Ready condition.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# Pods are created only as dry runs, to check a new template.
- apiGroups: [""]
  resources: [pods]
  verbs: [create, delete, get, list, patch, update, watch]
# Group readiness is a pod condition.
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
# Enforces persistentVolumeClaimRetentionPolicy, and checks access modes before a force deletion.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [delete, get, list, patch, watch]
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
# With Hash identity, a Deployment runs the leaders.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [create, delete, get, list, patch, update, watch]
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [get, list, watch]
# An empty patch checks that a cached StatefulSet is current before a rollout deletes leaders.
- apiGroups: [apps]
  resources: [statefulsets/status]
  verbs: [patch]
- apiGroups: [apps]
  resources: [statefulsets/finalizers, controllerrevisions/finalizers]
  verbs: [update]
# DisaggregatedSets create and delete LeaderWorkerSets.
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
# Native gang scheduling. The rule has no effect if the API is not served.
- apiGroups: [scheduling.k8s.io]
  resources: [workloads, podgroups]
  verbs: [create, delete, get, list, patch, update, watch]
- apiGroups: [scheduling.k8s.io]
  resources: [compositepodgroups]
  verbs: [get, list, watch]
