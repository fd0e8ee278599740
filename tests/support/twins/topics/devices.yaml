excludes: [kueue]  # ganger's model of Kueue counts no devices
job:
  spec:
    template:
      spec:
        resourceClaims: [{name: nic, resourceClaimTemplateName: nic}, {name: fabric, resourceClaimName: fabric}]
objects:
  - &class
    apiVersion: resource.k8s.io/v1
    kind: DeviceClass
    metadata: {name: nic}
    spec: {selectors: [{cel: {expression: 'device.attributes["net.example.com"].model == "cx7"'}}]}
  - <<: *class
    metadata: {name: fabric}
    spec: {selectors: [{cel: {expression: 'device.attributes["net.example.com"].model == "switch"'}}]}
  - &slice
    apiVersion: resource.k8s.io/v1
    kind: ResourceSlice
    metadata: {name: n1-nics}
    spec: &nics
      driver: net.example.com
      nodeName: n1
      pool: {name: n1, generation: 1, resourceSliceCount: 1}
      devices: [{name: nic-0, attributes: {model: {string: cx7}}}]
  - <<: *slice
    metadata: {name: n2-nics}
    spec: {<<: *nics, nodeName: n2, pool: {name: n2, generation: 1, resourceSliceCount: 1}}
  - <<: *slice
    metadata: {name: fabric}
    spec:
      driver: net.example.com
      allNodes: true
      pool: {name: fabric, generation: 1, resourceSliceCount: 1}
      devices: [{name: switch-0, attributes: {model: {string: switch}}}]
  - &rule
    apiVersion: resource.k8s.io/v1
    kind: DeviceTaintRule
    metadata: {name: watch}
    spec: {deviceSelector: {driver: net.example.com, pool: n1}, taint: {key: repair, effect: None}}
  - apiVersion: resource.k8s.io/v1
    kind: ResourceClaimTemplate
    metadata: {name: nic, namespace: team}
    spec: {spec: {devices: {requests: [{name: nic, exactly: {deviceClassName: nic, count: 1}}]}}}
  - apiVersion: resource.k8s.io/v1
    kind: ResourceClaim
    metadata: {name: fabric, namespace: team}
    spec: {devices: {requests: [{name: fabric, exactly: {deviceClassName: fabric, count: 1}}]}}
spares:
  - <<: *rule
    metadata: {name: repair}
    spec: {deviceSelector: {driver: net.example.com}, taint: {key: repair, effect: NoSchedule}}
  - <<: *slice
    metadata: {name: n3-nics}
    spec:
      <<: *nics
      nodeName: n3
      pool: {name: n3, generation: 1, resourceSliceCount: 1}
      devices: [{name: nic-0, attributes: {model: {string: cx6}}, taints: [{key: repair, effect: NoSchedule}]}]
