# What a manifest asks for, and every fault that Kubernetes 1.37's validation finds in it, in its order.
# $SUBDOMAIN, $LABEL, $KEY and $VALUE stand for the long texts about names.

# metadata

- manifest: {apiVersion: v1, kind: Pod, metadata: {}, spec: {containers: [{name: main, image: app}]}}
  faults:
  - 'metadata.name: Required value: name or generateName is required'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}, spec: {containers: [{name: main, image: app}]}}
  faults:
  - 'metadata.name: Invalid value: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa": must be no more than 253 characters'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p, namespace: A.b}, spec: {containers: [{name: main, image: app}]}}
  faults:
  - 'metadata.namespace: Invalid value: "A.b": $LABEL'

- manifest: {apiVersion: v1, kind: Node, metadata: {name: n1, namespace: default}}
  faults:
  - 'metadata.namespace: Forbidden: not allowed on this type'

- manifest: {apiVersion: v1, kind: Namespace, metadata: {name: a.b}}
  faults:
  - 'metadata.name: Invalid value: "a.b": $LABEL'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p, labels: {'!': a b, ok/: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx}}, spec: {containers: [{name: main, image: app}]}}
  faults:
  - 'metadata.labels: Invalid value: "!": $KEY'
  - 'metadata.labels: Invalid value: "a b": $VALUE'
  - 'metadata.labels: Invalid value: "ok/": name part must be non-empty'
  - 'metadata.labels: Invalid value: "ok/": $KEY'
  - 'metadata.labels: Invalid value: "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx": must be no more than 63 characters'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p, finalizers: [mine]}, spec: {containers: [{name: main, image: app}]}}
  faults:
  - 'metadata.finalizers: Invalid value: "mine": name is neither a standard finalizer name nor is it fully qualified'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p, ownerReferences: [{apiVersion: v1, kind: Pod, name: a}]}, spec: {containers: [{name: main, image: app}]}}
  faults:
  - 'metadata.ownerReferences[0].uid: Invalid value: "": must not be empty'

# containers

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: a}, {name: a, image: ' b'}, {image: c}]}}
  faults:
  - 'spec.containers[0].image: Required value'
  - 'spec.containers[1].name: Duplicate value: "a"'
  - 'spec.containers[1].image: Invalid value: " b": must not have leading or trailing whitespace'
  - 'spec.containers[2].name: Required value'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: A, image: app}]}}
  faults:
  - 'spec.containers[0].name: Invalid value: "A": $LABEL'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], initContainers: [{name: main, image: a}]}}
  faults:
  - 'spec.initContainers[0].name: Duplicate value: "main"'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app, ports: [{}, {containerPort: 65536}, {containerPort: 1, hostPort: -1, protocol: ICMP}]}]}}
  faults:
  - 'spec.containers[0].ports[0].containerPort: Required value'
  - 'spec.containers[0].ports[1].containerPort: Invalid value: 65536: must be between 1 and 65535, inclusive'
  - 'spec.containers[0].ports[2].hostPort: Invalid value: -1: must be between 1 and 65535, inclusive'
  - 'spec.containers[0].ports[2].protocol: Unsupported value: "ICMP": supported values: "SCTP", "TCP", "UDP"'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app, ports: [{containerPort: 1, hostPort: 80}, {containerPort: 2, hostPort: 80}]}]}}
  faults:
  - 'spec.containers[0].ports[1].hostPort: Duplicate value: "TCP//80"'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app, ports: [{containerPort: 1, hostPort: 80}]}], hostNetwork: true}}
  faults:
  - 'spec.containers[0].ports[0].hostPort: Invalid value: 80: must match `containerPort` when `hostNetwork` is true'

