# A volume for the chart's backups. It needs the size of the data for each backup, and once more.
# Choose a storage class that survives the loss of the nodes' machines.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 40Gi
