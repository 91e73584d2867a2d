# Use the component in the parent directory, which keeps Kustomize's built-in schemas.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
openapi:
  path: openapi.json
