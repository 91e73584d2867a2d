# Switches off the deletion of PersistentVolumeClaims, and removes its permission.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: ClusterRole
    name: manager-role
  path: role_patch.yaml
- target:
    kind: Deployment
    name: controller-manager
  patch: |
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --feature-gates=ClaimDeletion=false
