# Objects as upstream v1.0.0 would store them, with all defaults. Written by hand, not recorded.
# Owners come first. Their UIDs are replaced when the objects are loaded.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: plain
spec:
  replicas: 2
  groupIdentity: Ordinal
  groupReplacementPolicy: PostTermination
  podTerminationPolicy: Sequential
  startupPolicy: LeaderCreated
  rolloutStrategy:
    type: RollingUpdate
    rollingUpdateConfiguration: {partition: 0, maxSurge: 0, maxUnavailable: 1}
  networkConfig: {subdomainPolicy: Shared}
  leaderWorkerTemplate:
    size: 2
    restartPolicy: RecreateGroupOnPodRestart
    workerTemplate:
      metadata: {}
      spec:
        containers:
        - {name: main, image: "nginx:1.27", resources: {}}
status:
  observedGeneration: 1
  replicas: 2
  readyReplicas: 1
  updatedReplicas: 2
  hpaPodSelector: leaderworkerset.sigs.k8s.io/name=plain,leaderworkerset.sigs.k8s.io/worker-index=0
  conditions:
  - {type: Progressing, status: "True", reason: GroupUnschedulable, message: 1 unschedulable, observedGeneration: 1, lastTransitionTime: "2026-10-20T12:00:00Z"}
  - {type: Degraded, status: "False", reason: AsExpected, message: fine, observedGeneration: 1, lastTransitionTime: "2026-10-20T12:00:00Z"}
---
apiVersion: disaggregatedset.x-k8s.io/v1
kind: DisaggregatedSet
metadata:
  name: nginx-disagg
  uid: 00000000-0000-4000-8000-000000000001
  annotations:
    disaggregatedset.x-k8s.io/max-unavailable: '{"decode":1,"prefill":1}'
    disaggregatedset.x-k8s.io/revision-hash-version: v2
spec:
  slices: 1
  scalingPolicy: {scaleDownDuringRollout: Deferred}
  roles:
  - name: prefill
    spec:
      replicas: 1
      groupIdentity: Ordinal
      groupReplacementPolicy: PostTermination
      podTerminationPolicy: Sequential
      startupPolicy: LeaderCreated
      rolloutStrategy:
        type: RollingUpdate
        rollingUpdateConfiguration: {partition: 0, maxSurge: 0, maxUnavailable: 1}
      leaderWorkerTemplate:
        size: 1
        restartPolicy: RecreateGroupOnPodRestart
        workerTemplate:
          spec:
            containers:
            - {name: nginx, image: "nginx:1.27", resources: {requests: {cpu: 50m, memory: 64Mi}}}
  - name: decode
    spec:
      replicas: 2
      groupIdentity: Ordinal
      groupReplacementPolicy: PostTermination
      podTerminationPolicy: Sequential
      startupPolicy: LeaderCreated
      rolloutStrategy:
        type: RollingUpdate
        rollingUpdateConfiguration: {partition: 0, maxSurge: 0, maxUnavailable: 1}
      leaderWorkerTemplate:
        size: 1
        restartPolicy: RecreateGroupOnPodRestart
        workerTemplate:
          spec:
            containers:
            - {name: nginx, image: "nginx:1.27", resources: {requests: {cpu: 50m, memory: 64Mi}}}
status:
  observedGeneration: 1
  roleStatuses:
  - {name: prefill, desiredReplicas: 1, replicas: 1, readyReplicas: 1, updatedReplicas: 1}
  - {name: decode, desiredReplicas: 2, replicas: 2, readyReplicas: 2, updatedReplicas: 2}
  conditions:
  - {type: Progressing, status: "False", reason: AllRolesReady, message: ready, observedGeneration: 1, lastTransitionTime: "2026-10-20T12:00:00Z"}
  - {type: Available, status: "True", reason: AllRolesReady, message: ready, observedGeneration: 1, lastTransitionTime: "2026-10-20T12:00:00Z"}