# amounts

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app, resources: {requests: {pods: '1'}}}]}}
  faults:
  - 'spec.containers[0].resources.requests[pods]: Invalid value: "pods": must be a standard resource for containers'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app, resources: {requests: {a.b/c: '1'}, limits: {a.b/c: '2'}}}]}}
  faults:
  - 'spec.containers[0].resources.requests: Invalid value: "1": must be equal to a.b/c limit of 2'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app, resources: {requests: {hugepages-2Mi: 2Mi}, limits: {hugepages-2Mi: 2Mi}}}]}}
  faults:
  - 'spec.containers[0].resources: Forbidden: HugePages require cpu or memory'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app, resources: {requests: {requests.example.com/x: '1'}}}]}}
  faults:
  - 'spec.containers[0].resources.requests[requests.example.com/x]: Invalid value: "requests.example.com/x": doesn''t follow extended resource name standard'
  - 'spec.containers[0].resources.limits: Required value: Limit must be set for non overcommitable resources'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], overhead: {cpu: '-1'}}}
  faults:
  - 'spec.overhead.limits[cpu]: Invalid value: "-1": must be greater than or equal to 0'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], resources: {requests: {nvidia.com/gpu: '1', cpu: '2'}, limits: {cpu: '1'}}}}
  faults:
  - 'spec.resources.requests: Invalid value: "2": must be less than or equal to cpu limit of 1'
  - 'spec.resources.requests[nvidia.com/gpu]: Unsupported value: "nvidia.com/gpu": supported values: "cpu", "hugepages-", "memory"'
  - 'spec.resources.limits: Required value: Limit must be set for non overcommitable resources'

- manifest: {apiVersion: v1, kind: Node, metadata: {name: n1}, status: {capacity: {pods: '1.5'}, allocatable: {nvidia.com/gpu: 500m}}}
  faults:
  - 'status.capacity.pods: Invalid value: "1500m": must be an integer'
  - 'status.allocatable.nvidia.com/gpu: Invalid value: "500m": must be an integer'

