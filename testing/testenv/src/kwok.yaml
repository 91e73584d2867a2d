# The lifecycle of the nodes and pods that KWOK (Kubernetes WithOut Kubelet) simulates. Each Stage
# patches or deletes the objects that it selects. KWOK's default stages are unsuitable: they set
# every readiness gate to True, which would hide a controller that never sets its gate, and they
# cannot delay a deletion. kwok.rs describes the e2e.lws/* annotations.
#
# Every status patch includes the UID, so it cannot apply to a replacement pod with the same name.
apiVersion: config.kwok.x-k8s.io/v1alpha1
kind: KwokConfiguration
options:
  podPlayStageParallelism: 16
  nodePlayStageParallelism: 4
  nodeLeaseParallelism: 4
  podsOnNodeSyncParallelism: 4
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata:
  name: node-ready
spec:
  resourceRef: {apiGroup: v1, kind: Node}
  selector:
    matchExpressions:
    - jq: {key: '.metadata.annotations["e2e.lws/manual-status"]', operator: DoesNotExist}
    - jq: {key: '.status.conditions.[] | select(.type == "Ready") | .status', operator: NotIn, values: ["True"]}
  steps:
  - patch:
      subresource: status
      root: status
      template: |
        {{ $now := Now }}
        conditions:
        {{ range NodeConditions }}
        - type: {{ .type | Quote }}
          status: {{ .status | Quote }}
          reason: {{ .reason | Quote }}
          message: {{ .message | Quote }}
          lastHeartbeatTime: {{ $now | Quote }}
          lastTransitionTime: {{ $now | Quote }}
        {{ end }}
        addresses:
        - type: InternalIP
          address: {{ NodeIP | Quote }}
        - type: Hostname
          address: {{ .metadata.name | Quote }}
        nodeInfo:
          architecture: amd64
          operatingSystem: linux
          bootID: ""
          containerRuntimeVersion: kwok
          kernelVersion: kwok
          kubeProxyVersion: ""
          kubeletVersion: kwok
          machineID: ""
          osImage: ""
          systemUUID: ""
---
# A pod starts only once, so it stays Pending if a test resets its phase.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata:
  name: pod-run
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
    - jq: {key: '.metadata.annotations["e2e.lws/manual-status"]', operator: DoesNotExist}
    - jq: {key: '.metadata.deletionTimestamp', operator: DoesNotExist}
    - jq: {key: '.status.phase', operator: In, values: [Pending]}
    - jq: {key: '.status.startTime', operator: DoesNotExist}
  delay:
    durationMilliseconds: 0
    durationFrom:
      jq:
        expression: '.metadata.annotations["e2e.lws/start-after"]'
  steps:
  - patch:
      subresource: status
      template: |
        {{ $now := Now }}
        metadata:
          uid: {{ .metadata.uid | Quote }}
        status:
          phase: Running
          startTime: {{ $now | Quote }}
          conditions:
          - type: Initialized
            status: "True"
            lastTransitionTime: {{ $now | Quote }}
          - type: ContainersReady
            status: "True"
            lastTransitionTime: {{ $now | Quote }}
          {{ if .spec.readinessGates }}
          - type: Ready
            status: "False"
            reason: ReadinessGatesNotReady
            lastTransitionTime: {{ $now | Quote }}
          {{ else }}
          - type: Ready
            status: "True"
            lastTransitionTime: {{ $now | Quote }}
          {{ end }}
          containerStatuses:
          {{ range .spec.containers }}
          - name: {{ .name | Quote }}
            image: {{ .image | Quote }}
            imageID: ""
            ready: true
            started: true
            restartCount: 0
            state:
              running:
                startedAt: {{ $now | Quote }}
          {{ end }}
          initContainerStatuses:
          {{ range .spec.initContainers }}
          - name: {{ .name | Quote }}
            image: {{ .image | Quote }}
            imageID: ""
            ready: true
            restartCount: 0
            {{ if eq (or .restartPolicy "") "Always" }}
            started: true
            state:
              running:
                startedAt: {{ $now | Quote }}
            {{ else }}
            started: false
            state:
              terminated:
                exitCode: 0
                reason: Completed
                startedAt: {{ $now | Quote }}
                finishedAt: {{ $now | Quote }}
            {{ end }}
          {{ end }}
          hostIP: {{ NodeIPWith .spec.nodeName | Quote }}
          {{ $ip := PodIPWith .spec.nodeName (or .spec.hostNetwork false) .metadata.uid .metadata.name .metadata.namespace }}
          podIP: {{ $ip | Quote }}
          podIPs:
          - ip: {{ $ip | Quote }}
