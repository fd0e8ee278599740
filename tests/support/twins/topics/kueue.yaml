# Each queue has the quota of one node, and borrows the rest.
job:
  metadata: {labels: {kueue.x-k8s.io/queue-name: main, kueue.x-k8s.io/priority-class: normal}}
objects:
  - &flavor
    apiVersion: kueue.x-k8s.io/v1beta2
    kind: ResourceFlavor
    metadata: {name: h100}
    spec: {nodeLabels: {model: h100}}
  - &cohort
    apiVersion: kueue.x-k8s.io/v1beta2
    kind: Cohort
    metadata: {name: org}
    spec:
      resourceGroups:
        - coveredResources: [memory]
          flavors: [{name: h100, resources: [{name: memory, nominalQuota: 32Gi}]}]
  - &queue
    apiVersion: kueue.x-k8s.io/v1beta2
    kind: ClusterQueue
    metadata: {name: team}
    spec: &queue-spec
      cohortName: org
      stopPolicy: None
      namespaceSelector: {matchLabels: {tier: gpu}}
      preemption: {withinClusterQueue: LowerPriority, reclaimWithinCohort: Any, borrowWithinCohort: {policy: LowerPriority}}
      resourceGroups:
        - coveredResources: [nvidia.com/gpu, cpu, memory]
          flavors:
            - name: h100
              resources:
                - {name: nvidia.com/gpu, nominalQuota: "8"}
                - {name: cpu, nominalQuota: "8"}
                - {name: memory, nominalQuota: 2Gi}
  - {<<: *queue, metadata: {name: lab}}
  - &local
    apiVersion: kueue.x-k8s.io/v1beta2
    kind: LocalQueue
    metadata: {name: main, namespace: team}
    spec: {clusterQueue: team}
  - {<<: *local, metadata: {name: main, namespace: lab}, spec: {clusterQueue: lab}}
  - &class {apiVersion: kueue.x-k8s.io/v1beta2, kind: WorkloadPriorityClass, metadata: {name: normal}, value: 100}
  - {<<: *class, metadata: {name: low}, value: 60}
  - {<<: *class, metadata: {name: high}, value: 150}
spares:
  - <<: *flavor
    metadata: {name: spot}
    spec: {nodeLabels: {pool: serve}, nodeTaints: [{key: spot, value: "yes", effect: NoSchedule}]}
  - {<<: *cohort, metadata: {name: branch}, spec: {parentName: company}}
  - <<: *queue
    metadata: {name: closed}
    spec:
      <<: *queue-spec
      stopPolicy: HoldAndDrain
      queueingStrategy: StrictFIFO
      preemption: {withinClusterQueue: Never, reclaimWithinCohort: LowerPriority, borrowWithinCohort: {policy: Never}}
      resourceGroups:
        - coveredResources: [nvidia.com/gpu, cpu, memory]
          flavors:
            - name: h100
              resources:
                - {name: nvidia.com/gpu, nominalQuota: "4", borrowingLimit: "0", lendingLimit: "0"}
                - {name: cpu, nominalQuota: "8"}
                - {name: memory, nominalQuota: 2Gi}
  - {<<: *local, metadata: {name: held, namespace: team}, spec: {clusterQueue: team, stopPolicy: Hold}}
  - {<<: *local, metadata: {name: drained, namespace: team}, spec: {clusterQueue: team, stopPolicy: HoldAndDrain}}
