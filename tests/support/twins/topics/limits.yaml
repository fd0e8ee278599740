job: {spec: {template: {spec: {runtimeClassName: nvidia}}}}
objects:
  - &runtime
    apiVersion: node.k8s.io/v1
    kind: RuntimeClass
    metadata: {name: nvidia}
    handler: nvidia
    overhead: {podFixed: {cpu: "1"}}
    scheduling: {nodeSelector: {runtime: nvidia}}
  - &quota
    apiVersion: v1
    kind: ResourceQuota
    metadata: {name: compute, namespace: team}
    spec: {hard: {requests.nvidia.com/gpu: "32", limits.cpu: "24", pods: "4"}}
  - &limits
    apiVersion: v1
    kind: LimitRange
    metadata: {name: sizes, namespace: team}
    spec: {limits: [{type: Container, min: {memory: 6Gi}, max: {memory: 12Gi}, default: {cpu: "4"}}]}
spares:
  - <<: *runtime
    metadata: {name: sandbox}
    overhead: {podFixed: {memory: 30Gi}}
    scheduling: {nodeSelector: {sandbox: kata}, tolerations: [{key: repair, operator: Exists}]}
  - {<<: *quota, metadata: {name: small, namespace: team}, spec: {hard: {requests.memory: 16Gi}, scopes: [NotTerminating]}}
  - <<: *limits
    metadata: {name: whole, namespace: team}
    spec: {limits: [{type: Container, max: {cpu: "2"}}, {type: Pod, max: {nvidia.com/gpu: "4"}}]}
