# Removes the permissions for gangSchedulingManagement.schedulerProvider: kubernetes. A manager that
# has this provider does not start without them.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: ClusterRole
    name: manager-role
  path: role_patch.yaml
