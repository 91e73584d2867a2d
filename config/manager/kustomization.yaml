apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- namespace.yaml
- deployment.yaml
- pod_disruption_budget.yaml
- metrics_service.yaml
configMapGenerator:
- name: manager-config
  namespace: system
  files:
  - controller_manager_config.yaml
generatorOptions:
  disableNameSuffixHash: true
images:
- name: controller
  newName: localhost/lws
  newTag: v1.0.0-lws.2
