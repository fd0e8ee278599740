# One valid object of each kind of volumes and devices, a Node, and a Pod that uses them.
# Names that a user chose have `acme`. Values that scheduling does not read have `hunter2`.
apiVersion: v1
kind: Node
metadata: {name: acme-node, labels: {topology.kubernetes.io/zone: acme-a}}
status: {allocatable: {cpu: "8", pods: "10"}}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: acme-fast, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: disk.acme.com
parameters: {acme: hunter2}
mountOptions: [hunter2]
volumeBindingMode: WaitForFirstConsumer
allowedTopologies: [{matchLabelExpressions: [{key: topology.kubernetes.io/zone, values: [acme-a]}]}]
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: disk.acme.com}
spec: {storageCapacity: true, tokenRequests: [{audience: hunter2}]}
---
apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: {name: acme-node}
spec: {drivers: [{name: disk.acme.com, nodeID: hunter2, allocatable: {count: 8}}]}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: {name: acme-attachment}
spec: {attacher: disk.acme.com, nodeName: acme-node, source: {persistentVolumeName: acme-old}}
status: {attached: true, attachmentMetadata: {token: hunter2}, detachError: {message: hunter2}}
---
apiVersion: storage.k8s.io/v1
kind: CSIStorageCapacity
metadata: {name: acme-room, namespace: default}
storageClassName: acme-fast
nodeTopology: {matchLabels: {topology.kubernetes.io/zone: acme-a}}
capacity: 1Ti
maximumVolumeSize: 100Gi
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: acme-disk, labels: {acme: fast, topology.kubernetes.io/zone: acme-a__acme-b}}
spec:
  capacity: {storage: 20Gi}
  accessModes: [ReadWriteOnce, ReadOnlyMany]
  storageClassName: acme-fast
  csi: {driver: disk.acme.com, volumeHandle: acme-1, volumeAttributes: {acme: hunter2}}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: topology.kubernetes.io/zone, operator: In, values: [acme-a]}]}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: acme-data, namespace: default}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}, selector: {matchLabels: {acme: fast}}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: gpu}
spec:
  selectors: [{cel: {expression: 'device.attributes["gpu.example.com"].model == "H200"'}}]
  config: [{opaque: {driver: gpu.example.com, parameters: {acme: hunter2}}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: acme-gpus}
spec:
  driver: gpu.example.com
  pool: {name: acme-pool, generation: 1, resourceSliceCount: 1}
  nodeName: acme-node
  devices:
    - {name: acme-0, attributes: {model: {string: H200}, uuid: {string: acme-0}, release: {version: 1.2.3}}}
    - name: acme-1
      attributes: {model: {string: H200}, uuid: {string: acme-1}}
      capacity: {memory: {value: 80Gi}}
      taints: [{key: acme, effect: NoSchedule}]
    - {name: acme-2, attributes: {model: {string: H200}}}
---
apiVersion: resource.k8s.io/v1
kind: DeviceTaintRule
metadata: {name: acme-repair}
spec:
  deviceSelector: {driver: gpu.example.com, pool: acme-pool, device: acme-0}
  taint: {key: acme-repair, effect: NoSchedule, timeAdded: "2026-01-01T00:00:00Z"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: acme-any, namespace: default}
spec:
  metadata: {annotations: {acme: hunter2}}
  spec:
    devices:
      requests: [{name: acme, firstAvailable: [{name: acme, deviceClassName: gpu}]}]
      config: [{opaque: {driver: gpu.example.com, parameters: {acme: hunter2}}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: acme-gpu, namespace: default}
spec:
  devices:
    requests: [{name: acme, exactly: {deviceClassName: gpu, tolerations: [{key: acme}]}}]
    constraints: [{requests: [acme], matchAttribute: gpu.example.com/uuid}]
    config: [{opaque: {driver: gpu.example.com, parameters: {acme: hunter2}}}]
---
apiVersion: v1
kind: Pod
metadata: {name: acme-pod, namespace: default}
spec:
  containers: [{name: main, image: app, resources: {claims: [{name: acme-a}]}}]
  resourceClaims: [{name: acme-a, resourceClaimName: acme-gpu}, {name: acme-b, resourceClaimTemplateName: acme-any}]
  volumes:
    - {name: acme-a, persistentVolumeClaim: {claimName: acme-data}}
    - {name: acme-b, rbd: {monitors: [acme], image: acme, keyring: hunter2, readOnly: true}}
    - {name: acme-c, secret: {secretName: hunter2}}
    - name: acme-d
      ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}
