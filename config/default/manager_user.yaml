# Writes the manager's namespace into the user name by which a webhook recognizes the controller.
apiVersion: builtin
kind: ReplacementTransformer
metadata:
  name: manager-user
replacements:
- source: {kind: ServiceAccount, name: controller-manager, fieldPath: metadata.namespace}
  targets:
  - select: {kind: ValidatingWebhookConfiguration, name: validating-webhook-configuration}
    fieldPaths:
    - webhooks.[name=vworkload.kb.io].matchConditions.[name=not-a-paced-rollout].expression
    options: {delimiter: ':', index: 2}