---
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: nginx-disagg-0-69150551-prefill
  labels:
    app: nginx-disagg-0-prefill
    disaggregatedset.x-k8s.io/name: nginx-disagg
    disaggregatedset.x-k8s.io/revision: "69150551"
    disaggregatedset.x-k8s.io/role: prefill
    disaggregatedset.x-k8s.io/slice: "0"
  annotations:
    disaggregatedset.x-k8s.io/initial-replicas: "1"
    disaggregatedset.x-k8s.io/observation-receipt: 11111111-1111-4111-8111-111111111111
  ownerReferences:
  - {apiVersion: disaggregatedset.x-k8s.io/v1, kind: DisaggregatedSet, name: nginx-disagg, uid: 00000000-0000-4000-8000-000000000001, controller: true}
spec:
  replicas: 1
  groupIdentity: Ordinal
  groupReplacementPolicy: PostTermination
  podTerminationPolicy: Sequential
  startupPolicy: LeaderCreated
  rolloutStrategy:
    type: RollingUpdate
    rollingUpdateConfiguration: {partition: 0, maxSurge: 0, maxUnavailable: 1}
  networkConfig: {subdomainPolicy: Shared}
  leaderWorkerTemplate:
    size: 1
    restartPolicy: RecreateGroupOnPodRestart
    workerTemplate:
      metadata:
        labels:
          app: nginx-disagg-0-prefill
          disaggregatedset.x-k8s.io/name: nginx-disagg
          disaggregatedset.x-k8s.io/revision: "69150551"
          disaggregatedset.x-k8s.io/role: prefill
          disaggregatedset.x-k8s.io/slice: "0"
      spec:
        containers:
        - {name: nginx, image: "nginx:1.27", resources: {requests: {cpu: 50m, memory: 64Mi}}}
---
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: nginx-disagg-0-69150551-decode
  labels:
    app: nginx-disagg-0-decode
    disaggregatedset.x-k8s.io/name: nginx-disagg
    disaggregatedset.x-k8s.io/revision: "69150551"
    disaggregatedset.x-k8s.io/role: decode
    disaggregatedset.x-k8s.io/slice: "0"
  annotations:
    disaggregatedset.x-k8s.io/initial-replicas: "2"
    disaggregatedset.x-k8s.io/observation-receipt: 11111111-1111-4111-8111-111111111112
  ownerReferences:
  - {apiVersion: disaggregatedset.x-k8s.io/v1, kind: DisaggregatedSet, name: nginx-disagg, uid: 00000000-0000-4000-8000-000000000001, controller: true}
spec:
  replicas: 2
  groupIdentity: Ordinal
  groupReplacementPolicy: PostTermination
  podTerminationPolicy: Sequential
  startupPolicy: LeaderCreated
  rolloutStrategy:
    type: RollingUpdate
    rollingUpdateConfiguration: {partition: 0, maxSurge: 0, maxUnavailable: 1}
  networkConfig: {subdomainPolicy: Shared}
  leaderWorkerTemplate:
    size: 1
    restartPolicy: RecreateGroupOnPodRestart
    workerTemplate:
      metadata:
        labels:
          app: nginx-disagg-0-decode
          disaggregatedset.x-k8s.io/name: nginx-disagg
          disaggregatedset.x-k8s.io/revision: "69150551"
          disaggregatedset.x-k8s.io/role: decode
          disaggregatedset.x-k8s.io/slice: "0"
      spec:
        containers:
        - {name: nginx, image: "nginx:1.27", resources: {requests: {cpu: 50m, memory: 64Mi}}}
---
apiVersion: disaggregatedset.x-k8s.io/v1
kind: DisaggregatedSet
metadata:
  name: pools
  uid: 00000000-0000-4000-8000-000000000002
  annotations:
    disaggregatedset.x-k8s.io/max-unavailable: '{"model/bulk":2,"model/chat":0,"model/idle":1}'
    disaggregatedset.x-k8s.io/revision-hash-version: v2
