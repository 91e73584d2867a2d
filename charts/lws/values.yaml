# Object names start with <release>-lws, or with <release> if the release name contains "lws". The
# webhook configurations, their Service and the certificates have fixed names, so a cluster can have
# only one installation.
nameOverride: ""
fullnameOverride: ""
# Labels for every object and pod of the release. They must not change the chart's own labels.
commonLabels: {}

# Creates the metrics Service, a ServiceMonitor and a Role. Requires the Prometheus Operator.
enablePrometheus: false
serviceMonitor:
  extraLabels: {}
# Creates the alerts, as a PrometheusRule. Requires the Prometheus Operator. Prometheus must scrape
# the manager through the Service that enablePrometheus creates.
prometheusRule:
  enabled: false
  # The labels that the ruleSelector of your Prometheus requires.
  extraLabels: {}
  # The address of your copy of the guide to the alerts. Each alert links to a section of it.
  runbookURL: docs/troubleshooting/alerts.md
# Creates the dashboard, as a ConfigMap. Grafana's sidecar finds the ConfigMap by its labels.
grafanaDashboard:
  enabled: false
  # Defaults to the namespace of the release.
  namespace: ""
  labels:
    grafana_dashboard: "1"

# Uses cert-manager instead of the manager's built-in certificate rotation.
enableCertManager: false

# All replicas serve webhooks. Only the elected leader reconciles.
replicaCount: 2
deploymentAnnotations: {}
# The Deployment's strategy. With hostNetwork, it defaults to maxSurge: 0 and maxUnavailable: 1.
strategy: {}
revisionHistoryLimit: null
# The manager's PodDisruptionBudget. Applies only if replicaCount is greater than 1.
pdb:
  enabled: true
  minAvailable: 1
  # Replaces minAvailable if it is set.
  maxUnavailable: null
  unhealthyPodEvictionPolicy: AlwaysAllow
# The timing of leader election. The defaults, in this order, are 15s, 10s and 2s.
leaderElection:
  leaseDuration: ""
  renewDeadline: ""
  retryPeriod: ""

imagePullSecrets: []
image:
  manager:
    # No image is published. Build one as docs/getting-started/install.md describes.
    repository: localhost/lws
    # Defaults to the chart's appVersion.
    tag: ""
    # Replaces the tag if it is set, for example to sha256:...
    digest: ""
    pullPolicy: IfNotPresent
    # The architectures for which you have built the image. The manager runs only on such nodes.
    architectures: [amd64]

# Labels for the manager's pods. They must not override the labels in the Deployment's selector.
podLabels: {}
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  capabilities:
    drop:
    - ALL
  readOnlyRootFilesystem: true
serviceAccount:
  # If false, the ServiceAccount must exist. The chart still grants it the manager's permissions.
  create: true
  # Defaults to the name of the Deployment.
  name: ""
  annotations: {}

service:
  # Type of the metrics Service.
  type: ClusterIP
  # The port on which the manager serves the webhooks.
  port: 9443
webhook:
  # The timeout of the webhooks. veviction.kb.io and vworkloadscale.kb.io always use 5 seconds.
  timeoutSeconds: 10
  # Limits all webhooks to these namespaces. Sets and their pods cannot be created elsewhere.
  namespaces: []
  # Sends the evictions of kube-system to the eviction webhook too. Ignored if namespaces is set.
  evictionsInKubeSystem: false

rbac:
  # Lets users with the built-in ClusterRole edit manage sets.
  aggregateToEdit: true
  # Grants the permissions for Workloads and PodGroups even if schedulerProvider is not kubernetes.
  gangScheduling: true

# For clusters whose API server cannot reach the pod network. See "Host network" in README.md.
hostNetwork: false
# Defaults to ClusterFirstWithHostNet with hostNetwork.
dnsPolicy: ""
dnsConfig: {}

# Lets only controllers write the labels and annotations under leaderworkerset.sigs.k8s.io/ and
# disaggregatedset.x-k8s.io/. The lists name the users that copy them from templates and pods.
metadataProtection:
  enabled: true
  podControllerUsernames:
  - system:serviceaccount:kube-system:statefulset-controller
  - system:serviceaccount:kube-system:replicaset-controller
  deploymentControllerUsernames:
  - system:serviceaccount:kube-system:deployment-controller
  statefulSetControllerUsernames:
  - system:serviceaccount:kube-system:statefulset-controller
  bindingAnnotationUsernames:
  - system:kube-scheduler
  - system:serviceaccount:volcano-system:volcano-scheduler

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

# By default, the manager requests 100m of CPU and 256Mi of memory, and has a memory limit of 1Gi.
# The default limit applies only if you set neither a memory request nor a memory limit. A default
# request applies only if it does not exceed your limit. Set a value to null to omit it.
# See "Production settings" in docs/getting-started/install.md for sizing.
resources: {}
# The priority class of the manager's pods. Choose a higher priority than your workloads have, such
# as system-cluster-critical, so that they cannot preempt the manager.
priorityClassName: ""
nodeSelector: {}
tolerations: []
# Defaults to a preferred anti-affinity that spreads the replicas over nodes. The chart always
# adds image.manager.architectures to the required node affinity.
affinity: {}
# A constraint without a labelSelector selects the manager's pods.
topologySpreadConstraints: []

# Log verbosity. Level 2 logs the actions of each reconcile.
logLevel: 2
# Additional command-line arguments for the manager. Set feature gates in featureGates instead,
# because that value also adjusts the permissions and webhooks.
extraArgs: []
# Environment variables of the manager, for example [{name: TZ, value: UTC}].
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Set schedulerProvider to volcano or kubernetes to enable gang scheduling.
gangSchedulingManagement: {}
computeDomainManagement:
  # Grants the permissions for NVIDIA ComputeDomains, without enabling the feature gate
  # AutoComputeDomain. Enabling that gate in featureGates grants the permissions too.
  enabled: false
# Turns features on or off, for example WorkloadAwareScheduling: true. Two gates are on by default:
# - DisruptionPolicy: false removes the eviction webhook and the permissions of disruptionPolicy.
# - ClaimDeletion: false removes the permission to delete PersistentVolumeClaims.
featureGates: {}
# Merged into the generated configuration file. Fields set here take precedence over all other
# values except enableCertManager. `config` has no default, so that the chart can reject an empty
# `config:`.
# config:
#   clientConnection: {qps: 1000}
