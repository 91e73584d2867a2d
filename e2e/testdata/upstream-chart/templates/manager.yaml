apiVersion: v1
kind: ConfigMap
metadata: {name: lws-manager-config, namespace: lws-system}
data:
  controller_manager_config.yaml: |
    apiVersion: config.lws.x-k8s.io/v1alpha1
    kind: Configuration
    gangSchedulingManagement: {{ toJson .Values.gangSchedulingManagement }}
---
apiVersion: v1
kind: Secret
metadata: {name: lws-webhook-server-cert, namespace: lws-system}
{{- range $kind, $hook := dict "Mutating" "mpod.kb.io" "Validating" "vpod.kb.io" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: {{ $kind }}WebhookConfiguration
metadata:
  name: lws-{{ lower $kind }}-webhook-configuration
webhooks:                          # without rules, because nothing serves them
- name: {{ $hook }}
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig:
    service: {name: lws-webhook-service, namespace: lws-system}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: lws-controller-manager, namespace: lws-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: lws-manager-role}
rules:
- {apiGroups: [""], resources: [pods], verbs: [list]}
{{- if .Values.gangSchedulingManagement }}
- {apiGroups: [scheduling.volcano.sh], resources: [podgroups], verbs: [list]}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: lws-controller-manager, namespace: lws-system}
spec:
  replicas: 1
  selector:
    matchLabels: &labels
      control-plane: controller-manager
      app.kubernetes.io/name: lws
      app.kubernetes.io/instance: lws
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: lws-controller-manager
      volumes:
      - {name: manager-config, configMap: {name: lws-manager-config}}
      containers:
      - name: manager
        image: {{ .Values.image.manager.repository }}:{{ .Values.image.manager.tag }}
