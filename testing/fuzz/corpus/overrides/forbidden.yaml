<<: {replicas: 9}
leaderWorkerTemplate: !!map {size: 9}
? [a]
: .inf
