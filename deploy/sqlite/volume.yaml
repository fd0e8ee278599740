# SQLite needs a block volume or a local disk. ganger refuses to write to a store on NFS.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: ganger-store
  namespace: ganger
  labels: {app.kubernetes.io/name: ganger}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 20Gi}
