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
  reinvocationPolicy: IfNeeded
  rules:
  - {apiGroups: [leaderworkerset.x-k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [leaderworkersets], scope: '*'}
  sideEffects: None
# Merges the overrides, and puts back what an update omits. It fails open, because upstream does not
# serve it during a switch. vdisaggregatedset.kb.io denies overrides that were not merged.
- name: mdisaggregatedset.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /mutate-disaggregatedset-x-k8s-io-v1-disaggregatedset
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  rules:
  - {apiGroups: [disaggregatedset.x-k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [disaggregatedsets], scope: '*'}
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
# Raises the partition when a client edits the pod template of a leader StatefulSet, and keeps other
# webhooks from changing a pod template when the controller scales. It must also match updates that
# leave the template unchanged so far, to undo edits of the update strategy and to be reinvoked
# after those webhooks. It can fail open, because vworkload.kb.io checks every new template.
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
  - {name: not-terminating, expression: '!has(object.metadata.deletionTimestamp)'}
  reinvocationPolicy: IfNeeded
  rules:
  - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets, deployments], scope: '*'}
  sideEffects: None
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: validating-webhook-configuration
webhooks:
# This webhook and the next also deny a deletion that would delete claims against their policy.
# They receive no other DELETE request.
- name: vleaderworkerset.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /validate-leaderworkerset-x-k8s-io-v1-leaderworkerset
  failurePolicy: Fail
  matchConditions:
  - name: not-a-safe-deletion
    expression: >-
      request.operation != 'DELETE' ||
      (request.options.?propagationPolicy.orValue('') == 'Foreground' &&
      'leaderworkerset.sigs.k8s.io/retain-claims' in oldObject.metadata.?finalizers.orValue([]))
  rules:
  - {apiGroups: [leaderworkerset.x-k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [leaderworkersets], scope: '*'}
  sideEffects: None
- name: vdisaggregatedset.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /validate-disaggregatedset-x-k8s-io-v1-disaggregatedset
  failurePolicy: Fail
  matchConditions:
  - name: not-a-safe-deletion
    expression: >-
      request.operation != 'DELETE' ||
      (request.options.?propagationPolicy.orValue('') == 'Foreground' &&
      'leaderworkerset.sigs.k8s.io/retain-claims' in oldObject.metadata.?finalizers.orValue([]))
  rules:
  - {apiGroups: [disaggregatedset.x-k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [disaggregatedsets], scope: '*'}
  sideEffects: None
# Denies changes to pod templates that would replace groups outside the rollout limits, and changes
# to the replicas of a set's StatefulSets and Deployment. It fails closed, because no pod of a group
# can be created while the manager is down. The selector matches if the old or the new object has
# the label, so other workloads never depend on lws.
- name: vworkload.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /validate-apps-v1-workload
  failurePolicy: Fail
  objectSelector:
    matchExpressions:
    - {key: leaderworkerset.sigs.k8s.io/name, operator: Exists}
  matchConditions:
  - name: template-or-replicas-changed
    expression: >-
      object.?spec.?replicas.orValue(0) != oldObject.?spec.?replicas.orValue(0) ||
      object.spec.template != oldObject.spec.template
  - {name: not-terminating, expression: '!has(object.metadata.deletionTimestamp)'}
  - name: runs-groups
    expression: >-
      object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind in ['LeaderWorkerSet', 'Pod']) ||
      (request.options.?fieldManager.orValue('') != '' &&
      oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind in ['LeaderWorkerSet', 'Pod']))
  # A controller's scaling is exempt. So is its new revision, unless the strategy would replace
  # groups at once.
  - name: not-a-paced-rollout
    expression: >-
      !request.userInfo.username.startsWith('system:serviceaccount:system:') ||
      (object.spec.template != oldObject.spec.template &&
      (request.options.?fieldManager.orValue('') != 'lws' ||
      object.metadata.?labels[?'leaderworkerset.sigs.k8s.io/template-revision-hash'] ==
      oldObject.metadata.?labels[?'leaderworkerset.sigs.k8s.io/template-revision-hash'] ||
      object.spec.?strategy.?type.orValue('') == 'Recreate' ||
      (object.spec.?updateStrategy.?type.orValue('') == 'RollingUpdate' &&
      object.spec.updateStrategy.?rollingUpdate.?partition.orValue(0) < oldObject.spec.replicas &&
      object.spec.updateStrategy.?rollingUpdate.?partition.orValue(0) <
      int(object.metadata.?annotations[?'leaderworkerset.sigs.k8s.io/replicas'].orValue('0')))))
  rules:
  - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets, deployments], scope: '*'}
  sideEffects: None
# Denies scaling a set's StatefulSets and Deployment through the scale subresource. A Scale has no
# labels for an objectSelector to match, so this webhook fails open.
- name: vworkloadscale.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /validate-apps-v1-workload
  failurePolicy: Ignore
  matchConditions:
  - name: selects-pods-of-a-set
    expression: >-
      oldObject.?status.?selector.orValue('').startsWith('leaderworkerset.sigs.k8s.io/group-index=') ||
      oldObject.?status.?selector.orValue('') ==
      'leaderworkerset.sigs.k8s.io/name=' + request.name + ',leaderworkerset.sigs.k8s.io/worker-index=0'
  - name: replicas-changed
    expression: object.?spec.?replicas.orValue(0) != oldObject.?spec.?replicas.orValue(0)
  rules:
  - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets/scale, deployments/scale], scope: '*'}
  sideEffects: None
  timeoutSeconds: 5
# Denies scaling a LeaderWorkerSet that belongs to a DisaggregatedSet. Other LeaderWorkerSets are
# skipped by name, so that autoscalers can scale them while the manager is down.
- name: vleaderworkersetscale.kb.io
  admissionReviewVersions: [v1]
  clientConfig:
    service:
      name: webhook-service
      namespace: system
      path: /validate-apps-v1-workload
  failurePolicy: Fail
  matchConditions:
  - {name: named-like-a-role, expression: "request.name.matches('-[0-9]+-[0-9a-f]{8}-')"}
  - name: replicas-changed
    expression: object.?spec.?replicas.orValue(0) != oldObject.?spec.?replicas.orValue(0)
  rules:
  - {apiGroups: [leaderworkerset.x-k8s.io], apiVersions: [v1], operations: [UPDATE], resources: [leaderworkersets/scale], scope: '*'}
  sideEffects: None
# Evicts the leader in place of a worker if spec.disruptionPolicy is set. It receives all
# evictions of its namespaces, so it fails open. Do not set a path: the manager adds a secret one.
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
  # AKS edits every namespaceSelector, so one that is set here would conflict at the next upgrade.
  matchConditions:
  - {name: not-kube-system, expression: "request.namespace != 'kube-system'"}
