# Keeps the pending pods of LeaderWorkerSets visible to the manager, which selects them by label.
# Under capacityPolicy.holdNodesSeconds, such a pod can reserve a node, and only the manager ends
# that reservation. See SECURITY.md.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: lws-pending-pod-labels
spec:
  matchConstraints:
    objectSelector:
      matchExpressions:
      - {key: leaderworkerset.sigs.k8s.io/name, operator: Exists}
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods]}
  matchConditions:
  - {name: pending, expression: "!has(oldObject.spec.nodeName) && has(oldObject.metadata.labels)"}
  validations:
  - expression: >-
      oldObject.metadata.labels.all(key, !key.startsWith('leaderworkerset.sigs.k8s.io/') ||
      (has(object.metadata.labels) && key in object.metadata.labels &&
      object.metadata.labels[key] == oldObject.metadata.labels[key]))
    message: the leaderworkerset.sigs.k8s.io labels of a pending pod cannot be changed
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: lws-pending-pod-labels
spec:
  policyName: lws-pending-pod-labels
  validationActions: [Deny]
