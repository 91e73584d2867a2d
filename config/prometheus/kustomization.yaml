# Wraps the Prometheus component so that config/default can list it as a resource.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: lws-system
components:
- ../components/prometheus
