# One Pod that records and serves, with SQLite on a volume. docs/operate.md says how to install it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../base
  - volume.yaml
patches:
  - path: recorder.yaml
  - target: {name: ganger-server} # of every kind
    patch: "{$patch: delete, kind: Any, metadata: {name: ganger-server}}"
  - target: {kind: Service, name: ganger}
    patch: |
      - {op: replace, path: /spec/selector/app.kubernetes.io~1component, value: recorder}
  - target: {kind: ClusterRoleBinding, name: ganger-reviews}
    patch: |
      - {op: replace, path: /subjects/0/name, value: ganger-recorder}
