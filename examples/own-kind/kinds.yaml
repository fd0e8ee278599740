apiVersion: ganger.dev/v1
kind: JobKind
metadata:
  name: elasticjobs.elastic.example.com  # the name of its CRD
spec:
  kind: ElasticJob
  versions: [v1alpha1]
  roles:
    - path: .spec.replicaSpecs.*  # each value of this map is a role, such as worker
      replicas: .replicas
      template: .template
  suspend: .spec.suspend
