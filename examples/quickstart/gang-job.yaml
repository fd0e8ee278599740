# A Job that asks for a gang: all five Pods start together, or none does.
apiVersion: batch/v1
kind: Job
metadata:
  name: ranks
spec:
  parallelism: 5
  completions: 5
  completionMode: Indexed
  scheduling:
    schedulingPolicy:
      gang: {}
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: main
          image: example.org/train:1
          resources:
            limits:
              nvidia.com/gpu: 4
