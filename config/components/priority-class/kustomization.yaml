# Keeps workloads from preempting the manager on a full cluster.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: Deployment
    name: controller-manager
  patch: |
    - op: add
      path: /spec/template/spec/priorityClassName
      value: system-cluster-critical
