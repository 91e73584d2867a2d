# Names of the objects: <release>-lws, or only <release> when that contains "lws". Webhook configurations, their Service and the
# certificates have fixed names: one installation per cluster.
nameOverride: ""
fullnameOverride: ""

# Metrics Service and port, a ServiceMonitor (needs the Prometheus operator) and a Role for Prometheus.
enablePrometheus: false
serviceMonitor:
  extraLabels: {}

# Certificates by cert-manager instead of by the manager itself.
enableCertManager: false

# Validation of DisaggregatedSets, and the roles for people. CRDs, controller and the manager's own rights are always there.
enableDisaggregatedSet: true

# With more than one, one leads and the others stand by; all of them serve webhooks.
replicaCount: 2
podDisruptionBudget:
  # Only with more than one replica.
  enabled: true

imagePullSecrets: []
image:
  manager:
    # No image is published. Build one as docs/getting-started/install.md describes.
    repository: localhost/lws
    # Empty: the version of the chart's application.
    tag: ""
    pullPolicy: IfNotPresent

podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
securityContext:
  allowPrivilegeEscalation: false
  capabilities:
    drop:
    - ALL
  readOnlyRootFilesystem: true
  seccompProfile:
    type: RuntimeDefault
serviceAccount:
  annotations: {}

service:
  # Type of the metrics Service.
  type: ClusterIP
  # Port of the webhooks as the container declares it. The manager listens on config.webhook.port.
  port: 9443
webhook:
  timeoutSeconds: 10

# Restricts ingress to the manager. Both lists contain NetworkPolicy peers.
networkPolicy:
  enabled: false
  # Where the API server connects from, such as [{ipBlock: {cidr: 10.0.0.0/28}}]. Required.
  webhookFrom: []
  # Clients that scrape metrics. An empty list blocks the port.
  metricsFrom:
  - namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: monitoring

# See "Production settings" in docs/getting-started/install.md for sizing.
resources:
  limits:
    memory: 1Gi
  requests:
    cpu: 100m
    memory: 256Mi
# Set a class above those of your workloads, such as system-cluster-critical.
priorityClassName: ""
nodeSelector: {}
tolerations: []
# Empty: replicas prefer different nodes.
affinity: {}

# Detail of the log; 2 shows what reconciling does.
logLevel: 2
# More arguments of the manager.
extraArgs: []

# schedulerProvider: volcano, or kubernetes.
gangSchedulingManagement: {}
# Such as WorkloadAwareScheduling: true.
featureGates: {}
# Put over the configuration file that the values above lead to, member by member.
config: {}
