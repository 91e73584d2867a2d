{{- /* User roles, aggregated into the built-in ClusterRoles admin, edit and view. */}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "lws.fullname" . }}-leaderworkerset-admin-role
  labels:
    {{- include "lws.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets]
  verbs: ['*']
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets/status]
  verbs: [get]
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets/scale]
  verbs: [get, patch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "lws.fullname" . }}-leaderworkerset-editor-role
  labels:
    {{- include "lws.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: {{ dig "aggregateToEdit" true (include "lws.withoutNulls" .Values.rbac | fromJson) | quote }}
rules:
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets]
  verbs: [create, delete, get, list, patch, update, watch]
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets/status]
  verbs: [get]
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets/scale]
  verbs: [get, patch, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "lws.fullname" . }}-leaderworkerset-viewer-role
  labels:
    {{- include "lws.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets]
  verbs: [get, list, watch]
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets/status]
  verbs: [get]
- apiGroups: [leaderworkerset.x-k8s.io]
  resources: [leaderworkersets/scale]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "lws.fullname" . }}-disaggregatedset-admin-role
  labels:
    {{- include "lws.labels" . | nindent 4 }}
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
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "lws.fullname" . }}-disaggregatedset-editor-role
  labels:
    {{- include "lws.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: {{ dig "aggregateToEdit" true (include "lws.withoutNulls" .Values.rbac | fromJson) | quote }}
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
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "lws.fullname" . }}-disaggregatedset-viewer-role
  labels:
    {{- include "lws.labels" . | nindent 4 }}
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
