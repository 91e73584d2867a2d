# A component for overlays that contain LeaderWorkerSets or DisaggregatedSets. With it, patches
# merge into pod templates and roles, and generated names reach the pods. See docs/tasks/gitops.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configurations:
- references.yaml
# Kustomize keeps its built-in schemas only if it has read a custom resource before it reads a
# custom schema. Without the built-in schemas, a patch replaces the containers of every kind,
# including a Deployment. So this component reads a placeholder, then the schema, and then deletes
# the placeholder.
resources:
- placeholder.yaml
components:
- schema
patches:
- patch: |-
    $patch: delete
    apiVersion: leaderworkerset.x-k8s.io/v1
    kind: Placeholder
    metadata: {name: placeholder}
