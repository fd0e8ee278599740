apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata:
  name: tune
spec:
  schedulingPolicy:
    gang: {minCount: 2}
---
apiVersion: v1
kind: Pod
metadata:
  name: tune-0
spec:
  schedulingGroup: {podGroupName: tune}
  restartPolicy: Never
  containers:
    - name: main
      image: registry.example/tune:1
      resources:
        requests: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "2"}
        limits: {nvidia.com/gpu: "2"}
---
apiVersion: v1
kind: Pod
metadata:
  name: tune-1
spec:
  schedulingGroup: {podGroupName: tune}
  restartPolicy: Never
  containers:
    - name: main
      image: registry.example/tune:1
      resources:
        requests: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "2"}
        limits: {nvidia.com/gpu: "2"}
