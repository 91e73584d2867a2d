apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: metadata-protection
spec:
  policyName: metadata-protection
  validationActions: [Deny]
---
# The API server serves no such verb. Only the policy asks for it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: metadata-writer
rules:
- {apiGroups: [leaderworkerset.x-k8s.io], resources: [leaderworkersets], verbs: [manage-metadata]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: metadata-writer
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: metadata-writer}
subjects:
- {kind: ServiceAccount, name: controller-manager, namespace: system}
