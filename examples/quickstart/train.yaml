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
        requests: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "2"}
        limits: {nvidia.com/gpu: "2"}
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
        requests: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "2"}
        limits: {nvidia.com/gpu: "2"}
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
        requests: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "2"}
        limits: {nvidia.com/gpu: "2"}
