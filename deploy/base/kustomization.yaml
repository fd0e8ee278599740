apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: ganger
labels:
  - pairs: {app.kubernetes.io/name: ganger}
    includeSelectors: true
images:
  - {name: ganger, newTag: 0.10.0}
resources:
  - namespace.yaml
  - recorder.yaml
  - recorder-role.yaml
  - server.yaml
  - reader-roles.yaml
