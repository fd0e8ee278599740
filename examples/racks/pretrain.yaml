# Three replicas of one leader and seven workers, each Pod a whole host. Two replicas are enough. Each
# replica has to be in one rack, and all of them under one aggregation switch.
apiVersion: scheduling.k8s.io/v1alpha3
kind: CompositePodGroup
metadata:
  name: pretrain
spec:
  workloadRef:
    workloadName: pretrain
    templateName: job
  schedulingPolicy:
    gang:
      minGroupCount: 2
  schedulingConstraints:
    topology:
      - key: example.com/pod
---
apiVersion: scheduling.k8s.io/v1alpha3
kind: CompositePodGroup
metadata:
  name: pretrain-0
spec:
  parentCompositePodGroupName: pretrain
  workloadRef:
    workloadName: pretrain
    templateName: replica
  schedulingPolicy:
    gang:
      minGroupCount: 2
  schedulingConstraints:
    topology:
      - key: example.com/rack
---
apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata:
  name: pretrain-0-leader
spec:
  parentCompositePodGroupName: pretrain-0
  workloadRef:
    workloadName: pretrain
    templateName: leader
  schedulingPolicy:
    gang:
      minCount: 1
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-0-leader
spec:
  schedulingGroup:
    podGroupName: pretrain-0-leader
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata:
  name: pretrain-0-workers
spec:
  parentCompositePodGroupName: pretrain-0
  workloadRef:
    workloadName: pretrain
    templateName: workers
  schedulingPolicy:
    gang:
      minCount: 7
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-0-worker-0
spec:
  schedulingGroup:
    podGroupName: pretrain-0-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-0-worker-1
spec:
  schedulingGroup:
    podGroupName: pretrain-0-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-0-worker-2
spec:
  schedulingGroup:
    podGroupName: pretrain-0-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-0-worker-3
spec:
  schedulingGroup:
    podGroupName: pretrain-0-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-0-worker-4
spec:
  schedulingGroup:
    podGroupName: pretrain-0-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-0-worker-5
spec:
  schedulingGroup:
    podGroupName: pretrain-0-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-0-worker-6
spec:
  schedulingGroup:
    podGroupName: pretrain-0-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: scheduling.k8s.io/v1alpha3
kind: CompositePodGroup
metadata:
  name: pretrain-1
spec:
  parentCompositePodGroupName: pretrain
  workloadRef:
    workloadName: pretrain
    templateName: replica
  schedulingPolicy:
    gang:
      minGroupCount: 2
  schedulingConstraints:
    topology:
      - key: example.com/rack
---
apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata:
  name: pretrain-1-leader
spec:
  parentCompositePodGroupName: pretrain-1
  workloadRef:
    workloadName: pretrain
    templateName: leader
  schedulingPolicy:
    gang:
      minCount: 1
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-1-leader
spec:
  schedulingGroup:
    podGroupName: pretrain-1-leader
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata:
  name: pretrain-1-workers
spec:
  parentCompositePodGroupName: pretrain-1
  workloadRef:
    workloadName: pretrain
    templateName: workers
  schedulingPolicy:
    gang:
      minCount: 7
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-1-worker-0
spec:
  schedulingGroup:
    podGroupName: pretrain-1-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-1-worker-1
spec:
  schedulingGroup:
    podGroupName: pretrain-1-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-1-worker-2
spec:
  schedulingGroup:
    podGroupName: pretrain-1-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-1-worker-3
spec:
  schedulingGroup:
    podGroupName: pretrain-1-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-1-worker-4
spec:
  schedulingGroup:
    podGroupName: pretrain-1-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-1-worker-5
spec:
  schedulingGroup:
    podGroupName: pretrain-1-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-1-worker-6
spec:
  schedulingGroup:
    podGroupName: pretrain-1-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: scheduling.k8s.io/v1alpha3
kind: CompositePodGroup
metadata:
  name: pretrain-2
spec:
  parentCompositePodGroupName: pretrain
  workloadRef:
    workloadName: pretrain
    templateName: replica
  schedulingPolicy:
    gang:
      minGroupCount: 2
  schedulingConstraints:
    topology:
      - key: example.com/rack
---
apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata:
  name: pretrain-2-leader
spec:
  parentCompositePodGroupName: pretrain-2
  workloadRef:
    workloadName: pretrain
    templateName: leader
  schedulingPolicy:
    gang:
      minCount: 1
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-2-leader
spec:
  schedulingGroup:
    podGroupName: pretrain-2-leader
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: scheduling.k8s.io/v1beta1
kind: PodGroup
metadata:
  name: pretrain-2-workers
spec:
  parentCompositePodGroupName: pretrain-2
  workloadRef:
    workloadName: pretrain
    templateName: workers
  schedulingPolicy:
    gang:
      minCount: 7
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-2-worker-0
spec:
  schedulingGroup:
    podGroupName: pretrain-2-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-2-worker-1
spec:
  schedulingGroup:
    podGroupName: pretrain-2-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-2-worker-2
spec:
  schedulingGroup:
    podGroupName: pretrain-2-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-2-worker-3
spec:
  schedulingGroup:
    podGroupName: pretrain-2-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-2-worker-4
spec:
  schedulingGroup:
    podGroupName: pretrain-2-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-2-worker-5
spec:
  schedulingGroup:
    podGroupName: pretrain-2-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-2-worker-6
spec:
  schedulingGroup:
    podGroupName: pretrain-2-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
