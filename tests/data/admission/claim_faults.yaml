# Changes to the objects of claim_kinds.yaml, and the errors for them.

- kind: PersistentVolume
  create: {spec: {}}
  faults:
  - 'spec.accessModes: Required value'
  - 'spec.capacity: Required value'
  - 'spec.capacity: Unsupported value: null: supported values: "storage"'
  - 'spec: Required value: must specify a volume type'

- kind: PersistentVolume
  create: {spec.capacity: {storage: "0"}, spec.accessModes: [ReadWriteOncePod, ReadOnlyMany], spec.volumeMode: x, spec.persistentVolumeReclaimPolicy: x}
  faults:
  - 'spec.accessModes: Forbidden: may not use ReadWriteOncePod with other access modes'
  - 'spec.capacity[storage]: Invalid value: "0": must be greater than zero'
  - 'spec.persistentVolumeReclaimPolicy: Unsupported value: "x": supported values: "Delete", "Recycle", "Retain"'
  - 'spec.volumeMode: Unsupported value: "x": supported values: "Block", "Filesystem"'

- kind: PersistentVolume
  create: {spec.csi: {}, spec.nodeAffinity: {}}
  faults:
  - 'spec.nodeAffinity.required: Required value: must specify required node constraints'
  - 'spec.csi.driver: Required value'
  - 'spec.csi.volumeHandle: Required value'

- kind: PersistentVolume
  create: {spec.csi: null, spec.local: {}, spec.nodeAffinity: null}
  faults:
  - 'spec.nodeAffinity: Required value: Local volume requires node affinity'
  - 'spec.local.path: Required value'

- kind: PersistentVolume
  create: {spec.hostPath: {path: /a}, spec.nodeAffinity.required: {}}
  faults:
  - 'spec.nodeAffinity.required.nodeSelectorTerms: Required value: must have at least one node selector term'
  - 'spec.csi: Forbidden: may not specify more than 1 volume type'

- kind: PersistentVolume
  update: {spec.csi.volumeHandle: b, spec.volumeMode: Block, spec.nodeAffinity: null}
  faults:
  - 'spec.persistentvolumesource: Forbidden: spec.persistentvolumesource is immutable after creation'
  - 'volumeMode: Invalid value: "Block": field is immutable'
  - 'nodeAffinity: Invalid value: null: field is immutable'

- kind: PersistentVolumeClaim
  create: {spec: {}}
  faults:
  - 'spec.accessModes: Required value: at least 1 access mode is required'
  - 'spec.resources[storage]: Required value'

- kind: PersistentVolumeClaim
  create: {spec.volumeMode: x, spec.accessModes: [x], spec.resources.requests.storage: -1}
  faults:
  - 'spec.accessModes: Unsupported value: "x": supported values: "ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"'
  - 'spec.resources[storage]: Invalid value: "-1": must be greater than zero'
  - 'spec.volumeMode: Unsupported value: "x": supported values: "Block", "Filesystem"'

- kind: PersistentVolumeClaim
  update: {spec.resources.requests.storage: 1Ti}
  faults:
  - 'spec: Forbidden: spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims'

- kind: StorageClass
  create: {provisioner: null, reclaimPolicy: x, allowedTopologies.0.matchLabelExpressions: [{key: a}, {key: a, values: [b, b]}]}
  faults:
  - 'provisioner: Required value'
  - 'reclaimPolicy: Unsupported value: "x": supported values: "Delete", "Retain"'
  - 'allowedTopologies[0].matchLabelExpressions[0].values: Required value'
  - 'allowedTopologies[0].matchLabelExpressions[1].values[1]: Duplicate value: "b"'
  - 'allowedTopologies[0].matchLabelExpressions[1].key: Duplicate value: "a"'

- kind: StorageClass
  update: {provisioner: b, parameters: null, volumeBindingMode: null}
  faults:
  - 'parameters: Invalid value: null: field is immutable'
  - 'provisioner: Invalid value: null: field is immutable'
  - 'volumeBindingMode: Invalid value: null: field is immutable'

