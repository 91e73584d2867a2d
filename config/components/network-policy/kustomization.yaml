# Restricts ingress to the manager. Set the API server's address range in network_policy.yaml first.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- network_policy.yaml
