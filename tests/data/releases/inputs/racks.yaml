# With the default request for memory, the gang overfills rack a. dd2e532 scores that as empty, a118f3c as full.
apiVersion: v1
kind: Node
metadata: {name: a, labels: {rack: a}}
status: {allocatable: {cpu: "8", memory: 256Mi, pods: "110"}}
---
apiVersion: v1
kind: Node
metadata: {name: b, labels: {rack: b}}
status: {allocatable: {cpu: "8", memory: 1Gi, pods: "110"}}
---
apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata: {name: train}
spec:
  schedulingPolicy: {gang: {minCount: 2}}
  schedulingConstraints: {topology: [{key: rack}]}
---
apiVersion: v1
kind: Pod
metadata: {name: train-0}
spec:
  schedulingGroup: {podGroupName: train}
  containers: [{name: main, image: train, resources: {requests: {cpu: "1"}}}]
---
apiVersion: v1
kind: Pod
metadata: {name: train-1}
spec:
  schedulingGroup: {podGroupName: train}
  containers: [{name: main, image: train, resources: {requests: {cpu: "1"}}}]
