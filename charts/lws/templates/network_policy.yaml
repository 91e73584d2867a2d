{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
{{- if .Values.hostNetwork }}
{{- fail "networkPolicy.enabled must be false with hostNetwork, because most network plugins apply no NetworkPolicy to such pods" }}
{{- end }}
{{- if not $policy.webhookFrom }}
{{- fail "networkPolicy.webhookFrom must list the peers from which the API server connects" }}
{{- end }}
# Probes need no rule, because a pod always accepts connections from its own node.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "lws.fullname" . }}-controller-manager
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "lws.selectorLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: {{ include "lws.webhookPort" . }}
      protocol: TCP
    from:
      {{- toYaml $policy.webhookFrom | nindent 6 }}
  {{- with and (include "lws.metricsPort" .) $policy.metricsFrom }}
  - ports:
    - port: {{ include "lws.metricsPort" $ }}
      protocol: TCP
    from:
      {{- toYaml . | nindent 6 }}
  {{- end }}
{{- end }}
