# Lets only controllers write the labels and annotations of LeaderWorkerSets and DisaggregatedSets.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- policy.yaml
- bindings.yaml
configurations:
- kustomizeconfig.yaml
