# Keeps the built-in ClusterRole edit from granting write access to sets.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: ClusterRole
    name: (leaderworkerset|disaggregatedset)-editor-role
  patch: |
    - op: replace
      path: /metadata/labels/rbac.authorization.k8s.io~1aggregate-to-edit
      value: "false"
