# A gang of four Pods for `ganger schedule`. docs/schedule.md explains it.
apiVersion: batch/v1
kind: Job
metadata:
  name: train
spec:
  parallelism: 4
  completions: 4
  podFailurePolicy: # without it, each preempted Pod counts against the backoffLimit
    rules:
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget}]
  template:
    metadata:
      labels:
        pod-group.scheduling.sigs.k8s.io/name: train
        pod-group.scheduling.sigs.k8s.io/min-available: "4"
    spec:
      schedulerName: ganger
      restartPolicy: Never
      tolerations:
        - {key: ganger, operator: Exists, effect: NoSchedule}
      containers:
        - name: worker
          image: busybox
          command: [sleep, "60"]
          resources:
            limits: {nvidia.com/gpu: 1}
