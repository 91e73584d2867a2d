# The default installation with everything optional switched off.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../default
# Delete the lines of the features that you use, and keep the order of the others.
components:
- ../components/no-gang-scheduling
- ../components/no-disruption-policy
- ../components/no-claim-deletion
- ../components/no-edit-aggregation
# Limits lws to the namespaces that you list in the component's policy.yaml.
# - ../components/namespaces
