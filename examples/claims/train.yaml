apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata:
  name: train
spec:
  schedulingPolicy:
    gang: {minCount: 2}
---
apiVersion: v1
kind: Pod
metadata:
  name: train-0
spec:
  schedulingGroup: {podGroupName: train}
  resourceClaims: [{name: gpu, resourceClaimTemplateName: one-gpu}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  restartPolicy: Never
  containers:
    - name: main
      image: registry.example/train:1
      resources:
        claims: [{name: gpu}]
---
apiVersion: v1
kind: Pod
metadata:
  name: train-1
spec:
  schedulingGroup: {podGroupName: train}
  resourceClaims: [{name: gpu, resourceClaimTemplateName: one-gpu}]
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
  restartPolicy: Never
  containers:
    - name: main
      image: registry.example/train:1
      resources:
        claims: [{name: gpu}]
