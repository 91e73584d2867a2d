{{- /* The rules are in _rbac_rules.tpl, which is generated from config/. */}}
{{- $account := include "lws.withoutNulls" .Values.serviceAccount | fromJson }}
{{- if dig "create" true $account }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "lws.serviceAccount" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
  {{- with include "lws.strings" $account.annotations | fromJson }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- else if $account.annotations }}
{{- fail "serviceAccount.annotations must be empty if serviceAccount.create is false" }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "lws.fullname" . }}-manager-role
  labels:
    {{- include "lws.labels" . | nindent 4 }}
rules:
{{- $gates := (include "lws.config" . | fromYaml).featureGates | default dict }}
{{- $gang := (include "lws.config" . | fromYaml).gangSchedulingManagement | default dict }}
{{- if dig "ClaimDeletion" true $gates }}
{{ include "lws.rules.claimDeletion" . }}
{{- end }}
{{- if dig "DisruptionPolicy" true $gates }}
{{ include "lws.rules.disruptionPolicy" . }}
{{- end }}
{{- if or (dig "gangScheduling" true (include "lws.withoutNulls" .Values.rbac | fromJson)) (eq ($gang.schedulerProvider | default "") "kubernetes") }}
{{ include "lws.rules.gangs" . }}
{{- end }}
{{ include "lws.rules.manager" . }}
{{- if eq ($gang.schedulerProvider | default "") "volcano" }}
# Gang scheduling with Volcano.
{{ include "lws.rules.volcano" . }}
{{- end }}
{{- $domains := .Values.computeDomainManagement | default dict }}
{{- if or $domains.enabled (dig "AutoComputeDomain" (dig "AllAlpha" false $gates) $gates) }}
# NVIDIA ComputeDomains.
{{ include "lws.rules.computedomain" . }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "lws.fullname" . }}-manager-rolebinding
  labels:
    {{- include "lws.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "lws.fullname" . }}-manager-role
subjects:
{{- include "lws.subject" . | nindent 0 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "lws.fullname" . }}-proxy-role
  labels:
    {{- include "lws.labels" . | nindent 4 }}
rules:
{{ include "lws.rules.proxy" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "lws.fullname" . }}-proxy-rolebinding
  labels:
    {{- include "lws.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "lws.fullname" . }}-proxy-role
subjects:
{{- include "lws.subject" . | nindent 0 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "lws.fullname" . }}-metrics-reader
  labels:
    {{- include "lws.labels" . | nindent 4 }}
rules:
{{ include "lws.rules.metricsReader" . }}
---
# The manager never reads /metrics. A scraper can use its ServiceAccount's token.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "lws.fullname" . }}-metrics-reader-rolebinding
  labels:
    {{- include "lws.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "lws.fullname" . }}-metrics-reader
subjects:
{{- include "lws.subject" . | nindent 0 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "lws.fullname" . }}-leader-election-role
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
rules:
{{ include "lws.rules.leaderElection" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "lws.fullname" . }}-leader-election-rolebinding
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "lws.fullname" . }}-leader-election-role
subjects:
{{- include "lws.subject" . | nindent 0 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "lws.fullname" . }}-certificates-role
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
rules:
{{ include "lws.rules.certificates" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "lws.fullname" . }}-certificates-rolebinding
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "lws.fullname" . }}-certificates-role
subjects:
{{- include "lws.subject" . | nindent 0 }}
