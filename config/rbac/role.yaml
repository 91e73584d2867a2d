# Cluster-wide permissions of the manager. They include no access to Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: manager-role
rules:
# Detects terminating namespaces, to remove the finalizer that keeps failed pods for debugging.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# Reads topology labels to place workers with their leader, and conditions to detect lost nodes.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# Pods are created only as dry runs, to check a new template.
- apiGroups: [""]
  resources: [pods]
  verbs: [create, delete, get, list, patch, update, watch]
# Sets the condition for the group-ready readiness gate.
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
# Enforces disruptionPolicy: evicts a worker's leader instead, subject to a PodDisruptionBudget.
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [create, delete, get, list, patch, watch]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
# Enforces persistentVolumeClaimRetentionPolicy, and checks access modes before a force deletion.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [delete, get, list, patch, watch]
# Before a rollout, checks that one group of the new template can fit into the quotas at all.
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list]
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
# With `groupIdentity: Hash`, a Deployment runs the leaders.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [create, delete, get, list, patch, update, watch]
# A stopped rollout shrinks the ReplicaSets that have no ready group when the set is scaled.
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [get, list, patch, watch]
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
# Gang scheduling with kube-scheduler. The rule has no effect if the API is not served.
- apiGroups: [scheduling.k8s.io]
  resources: [workloads, podgroups]
  verbs: [create, delete, get, list, patch, update, watch]
- apiGroups: [scheduling.k8s.io]
  resources: [compositepodgroups]
  verbs: [get, list, watch]
