# As pretrain, but with eight workers a replica: nine hosts, and no rack has more than eight.
apiVersion: scheduling.k8s.io/v1alpha3
kind: CompositePodGroup
metadata:
  name: wide
spec:
  workloadRef:
    workloadName: wide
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
  name: wide-0
spec:
  parentCompositePodGroupName: wide
  workloadRef:
    workloadName: wide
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
  name: wide-0-leader
spec:
  parentCompositePodGroupName: wide-0
  workloadRef:
    workloadName: wide
    templateName: leader
  schedulingPolicy:
    gang:
      minCount: 1
---
apiVersion: v1
kind: Pod
metadata:
  name: wide-0-leader
spec:
  schedulingGroup:
    podGroupName: wide-0-leader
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
  name: wide-0-workers
spec:
  parentCompositePodGroupName: wide-0
  workloadRef:
    workloadName: wide
    templateName: workers
  schedulingPolicy:
    gang:
      minCount: 8
---
apiVersion: v1
kind: Pod
metadata:
  name: wide-0-worker-0
spec:
  schedulingGroup:
    podGroupName: wide-0-workers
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
  name: wide-0-worker-1
spec:
  schedulingGroup:
    podGroupName: wide-0-workers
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
  name: wide-0-worker-2
spec:
  schedulingGroup:
    podGroupName: wide-0-workers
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
  name: wide-0-worker-3
spec:
  schedulingGroup:
    podGroupName: wide-0-workers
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
  name: wide-0-worker-4
spec:
  schedulingGroup:
    podGroupName: wide-0-workers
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
  name: wide-0-worker-5
spec:
  schedulingGroup:
    podGroupName: wide-0-workers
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
  name: wide-0-worker-6
spec:
  schedulingGroup:
    podGroupName: wide-0-workers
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
  name: wide-0-worker-7
spec:
  schedulingGroup:
    podGroupName: wide-0-workers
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
  name: wide-1
spec:
  parentCompositePodGroupName: wide
  workloadRef:
    workloadName: wide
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
  name: wide-1-leader
spec:
  parentCompositePodGroupName: wide-1
  workloadRef:
    workloadName: wide
    templateName: leader
  schedulingPolicy:
    gang:
      minCount: 1
---
apiVersion: v1
kind: Pod
metadata:
  name: wide-1-leader
spec:
  schedulingGroup:
    podGroupName: wide-1-leader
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
  name: wide-1-workers
spec:
  parentCompositePodGroupName: wide-1
  workloadRef:
    workloadName: wide
    templateName: workers
  schedulingPolicy:
    gang:
      minCount: 8
---
apiVersion: v1
kind: Pod
metadata:
  name: wide-1-worker-0
spec:
  schedulingGroup:
    podGroupName: wide-1-workers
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
  name: wide-1-worker-1
spec:
  schedulingGroup:
    podGroupName: wide-1-workers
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
  name: wide-1-worker-2
spec:
  schedulingGroup:
    podGroupName: wide-1-workers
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
  name: wide-1-worker-3
spec:
  schedulingGroup:
    podGroupName: wide-1-workers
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
  name: wide-1-worker-4
spec:
  schedulingGroup:
    podGroupName: wide-1-workers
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
  name: wide-1-worker-5
spec:
  schedulingGroup:
    podGroupName: wide-1-workers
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
  name: wide-1-worker-6
spec:
  schedulingGroup:
    podGroupName: wide-1-workers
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
  name: wide-1-worker-7
spec:
  schedulingGroup:
    podGroupName: wide-1-workers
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
  name: wide-2
spec:
  parentCompositePodGroupName: wide
  workloadRef:
    workloadName: wide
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
  name: wide-2-leader
spec:
  parentCompositePodGroupName: wide-2
  workloadRef:
    workloadName: wide
    templateName: leader
  schedulingPolicy:
    gang:
      minCount: 1
---
apiVersion: v1
kind: Pod
metadata:
  name: wide-2-leader
spec:
  schedulingGroup:
    podGroupName: wide-2-leader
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
  name: wide-2-workers
spec:
  parentCompositePodGroupName: wide-2
  workloadRef:
    workloadName: wide
    templateName: workers
  schedulingPolicy:
    gang:
      minCount: 8
---
apiVersion: v1
kind: Pod
metadata:
  name: wide-2-worker-0
spec:
  schedulingGroup:
    podGroupName: wide-2-workers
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
  name: wide-2-worker-1
spec:
  schedulingGroup:
    podGroupName: wide-2-workers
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
  name: wide-2-worker-2
spec:
  schedulingGroup:
    podGroupName: wide-2-workers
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
  name: wide-2-worker-3
spec:
  schedulingGroup:
    podGroupName: wide-2-workers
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
  name: wide-2-worker-4
spec:
  schedulingGroup:
    podGroupName: wide-2-workers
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
  name: wide-2-worker-5
spec:
  schedulingGroup:
    podGroupName: wide-2-workers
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
  name: wide-2-worker-6
spec:
  schedulingGroup:
    podGroupName: wide-2-workers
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
  name: wide-2-worker-7
spec:
  schedulingGroup:
    podGroupName: wide-2-workers
  restartPolicy: Never
  containers:
    - name: train
      image: example.com/train
      resources:
        requests: {cpu: "90", memory: 900Gi}
        limits: {nvidia.com/gpu: "8"}
