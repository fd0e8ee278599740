apiVersion: elastic.example.com/v1alpha1
kind: ElasticJob
metadata: {name: bert, namespace: research}
spec:
  suspend: false
  replicaSpecs:
    worker:
      replicas: 2
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: main
              image: example.com/bert:1
              resources: {limits: {nvidia.com/gpu: 8}}
