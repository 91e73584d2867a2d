# Every value of upstream's chart, from any version. All but the image have upstream's defaults.
affinity: {}
computeDomainManagement: {enabled: false}
enableCertManager: false
enableDisaggregatedSet: false
enablePrometheus: false
featureGates: {}
fullnameOverride: ""
gangSchedulingManagement: {}
image:
  manager: {repository: example.com/upstream, tag: v1, digest: "", pullPolicy: Always}
imagePullSecrets: []
leaderElection: {}
nameOverride: ""
nodeSelector: {}
pdb: {enabled: true, minAvailable: 1, maxUnavailable: null, unhealthyPodEvictionPolicy: AlwaysAllow}
podAnnotations: {}
podSecurityContext: {runAsNonRoot: true}
priorityClassName: ""
replicaCount: 1
resources:
  requests: {cpu: 1, memory: 1Gi}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
  readOnlyRootFilesystem: true
service: {type: ClusterIP, port: 9443}
serviceAccount: {name: ""}
serviceMonitor: {extraLabels: {}}
tolerations: []
