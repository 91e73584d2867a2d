{{- /* Generated from config/ by `cargo xtask manifests`. Do not edit. */}}

{{- define "lws.rules.claimDeletion" -}}
# Enforces the value Delete in persistentVolumeClaimRetentionPolicy.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [delete]
{{- end }}

{{- define "lws.rules.disruptionPolicy" -}}
# Enforces disruptionPolicy: evicts a worker's leader instead, subject to a PodDisruptionBudget.
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [create, delete, get, patch]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
{{- end }}

{{- define "lws.rules.gangs" -}}
# Gang scheduling with kube-scheduler. The rule has no effect if the API is not served.
- apiGroups: [scheduling.k8s.io]
  resources: [workloads, podgroups]
  verbs: [create, delete, get, list, patch, watch]
{{- end }}

{{- define "lws.rules.manager" -}}
# Looks up the manager's own user, by which admission recognizes the controllers.
- apiGroups: [authentication.k8s.io]
  resources: [selfsubjectreviews]
  verbs: [create]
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
  verbs: [create, delete, get, list, patch, watch]
# Sets the condition for the group-ready readiness gate.
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
# Never sent. OwnerReferencesPermissionEnforcement requires it of an owner with blockOwnerDeletion.
- apiGroups: [""]
  resources: [pods/finalizers]
  verbs: [update]
- apiGroups: [""]
  resources: [services]
  verbs: [create, delete, get, list, patch, watch]
# The cache holds PodDisruptionBudgets even if disruptionPolicy is switched off.
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [list, watch]
# Sets the labels and owners of claims, and checks access modes before a force deletion.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, list, patch, watch]
# Before a rollout, checks that one group of the new template can fit into the quotas at all.
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list]
# Reads the FailedCreate events that explain a missing pod.
- apiGroups: [""]
  resources: [events]
  verbs: [list]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
# Injects the CA into caBundle. List and watch requests select the object by name. The rule is
# unused with cert-manager, but stays, so that the certificate source needs no roles of its own.
- apiGroups: [admissionregistration.k8s.io]
  resources: [mutatingwebhookconfigurations]
  resourceNames: [lws-mutating-webhook-configuration]
  verbs: [get, list, update, watch]
# Injects the CA likewise, and always stores the token in the path of the eviction webhook.
- apiGroups: [admissionregistration.k8s.io]
  resources: [validatingwebhookconfigurations]
  resourceNames: [lws-validating-webhook-configuration]
  verbs: [get, list, update, watch]
- apiGroups: [apps]
  resources: [statefulsets, controllerrevisions]
  verbs: [create, delete, get, list, patch, watch]
# With `groupIdentity: Hash`, a Deployment runs the leaders.
- apiGroups: [apps]
  resources: [deployments]
  verbs: [create, delete, get, list, patch, watch]
# A stopped rollout shrinks the ReplicaSets that have no ready group when the set is scaled.
- apiGroups: [apps]
  resources: [replicasets]
  verbs: [list, patch, watch]
# An empty patch checks that a cached StatefulSet is current before a rollout deletes leaders.
- apiGroups: [apps]
  resources: [statefulsets/status]
  verbs: [patch]
# DisaggregatedSets create and delete LeaderWorkerSets.
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets]
  verbs: [create, delete, get, list, patch, watch]
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets/status]
  verbs: [patch]
# Never sent, and required like pods/finalizers.
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets/finalizers]
  verbs: [update]
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets]
  verbs: [list, patch, watch]
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsetrolescalers]
  verbs: [create, delete, get, list, patch, watch]
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets/status, disaggregatedsetrolescalers/status]
  verbs: [patch]
# Never sent, and required like pods/finalizers.
- apiGroups: [disaggregatedset.x-k8s.io]
  resources: [disaggregatedsets/finalizers]
  verbs: [update]
{{- end }}

{{- define "lws.rules.proxy" -}}
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
{{- end }}

{{- define "lws.rules.metricsReader" -}}
- nonResourceURLs: [/metrics]
  verbs: [get]
{{- end }}

{{- define "lws.rules.leaderElection" -}}
# RBAC cannot restrict create by name.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
# The name must match leaderElection.resourceName in the configuration.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ include "lws.leaseName" . | quote }}]
  verbs: [get, list, update, watch]
{{- end }}

{{- define "lws.rules.certificates" -}}
# The name must match internalCertManagement.webhookSecretName in the configuration.
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [lws-webhook-server-cert]
  verbs: [get, list, update, watch]
{{- end }}

{{- define "lws.rules.volcano" -}}
- apiGroups: [scheduling.volcano.sh]
  resources: [podgroups]
  verbs: [create, delete, get, list, patch, watch]
- apiGroups: [scheduling.k8s.io]
  # To give a PodGroup the higher of the leader's and the workers' classes.
  resources: [priorityclasses]
  verbs: [list, watch]
{{- end }}

{{- define "lws.rules.computedomain" -}}
- apiGroups: [resource.nvidia.com]
  resources: [computedomains]
  verbs: [create, delete, get, list, patch, watch]
{{- end }}
