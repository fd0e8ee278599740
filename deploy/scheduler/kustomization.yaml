# Two schedulers in place of the recorder, and two servers, on PostgreSQL. docs/schedule.md says how to install them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: ganger
labels:
  - pairs: {app.kubernetes.io/name: ganger}
    includeSelectors: true
images:
  - {name: ganger, newTag: 0.10.0}
resources:
  - ../base
  - scheduler.yaml
  - scheduler-role.yaml
patches: # The scheduler records. Of the recorder, only the ClusterRole stays.
  - target: {kind: Deployment|ServiceAccount|ClusterRoleBinding, name: ganger-recorder}
    patch: "{$patch: delete, kind: Any, metadata: {name: ganger-recorder}}"
