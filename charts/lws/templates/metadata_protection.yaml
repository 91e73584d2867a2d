{{- $values := include "lws.withoutNulls" .Values.metadataProtection | fromJson }}
{{- if dig "enabled" true $values }}
{{- /* The objects have the names of upstream's, so that a switch replaces them in place. */}}
{{- $name := printf "%s-metadata-protection-%s" (include "lws.fullname" .) .Release.Namespace }}
{{- $spec := (.Files.Get "files/metadata-protection.yaml" | fromYaml).spec }}
{{- range $spec.variables }}
{{- if hasKey $values .name }}
{{- $_ := set . "expression" (get $values .name | toJson) }}
{{- end }}
{{- end }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
spec:
  {{- toYaml $spec | nindent 2 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
rules:
- {apiGroups: [leaderworkerset.x-k8s.io], resources: [leaderworkersets], verbs: [manage-metadata]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
{{ include "lws.subject" . }}
{{- end }}
