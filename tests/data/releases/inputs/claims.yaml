# The claim does not exist. dd2e532 binds the gang all the same.
apiVersion: v1
kind: Node
metadata: {name: a, labels: {rack: a}}
status: {allocatable: {cpu: "8", memory: 1Gi, pods: "110"}}
---
apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata: {name: train}
spec:
  schedulingPolicy: {gang: {minCount: 2}}
---
apiVersion: v1
kind: Pod
metadata: {name: train-0}
spec:
  schedulingGroup: {podGroupName: train}
  containers: [{name: main, image: train, resources: {requests: {cpu: "1"}}}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
---
apiVersion: v1
kind: Pod
metadata: {name: train-1}
spec:
  schedulingGroup: {podGroupName: train}
  containers: [{name: main, image: train, resources: {requests: {cpu: "1"}}}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
