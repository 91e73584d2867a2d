{{- if .Values.enablePrometheus }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "lws.metricsService" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
    control-plane: controller-manager
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  ports:
  - name: https
    port: 8443
    protocol: TCP
    targetPort: {{ include "lws.metricsPort" . | required "metrics.bindAddress must not be 0 with enablePrometheus" }}
  selector:
    {{- include "lws.selectorLabels" . | nindent 4 }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "lws.fullname" . }}-controller-manager-metrics-monitor
  namespace: {{ .Release.Namespace }}
  labels:
    {{- $defaults := set (include "lws.labels" . | fromYaml) "control-plane" "controller-manager" }}
    {{- mergeOverwrite $defaults (include "lws.strings" (.Values.serviceMonitor).extraLabels | fromJson) | toYaml | nindent 4 }}
spec:
  endpoints:
  - path: /metrics
    port: https
    scheme: https
    # Keep the workload's namespace label instead of replacing it with the manager's.
    honorLabels: true
    bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
    tlsConfig:
      {{- if .Values.enableCertManager }}
      serverName: {{ include "lws.metricsService" . }}.{{ .Release.Namespace }}.svc
      insecureSkipVerify: false
      ca:
        secret:
          name: lws-metrics-server-cert
          key: ca.crt
      {{- else }}
      insecureSkipVerify: true
      {{- end }}
  selector:
    matchLabels:
      control-plane: controller-manager
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "lws.fullname" . }}-prometheus-k8s
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
rules:
# Prometheus discovers the metrics endpoints through these.
- apiGroups: [""]
  resources: [services, endpoints, pods]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "lws.fullname" . }}-prometheus-k8s
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "lws.fullname" . }}-prometheus-k8s
subjects:
- kind: ServiceAccount
  name: prometheus-k8s
  namespace: monitoring
- kind: ServiceAccount
  name: prometheus-operator
  namespace: monitoring
{{- end }}