- kind: CSINode
  create: {spec.drivers: [{name: a, allocatable: {count: -1}}, {name: a, nodeID: a}]}
  faults:
  - 'spec.drivers[0].nodeID: Required value'
  - 'spec.drivers[0].allocatable.count: Invalid value: -1: must be greater than or equal to 0'
  - 'spec.drivers[1].name: Duplicate value: "a"'

- kind: CSINode
  update: {spec.drivers.0.nodeID: b}
  faults:
  - 'spec.drivers[0].nodeID: Invalid value: "b": field is immutable'

- kind: CSIDriver
  create: {spec.fsGroupPolicy: x, spec.volumeLifecycleModes: [x]}
  faults:
  - 'spec.fsGroupPolicy: Unsupported value: "x": supported values: "File", "None", "ReadWriteOnceWithFSType"'
  - 'spec.volumeLifecycleModes: Unsupported value: "x": supported values: "Persistent", "Ephemeral"'

- kind: CSIDriver
  update: {spec.attachRequired: false, spec.volumeLifecycleModes: [Ephemeral]}
  faults:
  - 'spec.attachRequired: Invalid value: false: field is immutable'
  - 'spec.volumeLifecycleModes: Invalid value: ["Ephemeral"]: field is immutable'

- kind: CSIStorageCapacity
  create: {capacity: -1}
  faults:
  - 'capacity: Invalid value: "-1": must be greater than or equal to 0'

- kind: CSIStorageCapacity
  update: {storageClassName: b, nodeTopology: null}
  faults:
  - 'nodeTopology: Invalid value: null: field is immutable'
  - 'storageClassName: Invalid value: "b": field is immutable'

- kind: DeviceClass
  create: {spec.selectors: [{cel: {expression: 'lists.range(999).all(x, lists.range(999).all(y, true))'}}]}
  faults:
  - 'spec.selectors[0].cel.expression: Forbidden: too complex, exceeds cost limit'

- kind: DeviceClass
  create: {spec.selectors: [{}, {cel: {expression: "1"}}], spec.config: [{}, {opaque: {}}], spec.extendedResourceName: gpu}
  faults:
  - 'spec.selectors[0].cel: Required value'
  - 'spec.selectors[1].cel.expression: Invalid value: "1": must evaluate to bool or the unknown type, not int'
  - 'spec.config[0].opaque: Required value'
  - 'spec.config[1].opaque.driver: Required value'
  - 'spec.config[1].opaque.parameters: Required value'
  - 'spec.extendedResourceName: Invalid value: "gpu": must be a valid extended resource name'

- kind: ResourceSlice
  create: {spec: {}}
  faults:
  - 'spec.driver: Required value'
  - 'spec.pool.name: Required value'
  - 'spec.pool.resourceSliceCount: Invalid value: 0: must be greater than zero'
  - 'spec: Required value: exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required'

- kind: ResourceSlice
  create: {spec.pool.generation: -1, spec.devices.0.attributes: {a: {}}, spec.devices.1.attributes: {a: {int: 1, bool: true}}, spec.devices.2.attributes: {a-b: {version: 1.02.3}}}
  faults:
  - 'spec.pool.generation: Invalid value: -1: must be greater than or equal to zero'
  - 'spec.devices[0].attributes[a]: Required value: exactly one value must be specified'
  - 'spec.devices[1].attributes[a]: Invalid value: {"int":1,"bool":true}: exactly one value must be specified'
  - 'spec.devices[2].attributes[a-b]: Invalid value: "a-b": a valid C identifier must start with alphabetic character or ''_'', followed by a string of alphanumeric characters or ''_'' (e.g. ''my_name'',  or ''MY_NAME'',  or ''MyName'', regex used for validation is ''[A-Za-z_][A-Za-z0-9_]*'')'
  - 'spec.devices[2].attributes[a-b].version: Invalid value: "1.02.3": must be a string compatible with semver.org spec 2.0.0'

