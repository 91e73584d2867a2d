groupIdentity: Hash
podTerminationPolicy: Parallel
failurePolicy:
  startupDeadlineSeconds: 3600
  nodeLost: {afterSeconds: 30}
  rules:
  - {action: Ignore, containerNames: [c], onExitCodes: {operator: In, values: [1]}}
disruptionPolicy: {maxUnavailable: 50%, waitForReplacementSeconds: 3600}
capacityPolicy: {avoidNodes: {}}
minReadySeconds: 5
progressDeadlineSeconds: 4200
revisionHistoryLimit: 5
leaderWorkerTemplate: {maxGroupRestarts: 3, restartBackoff: {baseSeconds: 5}}
rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 1, maxUnavailable: 0}}
