{{- /*
`cargo xtask manifests` copies the files from config/components/prometheus. Their queries find the
manager by its job, which is the name of the metrics Service, and by the name of its Lease.
*/}}
{{- define "lws.monitoringFile" -}}
{{- $root := index . 0 }}
{{- $root.Files.Get (index . 1) | replace ".*lws.*" (include "lws.metricsService" $root) | replace "b8b2488c.x-k8s.io" (include "lws.leaseName" $root) }}
{{- end }}

{{- if (.Values.prometheusRule).enabled }}
{{- $rules := include "lws.monitoringFile" (list . "files/rules.yaml") }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "lws.fullname" . }}-controller-manager-rules
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $defaults := set (include "lws.labels" . | fromYaml) "control-plane" "controller-manager" }}
    {{- mergeOverwrite $defaults (include "lws.strings" .Values.prometheusRule.extraLabels | fromJson) | toYaml | nindent 4 }}
spec:
  {{- $guide := "docs/troubleshooting/alerts.md" }}
  {{- ($rules | replace $guide (.Values.prometheusRule.runbookURL | default $guide) | fromYaml).spec | toYaml | nindent 2 }}
{{- end }}

{{- if (.Values.grafanaDashboard).enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "lws.fullname" . }}-dashboard
  namespace: {{ .Values.grafanaDashboard.namespace | default .Release.Namespace }}
  labels:
    {{- $defaults := include "lws.labels" . | fromYaml }}
    {{- mergeOverwrite $defaults (include "lws.strings" .Values.grafanaDashboard.labels | fromJson) | toYaml | nindent 4 }}
data:
  {{- /* The sidecar writes the keys of all ConfigMaps into one directory. */}}
  lws.json: |
    {{- include "lws.monitoringFile" (list . "files/dashboard.json") | trim | nindent 4 }}
{{- end }}