---
# Ready is recomputed only for pods with readiness gates, so tests can patch it on other pods.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata:
  name: pod-ready
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
    - jq: {key: '.metadata.annotations["e2e.lws/manual-status"]', operator: DoesNotExist}
    - jq: {key: '.metadata.deletionTimestamp', operator: DoesNotExist}
    - jq: {key: '.status.phase', operator: In, values: [Running]}
    - jq: {key: '.spec.readinessGates', operator: Exists}
    - jq: {key: '.status.conditions.[] | select(.type == "ContainersReady") | .status', operator: In, values: ["True"]}
    - jq: {key: '.status.conditions.[] | select(.type == "Ready") | .status', operator: NotIn, values: ["True"]}
    - jq:
        key: '[.status.conditions[] | select(.status == "True") | .type] as $true | all(.spec.readinessGates[]; .conditionType as $gate | $true | index($gate) != null)'
        operator: In
        values: ["true"]
  steps:
  - patch:
      subresource: status
      template: |
        metadata:
          uid: {{ .metadata.uid | Quote }}
        status:
          conditions:
          - type: Ready
            status: "True"
            reason: null
            lastTransitionTime: {{ Now | Quote }}
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata:
  name: pod-not-ready
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
    - jq: {key: '.metadata.annotations["e2e.lws/manual-status"]', operator: DoesNotExist}
    - jq: {key: '.metadata.deletionTimestamp', operator: DoesNotExist}
    - jq: {key: '.status.phase', operator: In, values: [Running]}
    - jq: {key: '.spec.readinessGates', operator: Exists}
    - jq: {key: '.status.conditions.[] | select(.type == "Ready") | .status', operator: In, values: ["True"]}
    - jq:
        key: '[.status.conditions[] | select(.status == "True") | .type] as $true | all(.spec.readinessGates[]; .conditionType as $gate | $true | index($gate) != null)'
        operator: In
        values: ["false"]
  steps:
  - patch:
      subresource: status
      template: |
        metadata:
          uid: {{ .metadata.uid | Quote }}
        status:
          conditions:
          - type: Ready
            status: "False"
            reason: ReadinessGatesNotReady
            lastTransitionTime: {{ Now | Quote }}
---
# If deletionGracePeriodSeconds is 0, the final DELETE was already sent. A second one could delete a
# replacement pod.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata:
  name: pod-delete
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
    - jq: {key: '.metadata.deletionTimestamp', operator: Exists}
    - jq: {key: '.metadata.deletionGracePeriodSeconds == 0', operator: NotIn, values: ["true"]}
    - jq: {key: '.metadata.annotations["e2e.lws/hold-deletion"]', operator: DoesNotExist}
    - jq: {key: '.status.resourceClaimStatuses', operator: DoesNotExist}
  delay:
    durationMilliseconds: 0
    durationFrom:
      jq:
        expression: 'if .metadata.annotations["e2e.lws/delete-after"] == "grace" then .metadata.deletionTimestamp else .metadata.annotations["e2e.lws/delete-after"] end'
  steps:
  - delete: true
---
# A kubelet first reports that the containers have exited, also if the grace period is 0. Kubernetes
# waits for that, or for the pod to be gone, before it releases a claim.
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata:
  name: pod-with-claims-exit
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
    - jq: {key: '.metadata.deletionTimestamp', operator: Exists}
    - jq: {key: '.metadata.annotations["e2e.lws/hold-deletion"]', operator: DoesNotExist}
    - jq: {key: '.status.resourceClaimStatuses', operator: Exists}
    - jq: {key: '.status.phase', operator: NotIn, values: [Failed, Succeeded]}
  delay:
    durationMilliseconds: 0
    durationFrom:
      jq:
        expression: 'if .metadata.annotations["e2e.lws/delete-after"] == "grace" then .metadata.deletionTimestamp else .metadata.annotations["e2e.lws/delete-after"] end'
  steps:
  - patch:
      subresource: status
      template: |
        metadata:
          uid: {{ .metadata.uid | Quote }}
        status:
          phase: Failed
---
apiVersion: kwok.x-k8s.io/v1alpha1
kind: Stage
metadata:
  name: pod-with-claims-delete
spec:
  resourceRef: {apiGroup: v1, kind: Pod}
  selector:
    matchExpressions:
    - jq: {key: '.metadata.deletionTimestamp', operator: Exists}
    - jq: {key: '.metadata.deletionGracePeriodSeconds == 0', operator: NotIn, values: ["true"]}
    - jq: {key: '.metadata.annotations["e2e.lws/hold-deletion"]', operator: DoesNotExist}
    - jq: {key: '.status.resourceClaimStatuses', operator: Exists}
    - jq: {key: '.status.phase', operator: In, values: [Failed, Succeeded]}
  steps:
  - delete: true
