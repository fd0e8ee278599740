excludes: [devices, kueue, limits, volumes, team_runtime]  # the Pods come from the runtime alone
runtimeRef: {kind: ClusterTrainingRuntime, name: torch}
objects:
  - apiVersion: trainer.kubeflow.org/v1alpha1
    kind: ClusterTrainingRuntime
    metadata: {name: torch}
    spec:
      template:
        spec:
          replicatedJobs:
            - name: node
              template:
                spec:
                  parallelism: 2
                  completions: 2
                  template:
                    spec:
                      restartPolicy: Never
                      priorityClassName: normal
                      serviceAccountName: runner
                      nodeSelector: {pool: train}
                      tolerations: [{key: nvidia.com/gpu, operator: Exists}]
                      containers: [{name: node, image: "app:1", resources: {limits: {nvidia.com/gpu: "4"}}}]