spec:
  slices: 1
  scalingPolicy: {scaleDownDuringRollout: Immediate}
  roles:
  - name: model
    subRoles:
    - {name: chat, replicas: 2, maxSurge: 1, maxUnavailable: 0}
    - {name: bulk, scaling: {mode: External}, maxSurge: 25%, maxUnavailable: 75%}
    - {name: idle, replicas: 0}
    spec:
      replicas: 1
      groupIdentity: Hash
      groupReplacementPolicy: PostTermination
      podTerminationPolicy: Sequential
      startupPolicy: LeaderCreated
      rolloutStrategy:
        type: RollingUpdate
        rollingUpdateConfiguration: {partition: 0, maxSurge: 0, maxUnavailable: 1}
      leaderWorkerTemplate:
        size: 2
        restartPolicy: RecreateGroupOnPodRestart
        workerTemplate:
          spec:
            containers:
            - {name: main, image: "nginx:1.27"}
status:
  observedGeneration: 1
  roleStatuses:
  - name: model
    desiredReplicas: 5
    replicas: 5
    readyReplicas: 5
    updatedReplicas: 5
    subRoleStatuses:
    - {name: chat, desiredReplicas: 2, replicas: 2, readyReplicas: 2, updatedReplicas: 2}
    - {name: bulk, desiredReplicas: 3, replicas: 3, readyReplicas: 3, updatedReplicas: 3}
    - {name: idle, desiredReplicas: 0}
  conditions:
  - {type: SubRolesAssigned, status: "True", reason: Assigned, message: assigned, observedGeneration: 1, lastTransitionTime: "2026-10-20T12:00:00Z"}
  - {type: Progressing, status: "False", reason: AllRolesReady, message: ready, observedGeneration: 1, lastTransitionTime: "2026-10-20T12:00:00Z"}
  - {type: Available, status: "True", reason: AllRolesReady, message: ready, observedGeneration: 1, lastTransitionTime: "2026-10-20T12:00:00Z"}
---
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: pools-0-17bd5586-model
  labels:
    app: pools-0-model
    disaggregatedset.x-k8s.io/name: pools
    disaggregatedset.x-k8s.io/revision: "17bd5586"
    disaggregatedset.x-k8s.io/role: model
    disaggregatedset.x-k8s.io/slice: "0"
  annotations:
    disaggregatedset.x-k8s.io/initial-replicas: "5"
    disaggregatedset.x-k8s.io/observation-receipt: 11111111-1111-4111-8111-111111111115
    disaggregatedset.x-k8s.io/initial-subrole-replicas: '{"bulk":3,"chat":2,"idle":0}'
    disaggregatedset.x-k8s.io/subrole-replicas: '{"bulk":3,"chat":2,"idle":0}'
  ownerReferences:
  - {apiVersion: disaggregatedset.x-k8s.io/v1, kind: DisaggregatedSet, name: pools, uid: 00000000-0000-4000-8000-000000000002, controller: true}
spec:
  replicas: 5
  groupIdentity: Hash
  groupReplacementPolicy: PostTermination
  podTerminationPolicy: Sequential
  startupPolicy: LeaderCreated
  rolloutStrategy:
    type: RollingUpdate
    rollingUpdateConfiguration: {partition: 0, maxSurge: 0, maxUnavailable: 1}
  networkConfig: {subdomainPolicy: Shared}
  leaderWorkerTemplate:
    size: 2
    restartPolicy: RecreateGroupOnPodRestart
    workerTemplate:
      metadata:
        labels:
          app: pools-0-model
          disaggregatedset.x-k8s.io/name: pools
          disaggregatedset.x-k8s.io/revision: "17bd5586"
          disaggregatedset.x-k8s.io/role: model
          disaggregatedset.x-k8s.io/slice: "0"
      spec:
        containers:
        - {name: main, image: "nginx:1.27", resources: {}}
---
apiVersion: disaggregatedset.x-k8s.io/v1
kind: DisaggregatedSetRoleScaler
metadata:
  name: pools-model-bulk
  labels:
    disaggregatedset.x-k8s.io/name: pools
    disaggregatedset.x-k8s.io/role: model
    disaggregatedset.x-k8s.io/subrole: bulk
  ownerReferences:
  - {apiVersion: disaggregatedset.x-k8s.io/v1, kind: DisaggregatedSet, name: pools, uid: 00000000-0000-4000-8000-000000000002, controller: true, blockOwnerDeletion: true}
spec:
  replicas: 3
