# Nothing plays the programs that read these objects. So their changes can only be innocent.
objects:
  - apiVersion: scheduling.volcano.sh/v1beta1
    kind: Queue
    metadata: {name: volcano}
    spec: {weight: 1, capability: {nvidia.com/gpu: "16"}}
  - apiVersion: topology.volcano.sh/v1alpha1
    kind: HyperNode
    metadata: {name: r1}
    spec: {tier: 1, members: [{type: Node, selector: {exactMatch: {name: n1}}}]}
  - apiVersion: scheduling.run.ai/v2
    kind: Queue
    metadata: {name: kai}
    spec: {resources: {gpu: {quota: 16, limit: 16, overQuotaWeight: 1}}}
  - {apiVersion: kai.scheduler/v1alpha1, kind: Topology, metadata: {name: kai}, spec: {levels: [{nodeLabel: rack}]}}
  - apiVersion: karpenter.sh/v1
    kind: NodePool
    metadata: {name: web}
    spec:
      limits: {cpu: "100"}
      template: {metadata: {labels: {pool: web}}, spec: {taints: [{key: web, effect: NoSchedule}]}}
  - apiVersion: v1
    kind: ConfigMap
    metadata: {name: cluster-autoscaler-status, namespace: kube-system}
    data: {status: "{time: 2026-01-01 00:00:00.0 +0000 UTC, autoscalerStatus: Running, nodeGroups: []}"}
