apiVersion: ganger.dev/v1
kind: JobKind
metadata:
  name: rlruns.ml.acme.io
spec:
  kind: RLRun
  versions: [v1]
  shortNames: [rl]
  roles:
    - path: .spec.learner
      template: .template
    - path: .spec.pools[*]
      name: .name
      replicas: .spec.pools.size
      template: .template
  suspend: .spec.paused
