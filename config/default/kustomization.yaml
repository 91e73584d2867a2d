# What `kubectl apply -k config/default` installs, and what manifests.yaml is rendered from.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

# Change this to install elsewhere. One installation per cluster: the webhook configurations have fixed names.
namespace: lws-system
namePrefix: lws-

labels:
- includeSelectors: true
  pairs:
    app.kubernetes.io/name: lws
    app.kubernetes.io/instance: lws

resources:
- ../../crds
- ../rbac
- ../manager
- ../webhook
# The manager makes its certificates itself. To leave them to cert-manager, replace this line by ../certmanager and enable the
# blocks [CERTMANAGER] below.
- ../internalcert
# ServiceMonitor, alerts and dashboard; needs the Prometheus operator.
# - ../prometheus

# Optional: gang scheduling with Volcano, a priority class, and a NetworkPolicy.
# components:
# - ../components/volcano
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
