# Grants access to the webhook certificate Secret, the only Secret that the manager can read. With
# cert-manager, the role is unused, and covers only a Secret that the manager already mounts.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: certificates-role
  namespace: system
rules:
# The name must match internalCertManagement.webhookSecretName in the configuration.
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [webhook-server-cert]
  verbs: [get, list, update, watch]
