# Checks every hour whether the models would keep serving through a drain of a node. Alert on the
# failed Jobs. No image of the plugin is published, so build one that contains `kubectl-lws`. The
# ClusterRole has all the permissions that the forecast uses.
apiVersion: v1
kind: ServiceAccount
metadata: {name: lws-forecast, namespace: default}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: lws-forecast}
rules:
- apiGroups: [leaderworkerset.x-k8s.io, disaggregatedset.x-k8s.io]
  resources: [leaderworkersets, disaggregatedsets]
  verbs: [get, list]
- apiGroups: [""]
  resources: [nodes, pods, resourcequotas, services, persistentvolumeclaims, persistentvolumes]
  verbs: [list]
- apiGroups: [resource.k8s.io]
  resources: [deviceclasses]
  verbs: [list]
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [list]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [list]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: lws-forecast}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: lws-forecast}
subjects: [{kind: ServiceAccount, name: lws-forecast, namespace: default}]
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: lws-forecast, namespace: default}
spec:
  schedule: "0 * * * *"
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          serviceAccountName: lws-forecast
          restartPolicy: Never
          containers:
          - name: forecast
            image: REGISTRY/kubectl-lws:TAG
            command: [kubectl-lws, forecast, --node, gpu-node-1]
