{{- /* Filled by the manager or cert-manager. Helm owns it in both cases, so users can switch. */}}
apiVersion: v1
kind: Secret
metadata:
  name: lws-webhook-server-cert
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
{{- if .Values.enableCertManager }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: lws-selfsigned-issuer
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: lws-serving-cert
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
spec:
  dnsNames:
  - lws-webhook-service.{{ .Release.Namespace }}.svc
  - lws-webhook-service.{{ .Release.Namespace }}.svc.cluster.local
  issuerRef:
    kind: Issuer
    name: lws-selfsigned-issuer
  secretName: lws-webhook-server-cert
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: lws-metrics-cert
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
spec:
  commonName: lws-metrics
  dnsNames:
  - {{ include "lws.metricsService" . }}.{{ .Release.Namespace }}.svc
  - {{ include "lws.metricsService" . }}.{{ .Release.Namespace }}.svc.cluster.local
  issuerRef:
    kind: Issuer
    name: lws-selfsigned-issuer
  secretName: lws-metrics-server-cert
{{- end }}
