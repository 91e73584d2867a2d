# Gives each pod a volume that survives group recreation and is deleted with the LeaderWorkerSet.
apiVersion: leaderworkerset.x-k8s.io/v1
kind: LeaderWorkerSet
metadata:
  name: with-disks
spec:
  replicas: 2
  leaderWorkerTemplate:
    size: 2
    volumeClaimTemplates:
    - metadata:
        name: persistent-storage
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
    persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Retain}
    workerTemplate:
      spec:
        containers:
        - name: engine
          image: nginx:1.27
          volumeMounts:
          - {name: persistent-storage, mountPath: /data}