- kind: ResourceSlice
  create: {spec.devices.0.allNodes: true, spec.devices.1.taints: [{key: a}]}
  faults:
  - 'spec.devices[0]: Invalid value: null: `nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice spec'
  - 'spec.devices[1].taints[0].effect: Required value'

- kind: ResourceSlice
  create: {spec.nodeName: null, spec.perDeviceNodeSelection: true, spec.devices: [{name: a}, {name: b, nodeName: a, allNodes: true}]}
  faults:
  - 'spec.devices[0]: Required value: exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when `perDeviceNodeSelection` is set to true in the ResourceSlice spec'
  - 'spec.devices[1]: Invalid value: "{`nodeName`, `allNodes`}": exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when `perDeviceNodeSelection` is set to true in the ResourceSlice spec'

- kind: ResourceSlice
  create: {spec.nodeName: null, spec.nodeSelector: {nodeSelectorTerms: [{}, {}]}}
  faults:
  - 'spec.nodeSelector.nodeSelectorTerms: Invalid value: [{},{}]: must have exactly one node selector term'

- kind: ResourceSlice
  create: {spec.sharedCounters: [{name: a}]}
  faults:
  - 'spec: Invalid value: "": only one of `sharedCounters` or `devices` is allowed'
  - 'spec.sharedCounters[0].counters: Required value'

- kind: ResourceSlice
  create: {spec.devices.1.capacity.memory.requestPolicy: {}}
  faults:
  - 'spec.devices[1].capacity[memory].requestPolicy: Forbidden: allowMultipleAllocations must be true'

- kind: ResourceSlice
  create: {spec.devices.1.allowMultipleAllocations: true, spec.devices.1.capacity.memory.requestPolicy: {validValues: [1]}}
  faults:
  - 'spec.devices[1].capacity[memory].requestPolicy.default: Required value: required when validValues is defined'

- kind: ResourceSlice
  create: {spec.devices.1.allowMultipleAllocations: true, spec.devices.1.capacity.memory.requestPolicy: {default: 1, validRange: {}}}
  faults:
  - 'spec.devices[1].capacity[memory].requestPolicy.validRange.min: Required value: required when validRange is defined'

- kind: ResourceSlice
  update: {spec.driver: b, spec.pool.name: b, spec.nodeName: b}
  faults:
  - 'spec.pool.name: Invalid value: "b": field is immutable'
  - 'spec.driver: Invalid value: "b": field is immutable'
  - 'spec.nodeName: Invalid value: "b": field is immutable'

- kind: DeviceTaintRule
  create: {spec.taint: {effect: x}}
  faults:
  - 'spec.taint.key: Required value'
  - 'spec.taint.effect: Unsupported value: "x": supported values: "NoExecute", "NoSchedule", "None"'

- kind: ResourceClaim
  create: {spec.devices.requests: [{name: a}, {name: b, exactly: {}, firstAvailable: [{}]}]}
  faults:
  - 'spec.devices.requests[0]: Required value: exactly one of `exactly` or `firstAvailable` is required'
  - 'spec.devices.requests[1]: Invalid value: null: exactly one of `exactly` or `firstAvailable` is required, but multiple fields are set'
  - 'spec.devices.constraints[0].requests[0]: Invalid value: "acme": must be the name of a request in the claim or the name of a request and a subrequest separated by ''/'''

- kind: ResourceClaim
  create: {spec.devices.requests.0.exactly: {allocationMode: All, count: 2, tolerations: [{operator: x}, {operator: Exists, value: a}]}}
  faults:
  - 'spec.devices.requests[0].exactly.deviceClassName: Required value'
  - 'spec.devices.requests[0].exactly.count: Invalid value: 2: must not be specified when allocationMode is ''All'''
  - 'spec.devices.requests[0].exactly.tolerations[0].operator: Unsupported value: "x": supported values: "Equal", "Exists"'
  - 'spec.devices.requests[0].exactly.tolerations[1].value: Invalid value: "a": must be empty for operator `Exists`'

