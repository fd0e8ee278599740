job:
  apiVersion: batch/v1
  kind: Job
  metadata: {labels: {app: train}}
  spec:
    parallelism: 2
    completions: 2
    template:
      metadata: {labels: {app: train}}
      spec:
        restartPolicy: Never
        priorityClassName: normal
        serviceAccountName: runner
        nodeSelector: {pool: train}
        tolerations: [{key: nvidia.com/gpu, operator: Exists}]
        containers: [{name: main, image: "app:1", resources: {requests: {cpu: "3", memory: 8Gi}}}]
objects:
  - &node
    apiVersion: v1
    kind: Node
    metadata:
      name: n1
      labels: {pool: train, runtime: nvidia, model: h100, topology.kubernetes.io/zone: a, rack: r1}
    spec: {taints: [&gpu {key: nvidia.com/gpu, effect: NoSchedule}]}
    status:
      allocatable: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "8", pods: "10"}
      conditions: [{type: Ready, status: "True"}]
  - <<: *node
    metadata:
      name: n2
      labels: {pool: train, runtime: nvidia, model: h100, topology.kubernetes.io/zone: a, rack: r1}
  - {apiVersion: v1, kind: Namespace, metadata: {name: team, labels: {tier: gpu}}}
  - {apiVersion: v1, kind: Namespace, metadata: {name: lab, labels: {tier: gpu}}}
  - {apiVersion: v1, kind: Namespace, metadata: {name: empty}}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: team}}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: lab}}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: runner, namespace: team}}
  - {apiVersion: v1, kind: ServiceAccount, metadata: {name: runner, namespace: lab}}
  - &class {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: normal}, value: 100}
  - {<<: *class, metadata: {name: low}, value: 60}
  - {<<: *class, metadata: {name: high}, value: 150}
  - &budget
    apiVersion: policy/v1
    kind: PodDisruptionBudget
    metadata: {name: rival, namespace: lab}
    spec: {maxUnavailable: 2, selector: {matchLabels: {app: rival}}}
spares:
  - <<: *node
    metadata: {name: n3, labels: {pool: serve}}
    spec: {unschedulable: true, taints: [*gpu, {key: repair, effect: NoSchedule}]}
    status:
      allocatable: {cpu: "4", memory: 16Gi, pods: "1"}
      conditions: [{type: Ready, status: "False"}]
  - apiVersion: v1
    kind: Namespace
    metadata: {name: secure, labels: {pod-security.kubernetes.io/enforce: restricted}}
  - {<<: *class, metadata: {name: polite}, preemptionPolicy: Never, globalDefault: true}
  - <<: *budget
    metadata: {name: train, namespace: team}
    spec: {minAvailable: 2, selector: {matchLabels: {app: train}}}
