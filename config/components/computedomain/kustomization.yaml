# Grants the permissions needed for the feature gate AutoComputeDomain.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: ClusterRole
    name: manager-role
  path: role_patch.yaml
