{{- $config := include "lws.config" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "lws.fullname" . }}-manager-config
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
data:
  controller_manager_config.yaml: |
    {{- $config | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "lws.fullname" . }}-controller-manager
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
    app.kubernetes.io/instance: {{ .Release.Name }}
    control-plane: controller-manager
spec:
  replicas: {{ .Values.replicaCount }}
  selector:
    matchLabels:
      {{- include "lws.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      annotations:
        {{- $defaults := dict "kubectl.kubernetes.io/default-container" "manager" "checksum/config" ($config | sha256sum) }}
        {{- mergeOverwrite $defaults (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
      labels:
        {{- include "lws.selectorLabels" . | nindent 8 }}
    spec:
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "lws.selectorLabels" . | nindent 18 }}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      serviceAccountName: {{ include "lws.serviceAccount" . }}
      terminationGracePeriodSeconds: 10
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
      - name: manager
        image: {{ include "lws.image" . }}
        imagePullPolicy: {{ .Values.image.manager.pullPolicy }}
        command:
        - /manager
        args:
        - --config=/controller_manager_config.yaml
        - --zap-log-level={{ .Values.logLevel }}
        {{- with .Values.extraArgs }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - name: webhook-server
          containerPort: {{ .Values.service.port }}
          protocol: TCP
        {{- if .Values.enablePrometheus }}
        - name: metrics
          containerPort: {{ include "lws.metricsPort" . }}
          protocol: TCP
        {{- end }}
        livenessProbe:
          httpGet:
            path: /healthz
            port: {{ include "lws.healthPort" . }}
          initialDelaySeconds: 15
          periodSeconds: 20
        readinessProbe:
          httpGet:
            path: /readyz
            port: {{ include "lws.healthPort" . }}
          initialDelaySeconds: 5
          periodSeconds: 10
        resources:
          {{- include "lws.resources" . | nindent 10 }}
        securityContext:
          {{- toYaml .Values.securityContext | nindent 10 }}
        volumeMounts:
        - name: manager-config
          mountPath: /controller_manager_config.yaml
          subPath: controller_manager_config.yaml
        - name: cert
          mountPath: /tmp/k8s-webhook-server/serving-certs
          readOnly: true
        {{- if .Values.enableCertManager }}
        - name: metrics-cert
          mountPath: /tmp/k8s-metrics-server/serving-certs
          readOnly: true
        {{- end }}
      volumes:
      - name: manager-config
        configMap:
          name: {{ include "lws.fullname" . }}-manager-config
      - name: cert
        secret:
          secretName: lws-webhook-server-cert
          defaultMode: 420
          optional: true
      {{- if .Values.enableCertManager }}
      - name: metrics-cert
        secret:
          secretName: lws-metrics-server-cert
          items:
          - {key: ca.crt, path: ca.crt}
          - {key: tls.crt, path: tls.crt}
          - {key: tls.key, path: tls.key}
      {{- end }}
{{- /* An upgrade with --reuse-values can lack pdb, and have its former name instead. */}}
{{- $pdb := .Values.pdb | default dict }}
{{- $former := .Values.podDisruptionBudget | default dict }}
{{- if and (dig "enabled" true $pdb) (dig "enabled" true $former) (gt (int .Values.replicaCount) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "lws.fullname" . }}-controller-manager
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "lws.labels" . | nindent 4 }}
spec:
  {{- if kindIs "invalid" $pdb.maxUnavailable }}
  minAvailable: {{ dig "minAvailable" 1 $pdb }}
  {{- else }}
  maxUnavailable: {{ $pdb.maxUnavailable }}
  {{- end }}
  {{- with $pdb.unhealthyPodEvictionPolicy }}
  unhealthyPodEvictionPolicy: {{ . }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "lws.selectorLabels" . | nindent 6 }}
{{- end }}