- kind: ResourceClaim
  create: {spec.devices.requests.0.exactly.count: -1, spec.devices.constraints: [{}]}
  faults:
  - 'spec.devices.requests[0].exactly.count: Invalid value: -1: must be greater than zero'
  - 'spec.devices.constraints[0]: Required value: exactly one of "matchAttribute" or "distinctAttribute" is required'

- kind: ResourceClaim
  create: {spec.devices.requests.0.exactly.adminAccess: true}
  faults:
  - 'spec.devices.requests[0].adminAccess: Forbidden: admin access to devices requires the `resource.kubernetes.io/admin-access: true` label on the containing namespace'

- kind: ResourceClaimTemplate
  create: {spec.spec.devices.requests.0: {name: a, exactly: {deviceClassName: a, adminAccess: true}}}
  faults:
  - 'spec.devices.requests[0].adminAccess: Forbidden: admin access to devices requires the `resource.kubernetes.io/admin-access: true` label on the containing namespace'

- kind: ResourceClaimTemplate
  create: {spec.spec.devices.requests.0.firstAvailable.0.allocationMode: x}
  faults:
  - 'spec.spec.devices.requests[0].firstAvailable[0].allocationMode: Unsupported value: "x": supported values: "All", "ExactCount"'

- kind: ResourceClaimTemplate
  update: {spec.metadata: null}
  faults:
  - 'spec: Invalid value: null: field is immutable'

- kind: Pod
  create: {spec.volumes: [{persistentVolumeClaim: {}}, {name: a, ephemeral: {}}, {name: b, rbd: {}}, {name: c}, {name: c}]}
  faults:
  - 'spec.volumes[0].persistentVolumeClaim.claimName: Required value'
  - 'spec.volumes[0].name: Required value'
  - 'spec.volumes[1].ephemeral.volumeClaimTemplate: Required value'
  - 'spec.volumes[2].rbd.monitors: Required value'
  - 'spec.volumes[2].rbd.image: Required value'
  - 'spec.volumes[4].name: Duplicate value: "c"'

- kind: Pod
  create: {spec.volumes.3.ephemeral.volumeClaimTemplate: {}, spec.volumes.0.emptyDir: {}}
  faults:
  - 'spec.volumes[0].persistentVolumeClaim: Forbidden: may not specify more than 1 volume type'
  - 'spec.volumes[3].ephemeral.volumeClaimTemplate.spec.accessModes: Required value: at least 1 access mode is required'
  - 'spec.volumes[3].ephemeral.volumeClaimTemplate.spec.resources[storage]: Required value'

- kind: Pod
  create: {spec.resourceClaims: null}
  faults:
  - 'spec.containers[0].resources.claims[0]: Not found: "acme-a": must be one of the names in pod.spec.resourceClaims which is empty'

- kind: Pod
  create: {spec.resourceClaims: [{name: a, resourceClaimName: a, resourceClaimTemplateName: a}, {name: a, resourceClaimName: a}]}
  faults:
  - 'spec.resourceClaims[0]: Invalid value: {"Name":"a","ResourceClaimName":"a","ResourceClaimTemplateName":"a"}: at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified'
  - 'spec.resourceClaims[1].name: Duplicate value: "a"'
  - 'spec.containers[0].resources.claims[0]: Not found: "acme-a": must be one of the names in pod.spec.resourceClaims: a'

- kind: VolumeAttachment
  update: {spec: {attacher: a}}
  faults:
  - 'spec.source: Required value'
  - 'spec.nodeName: Required value'
  - 'spec: Invalid value: {"attacher":"a"}: field is immutable'
