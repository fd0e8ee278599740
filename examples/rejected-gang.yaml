# Two nodes with 4 GPUs each, and a gang of three Pods that need 4 GPUs each. README.md uses this file.
apiVersion: v1
kind: Node
metadata:
  name: gpu-1
status:
  allocatable: {cpu: "32", memory: 256Gi, nvidia.com/gpu: "4", pods: "110"}
---
apiVersion: v1
kind: Node
metadata:
  name: gpu-2
status:
  allocatable: {cpu: "32", memory: 256Gi, nvidia.com/gpu: "4", pods: "110"}
---
apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata:
  name: train
spec:
  schedulingPolicy:
    gang: {minCount: 3}
---
apiVersion: v1
kind: Pod
metadata:
  name: train-0
spec:
  schedulingGroup: {podGroupName: train}
  restartPolicy: Never
  containers:
    - name: main
      image: registry.example/train:1
      resources:
        limits: {nvidia.com/gpu: "4"}
---
apiVersion: v1
kind: Pod
metadata:
  name: train-1
spec:
  schedulingGroup: {podGroupName: train}
  restartPolicy: Never
  containers:
    - name: main
      image: registry.example/train:1
      resources:
        limits: {nvidia.com/gpu: "4"}
---
apiVersion: v1
kind: Pod
metadata:
  name: train-2
spec:
  schedulingGroup: {podGroupName: train}
  restartPolicy: Never
  containers:
    - name: main
      image: registry.example/train:1
      resources:
        limits: {nvidia.com/gpu: "4"}
