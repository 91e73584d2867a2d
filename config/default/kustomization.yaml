# The default installation. manifests.yaml is rendered from this file.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

# The webhook configurations have fixed names, so a cluster can have only one installation.
namespace: lws-system
namePrefix: lws-

labels:
- includeSelectors: true
  pairs:
    app.kubernetes.io/name: lws
    app.kubernetes.io/instance: lws
# Selectors are immutable, so they must not contain the version.
- pairs:
    app.kubernetes.io/version: v1.0.0-lws.2

transformers:
- manager_user.yaml

resources:
- ../../crds
- ../rbac
- ../manager
- ../webhook
# The manager generates its own certificates. To use cert-manager, replace the next line with
# ../certmanager and uncomment the CERTMANAGER block below.
- ../internalcert
# ServiceMonitor, alerts and dashboard; needs the Prometheus operator.
# - ../prometheus

components:
- ../components/metadata-protection
# Optional: gang scheduling with Volcano, ComputeDomains, a priority class, and a NetworkPolicy.
# ../minimal lists the components that switch features off.
# - ../components/volcano
# - ../components/computedomain
# - ../components/priority-class
# - ../components/network-policy

# [CERTMANAGER]
# patches:
# - path: certmanager_config.yaml
# - path: certmanager_deployment.yaml
# - path: certmanager_webhooks.yaml
#   target: {kind: (Mutating|Validating)WebhookConfiguration}
# replacements:
# - path: certmanager_names.yaml