# placement

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], restartPolicy: Maybe}}
  faults:
  - 'spec.restartPolicy: Unsupported value: "Maybe": supported values: "Always", "OnFailure", "Never"'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], nodeSelector: {a: '!'}}}
  faults:
  - 'spec.nodeSelector: Invalid value: "!": $VALUE'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], nodeName: 'N'}}
  faults:
  - 'spec.nodeName: Invalid value: "N": $SUBDOMAIN'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], nodeName: n1, schedulingGates: [{name: a}]}}
  faults:
  - 'spec.nodeName: Forbidden: cannot be set until all schedulingGates have been cleared'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], schedulingGates: [{name: a}, {name: a}, {name: '!'}]}}
  faults:
  - 'spec.schedulingGates[1]: Duplicate value: "a"'
  - 'spec.schedulingGates[2]: Invalid value: "!": $KEY'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], activeDeadlineSeconds: 0}}
  faults:
  - 'spec.activeDeadlineSeconds: Invalid value: 0: must be between 1 and 2147483647, inclusive'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], tolerations: [{operator: Equal}, {key: a, operator: Near}]}}
  faults:
  - 'spec.tolerations[0].operator: Invalid value: "Equal": operator must be Exists when `key` is empty, which means "match all values and all keys"'
  - 'spec.tolerations[1].operator: Unsupported value: "Near": supported values: "Equal", "Exists"'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], tolerations: [{key: a, operator: Exists, value: b}, {key: a, effect: Never}]}}
  faults:
  - 'spec.tolerations[0].operator: Invalid value: {"key":"a","operator":"Exists","value":"b"}: value must be empty when `operator` is ''Exists'''
  - 'spec.tolerations[1].effect: Unsupported value: "Never": supported values: "NoSchedule", "PreferNoSchedule", "NoExecute"'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], tolerations: [{key: a, value: '!', effect: NoSchedule, tolerationSeconds: 1}]}}
  faults:
  - 'spec.tolerations[0].effect: Invalid value: "NoSchedule": effect must be ''NoExecute'' when `tolerationSeconds` is set'
  - 'spec.tolerations[0].operator: Invalid value: "!": $VALUE'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: []}}}}}
  faults:
  - 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms: Required value: must have at least one node selector term'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: In}]}]}}}}}
  faults:
  - 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].values: Required value: must be specified when `operator` is ''In'' or ''NotIn'''

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: Exists, values: [b]}]}]}}}}}
  faults:
  - 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].values: Forbidden: may not be specified when `operator` is ''Exists'' or ''DoesNotExist'''

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: Gt, values: ['1', '2']}]}]}}}}}
  faults:
  - 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].values: Required value: must be specified single value when `operator` is ''Lt'' or ''Gt'''

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: '!', operator: Is}]}]}}}}}
  faults:
  - 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].operator: Invalid value: "Is": not a valid selector operator'
  - 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].key: Invalid value: "!": $KEY'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: NotIn, values: [b, c d]}, {key: a, operator: Lt, values: ['-5']}]}]}}}}}
  faults:
  - 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].values[1]: Invalid value: "c d": $VALUE'
  - 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[1].values[0]: Invalid value: "-5": $VALUE'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchFields: [{key: metadata.uid, operator: In, values: [a]}]}]}}}}}
  faults:
  - 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchFields[0].key: Invalid value: "metadata.uid": not a valid field selector key'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [a, b]}]}]}}}}}
  faults:
  - 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchFields[0].values: Required value: must be only one value when `operator` is ''In'' or ''NotIn'' for node field selector'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 101}]}}}}
  faults:
  - 'spec.affinity.nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].weight: Invalid value: 101: must be in the range 1-100'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{namespaces: [A]}]}}}}
  faults:
  - 'spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].namespace: Invalid value: "A": $LABEL'
  - 'spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey: Required value: can not be empty'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone, matchLabelKeys: [app]}, {topologyKey: zone, mismatchLabelKeys: [app]}]}}}}
  faults:
  - 'spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].matchLabelKeys: Forbidden: must not be specified when labelSelector is not set'
  - 'spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[1].mismatchLabelKeys: Forbidden: must not be specified when labelSelector is not set'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone, labelSelector: {}, matchLabelKeys: [a, b], mismatchLabelKeys: ['!', b]}]}}}}
  faults:
  - 'spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].mismatchLabelKeys[0]: Invalid value: "!": $KEY'
  - 'spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].matchLabelKeys[1]: Invalid value: "b": exists in both matchLabelKeys and mismatchLabelKeys'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], topologySpreadConstraints: [{maxSkew: 0, topologyKey: zone, whenUnsatisfiable: Perhaps}]}}
  faults:
  - 'spec.topologySpreadConstraints[0].maxSkew: Invalid value: 0: must be greater than zero'
  - 'spec.topologySpreadConstraints[0].whenUnsatisfiable: Unsupported value: "Perhaps": supported values: "DoNotSchedule", "ScheduleAnyway"'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway, minDomains: 2}]}}
  faults:
  - 'spec.topologySpreadConstraints[0].minDomains: Invalid value: 2: can only use minDomains if whenUnsatisfiable=DoNotSchedule, not ScheduleAnyway'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, nodeAffinityPolicy: Maybe, nodeTaintsPolicy: '', matchLabelKeys: [app]}]}}
  faults:
  - 'spec.topologySpreadConstraints[0].nodeAffinityPolicy: Unsupported value: "Maybe": supported values: "Honor", "Ignore"'
  - 'spec.topologySpreadConstraints[0].nodeTaintsPolicy: Unsupported value: "": supported values: "Honor", "Ignore"'
  - 'spec.topologySpreadConstraints[0].matchLabelKeys: Forbidden: must not be specified when labelSelector is not set'

- manifest: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: app}], topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {}, matchLabelKeys: [app, '!']}]}}
  faults:
  - 'spec.topologySpreadConstraints[0].matchLabelKeys[1]: Invalid value: "!": $KEY'

- manifest: {apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {taints: [{key: a}, {key: b, effect: NoExecute}, {key: b, effect: NoExecute}]}}
  faults:
  - 'metadata.taints[0].effect: Required value'
  - 'metadata.taints[2]: Duplicate value: {"key":"b","effect":"NoExecute"}'

# groups

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: PodGroup, metadata: {name: g}, spec: {schedulingPolicy: {gang: {minCount: 2}}, parentCompositePodGroupName: No_Body}}
  faults:
  - 'spec.workloadRef: Required value: must be set when parentCompositePodGroupName is set'
  - 'spec.parentCompositePodGroupName: Invalid value: "No_Body": $SUBDOMAIN'

- manifest: {apiVersion: scheduling.k8s.io/v1alpha3, kind: CompositePodGroup, metadata: {name: c}, spec: {workloadRef: {workloadName: jo/b, templateName: ro.ot}, schedulingPolicy: {gang: {minGroupCount: 2}}}}
  faults:
  - 'spec.workloadRef.workloadName: Invalid value: "jo/b": $SUBDOMAIN'
  - 'spec.workloadRef.templateName: Invalid value: "ro.ot": $LABEL'

- manifest: {apiVersion: scheduling.k8s.io/v1alpha3, kind: CompositePodGroup, metadata: {name: c}, spec: {workloadRef: {workloadName: w, templateName: t}, schedulingPolicy: {gang: {minGroupCount: -2}}}}
  faults:
  - 'spec.schedulingPolicy.gang.minGroupCount: Invalid value: -2: must be greater than or equal to 1'

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: PodGroup, metadata: {name: g}, spec: {schedulingPolicy: {gang: {minCount: 2}}, schedulingConstraints: {topology: [{key: kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk}]}}}
  faults:
  - 'spec.schedulingConstraints.topology[0].key: Invalid value: "kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk": name part must be no more than 63 characters'

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: PodGroup, metadata: {name: g}, spec: {schedulingPolicy: {gang: {minCount: 2}}, resourceClaims: [{name: c0, resourceClaimName: x}, {name: c1, resourceClaimName: x}, {name: c2, resourceClaimName: x}, {name: c3, resourceClaimName: x}, {name: c4, resourceClaimName: x}]}}
  faults:
  - 'spec.resourceClaims: Too many: 5: must have at most 4 items'

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: PodGroup, metadata: {name: g}, spec: {schedulingPolicy: {gang: {minCount: 2}}, resourceClaims: [{name: C}]}}
  faults:
  - 'spec.resourceClaims[0]: Invalid value: "": must specify one of: `resourceClaimName`, `resourceClaimTemplateName`'
  - 'spec.resourceClaims[0].name: Invalid value: "C": $LABEL'

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: PodGroup, metadata: {name: g}, spec: {schedulingPolicy: {gang: {minCount: 2}}, resourceClaims: [{name: c, resourceClaimName: x}, {name: c, resourceClaimName: 'y'}]}}
  faults:
  - 'spec.resourceClaims[1]: Duplicate value: {"name":"c","resourceClaimName":"y"}'

# workloads

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: Workload, metadata: {name: w}, spec: {compositePodGroupTemplates: [{name: a, schedulingPolicy: {gang: {minGroupCount: 1}}, podGroupTemplates: [{name: b, schedulingPolicy: {gang: {minCount: 1}}}]}, {name: c, schedulingPolicy: {gang: {minGroupCount: 1}}, podGroupTemplates: [{name: b, schedulingPolicy: {gang: {minCount: 1}}}]}]}}
  faults:
  - 'spec.compositePodGroupTemplates[1].podGroupTemplates[0].name: Duplicate value: "b"'

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: Workload, metadata: {name: w}, spec: {podGroupTemplates: [{name: a, schedulingPolicy: {gang: {minCount: 1}}}], compositePodGroupTemplates: [{name: a, schedulingPolicy: {gang: {minGroupCount: 1}}, podGroupTemplates: [{name: b, schedulingPolicy: {gang: {minCount: 1}}}]}]}}
  faults:
  - 'spec.compositePodGroupTemplates[0].name: Duplicate value: "a"'
  - 'spec: Invalid value: "{podGroupTemplates, compositePodGroupTemplates}": must specify exactly one of: `podGroupTemplates`, `compositePodGroupTemplates`'

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: Workload, metadata: {name: w}, spec: {compositePodGroupTemplates: [{name: a, schedulingPolicy: {gang: {minGroupCount: 1}}, podGroupTemplates: [{name: t0, schedulingPolicy: {gang: {minCount: 1}}}, {name: t1, schedulingPolicy: {gang: {minCount: 1}}}, {name: t2, schedulingPolicy: {gang: {minCount: 1}}}, {name: t3, schedulingPolicy: {gang: {minCount: 1}}}, {name: t4, schedulingPolicy: {gang: {minCount: 1}}}, {name: t5, schedulingPolicy: {gang: {minCount: 1}}}, {name: t6, schedulingPolicy: {gang: {minCount: 1}}}, {name: t7, schedulingPolicy: {gang: {minCount: 1}}}, {name: t8, schedulingPolicy: {gang: {minCount: 1}}}]}]}}
  faults:
  - 'spec.compositePodGroupTemplates[0].podGroupTemplates: Too many: 9: must have at most 8 items'

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: Workload, metadata: {name: w}, spec: {compositePodGroupTemplates: [{name: a, schedulingPolicy: {gang: {minGroupCount: 1}}, podGroupTemplates: [{name: b, schedulingPolicy: {gang: {minCount: 1}}, disruptionMode: {all: {}}}], compositePodGroupTemplates: [{name: c, schedulingPolicy: {gang: {minGroupCount: 1}}, podGroupTemplates: [{name: d, schedulingPolicy: {gang: {minCount: 1}}}]}], disruptionMode: {all: {}}}]}}
  faults:
  - 'spec.compositePodGroupTemplates[0].compositePodGroupTemplates[0].disruptionMode: Invalid value: "single": must be `all` when the disruptionMode of the parent template is `all`'

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: Workload, metadata: {name: w}, spec: {podGroupTemplates: [{name: a, schedulingPolicy: {gang: {minCount: 1}}, priority: 1000000001, preemptionPolicy: Sometimes, disruptionMode: {}}]}}
  faults:
  - 'spec.podGroupTemplates[0].disruptionMode: Invalid value: "": must specify one of: `single`, `all`'
  - 'spec.podGroupTemplates[0].priority: Invalid value: 1000000001: must be less than or equal to 1000000000'
  - 'spec.podGroupTemplates[0].preemptionPolicy: Unsupported value: "Sometimes": supported values: "Never", "PreemptLowerPriority"'

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: Workload, metadata: {name: w}, spec: {podGroupTemplates: [{name: a, schedulingPolicy: {gang: {minCount: 1}}}], controllerRef: {apiGroup: A, kind: a/b, name: ..}}}
  faults:
  - 'spec.controllerRef.apiGroup: Invalid value: "A": $SUBDOMAIN'
  - 'spec.controllerRef.kind: Invalid value: "a/b": may not contain ''/'''
  - 'spec.controllerRef.name: Invalid value: "..": may not be ''..'''

