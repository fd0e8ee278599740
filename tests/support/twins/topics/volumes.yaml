job:
  spec:
    template:
      spec:
        volumes:
          - {name: data, persistentVolumeClaim: {claimName: data}}
          - name: scratch
            ephemeral:
              volumeClaimTemplate:
                spec: {storageClassName: fast, accessModes: [ReadWriteOnce], resources: {requests: {storage: 60Gi}}}
objects:
  - &class
    apiVersion: storage.k8s.io/v1
    kind: StorageClass
    metadata: {name: fast}
    provisioner: disk.example.com
    volumeBindingMode: WaitForFirstConsumer
    allowedTopologies: [{matchLabelExpressions: [{key: topology.kubernetes.io/zone, values: [a]}]}]
  - {apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: disk.example.com}, spec: {storageCapacity: true}}
  - {apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: files.example.com}, spec: {attachRequired: false}}
  - &csi-node
    apiVersion: storage.k8s.io/v1
    kind: CSINode
    metadata: {name: n1}
    spec: {drivers: [{name: disk.example.com, nodeID: id, allocatable: {count: 2}}]}
  - <<: *csi-node
    metadata: {name: n2}
    spec: {drivers: [{name: disk.example.com, nodeID: id, allocatable: {count: 1}}]}
  - apiVersion: storage.k8s.io/v1
    kind: CSIStorageCapacity
    metadata: {name: zone-a, namespace: kube-system}
    storageClassName: fast
    nodeTopology: {matchLabels: {topology.kubernetes.io/zone: a}}
    capacity: 900Gi
    maximumVolumeSize: 100Gi
  - apiVersion: v1
    kind: PersistentVolume
    metadata: {name: share}
    spec:
      capacity: {storage: 20Gi}
      accessModes: [ReadWriteMany]
      storageClassName: files
      csi: {driver: files.example.com, volumeHandle: share}
      nodeAffinity:
        required:
          nodeSelectorTerms: [{matchExpressions: [{key: topology.kubernetes.io/zone, operator: In, values: [a]}]}]
  - apiVersion: v1
    kind: PersistentVolume
    metadata: {name: old}
    spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], csi: {driver: disk.example.com, volumeHandle: old}}
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: data, namespace: team}
    spec: {storageClassName: files, accessModes: [ReadWriteMany], resources: {requests: {storage: 20Gi}}}
spares:
  - apiVersion: storage.k8s.io/v1
    kind: StorageClass
    metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
    provisioner: kubernetes.io/no-provisioner
    volumeBindingMode: Immediate
  - apiVersion: storage.k8s.io/v1
    kind: CSIDriver
    metadata: {name: tape.example.com}
    spec: {preventPodSchedulingIfMissing: true}
