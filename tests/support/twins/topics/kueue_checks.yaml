# Only the controller example.com/budget runs. It lets each Workload pass.
needs: [kueue]
objects:
  - apiVersion: kueue.x-k8s.io/v1beta2
    kind: AdmissionCheck
    metadata: {name: budget}
    spec: {controllerName: example.com/budget}
  - apiVersion: kueue.x-k8s.io/v1beta2
    kind: ClusterQueue
    metadata: {name: team}
    spec: {admissionChecksStrategy: {admissionChecks: [{name: budget}]}}