- manifest: {apiVersion: scheduling.k8s.io/v1beta1, kind: Workload, metadata: {name: w}, spec: {podGroupTemplates: [{name: a, schedulingPolicy: {gang: {minCount: 1}}}], controllerRef: {}}}
  faults:
  - 'spec.controllerRef.kind: Required value'
  - 'spec.controllerRef.name: Required value'

# others

- manifest: {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: system-node-critical}, value: 2000001000, globalDefault: true}
  faults:
  - 'metadata.name: Forbidden: priority class names with ''system-'' prefix are reserved for system use only. error: globalDefault of system-node-critical PriorityClass must be false'

- manifest: {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b}, spec: {minAvailable: -1, maxUnavailable: half}}
  faults:
  - 'spec: Invalid value: {"minAvailable":-1,"maxUnavailable":"half"}: minAvailable and maxUnavailable cannot be both set'
  - 'spec.minAvailable: Invalid value: -1: must be greater than or equal to 0'
  - 'spec.maxUnavailable: Invalid value: "half": a valid percent string must be a numeric string followed by an ending ''%'' (e.g. ''1%'',  or ''93%'', regex used for validation is ''[0-9]+%'')'

- manifest: {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b}, spec: {minAvailable: 101%}}
  faults:
  - 'spec.minAvailable: Invalid value: "101%": must not be greater than 100%'

- manifest: {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b}, spec: {selector: {matchExpressions: [{key: a, operator: In}, {operator: Is}]}}}
  faults:
  - 'spec.selector.matchExpressions[0].values: Required value: must be specified when `operator` is ''In'' or ''NotIn'''
  - 'spec.selector.matchExpressions[1].operator: Invalid value: "Is": not a valid selector operator'
  - 'spec.selector.matchExpressions[1].key: Invalid value: "": name part must be non-empty'
  - 'spec.selector.matchExpressions[1].key: Invalid value: "": $KEY'

- manifest: {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b}, spec: {unhealthyPodEvictionPolicy: Perhaps}, status: {disruptionsAllowed: -1}}
  faults:
  - 'spec.unhealthyPodEvictionPolicy: Unsupported value: "Perhaps": supported values: "AlwaysAllow", "IfHealthyBudget"'
  - 'status.disruptionsAllowed: Invalid value: -1: must be greater than or equal to 0'
