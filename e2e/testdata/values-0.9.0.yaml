# The defaults of the chart in release 0.9.0.
nameOverride: ""
fullnameOverride: ""
commonLabels: {}
enablePrometheus: false
serviceMonitor:
  extraLabels: {}
prometheusRule:
  enabled: false
  extraLabels: {}
  runbookURL: docs/troubleshooting/alerts.md
grafanaDashboard:
  enabled: false
  namespace: ""
  labels:
    grafana_dashboard: "1"
enableCertManager: false
replicaCount: 2
deploymentAnnotations: {}
strategy: {}
revisionHistoryLimit: null
pdb:
  enabled: true
  minAvailable: 1
  maxUnavailable: null
  unhealthyPodEvictionPolicy: AlwaysAllow
leaderElection:
  leaseDuration: ""
  renewDeadline: ""
  retryPeriod: ""
imagePullSecrets: []
image:
  manager:
    repository: localhost/lws
    tag: ""
    digest: ""
    pullPolicy: IfNotPresent
    architectures: [amd64]
podLabels: {}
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
  create: true
  name: ""
  annotations: {}
service:
  type: ClusterIP
  port: 9443
webhook:
  timeoutSeconds: 10
  namespaces: []
  evictionsInKubeSystem: false
rbac:
  aggregateToEdit: true
  gangScheduling: true
hostNetwork: false
dnsPolicy: ""
dnsConfig: {}
networkPolicy:
  enabled: false
  webhookFrom: []
  metricsFrom:
  - namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: monitoring
resources: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
logLevel: 2
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
gangSchedulingManagement: {}
computeDomainManagement:
  enabled: false
featureGates: {}
