{{- if (.Values.webhook).namespaces }}
# Without the webhooks, pods would start without their group's labels and environment variables. So
# no set or group pod can be created in a namespace that the webhooks skip.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: lws-namespaces
  labels:
    {{- include "lws.labels" . | nindent 4 }}
spec:
  # An error in the evaluation must not block unrelated pods.
  failurePolicy: Ignore
  # The API server replaces this field as a whole. Its defaults are written out, because a
  # server-side apply would otherwise conflict with an earlier client-side apply.
  matchConstraints:
    matchPolicy: Equivalent
    objectSelector: {}
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: NotIn
        values: {{ toStrings .Values.webhook.namespaces | toJson }}
    resourceRules:
    - {apiGroups: [leaderworkerset.x-k8s.io], apiVersions: [v1], operations: [CREATE], resources: [leaderworkersets], scope: '*'}
    - {apiGroups: [disaggregatedset.x-k8s.io], apiVersions: [v1], operations: [CREATE], resources: [disaggregatedsets], scope: '*'}
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods], scope: '*'}
  validations:
  - expression: >-
      request.resource.resource == 'pods' &&
      !(has(object.metadata.labels) && 'leaderworkerset.sigs.k8s.io/name' in object.metadata.labels)
    reason: Forbidden
    message: >-
      lws is switched off in this namespace; add it to the Helm value webhook.namespaces, or to the
      kustomize component namespaces
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: lws-namespaces
  labels:
    {{- include "lws.labels" . | nindent 4 }}
spec:
  policyName: lws-namespaces
  validationActions: [Deny]
{{- end }}
