# Limits all webhooks to the namespaces that policy.yaml lists.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- policy.yaml
# The webhooks get the selector of the policy, with the opposite operator.
replacements:
- source:
    kind: ValidatingAdmissionPolicy
    name: lws-namespaces
    fieldPath: spec.matchConstraints.namespaceSelector
  targets:
  - select: {name: mutating-webhook-configuration}
    fieldPaths: [webhooks.*.namespaceSelector]
    options: {create: true}
  - select: {name: validating-webhook-configuration}
    fieldPaths: [webhooks.*.namespaceSelector]
    options: {create: true}
- source:
    kind: ValidatingAdmissionPolicy
    name: lws-namespaces
    fieldPath: spec.matchConstraints.namespaceSelector.matchExpressions.0.operator
    # Takes the In of NotIn, because only recent versions of kustomize accept a literal source.
    options: {delimiter: Not, index: 1}
  targets:
  - select: {name: mutating-webhook-configuration}
    fieldPaths: [webhooks.*.namespaceSelector.matchExpressions.0.operator]
  - select: {name: validating-webhook-configuration}
    fieldPaths: [webhooks.*.namespaceSelector.matchExpressions.0.operator]
