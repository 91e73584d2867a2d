# The default scope is set explicitly because the API server stores it and server-side apply
# compares lists of rules atomically.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: mutating-webhook-configuration
webhooks:
- name: mleaderworkerset.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /mutate-leaderworkerset-x-k8s-io-v1-leaderworkerset
  failurePolicy: Fail
  rules:
  - {apiGroups: [leaderworkerset.x-k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [leaderworkersets], scope: '*'}
  sideEffects: None
# Puts back the controller's annotations if an update omits them. It fails open, because replicas of
# an earlier version do not serve it during an upgrade.
- name: mdisaggregatedset.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /mutate-disaggregatedset-x-k8s-io-v1-disaggregatedset
  failurePolicy: Ignore
  rules:
  - {apiGroups: [disaggregatedset.x-k8s.io], apiVersions: [v1], operations: [UPDATE], resources: [disaggregatedsets], scope: '*'}
  sideEffects: None
- name: mpod.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /mutate--v1-pod
  failurePolicy: Fail
  objectSelector:
    matchExpressions:
    - {key: leaderworkerset.sigs.k8s.io/name, operator: Exists}
  rules:
  - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods], scope: '*'}
  sideEffects: None
# Applies maxUnavailable to `kubectl rollout restart` of a leader StatefulSet, and denies it for a
# worker StatefulSet. It fails open, in which case maxUnavailable applies only once the controller
# observes the change.
- name: mstatefulset.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /mutate-apps-v1-statefulset
  failurePolicy: Ignore
  objectSelector:
    matchExpressions:
    - {key: leaderworkerset.sigs.k8s.io/name, operator: Exists}
  matchConditions:
  - {name: template-changed, expression: object.spec.template != oldObject.spec.template}
  rules:
  - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets], scope: '*'}
  sideEffects: None
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: validating-webhook-configuration
webhooks:
- name: vleaderworkerset.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /validate-leaderworkerset-x-k8s-io-v1-leaderworkerset
  failurePolicy: Fail
  rules:
  - {apiGroups: [leaderworkerset.x-k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [leaderworkersets], scope: '*'}
  sideEffects: None
- name: vdisaggregatedset.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /validate-disaggregatedset-x-k8s-io-v1-disaggregatedset
  failurePolicy: Fail
  rules:
  - {apiGroups: [disaggregatedset.x-k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [disaggregatedsets], scope: '*'}
  sideEffects: None
# Evicts the leader in place of a worker if spec.disruptionPolicy is set. It receives all
# evictions of the cluster, so it fails open. Do not set a path: the manager adds a secret one.
- name: veviction.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
  failurePolicy: Ignore
  rules:
  - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/eviction], scope: '*'}
  sideEffects: NoneOnDryRun
  timeoutSeconds: 5
